import { basename } from "node:path";
import type { Logger } from "../base/log.ts";

/**
 * A blocked checkpoint is ignored while its -wal file is shorter than this size, and also shorter
 * than FREE_SHARE_MIN of the free disk space.
 */
const WAL_BYTES_MIN = 16 * 1024 * 1024;
const FREE_SHARE_MIN = 1 / 8;
/** A reader is reported after this many consecutive checks find a new blocked checkpoint. */
const CHECKS_MIN = 4;

/** A checkpoint that a reader has blocked. A new object is created for each checkpoint. */
export interface BlockedCheckpoint {
  /** The path of the database. */
  readonly path: string;
  /** The part of its -wal file that is in use. */
  readonly walBytes: number;
}

export interface BlockedCheckpointsOptions {
  readonly ops: {
    readonly blockedCheckpoint: BlockedCheckpoint | undefined;
    retryCheckpoint(): void;
  };
  readonly log: { blockedCheckpoints(): readonly BlockedCheckpoint[] };
  /** Whether the node itself reads state.db, for a snapshot, a scan or an RDB file. */
  readonly isReadingState: () => boolean;
  readonly freeBytes: () => number;
  readonly logger: Logger;
}

/** A database whose checkpoints are blocked. It is reported when `checks` reaches CHECKS_MIN. */
interface Suspect {
  readonly last: BlockedCheckpoint;
  /** The number of checks that have each found a new blocked checkpoint. */
  readonly checks: number;
}

/**
 * Finds the databases in which another program keeps a read transaction open. SQLite cannot reuse
 * their -wal files, which grow with every write.
 */
export class BlockedCheckpoints {
  readonly #options: BlockedCheckpointsOptions;
  #suspects = new Map<string, Suspect>();

  constructor(options: BlockedCheckpointsOptions) {
    this.#options = options;
  }

  /** Call it once a second. Returns the blocked databases. Throws the errors of checkpoints. */
  check(): BlockedCheckpoint[] {
    const { ops, log, isReadingState, freeBytes, logger } = this.#options;
    const hasLongWal = ({ walBytes }: BlockedCheckpoint): boolean =>
      walBytes >= Math.min(WAL_BYTES_MIN, freeBytes() * FREE_SHARE_MIN);
    const found = log.blockedCheckpoints().filter(hasLongWal);
    const stateCheckpoint = ops.blockedCheckpoint;
    if (stateCheckpoint !== undefined && hasLongWal(stateCheckpoint)) {
      const isOwnReader = isReadingState();
      // The node's own reader neither causes a report nor ends one.
      if (!isOwnReader || this.#isReported(stateCheckpoint.path)) found.push(stateCheckpoint);
      // Retry, because without writes no other checkpoint would show that the reader has gone.
      if (!isOwnReader) ops.retryCheckpoint();
    }
    const suspects = new Map<string, Suspect>();
    for (const last of found) {
      const previous = this.#suspects.get(last.path);
      const checks = (previous?.checks ?? 0) + Number(last !== previous?.last);
      suspects.set(last.path, { last, checks });
      if (checks < CHECKS_MIN || this.#isReported(last.path)) continue;
      logger.warn(
        `another program keeps a query open on ${basename(last.path)}: ` +
          "its -wal file grows until that query ends",
        { ...last },
      );
    }
    this.#suspects = suspects;
    return found.filter(({ path }) => this.#isReported(path));
  }

  #isReported(path: string): boolean {
    return (this.#suspects.get(path)?.checks ?? 0) >= CHECKS_MIN;
  }
}
