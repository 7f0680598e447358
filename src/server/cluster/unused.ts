import { assert } from "../../base/assert.ts";
import { toBuffer } from "../../base/bytes.ts";
import { SETTINGS_NAME } from "../../commands/config/change.ts";
import { decodeConfiguration, memberIds } from "../../raft/membership.ts";
import type { Configuration } from "../../raft/types.ts";
import { DEFAULT_TENANT } from "../../storage/databases.ts";
import type { NodeStorage } from "../node_storage.ts";
import { decodeBatch, type Segment } from "../entries/batch.ts";

type Storage = Pick<NodeStorage, "log" | "ops" | "metadata">;

/** The node id of the leader's own commands. A client's command has the id of its node. */
const LEADER_ITSELF = 0;
/** How many bytes of log entries are read at a time. */
const READ_BYTES = 1024 * 1024;

/**
 * Whether a node is a cluster of one that holds only CONFIG SET values, and has no client command
 * left to apply. Such a node can be reset without losing data.
 */
export function isUnused(storage: Storage): boolean {
  const { log, ops } = storage;
  const { index, configuration } = ops.applied;
  const members = configuration === ""
    ? log.snapshot.configuration
    : decodeConfiguration(toBuffer(configuration));
  const self = log.identity?.nodeId;
  const isAlone = (members: Configuration) => memberIds(members).every((id) => id === self);
  if (!isAlone(members) || !holdsNothing(storage)) return false;
  for (let next = Math.max(index + 1, log.firstIndex); next <= log.lastIndex;) {
    const entries = log.entries(next, log.lastIndex + 1, READ_BYTES) ?? [];
    assert(entries.length > 0, "the entries after the applied one exist");
    for (const { kind, data } of entries) {
      if (kind === "configuration" && !isAlone(decodeConfiguration(data))) return false;
      if (kind === "normal" && !decodeBatch(data).segments.every(changesNoData)) return false;
    }
    next += entries.length;
  }
  return true;
}

function holdsNothing({ ops, metadata }: Storage): boolean {
  const { users, tenants, scripts, libraries } = metadata;
  return users.size + tenants.size + scripts.dataBytes + libraries.dataBytes === 0 &&
    !ops.shards.isSharded &&
    ops.databases(DEFAULT_TENANT).every((db) => ops.size(db) === 0);
}

function changesNoData({ node, commands }: Segment): boolean {
  return node === LEADER_ITSELF || commands.every(({ argv }) => argv[0] === SETTINGS_NAME);
}
