import { dirname } from "node:path";
import type { BlockedCheckpoint } from "../blocked_checkpoints.ts";
import { crashPoint } from "../crash_point.ts";
import type { Disk } from "../disk_interface.ts";
import { LogCorruptError } from "../errors.ts";
import { syncFile } from "../files.ts";
import type { DiskReserve } from "../reserve.ts";
import type { SqliteDriver } from "../sqlite/types.ts";
import { findWalDamage } from "../sqlite/wal_damage.ts";
import type { LogCommits } from "./commits.ts";
import {
  ignoringFullDisk,
  isOutOfDescriptors,
  LogDatabase,
  withCorruptionErrors,
} from "./database.ts";
import { LOG_FORMAT_VERSION, type SealedDatabase } from "./meta.ts";
import type { LogRow } from "./rows.ts";
import type { Preparation } from "./types.ts";

/** With this many databases in use, the active one grows beyond its target size. */
export const DATABASES_MAX = 16;
/**
 * The most file descriptors that a log keeps. A database has those of its three files. The
 * LogWriter's connection adds two, which can outlast the connection: SQLite closes no descriptor of
 * a file on which the process has a lock, and keeps it for the next connection.
 */
export const LOG_DESCRIPTORS_MAX: number = 5 * DATABASES_MAX;
/** A -wal file of small appends gets a checkpoint at this fraction of the database's size. */
const CHECKPOINT_SHARE = 3 / 4;
/** The estimated number of pages that a commit writes besides those that its rows fill. */
const OVERHEAD_PAGES = 2;
/** A larger database is emptied in steps, because one DELETE would block the event loop. */
const CLEAR_BYTES_MAX = 32 * 1024 * 1024;
/** The next database is prepared when the active one reaches this fraction of its size. */
const PREPARED_SHARE = 7 / 8;
/** `reclaim` shrinks a file only if that frees at least this much. */
const SHRINK_BYTES_MIN = 2 * 1024 * 1024;
/** Replaces SHRINK_BYTES_MIN when the disk is nearly full. */
const SHRINK_BYTES_MIN_FULL = 64 * 1024;
/** `stagger` multiplies the node id by this number. The multiples, modulo 1, are spread evenly. */
const GOLDEN_RATIO = 0.618;

export interface RotationOptions {
  readonly driver: SqliteDriver;
  /** The path of log.db. */
  readonly path: string;
  readonly disk: Disk;
  readonly commits: LogCommits;
  readonly reserve: DiskReserve | undefined;
  /** The size in bytes at which the log switches to the next database. */
  readonly databaseBytes: number;
  /** "shareable": a LogWriter may connect to the databases. */
  readonly access: "exclusive" | "shareable" | "readOnly";
  /** Whether to skip the file checks, because the log was just opened and checked. */
  readonly isChecked: boolean;
  /** For the checksums of a new log; undefined: a random one. */
  readonly salt: number | undefined;
}

/** The path of a log's database: log.db for number 0, then log-1.db, log-2.db and so on. */
export function databasePath(logPath: string, number: number): string {
  return number === 0 ? logPath : logPath.replace(/(\.db)?$/, `-${number}$1`);
}

/**
 * Spreads the Raft log over several SQLite databases, so that most entries are written to disk only
 * once. In a single database, a checkpoint would copy each from the -wal file. Here a full database
 * is left as it is until its entries are compacted, and is then emptied and reused.
 *
 * A database is in one of three states:
 * - active: it takes all appends;
 * - sealed: it was active, and still has live entries (neither compacted nor truncated);
 * - unused: it has no live entries, and may become the next active one.
 *
 * Invariants, also after a crash at any point:
 * - The active database is the one with the highest `turn.number` in its `meta` table. A switch is
 *   one transaction in the next database, which writes a higher number.
 * - The active database alone records which others are sealed, and where their live entries end. So
 *   no change of the log needs a transaction over two files.
 * - Only an unused database is emptied.
 */
