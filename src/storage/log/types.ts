import type { Histogram } from "../../base/histogram.ts";
import type { Entry, HardState, LogReader, SnapshotMeta } from "../../raft/types.ts";
import type { LogDatabase } from "./database.ts";
import type { RowMemory } from "./row_memory.ts";
import type { EncodedRows } from "./rows.ts";

/** The identity of this node. It is written when the node first starts or joins a cluster. */
export interface Identity {
  /** 16 random bytes in hex, the same on all nodes of a cluster. */
  readonly clusterId: string;
  readonly nodeId: number;
  /** The number of starts of this node. (nodeId, incarnation) identifies one run of the process. */
  readonly incarnation: number;
  /**
   * The random numbers of this run and earlier ones, latest first, at most RUNS_KEPT. If a copy of
   * the data directory is started too, its numbers differ from then on.
   */
  readonly runs: readonly number[];
}

/** The number of runs that a node remembers. */
export const RUNS_KEPT = 32;

/** What this node knows about another node that it has met. */
export interface PeerRecord {
  incarnation: number;
  /** The random number of that run. */
  run: number;
  /**
   * The latest term in which the node sent a message, and the last entry that it acknowledged to
   * this node in that term.
   */
  term: number;
  match: number;
}

/** The records of all other nodes, by node id, and the id of their cluster. */
export interface PeerRecords {
  readonly clusterId: string;
  readonly nodes: Readonly<Record<string, PeerRecord>>;
}

/** The difference between log time and a machine's uptime, valid until the machine restarts. */
export interface ClockRecord {
  /** Identifies the time between two starts of the machine. */
  readonly boot: string;
  /** Log time minus uptime, in milliseconds. */
  readonly aheadMs: number;
  /** The term in which a leader last had to guess this log time, if one did. */
  readonly guessedIn?: number;
}

/** The thread that writes appends: the main one, another one, or ("auto") the best for the disk. */
export type LogWriterMode = "auto" | "inline" | "worker";

export type AppendOutcome = "durable" | "full";

/** The writes of an append, for one transaction. */
export interface LogJob extends Preparation {
  readonly rows: EncodedRows["rows"];
  /** Whether a checkpoint follows the commit. */
  readonly checkpoints: boolean;
}

/** Work on the next database, before an append. On a full disk it is left out. */
export interface Preparation {
  /** A database to create. If a writer does not, the log does. */
  readonly creates?: { readonly path: string; readonly salt: number };
  /** An unused database to empty. */
  readonly empties?: LogDatabase;
}

/** Runs jobs on another thread, one at a time. */
export interface LogWriter {
  /** Called when a job or the writer has ended. */
  onDone: () => void;
  /** Called when the writer was idle for long, and releases its resources until the next job. */
  onIdle?: () => void;
  /** For the rows of the next job. A writer without it gets rows with memory of their own. */
  readonly memory?: RowMemory;
  /** Starts the thread if needed. Returns whether a job would begin at once; absent: always. */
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
   * Makes entries and hard state durable in one transaction. First removes all entries from
   * entries[0].index on. Returns true when they are durable. Returns false, only with `written`,
   * when another thread writes them. They are durable and in the log when `poll` calls `written`,
   * and nothing else may be appended until then. Any error is fatal, so the node must stop, except
   * SQLITE_FULL, which means that nothing was written. `inBackground`: no client waits for it, so
   * another thread should write it even on a fast disk.
   */
  append(
    entries: readonly Entry[],
    hardState: HardState | undefined,
    written?: (outcome: AppendOutcome) => void,
    inBackground?: boolean,
  ): boolean;
  /** Blocks until no append is in progress. */
  settle(): void;
  /** Starts the thread for appends in the background, or keeps it from ending for some seconds. */
  prepareWriter(): void;
  /**
   * Whether entries may count as committed that this log has not synced. It outlasts a crash, so
   * the next run knows that it may have forgotten some.
   */
  readonly hasUnsynced: boolean;
  /** Returns false if it cannot record a `true` durably. */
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
