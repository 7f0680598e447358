import type { InfoAsker } from "../../../commands/local_context.ts";
import type { ConfigStore } from "../../../commands/config/store.ts";
import type { IneffectiveSetting } from "../../../commands/config/types.ts";
import type { BackupStatus } from "../../../commands/server/cluster_view.ts";
import type { HotKeysView } from "../../../commands/server/hot_keys_view.ts";
import type { RaftLog } from "../../../storage/log/raft_log.ts";
import type { SqliteDriver } from "../../../storage/sqlite/types.ts";
import type { ServeConfig } from "../../config.ts";
import type { Connections } from "../../connections.ts";
import type { RaftGroup } from "../../group.ts";
import type { Limits } from "../../limits.ts";
import type { Metrics } from "../../metrics/metrics.ts";
import type { Dumps } from "../rdb_export/dumps.ts";
import type { Server } from "../../server.ts";
import type { SlowLog } from "./slow_log.ts";

/** The state of the cluster's continuous backup. */
export interface BackupHealth {
  /** Undefined without a continuous backup. */
  readonly status: BackupStatus | undefined;
  /** Whether another shard backs up to a different location, or not at all. */
  readonly lacksShard: boolean;
}

/** The sources of INFO. */
export interface InfoSources extends InfoAsker {
  readonly group: RaftGroup;
  readonly connections: Connections;
  readonly admission: Pick<Server["admission"], "pause" | "throttle" | "replicaLimit">;
  readonly metrics: Metrics;
  readonly backup: () => BackupHealth;
  readonly parameters: Pick<ConfigStore, "number" | "flag">;
  readonly config: ServeConfig;
  readonly log: RaftLog;
  readonly sqlite: SqliteDriver;
  readonly respPort: number;
  readonly httpPorts: () => { readonly httpPort?: number; readonly httpsPort?: number };
  readonly tenantCount: () => number;
  /** When the node started, on the monotonic clock. */
  readonly startedMs: number;
  readonly limits: Limits;
  readonly stateBytes: () => number;
  readonly cache: () => {
    readonly heldBytes: number;
    /** The changes that are not flushed yet. */
    readonly dirtyBytes: number;
    /** The gaps between records. */
    readonly freeBytes: number;
    /** The number of large collections that were freed. */
    readonly freedObjects: number;
  };
  readonly dumps: Dumps;
  readonly slowLog: SlowLog;
  readonly hotKeys: HotKeysView;
  /** Memory that recent entries of the log take. */
  readonly logCacheBytes: () => number;
  /** Memory that the program itself took right after its start. */
  readonly programBytes: number;
  /** Random hex that identifies this run of the process. */
  readonly runId: string;
  readonly withoutEffect: () => readonly IneffectiveSetting[];
}

export type InfoLines = readonly (readonly [string, string | number])[];

/** Joins fields and their values to lines of INFO. */
export function formatLines(lines: InfoLines): string {
  let text = "";
  for (let at = 0; at < lines.length; at++) text += `${lines[at][0]}:${lines[at][1]}\r\n`;
  return text;
}