export class LogRotation {
  /** The database that takes all writes. */
  active: LogDatabase;
  readonly #options: RotationOptions;
  /** All databases, by number. */
  readonly #databases: LogDatabase[] = [];
  /** The other databases that have live entries, oldest first. */
  #sealed: readonly SealedDatabase[] = [];
  /** The unused database that a LogWriter was asked to empty. */
  #prepared: LogDatabase | undefined;
  /** Whether a LogWriter was asked to create the next database. */
  #isCreationRequested = false;
  /** The size at which this node switches databases: the configured size, varied by `stagger`. */
  #databaseBytes: number;
  /** The estimated size of the rows in the active database. */
  #usedBytes = 0;
  /** The estimated size of the active database's -wal file. */
  #walBytes = 0;
  /** The part of `#walBytes` that is row data. The rest is overhead from rewriting pages. */
  #walRowBytes = 0;

  /** Opens all databases, or creates log.db. Throws as `openRaftLog` does. */
  constructor(options: RotationOptions) {
    this.#options = options;
    this.#databaseBytes = options.databaseBytes;
    const { path, disk, access, isChecked } = options;
    // Check the -wal files before opening, because SQLite deletes one when it closes the database.
    for (let number = 0; number < DATABASES_MAX && !isChecked; number++) {
      const file = databasePath(path, number);
      const offset = withCorruptionErrors(file, () => findWalDamage(disk, file));
      if (offset === undefined) continue;
      const problem = "it is damaged (use sqlite3 only on a copy: it would drop the later writes)";
      throw new LogCorruptError(`${file}-wal`, `offset ${offset}`, problem);
    }
    try {
      const isNew = disk.size(path) === undefined;
      const salt = access === "readOnly"
        ? undefined
        : options.salt ?? crypto.getRandomValues(new Uint32Array(1))[0];
      this.active = this.#open(0, salt);
      this.#databases.push(this.active);
      if (isNew) disk.syncDirectory(dirname(path));
      withCorruptionErrors(path, () => this.#load());
    } catch (error) {
      this.close();
      throw error;
    }
  }

  /** The last index in a sealed database. Undefined when none has live entries. */
  get lastSealedIndex(): number | undefined {
    return this.#sealed.at(-1)?.last;
  }

  /** The row with the live entry `index`. Throws LogCorruptError when there is none. */
  rowContaining(index: number): LogRow {
    const sealed = this.#sealed.find(({ last }) => index <= last);
    const { path, rows } = sealed === undefined ? this.active : this.#databases[sealed.database];
    return withCorruptionErrors(path, () => rows.rowContaining(index));
  }

  /**
   * Varies the size of the databases by node, by up to ±1/8. All nodes append the same entries, and
   * if they all switched or ran a checkpoint at the same time, every write would stall.
   */
  stagger(nodeId: number): void {
    const share = 7 / 8 + ((nodeId * GOLDEN_RATIO) % 1) / 4;
    this.#databaseBytes = this.#options.databaseBytes * share;
  }

  /**
   * Runs `write` in one transaction that first removes the rows that begin at or after `index`.
   * Sealed databases are not written: the active one records where their entries end.
   */
  truncate(index: number, write: () => void): void {
    const { meta, rows } = this.active;
    const cut = this.#sealed.map((each) => ({
      ...each,
      last: Math.min(each.last, index - 1),
    }));
    const sealed = withLiveEntries(cut, meta.snapshot.index);
    this.active.transaction(() => {
      rows.deleteFrom(index);
      meta.write("turn", { ...meta.turn, sealed });
      write();
    });
    this.#sealed = sealed;
  }

  /** Notes that the entries up to `index` are durably compacted. */
  onCompacted(index: number): void {
    this.#sealed = withLiveEntries(this.#sealed, index);
  }

  /**
   * Counts an append of `rowBytes` to the active database. Returns true if a checkpoint should
   * follow, because the -wal file is mostly old versions of pages or because a switch is overdue.
   */
  countAppend(rowBytes: number): boolean {
    const { path, pageBytes } = this.active;
    const isOverdue = this.#isActiveFull;
    this.#usedBytes += rowBytes;
    this.#walRowBytes += rowBytes;
    this.#walBytes += (OVERHEAD_PAGES + Math.ceil(rowBytes / pageBytes)) * pageBytes;
    const isWalLong = this.#walBytes >= this.#databaseBytes * CHECKPOINT_SHARE;
    const isMostlyOldPages = this.#walRowBytes < this.#walBytes / 2;
    const isCheckpointDue = isWalLong && (isMostlyOldPages || isOverdue);
    if (!isCheckpointDue) return false;
    if (this.#options.reserve?.hasSpaceToGrow(path, this.active.fileBytes) === false) return false;
    this.#walBytes = this.#walRowBytes = 0;
    return true;
  }

  /**
   * When the active database is nearly full, returns a job for the LogWriter's thread: to create or
   * to empty the next database. Both take many fsyncs, which the switch would otherwise wait for.
   */
  takePreparation(): Preparation | undefined {
    if (this.#prepared !== undefined || this.#fillRatio < PREPARED_SHARE) return undefined;
    let preparation: Preparation | undefined;
    ignoringFullDisk(() => preparation = this.#options.commits.guard(() => this.#prepare()));
    return preparation;
  }

  #prepare(): Preparation | undefined {
    const next = this.#databases.find((each) => this.#isUnused(each)) ??
      (this.#isCreationRequested ? this.#addDatabase() : undefined);
    if (next !== undefined) {
      next.share();
      this.#prepared = next;
      return { empties: this.#prepared };
    }
    const path = this.#clearNextPath();
    if (path === undefined) return undefined;
    this.#isCreationRequested = true;
    return { creates: { path, salt: this.active.meta.format.salt } };
  }

  /**
   * Switches to an empty database if the active one, which ends at `lastIndex`, is full. Does not
   * switch if no empty database is available or the disk is full.
   */
  switchIfFull(lastIndex: number): void {
    if (!this.#isActiveFull) return;
    ignoringFullDisk(() =>
      this.#options.commits.guard(() => {
        const next = this.#prepared ?? this.#databases.find((each) => this.#isUnused(each)) ??
          this.#addDatabase();
        if (next === undefined) return;
        const isEmptied = this.#empty(next);
        if (isEmptied) this.#switchTo(next, lastIndex);
      })
    );
  }

  /**
   * Deletes some rows up to `index`, which are compacted, and gives their space back to the file
   * system. Returns false when none is left. `isDiskLow`: the disk is nearly full.
   */
  reclaim(index: number, isDiskLow: boolean): boolean {
    const { commits } = this.#options;
    // Unused databases come first, as they free the most space with the fewest writes.
    const unused = this.#databases.filter((each) => this.#isUnused(each));
    for (const database of new Set([...unused, ...this.#databases])) {
      const last = unused.includes(database) ? Number.MAX_SAFE_INTEGER : index;
      if (commits.guard(() => database.rows.hasUpTo(last))) {
        commits.run(() => this.#purge(database, last));
        return true;
      }
      ignoringFullDisk(() => commits.guard(() => this.#shrink(database, isDiskLow)));
    }
    return false;
  }

  /**
   * Runs a checkpoint of each shared database whose -wal file is longer than its appends explain.
   * Returns the databases in which a reader blocks the checkpoint.
   */
  blockedCheckpoints(): BlockedCheckpoint[] {
    const { commits, disk, reserve } = this.#options;
    const usualBytes = this.#options.databaseBytes;
    const hasLongWal = ({ isShared, path }: LogDatabase): boolean =>
      isShared && (disk.size(`${path}-wal`) ?? 0) > usualBytes;
    return this.#databases.filter(hasLongWal).flatMap((database) =>
      commits.guard(() => {
        const { path, fileBytes } = database;
        const bytesBefore = database.wal.bytes;
        // Allow for `fileBytes`, because one large append makes both files long.
        const explainedBytes = fileBytes + 1.5 * usualBytes;
        if (bytesBefore <= explainedBytes) return [];
        if (reserve?.hasSpaceToGrow(path, fileBytes) === false) return [];
        database.checkpoint();
        // The LogWriter may have appended meanwhile, or restarted the file.
        const { bytes, copiedBytes } = database.wal;
        const isBlocked = copiedBytes < bytesBefore && bytes >= bytesBefore;
        return isBlocked ? [{ path, walBytes: bytes }] : [];
      })
    );
  }

  close(): void {
    for (const database of this.#databases) database.close();
  }

  /** How full the active database is: at 1, a switch is due. */
  get #fillRatio(): number {
    return Math.max(this.#usedBytes, this.#walBytes) / this.#databaseBytes;
  }

  get #isActiveFull(): boolean {
    return this.#fillRatio >= 1;
  }

  #isUnused(database: LogDatabase): boolean {
    return database !== this.active &&
      !this.#sealed.some((sealed) => this.#databases[sealed.database] === database);
  }

  #open(number: number, newSalt?: number): LogDatabase {
    const { driver, disk, access } = this.#options;
    const path = databasePath(this.#options.path, number);
    if (newSalt === undefined && disk.size(path) === undefined) {
      throw new LogCorruptError(path, "the file", "it is missing");
    }
    // A killed process may have left a commit that is not synced. Writes to the other databases
    // will depend on it.
    if (access !== "readOnly" && disk.size(`${path}-wal`)) syncFile(disk, `${path}-wal`);
    const database = new LogDatabase(driver, path, { access, newSalt });
    // An exclusive connection does not update the -shm file, which would become stale.
    if (access === "exclusive") disk.remove(`${path}-shm`);
    return database;
  }

  /** Opens the databases after log.db, checks them, and finds the active one. */
  #load(): void {
    const { salt, databases = 1 } = this.active.meta.format;
    for (let number = 1; number < databases; number++) {
      const database = this.#open(number);
      this.#databases.push(database);
      if (database.meta.format.salt !== salt) {
        throw new LogCorruptError(database.path, "the file", "it belongs to another log");
      }
      const turn = withCorruptionErrors(database.path, () => database.meta.turn);
      if (turn.number > this.active.meta.turn.number) this.active = database;
    }
    if (!this.#options.isChecked) {
      for (const each of this.#databases) each.verifyStructure();
    }
    this.#activate(this.active);
    // Verify the last row of each sealed database, because SQLite takes damage in the last commits
    // of a -wal file for a torn write and drops those commits.
    for (const { last } of this.#sealed) this.rowContaining(last);
    // The contents of a -wal file left by a crash are unknown, so make it due for a checkpoint.
    const walBytes = this.#options.disk.size(`${this.active.path}-wal`) ?? 0;
    this.#walBytes = Math.min(walBytes, this.#databaseBytes * CHECKPOINT_SHARE);
  }

  #activate(database: LogDatabase): void {
    this.active = database;
    this.#sealed = withLiveEntries(database.meta.turn.sealed, database.meta.snapshot.index);
    this.#prepared = undefined;
    this.#usedBytes = database.usedBytes;
    this.#walBytes = this.#walRowBytes = 0;
    for (const each of this.#databases) each.setWriting(each === database);
  }

  /** Clears and returns the path of a new database. Undefined at the limit or without space. */
  #clearNextPath(): string | undefined {
    const { disk, reserve } = this.#options;
    const number = this.#databases.length;
    if (number === DATABASES_MAX || reserve?.isSpent) return undefined;
    const path = databasePath(this.#options.path, number);
    if (disk.freeBytes(dirname(path)) < 2 * this.#databaseBytes) return undefined;
    // An earlier attempt may have left the file.
    for (const suffix of ["-wal", "-shm", ""]) disk.remove(path + suffix);
    return path;
  }

  /** Opens or creates another database. Undefined if there are no resources for it. */
  #addDatabase(): LogDatabase | undefined {
    const { disk } = this.#options;
    const number = this.#databases.length;
    const path = this.#isCreationRequested
      ? databasePath(this.#options.path, number)
      : this.#clearNextPath();
    this.#isCreationRequested = false;
    if (path === undefined) return undefined;
    const { meta } = this.#databases[0];
    const { salt } = meta.format;
    let database: LogDatabase | undefined;
    try {
      database = this.#open(number, salt);
      disk.syncDirectory(dirname(path));
      crashPoint("switch_created");
      meta.write("format", { version: LOG_FORMAT_VERSION, salt, databases: number + 1 });
    } catch (error) {
      database?.close();
      if (isOutOfDescriptors(error)) return undefined;
      throw error;
    }
    this.#databases.push(database);
    return database;
  }

  /** Empties an unused database, unless the LogWriter has. Returns false if rows remain. */
  #empty(database: LogDatabase): boolean {
    const hasRows = () => database.rows.hasUpTo(Number.MAX_SAFE_INTEGER);
    if (database === this.#prepared && !hasRows()) return true;
    if (database.usedBytes > CLEAR_BYTES_MAX) {
      database.rows.deleteOldest(Number.MAX_SAFE_INTEGER);
      if (hasRows()) return false;
    }
    database.empty();
    return true;
  }

  /** Deletes rows that end at or before `index`: all of an unused database, or else the oldest. */
  #purge(database: LogDatabase, index: number): void {
    const isWhole = this.#isUnused(database) && database.usedBytes <= CLEAR_BYTES_MAX;
    if (isWhole) database.rows.deleteFrom(0);
    else database.rows.deleteOldest(index);
  }

  /** Seals the active database at `lastIndex`, and activates the empty `next`. */
  #switchTo(next: LogDatabase, lastIndex: number): void {
    const { meta } = this.active;
    const newlySealed = { database: this.#databases.indexOf(this.active), last: lastIndex };
    next.transaction(() => {
      meta.copyTo(next.meta);
      const sealed = [...this.#sealed, newlySealed];
      next.meta.write("turn", { number: meta.turn.number + 1, sealed });
      crashPoint("switch_in_transaction");
    });
    crashPoint("switch_after");
    this.#activate(next);
  }

  /** Removes the free pages of a database if they are half of it, and truncates its -wal file. */
  #shrink(database: LogDatabase, isDiskLow: boolean): void {
    const { commits, disk, reserve } = this.#options;
    const { path, fileBytes, usedBytes } = database;
    const isUrgent = isDiskLow || reserve?.isSpent === true;
    const bytesMin = isUrgent ? SHRINK_BYTES_MIN_FULL : SHRINK_BYTES_MIN;
    const isSparse = fileBytes - usedBytes >= Math.max(bytesMin, usedBytes);
    const hasLongWal = (disk.size(`${path}-wal`) ?? 0) > usedBytes + bytesMin;
    const shouldTruncateWal = hasLongWal && (isUrgent || database !== this.active);
    if (!isSparse && !shouldTruncateWal) return;
    const hasSpace = () => reserve?.hasSpaceToGrow(path, database.fileBytes) !== false;
    // After a checkpoint, VACUUM writes from the start of the -wal file instead of growing it.
    if (isUrgent && usedBytes > 0 && hasSpace()) database.checkpoint();
    if (isSparse) commits.run(() => database.vacuum(), "flush", usedBytes);
    if (!hasSpace()) return;
    database.checkpoint("TRUNCATE");
    if (database !== this.active) return;
    this.#usedBytes = usedBytes;
    this.#walBytes = this.#walRowBytes = 0;
  }
}

/** The sealed databases that have entries after `snapshotIndex`. */
function withLiveEntries(
  sealed: readonly SealedDatabase[],
  snapshotIndex: number,
): SealedDatabase[] {
  return sealed.filter(({ last }, at) => last > Math.max(snapshotIndex, sealed[at - 1]?.last ?? 0));
}
