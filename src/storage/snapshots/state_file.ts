import { Buffer } from "node:buffer";
import { assert } from "../../base/assert.ts";
import { type Clock, sleep } from "../../base/clock.ts";
import type { Disk } from "../disk_interface.ts";
import { readAll } from "../files.ts";
import { readAppliedState } from "../flush/tables.ts";
import type { AppliedState } from "../redis_operations.ts";
import { openReadOnly, readPragma } from "../sqlite/open.ts";
import type { SqlDatabase, SqliteDriver } from "../sqlite/types.ts";
import { FRAME_HEADER_BYTES, WAL_HEADER_BYTES } from "../sqlite/wal_damage.ts";
import { Scrubber } from "./scrubber.ts";

/** The number of frame headers read in one iteration of the event loop. */
const FRAMES_PER_STEP = 1024;
/** The number of pages that the preparation of a Scrubber reads in one iteration. */
const PAGES_PER_STEP = 32;

/**
 * Who reads a snapshot. A peer gets the bytes of state.db. A backup gets them without the remains
 * of deleted rows, and without the change feed, which names deleted keys and is never restored.
 */
export type SnapshotUse = "peer" | "backup";

/** The bytes of state.db as of one commit. They do not change until `close`. */
export interface StateImage {
  readonly applied: AppliedState;
  readonly bytes: number;
  /** Must resolve before the first `fill`. Ends early after `close`. */
  prepare(): Promise<void>;
  /** Fills `chunk` from `offset` on, within `bytes`. */
  fill(chunk: Uint8Array, offset: number): void;
  close(): void;
}

/** Reads state.db as bytes while it is in use. The simulator has its own implementation. */
export interface StateFile {
  /** Opens the image of the last commit. */
  openImage(use: SnapshotUse): Promise<StateImage>;
  /** Call it only when all images and all connections to the database are closed. */
  close(): void;
}

export interface StateFileOptions {
  readonly driver: SqliteDriver;
  readonly path: string;
  readonly disk: Disk;
  readonly clock: Clock;
}

/** Reads images from state.db and its -wal file, without a copy: see README.md. */
export class SqliteStateFile implements StateFile {
  readonly #options: StateFileOptions;
  /**
   * This descriptor stays open as long as the database. POSIX locks belong to the process, so
   * closing it would drop SQLite's locks on the file.
   */
  #fd: number | undefined;

  constructor(options: StateFileOptions) {
    this.#options = options;
  }

