import type { LogDatabase } from "./database.ts";
import type { EncodedRows, RowMemory } from "./rows.ts";

/** The identity of this node. It is written when the node first starts or joins a cluster. */
export interface Identity {
  /** 16 random bytes in hex, the same on all nodes of a cluster. */
  readonly clusterId: string;
  readonly nodeId: number;
  /** The number of starts of this node. (nodeId, incarnation) identifies one run of the process. */
  readonly incarnation: number;
  /**
   * The random numbers drawn by this run and earlier ones, latest first, at most RUNS_KEPT. If a
   * copy of the data directory is also started, the two lists diverge from then on.
   */
  readonly runs: readonly number[];
}

/** The number of runs whose random numbers a node keeps. */
export const RUNS_KEPT = 32;

/** What this node knows about a peer that it has been connected to. */
export interface PeerRecord {
  incarnation: number;
  /** The random number of that run. */
  run: number;
  /** The latest term in which the peer sent a message. */
  term: number;
  /** The last entry that the peer acknowledged to this node in `term`. */
  match: number;
}

/** The records of all other nodes, by node id, and the id of their cluster. */
export interface PeerRecords {
  readonly clusterId: string;
  readonly nodes: Readonly<Record<string, PeerRecord>>;
}

/** The difference between log time and a machine's uptime, valid until the machine restarts. */
export interface ClockRecord {
  /** Identifies one boot of the machine. */
  readonly boot: string;
  /** Log time minus uptime, in milliseconds. */
  readonly aheadMs: number;
  /** The term in which a leader last had to guess this log time, if one did. */
  readonly guessedIn?: number;
}

/** The thread that writes appends: the event loop, a worker, or ("auto") by the disk's speed. */
export type LogWriterMode = "auto" | "inline" | "worker";

/** How a background append ended. "full": the disk was full, and nothing was written. */
export type AppendOutcome = "durable" | "full";

/** The writes of an append, for one transaction. */
export interface LogJob extends Preparation {
  readonly rows: EncodedRows["rows"];
  /** Whether a checkpoint follows the commit. */
  readonly checkpoints: boolean;
}

/** Work on the next database, done before an append. It is skipped on a full disk. */
export interface Preparation {
  /** A database to create. If the writer does not create it, the log does. */
  readonly creates?: { readonly path: string; readonly salt: number };
  /** An unused database to empty. */
  readonly empties?: LogDatabase;
}

/** Runs jobs on another thread, one at a time. */
export interface LogWriter {
  /** Called when a job or the writer has ended. */
  onDone: () => void;
  /** Called when the writer has been idle for long and releases its resources. */
  onIdle?: () => void;
  /** The buffer for the rows of the next job. If absent, each row gets its own buffer. */
  readonly memory?: RowMemory;
  /**
   * Starts the thread if needed. Returns whether a job would begin immediately. A writer without
   * this method is always ready.
   */
  prepare?(): boolean;
  begin(database: LogDatabase, job: LogJob): void;
  /**
   * The duration of the job in milliseconds when it is durable. Undefined while it runs. Throws the
   * job's error, which means that nothing was written.
   */
  finishedJobMs(): number | undefined;
  /** Blocks until the job has ended. */
  wait(): void;
  /** Resolves when the file is closed. */
  close(): Promise<void>;
}
