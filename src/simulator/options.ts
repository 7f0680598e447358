import type { SqliteDriver } from "../storage/sqlite/types.ts";
import type { Trace } from "./trace.ts";
import type { Violation } from "./oracle/oracle.ts";

export interface SimulationOptions {
  readonly seed: number;
  /** How long faults happen: a tick is a virtual millisecond. */
  readonly ticks: number;
  /** The number of nodes that found the cluster; undefined: the seed decides. */
  readonly nodes?: number;
  /** Simulates this many shards and moves between them, instead of one Raft group. */
  readonly shards?: number;
  /** Keeps the whole trace, with single messages. */
  readonly isTraced?: boolean;
  readonly real: SqliteDriver;
}

export interface SimulationResult {
  readonly seed: number;
  readonly violation: Violation | undefined;
  readonly ticks: number;
  readonly hash: number;
  readonly trace: Trace;
  readonly counts: Readonly<Record<string, number>>;
  readonly coverage: ReadonlyMap<string, number>;
}
