import type { Histogram } from "../../base/histogram.ts";
import type { Entry, HardState, LogReader, SnapshotMeta } from "../../raft/types.ts";
import type { LogDatabase } from "./database.ts";
import { type EncodedRows, RowMemory } from "./rows.ts";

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
  tookMs(): number | undefined;
  /** Blocks until the job has ended. */
  wait(): void;
  /** Resolves when the file is closed. */
  close(): Promise<void>;
}

/** The durable Raft log of one node. */
export interface LogStore extends LogReader {
  readonly identity: Identity | undefined;
  setIdentity(identity: Identity): void;
  readonly peerRecords: PeerRecords;
  setPeerRecords(records: PeerRecords): void;
  readonly clockRecord: ClockRecord | undefined;
  setClockRecord(record: ClockRecord): void;
  readonly hardState: HardState;
  /** The position and configuration of the snapshot before the log's first entry. */
  readonly snapshot: SnapshotMeta;
  /** The size of all stored entries, in bytes. */
  readonly bytes: number;
  /** The thread that writes the next append. */
  readonly writer: Exclude<LogWriterMode, "auto">;
  readonly metrics: {
    fsyncs: number;
    fsyncMsTotal: number;
    fsyncMsMax: number;
    readonly fsyncMs: Histogram;
  };

  /**
   * Makes entries and hard state durable in one transaction, after removing all entries from
   * entries[0].index on. Returns true if they are durable.
   *
   * Returns false if another thread writes them, which happens only if `written` is given. They are
   * then durable and in the log once `poll` calls `written`, and nothing else may be appended until
   * then. `inBackground` means that no client waits for the append, so another thread should write
   * it even on a fast disk.
   *
   * SQLITE_FULL means that nothing was written. Any other error is fatal: the node must stop.
   */
  append(
    entries: readonly Entry[],
    hardState: HardState | undefined,
    written?: (outcome: AppendOutcome) => void,
    inBackground?: boolean,
  ): boolean;
  /** Blocks until no append is in progress. */
  settle(): void;
  /**
   * Calls `write` now or, if an append is in progress, once at its end. Use it for a write that can
   * wait, because a direct write would block the event loop behind an append that hangs.
   */
  betweenAppends(write: () => void): void;
  /** Starts the thread for background appends, or keeps it alive for some more seconds. */
  prepareWriter(): void;
  /**
   * Whether entries that this log has not synced may count as committed. The flag survives a crash,
   * so the next run knows that it may have lost such entries (protocol.md, R1).
   */
  readonly hasUnsynced: boolean;
  /** Returns false if the value `true` could not be recorded durably. */
  setHasUnsynced(hasUnsynced: boolean): boolean;
  /** Calls `written` of an append that has ended. Throws the append's error. */
  poll(): void;
  /** Called when `poll` has something to do. */
  onWritten: () => void;
  /** The entries up to `index` are applied, so only the last few need to stay in memory. */
  applied(index: number): void;
  /** Removes entries up to `meta.index`, which a durable state or snapshot contains. */
  compact(meta: SnapshotMeta): void;
  /** Replaces the whole log with the position of an installed snapshot. */
  reset(meta: SnapshotMeta): void;
  close(): void;
}
