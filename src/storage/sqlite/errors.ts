import { closeSync, openSync, rmSync, writeSync } from "node:fs";
import { dirname } from "node:path";
import process from "node:process";
import { messageOf } from "../../base/errors.ts";
import { damageOf } from "../errors.ts";
import { isDiskFull } from "../files.ts";
import { SqliteError } from "./types.ts";

/** The primary result codes of SQLite that can occur (https://sqlite.org/rescode.html). */
const CODE_NAMES: Readonly<Record<number, string>> = {
  1: "SQLITE_ERROR",
  2: "SQLITE_INTERNAL",
  3: "SQLITE_PERM",
  4: "SQLITE_ABORT",
  5: "SQLITE_BUSY",
  6: "SQLITE_LOCKED",
  7: "SQLITE_NOMEM",
  8: "SQLITE_READONLY",
  9: "SQLITE_INTERRUPT",
  10: "SQLITE_IOERR",
  11: "SQLITE_CORRUPT",
  12: "SQLITE_NOTFOUND",
  13: "SQLITE_FULL",
  14: "SQLITE_CANTOPEN",
  15: "SQLITE_PROTOCOL",
  17: "SQLITE_SCHEMA",
  18: "SQLITE_TOOBIG",
  19: "SQLITE_CONSTRAINT",
  20: "SQLITE_MISMATCH",
  21: "SQLITE_MISUSE",
  22: "SQLITE_NOLFS",
  23: "SQLITE_AUTH",
  25: "SQLITE_RANGE",
  26: "SQLITE_NOTADB",
};

/** The messages of sqlite3_errmsg, for drivers that give no code (Deno's node:sqlite in exec). */
const CODE_BY_MESSAGE: readonly (readonly [RegExp, string])[] = [
  [/database or disk is full/, "SQLITE_FULL"],
  [/disk I\/O error/, "SQLITE_IOERR"],
  [/database disk image is malformed|malformed database schema/, "SQLITE_CORRUPT"],
  [/file is not a database/, "SQLITE_NOTADB"],
  [/database is locked/, "SQLITE_BUSY"],
  [/database table is locked/, "SQLITE_LOCKED"],
  [/unable to open database|directory does not exist|not a directory/i, "SQLITE_CANTOPEN"],
  [/readonly database/, "SQLITE_READONLY"],
  [/out of memory/, "SQLITE_NOMEM"],
  [/locking protocol/, "SQLITE_PROTOCOL"],
  [/string or blob too big/, "SQLITE_TOOBIG"],
  [/constraint failed/, "SQLITE_CONSTRAINT"],
  [/datatype mismatch/, "SQLITE_MISMATCH"],
  [/index out of range|parameter values|query expected|named parameter/i, "SQLITE_RANGE"],
  [/not open|has closed|closed database|finalized|bad parameter/i, "SQLITE_MISUSE"],
];

const PRIMARY_CODE = new RegExp(`^(${Object.values(CODE_NAMES).join("|")})(_|$)`);

/** SQLITE_IOERR_WRITE and _SHMSIZE: a file could not grow, perhaps because the disk is full. */
const GROWTH_CODES: ReadonlySet<unknown> = new Set([
  "SQLITE_IOERR_WRITE",
  "SQLITE_IOERR_SHMSIZE",
  // The same codes as numbers, as node:sqlite gives them.
  778,
  4874,
]);

/**
 * SQLITE_IOERR_READ, _SHORT_READ and _CORRUPTFS: the disk cannot return the data. ERR_OUT_OF_RANGE:
 * node:sqlite has read an integer that is too large, which intact data never give.
 */
const DAMAGE_CODES: ReadonlySet<unknown> = new Set([
  "SQLITE_IOERR_READ",
  "SQLITE_IOERR_SHORT_READ",
  "SQLITE_IOERR_CORRUPTFS",
  // The same codes as numbers.
  266,
  522,
  8458,
  "ERR_OUT_OF_RANGE",
]);

/**
 * Converts an error of any driver to a SqliteError with SQLite's primary code. bun:sqlite and
 * better-sqlite3 give the extended name, node:sqlite the number. A write that failed because of a
 * quota becomes SQLITE_FULL: `hadSpace` distinguishes it from other I/O errors.
 */
export function toSqliteError(
  error: unknown,
  path: string,
  hadSpace = hadSpaceFor,
): SqliteError {
  if (error instanceof SqliteError) return error;
  const message = messageOf(error);
  const isFull = mayNeedSpace(error, message) && !hadSpace(path);
  const code = isFull ? "SQLITE_FULL" : codeOf(error, message);
  return new SqliteError(`${path}: ${message}`, code, { cause: error });
}

function mayNeedSpace(error: unknown, message: string): boolean {
  const { code, errcode } = error as { code?: unknown; errcode?: unknown };
  if (GROWTH_CODES.has(code) || GROWTH_CODES.has(errcode)) return true;
  // Deno's `exec` gives no more than this message.
  return errcode === undefined && code === "ERR_SQLITE_ERROR" && /disk I\/O error/.test(message);
}

function codeOf(error: unknown, message: string): string {
  const { code, errcode } = error as { code?: unknown; errcode?: unknown };
  if (DAMAGE_CODES.has(code) || DAMAGE_CODES.has(errcode)) return "SQLITE_CORRUPT";
  if (typeof errcode === "number" && CODE_NAMES[errcode & 0xff]) return CODE_NAMES[errcode & 0xff];
  const match = typeof code === "string" ? PRIMARY_CODE.exec(code) : null;
  if (match) return match[1];
  return CODE_BY_MESSAGE.find(([pattern]) => pattern.test(message))?.[1] ?? "SQLITE_ERROR";
}

/** The result of a read, or undefined if damage prevents it. */
export function unlessDamaged<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    const isSchemaError = error instanceof SqliteError && error.code === "SQLITE_ERROR";
    if (!isSchemaError && damageOf(error) === undefined) throw error;
    return undefined;
  }
}

/** The size of the file that is written to test for free space. */
const PROBE_BYTES = 64 * 1024;

/**
 * Failed writes are retried within this time, so a probe that found no space counts for this long:
 * see `hadSpaceFor`.
 */
const RETRY_MS_MAX = 3000;

/** The time of this thread's last probe in each directory, if it found no space. */
const fullAtMs = new Map<string, number>();

/**
 * Whether there was space for a write to `path` that has just failed. The probe is needed because
 * SQLite reports a full disk, but treats an exhausted quota (EDQUOT) as an I/O error.
 *
 * The quota may be freed between the write and the probe, so a successful probe right after a
 * failed one still counts as no space. If the disk is broken, the next write fails too.
 */
export function hadSpaceFor(path: string): boolean {
  const directory = dirname(path);
  if (!canWriteBeside(path)) {
    fullAtMs.set(directory, performance.now());
    return false;
  }
  const wasFull = performance.now() - (fullAtMs.get(directory) ?? -Infinity) < RETRY_MS_MAX;
  fullAtMs.delete(directory);
  return !wasFull;
}

function canWriteBeside(path: string): boolean {
  const probe = `${path}.${process.pid}.probe`;
  try {
    const fd = openSync(probe, "w", 0o600);
    try {
      // Writes at a position, as SQLite does.
      return writeSync(fd, new Uint8Array(PROBE_BYTES), 0, PROBE_BYTES, 0) === PROBE_BYTES;
    } finally {
      closeSync(fd);
      rmSync(probe, { force: true });
    }
  } catch (error) {
    // Other errors are ignored here: the caller reports the original error.
    return !isDiskFull(error);
  }
}
