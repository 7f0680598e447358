import { existsSync } from "node:fs";
import { join } from "node:path";
import { assert } from "../base/assert.ts";
import { SYSTEM_CLOCK } from "../base/clock.ts";
import { newClusterId } from "../base/cluster_id.ts";
import { encodeConfiguration, memberIds } from "../raft/membership.ts";
import type { Configuration, NodeId } from "../raft/types.ts";
import { recoveryData } from "../server/cluster/lost_writes.ts";
import { type NodeStorage, openNodeStorage } from "../server/node_storage.ts";
import { MEMBERSHIP } from "../storage/repair_records.ts";
import { loadSqlite } from "../storage/sqlite/load.ts";
import type { SqliteDriverName } from "../storage/sqlite/types.ts";
import { StorageFormatError } from "../storage/errors.ts";
import { lastConfiguration } from "../storage/log/configuration.ts";
import { SYSTEM_ENTROPY } from "../base/entropy.ts";
import { clusterOfOne } from "./new_cluster.ts";
import { recordRecovery } from "./peers/founding.ts";
import { CLUSTER_RECORD } from "./second_cluster/record.ts";

const CACHE_BYTES = 16 * 1024 * 1024;

/** What a node's data directory says about its cluster, for `balsa recover`. */
export interface RecoverySummary {
  readonly clusterId: string;
  readonly nodeId: NodeId;
  readonly members: readonly { readonly id: NodeId; readonly address: string }[];
  /** Last index that this node knows to be committed. */
  readonly commit: number;
  /** Last index in its log. */
  readonly lastIndex: number;
  /** The node's shard, if its cluster has several. */
  readonly shard?: string;
}

/**
 * Implements `balsa recover`: turns the data directory of a stopped node, whose cluster has
 * permanently lost its majority, into a new cluster with that node as its only member.
 */
export class Recovery {
  readonly summary: RecoverySummary;
  readonly #storage: NodeStorage;
  readonly #configuration: Configuration;

  private constructor(storage: NodeStorage) {
    this.#storage = storage;
    const { log, ops } = storage;
    if (log.identity === undefined) {
      throw new StorageFormatError(`${storage.directory.path}: this node was never in a cluster`);
    }
    const { clusterId, nodeId } = log.identity;
    this.#configuration = lastConfiguration(log);
    const { addresses } = this.#configuration;
    this.summary = {
      clusterId,
      nodeId,
      members: memberIds(this.#configuration).map((id) => ({ id, address: addresses[id] ?? "" })),
      commit: Math.max(log.hardState.commit, ops.applied.index),
      lastIndex: log.lastIndex,
      ...ops.shards.isSharded && { shard: ops.shards.state.self },
    };
  }

  /**
   * Opens and verifies the data directory, and keeps it locked. Throws StorageFormatError,
   * LogCorruptError or SqliteError with a line that says why it cannot be recovered.
   */
  static async open(path: string, driverName: SqliteDriverName | "auto"): Promise<Recovery> {
    if (!existsSync(join(path, "log.db"))) {
      throw new StorageFormatError(`${path} is not a node's data directory`);
    }
    const driver = await loadSqlite(driverName);
    const storage = openNodeStorage(driver, { path, cacheBytes: CACHE_BYTES });
    try {
      return new Recovery(storage);
    } catch (error) {
      await storage.close();
      throw error;
    }
  }

  /**
   * Makes this node the only member of a new cluster, and returns the new cluster's id. Every entry
   * of the log counts as committed from now on, because this node cannot know which of them were
   * committed.
   */
  forceNewCluster(): string {
    const { log, disk, directory } = this.#storage;
    assert(log.identity !== undefined, "it was checked when it was opened");
    const { nodeId } = log.identity;
    const clusterId = newClusterId(log.identity.clusterId);
    // Change the cluster id before this node can elect itself, because other nodes of the old
    // cluster may elect a leader too.
    log.setIdentity({ ...log.identity, clusterId });
    recordRecovery(this.#storage, SYSTEM_ENTROPY);
    CLUSTER_RECORD.write(disk, directory.path, {
      clusterId,
      origin: "recovery",
      former: Object.values(this.#configuration.addresses),
      shared: { foundedMs: SYSTEM_CLOCK.wallMs(), unrelated: [] },
    });
    MEMBERSHIP.remove(disk, directory.path);
    directory.sync();
    const index = log.lastIndex + 1;
    const term = log.hardState.term + 1;
    const address = this.#configuration.addresses[nodeId] ?? "";
    const data = encodeConfiguration(clusterOfOne(nodeId, address));
    log.append([
      { index, term, kind: "configuration", data },
      // Start a new timeline (a new range of the positions that clients see), because clients may
      // have seen later entries that only other nodes had.
      { index: index + 1, term, kind: "noop", data: recoveryData(SYSTEM_CLOCK.wallMs()) },
    ], { term, votedFor: nodeId, commit: index + 1 });
    return clusterId;
  }

  /** Resolves once the directory is unlocked. */
  close(): Promise<void> {
    return this.#storage.close();
  }
}
