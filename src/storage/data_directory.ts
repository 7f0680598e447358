import {
  accessSync,
  chmodSync,
  constants,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  truncateSync,
} from "node:fs";
import { dirname, join, resolve } from "node:path";
import process from "node:process";
import { toBuffer } from "../base/bytes.ts";
import { errnoOf } from "../base/errors.ts";
import { isOutdated, STATE_VERSION_NEWEST, STATE_VERSION_PREVIOUS } from "../state_versions.ts";
import { SYSTEM_DISK } from "./disk.ts";
import { writeAndSync } from "./files.ts";
import { readLogWitness } from "./log/witness.ts";
import { isOfKnownRelease, MEMBERSHIP } from "./repair_records.ts";
import { type SqlDatabase, type SqliteDriver, SqliteError } from "./sqlite/types.ts";
import { checkFormatVersion, damageOf, StorageFormatError } from "./errors.ts";

/** A directory's format is the state machine version that a release needs for it: see `mark`. */
const FORMAT = STATE_VERSION_NEWEST;
/** The format of the releases up to 0.3.0. */
const FORMAT_FIRST = 1;
/** The file that marks a directory as Balsa's, with its format version in a line of text. */
const MARKER = "format";
const LOCK = "lock.db";
const LOG = "log.db";
const STATE = "state.db";
/** A marker file that exists while a restore or an import fills the directory. */
export const RESTORING = "restoring";
/** Files that an empty directory may contain. */
const IGNORED = /^(lost\+found|\.DS_Store|format\.\d+\.tmp)$/;
/** Data of a redis-server, by its default names. */
const REDIS_FILES = /^(dump\.rdb|appendonly\.aof|appendonlydir)$/;

/** A data directory that is locked for this process until `close`. */
export interface DataDirectory {
  /** The absolute path. */
  readonly path: string;
  readonly logPath: string;
  readonly statePath: string;
  /** The directory of the snapshot files. Created with the first snapshot. */
  readonly snapshotsPath: string;
  /**
   * Writes a state machine version to the format file, so that releases without that version refuse
   * the directory. Call it before state.db gets that version, because those releases would apply
   * the rest of the log by outdated rules. Does nothing for a version below the previous release's:
   * it occurs only in a replay, and the release that logged it knows it.
   */
  mark(version: number): void;
  /** Makes the names of the directory's files durable. */
  sync(): void;
  /** Releases the lock. */
  close(): void;
}

/** The files that a node writes, in a safe order for deletion. */
const NODE_FILES = [
  /^(members|verify)\.json$/,
  /^(witness|delivered)$/,
  /^state\.db/,
  /^snapshots$/,
  /^restored-keys/,
  /^log\.db$/,
  /^log(-\d+)?\.db/,
  /^founding\.json$/,
];

/** All of Balsa's own files. Other files in the directory are left alone. */
const BALSA_FILES = [
  /^(state|log(-\d+)?|lock)\.db/,
  /^(founding|settings|declared_users|members|verify|damage|keys|clusters)\.json/,
  /^(snapshots|backups|damaged|reserve|format|witness|delivered)$/,
];

/** Deletes all files that a node wrote, so the directory is like new. No process may use it. */
export function clearDataDirectory(path: string): void {
  for (const pattern of NODE_FILES) {
    const names = readdirSync(path).filter((name) => pattern.test(name));
    for (const name of names) rmSync(join(path, name), { recursive: true, maxRetries: 10 });
  }
  SYSTEM_DISK.syncDirectory(path);
}

/** Whether a directory is empty, apart from ignored files. */
export function isEmptyDirectory(path: string): boolean {
  return readdirSync(path).every((name) => IGNORED.test(name));
}

/**
 * The real paths of the directories that this process has locked. A second open is refused before
 * it touches lock.db, because closing a second connection to that file would release the POSIX lock
 * of the first.
 */
const lockedPaths = new Set<string>();

/**
 * Opens the data directory at `path` and locks it. Creates it, readable only by its owner, if it
 * does not exist. The lock ends with the process, even after a crash.
 *
 * Throws StorageFormatError with a one-line message when the path is a file or is not writable, and
 * when the directory has files of another program, has a newer format or is in use by another
 * process. The directory is unchanged then. With `isOnlyRead`, its files may be missing or damaged.
 */
