import type { SqliteDriver } from "../storage/sqlite/types.ts";
import type { Trace } from "./trace.ts";
import type { Violation } from "./violation.ts";

export interface SimulationOptions {
  readonly seed: number;
  /** How long faults happen: a tick is a virtual millisecond. */
  readonly ticks: number;
  /** The number of nodes that found the cluster; undefined: the seed decides. */
  readonly nodes?: number;
  /** Simulates this many shards and moves between them, instead of one Raft group. */
  readonly shards?: number;
  /**
   * Replaces the seed's random selection of faults and acceptance steps. Selects the kinds whose
   * number modulo `of` is `part`, so all parts together cover every kind. A string selects only the
   * kind of that name.
   */
  readonly selection?: { readonly part: number; readonly of: number } | string;
  /** Keeps the whole trace, with single messages. */
  readonly isTraced?: boolean;
  /** The real SQLite, on which the simulated one is built. */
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
  /** The kinds that `selection` has chosen from, as far as the run came. */
  readonly kinds?: ReadonlySet<string>;
}