  openImage(use: SnapshotUse): Promise<StateImage> {
    return new Promise((resolve) => {
      const { disk, path } = this.#options;
      this.#fd ??= disk.open(path, "r");
      resolve(new WalImage(this.#options, this.#fd, use));
    });
  }

  close(): void {
    if (this.#fd !== undefined) this.#options.disk.close(this.#fd);
    this.#fd = undefined;
  }
}

/** The frames [first, end) of a commit that may not be in state.db yet, counted from 0. */
interface FrameRange {
  readonly first: number;
  readonly end: number;
}

/** A StateImage made of the pages of state.db, overlaid with the newer pages in the -wal file. */
class WalImage implements StateImage {
  readonly applied: AppliedState;
  readonly bytes: number;
  readonly #options: StateFileOptions;
  /** Its read transaction keeps checkpoints and commits from overwriting the image. */
  readonly #sql: SqlDatabase;
  readonly #frames: FrameRange;
  readonly #pageBytes: number;
  readonly #stateFd: number;
  readonly #walFd: number;
  /** For each page that is read from the -wal file, its offset there, by 0-based page number. */
  readonly #walOffsets = new Map<number, number>();
  readonly #scrubber: Scrubber | undefined;
  #isClosed = false;

  constructor(options: StateFileOptions, stateFd: number, use: SnapshotUse) {
    this.#options = options;
    this.#stateFd = stateFd;
    this.#sql = openReadOnly(options.driver, options.path);
    try {
      this.#frames = beginReading(this.#sql, options);
      this.applied = readAppliedState(this.#sql);
      this.#pageBytes = Number(readPragma(this.#sql, "page_size"));
      this.bytes = Number(readPragma(this.#sql, "page_count")) * this.#pageBytes;
      if (use === "backup") this.#scrubber = this.#makeScrubber();
      // This descriptor is safe to close, because SQLite has no locks on the -wal file.
      this.#walFd = options.disk.open(`${options.path}-wal`, "r");
    } catch (error) {
      this.#sql.close();
      throw error;
    }
  }

  async prepare(): Promise<void> {
    const { first, end } = this.#frames;
    const pageNumber = Buffer.alloc(4);
    for (let frame = first; frame < end && !this.#isClosed; frame++) {
      const position = WAL_HEADER_BYTES + frame * (FRAME_HEADER_BYTES + this.#pageBytes);
      this.#readWal(pageNumber, position);
      this.#walOffsets.set(pageNumber.readUInt32BE() - 1, position + FRAME_HEADER_BYTES);
      if ((frame + 1) % FRAMES_PER_STEP === 0) await sleep(this.#options.clock, 0);
    }
    const steps = this.#scrubber?.prepare();
    for (let step = 1; !this.#isClosed && steps?.next().done === false; step++) {
      if (step % PAGES_PER_STEP === 0) await sleep(this.#options.clock, 0);
    }
  }

  fill(chunk: Uint8Array, offset: number): void {
    if (this.#scrubber === undefined) this.#fillAsStored(chunk, offset);
    else this.#scrubber.fill(chunk, offset);
  }

  #makeScrubber(): Scrubber | undefined {
    // Only files from before the first release have no pointer map.
    if (Number(readPragma(this.#sql, "auto_vacuum")) === 0) return undefined;
    const feed = this.#sql.prepare("SELECT rootpage FROM sqlite_schema WHERE name = 'changes'");
    return new Scrubber((chunk, offset) => this.#fillAsStored(chunk, offset), {
      pageBytes: this.#pageBytes,
      pageCount: this.bytes / this.#pageBytes,
      emptiedRoot: Number(feed.get()?.rootpage ?? 0),
    });
  }

  #fillAsStored(chunk: Uint8Array, offset: number): void {
    const end = offset + chunk.length;
    assert(!this.#isClosed && end <= this.bytes, "an open image is read within its size");
    const bytesRead = readAll(this.#options.disk, this.#stateFd, chunk, offset);
    // state.db may be shorter: its last pages may be in the -wal file, or free and never written.
    chunk.fill(0, bytesRead);
    const pageBytes = this.#pageBytes;
    for (let page = Math.floor(offset / pageBytes); page * pageBytes < end; page++) {
      const position = this.#walOffsets.get(page);
      if (position === undefined) continue;
      const start = page * pageBytes;
      const from = Math.max(start, offset);
      const part = chunk.subarray(from - offset, start + pageBytes - offset);
      this.#readWal(part, position + from - start);
    }
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#options.disk.close(this.#walFd);
    this.#sql.close();
  }

  #readWal(into: Uint8Array, position: number): void {
    if (readAll(this.#options.disk, this.#walFd, into, position) === into.length) return;
    throw new Error(`${this.#options.path}-wal is too short`);
  }
}

/**
 * Begins a read transaction, and returns the frames that it sees. Only a connection outside of a
 * transaction can count the frames, so this retries if another thread has committed in between.
 */
function beginReading(sql: SqlDatabase, options: StateFileOptions): FrameRange {
  const observer = openReadOnly(options.driver, options.path);
  try {
    for (;;) {
      const version = readPragma(observer, "data_version");
      sql.exec("BEGIN");
      sql.prepare("SELECT count(*) FROM sqlite_schema").all();
      const [{ log, checkpointed }] = observer.prepare("PRAGMA wal_checkpoint(NOOP)").all();
      // A count of -1 means that the -wal file was locked.
      if (Number(log) >= 0 && readPragma(observer, "data_version") === version) {
        return { first: Number(checkpointed), end: Number(log) };
      }
      sql.exec("ROLLBACK");
    }
  } finally {
    observer.close();
  }
}