export function openDataDirectory(
  driver: SqliteDriver,
  path: string,
  { isOnlyRead = false } = {},
): DataDirectory {
  const absolute = resolve(path);
  try {
    createDirectory(absolute);
    const realPath = realpathSync(absolute);
    if (lockedPaths.has(realPath)) throw inUseError(path);
    // Skip the check for root, because Deno denies root access to another user's directory.
    if (process.getuid?.() !== 0) {
      accessSync(realPath, constants.R_OK | constants.W_OK | constants.X_OK);
    }
    checkOrInitialize(realPath, path, isOnlyRead);
    const lock = takeLock(driver, realPath, path);
    try {
      // Keep a valid mark, so that an older release can still use the directory.
      if (!isOnlyRead && !hasValidMarker(realPath)) writeMarker(realPath, STATE_VERSION_PREVIOUS);
    } catch (error) {
      lock.close();
      throw error;
    }
    lockedPaths.add(realPath);
    removeLeftovers(realPath);
    restrictToOwner(realPath);
    return directoryOf(absolute, realPath, lock);
  } catch (error) {
    throw explainError(error, path);
  }
}

function directoryOf(path: string, realPath: string, lock: SqlDatabase): DataDirectory {
  return {
    path,
    logPath: join(path, LOG),
    statePath: join(path, STATE),
    snapshotsPath: join(path, "snapshots"),
    mark: (version) => {
      if (!isOutdated({ version })) writeMarker(realPath, version);
    },
    sync: () => SYSTEM_DISK.syncDirectory(path),
    close: () => {
      if (lockedPaths.delete(realPath)) lock.close();
    },
  };
}

function createDirectory(path: string): void {
  const firstCreated = mkdirSync(path, { recursive: true, mode: 0o700 });
  if (firstCreated === undefined) {
    if (!statSync(path).isDirectory()) throw new StorageFormatError("it is a file");
    return;
  }
  // Each created directory needs its name synced in its parent directory.
  for (let made = path;; made = dirname(made)) {
    SYSTEM_DISK.syncDirectory(dirname(made));
    if (made === firstCreated || made === dirname(made)) return;
  }
}

/** Whether the format file of a directory is as this release or an earlier one writes it. */
export function hasValidMarker(path: string): boolean {
  const version = markedVersion(path) ?? 0;
  return version >= FORMAT_FIRST && version <= FORMAT;
}

/** Whether a directory is Balsa's, even if its format file is lost or damaged. */
export function isDataDirectory(path: string): boolean {
  return SYSTEM_DISK.size(join(path, MARKER)) !== undefined || isOfKnownRelease(SYSTEM_DISK, path);
}

/** Checks the format file, or creates it in an empty directory. */
function checkOrInitialize(realPath: string, path: string, isOnlyRead: boolean): void {
  const names = readdirSync(realPath);
  if (isDataDirectory(realPath)) {
    checkMarker(realPath, path);
    if (names.includes(RESTORING)) {
      throw refusalError(
        "a restore or an import into it was cut off: delete the directory and begin again",
      );
    }
    // log.db is created first and deleted last. Without it the node would have lost its identity,
    // its votes and the latest writes. A member of a cluster recovers from the others.
    const isLogMissing = !isOnlyRead && names.includes(STATE) && !names.includes(LOG);
    if (isLogMissing && hasNoPeers(realPath)) {
      throw refusalError(
        `it holds "${STATE}" and not the "${LOG}" that belongs to it: ` +
          "put that back, restore a backup, or use balsa salvage",
      );
    }
    return;
  }
  const redisFile = names.find((name) => REDIS_FILES.test(name));
  if (redisFile !== undefined) {
    throw refusalError(
      `it holds "${redisFile}" of a redis-server, whose data \`balsa import ${path} --data NEW\` ` +
        "brings into a new directory, for --data NEW",
    );
  }
  const other = names.find((name) => !IGNORED.test(name));
  if (other !== undefined) {
    throw refusalError(`it holds "${other}" and no file "${MARKER}" of Balsa`);
  }
  writeMarker(realPath, STATE_VERSION_PREVIOUS);
}

/**
 * Whether the node has no peers. False if the node has run but its members.json is damaged, because
 * a repair then looks for the members.
 */
function hasNoPeers(realPath: string): boolean {
  const membership = MEMBERSHIP.read(SYSTEM_DISK, realPath);
  return membership === undefined
    ? readLogWitness(SYSTEM_DISK, realPath) === undefined
    : membership.others.length === 0;
}

/** Throws for an invalid format file, unless the checksums of other files prove it damaged. */
function checkMarker(realPath: string, path: string): void {
  if (hasValidMarker(realPath) || isOfKnownRelease(SYSTEM_DISK, realPath)) return;
  const version = markedVersion(realPath);
  if (version === undefined) throw refusalError(`its file "${MARKER}" is not Balsa's`);
  checkFormatVersion(path, version, FORMAT);
}

