import type { Bytes } from "../../base/bytes.ts";
import { ErrorReply } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import { idText, type StreamId } from "../../storage/streams/id.ts";
import type { StreamGroup } from "../../storage/streams/types.ts";
import type { DataContext } from "../data_context.ts";
import type { Commands } from "../rewrite.ts";
import { parseId } from "./id.ts";

/** The command with the ids appended; none without ids. */
export function withIds(command: readonly Bytes[], ids: readonly StreamId[]): Commands {
  return ids.length === 0 ? [] : [[...command, ...ids.map(idText)]];
}

/** The ids that `args` begins with. */
export function leadingIds(args: readonly Bytes[]): StreamId[] {
  const ids: StreamId[] = [];
  for (const arg of args) {
    const id = parseId(arg);
    if (id instanceof ErrorReply) break;
    ids.push(id);
  }
  return ids;
}

/** The command that sets a replica's group to the current position. */
export function setIdCommand(
  key: Bytes,
  { name, lastId, entriesRead }: StreamGroup,
): readonly Bytes[] {
  return ["XGROUP", "SETID", key, name, idText(lastId), "ENTRIESREAD", String(entriesRead)];
}

/** The XCLAIM that replicates the owner, time and count of a pending entry; empty if not needed. */
export function claimCommands(
  { wall, ops, db, version }: DataContext,
  key: Bytes,
  group: StreamGroup,
  idOfEntry: Bytes,
): Commands {
  const id = parseId(idOfEntry);
  const pending = id instanceof ErrorReply ? undefined : group.pending(id);
  // An entry that was read with NOACK is not pending.
  if (pending === undefined) return [];
  // XCLAIM of a deleted entry would remove it from the replica's pending list.
  if (version >= SINCE.exactReplication && !ops.collection(db, key, "stream")?.has(pending)) {
    return [];
  }
  const { consumer, deliveredAtMs, deliveries } = pending;
  const atMs = consumer === undefined ? 0 : Math.floor(deliveredAtMs + wall.offsetMs);
  const options = ["TIME", String(atMs), "RETRYCOUNT", String(deliveries), "FORCE", "JUSTID"];
  return [["XCLAIM", key, group.name, consumer ?? "", "0", idOfEntry, ...options]];
}