/** The format of a directory; undefined if it has no valid format file. */
export function markedVersion(directory: string): number | undefined {
  const text = readMarker(join(directory, MARKER));
  const match = /^balsa data directory, format (\d{1,9})\n/.exec(text);
  return match === null ? undefined : Number(match[1]);
}

/** Raises the format of a directory, or replaces a damaged format file. */
function writeMarker(realPath: string, version: number): void {
  // A newer version is that of a backup, which the restore then refuses.
  const format = Math.min(version, FORMAT);
  if (hasValidMarker(realPath) && markedVersion(realPath)! >= format) return;
  const temporary = join(realPath, `${MARKER}.${process.pid}.tmp`);
  writeAndSync(SYSTEM_DISK, temporary, toBuffer(`balsa data directory, format ${format}\n`));
  SYSTEM_DISK.rename(temporary, join(realPath, MARKER));
  SYSTEM_DISK.syncDirectory(realPath);
}

function readMarker(path: string): string {
  try {
    return readFileSync(path, "latin1").slice(0, 1000);
  } catch (error) {
    if (["EISDIR", "ENOENT", "EIO"].includes(errnoOf(error) ?? "")) return "";
    throw error;
  }
}

function takeLock(driver: SqliteDriver, realPath: string, path: string): SqlDatabase {
  let lock: SqlDatabase;
  try {
    lock = driver.open(join(realPath, LOCK), { synchronous: "normal", exclusive: true });
  } catch (error) {
    if (error instanceof SqliteError && error.code === "SQLITE_BUSY") throw inUseError(path);
    if (damageOf(error) === undefined || !SYSTEM_DISK.size(join(realPath, LOCK))) throw error;
    // The file holds no data. No process has locked it, because a locked file cannot be read.
    truncateSync(join(realPath, LOCK));
    return takeLock(driver, realPath, path);
  }
  try {
    // With locking_mode EXCLUSIVE the connection keeps the lock of its first access.
    lock.exec("BEGIN EXCLUSIVE; COMMIT");
    SYSTEM_DISK.syncDirectory(realPath);
    return lock;
  } catch (error) {
    lock.close();
    if (error instanceof SqliteError && error.code === "SQLITE_BUSY") throw inUseError(path);
    throw error;
  }
}

/** Removes incomplete format files that a crash left behind. */
function removeLeftovers(realPath: string): void {
  for (const name of readdirSync(realPath)) {
    if (name.startsWith(`${MARKER}.`) && IGNORED.test(name)) rmSync(join(realPath, name));
  }
}

/** Restricts files to their owner. Older releases or another umask may have opened them to all. */
function restrictToOwner(realPath: string): void {
  const names = readdirSync(realPath).filter((name) =>
    BALSA_FILES.some((pattern) => pattern.test(name))
  );
  const snapshots = join(realPath, "snapshots");
  const snapshotNames = names.includes("snapshots") ? readdirSync(snapshots) : [];
  const paths = [
    ...names.map((name) => join(realPath, name)),
    ...snapshotNames.map((name) => join(snapshots, name)),
  ];
  for (const path of paths) {
    try {
      const mode = statSync(path).mode & 0o777;
      if ((mode & 0o077) !== 0) chmodSync(path, mode & 0o700);
    } catch {
      // The file was deleted, belongs to another user, or is on a file system without modes.
    }
  }
}

function inUseError(path: string): StorageFormatError {
  return new StorageFormatError(`${path} is in use by another Balsa process`);
}

function refusalError(why: string): StorageFormatError {
  return new StorageFormatError(`${why}; it was left as it is`);
}

function explainError(error: unknown, path: string): unknown {
  if (error instanceof StorageFormatError) {
    if (error.message.startsWith(path)) return error;
    return new StorageFormatError(`Cannot use ${path} as the data directory: ${error.message}`);
  }
  const why = WHY_BY_CODE[errnoOf(error) ?? ""];
  if (why === undefined) return error;
  const message = `Cannot use ${path} as the data directory: ${why}`;
  return new StorageFormatError(message, { cause: error });
}

const WHY_BY_CODE: Readonly<Record<string, string>> = {
  EACCES: "permission denied",
  EPERM: "permission denied",
  EROFS: "the file system is read-only",
  ENOSPC: "the disk is full",
  EDQUOT: "the quota of the disk is used up",
  EEXIST: "it is a file",
  ENOTDIR: "a part of the path is a file",
  ENOENT: "it does not exist and cannot be created",
  ENAMETOOLONG: "the path is too long",
  ELOOP: "the path is a loop of links",
  SQLITE_READONLY: "its file lock.db cannot be written",
  SQLITE_CANTOPEN: "its file lock.db cannot be opened",
  SQLITE_FULL: "the disk is full",
};
