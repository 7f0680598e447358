import { uptime } from "../../base/uptime.ts";
import type { Disk } from "../disk_interface.ts";
import { DamagedStateError, LogCorruptError } from "../errors.ts";
import { formatOf } from "../flush/schema.ts";
import type { RaftLog } from "../log/raft_log.ts";
import { databasePath, DATABASES_MAX } from "../log/rotation.ts";
import type { Identity } from "../log/types.ts";
import type { AppliedState } from "../redis_operations.ts";
import type { Membership } from "../repair_records.ts";
import { readPragma } from "../sqlite/open.ts";
import { checkStructure } from "../sqlite/structure.ts";
import { type SqlDatabase, SqliteError } from "../sqlite/types.ts";
import { findWalDamage, isWalLost } from "../sqlite/wal_damage.ts";

/** The structure of a larger state.db is not checked at a start, which would take seconds. */
const CHECKED_BYTES_MAX = 32 * 1024 * 1024;

/**
 * Throws DamagedStateError if SQLite would ignore frames that a checkpoint has copied. The frames
 * before them would then hide newer pages, and all rows would still have valid checksums.
 */
export function verifyStateWal(disk: Disk, statePath: string): void {
  const offset = findWalDamage(disk, statePath, "normal");
  if (offset === undefined) return;
  throw new DamagedStateError(`${statePath}-wal`, `it is invalid at offset ${offset}`);
}

/** Finds damage that hides rows or index entries, which no checksum of a row can show. */
export function verifyStateStructure(sql: SqlDatabase): void {
  const bytes = Number(readPragma(sql, "page_count")) * Number(readPragma(sql, "page_size"));
  if (formatOf(sql) !== 0 && bytes <= CHECKED_BYTES_MAX) checkStructure(sql, "integrity_check");
}

/** Throws LogCorruptError for a lost -wal file of the log. Call it before the log is opened. */
export function verifyLogWals(disk: Disk, logPath: string, last: Membership | undefined): void {
  for (let number = 0; number < DATABASES_MAX && last?.boot !== undefined; number++) {
    const path = databasePath(logPath, number);
    if (!isWalLost(disk, path) || last.boot !== uptime()?.boot) continue;
    throw new LogCorruptError(`${path}-wal`, "the file", "it is empty or missing");
  }
}

/** Throws LogCorruptError if the log has lost the commit of the node's last start. */
export function verifyLogIdentity(
  identity: Pick<Identity, "incarnation"> | undefined,
  logPath: string,
  last: Membership | undefined,
): void {
  if (!last?.nodeId || (identity?.incarnation ?? -1) >= last.incarnation) return;
  throw new LogCorruptError(logPath, "the writes since the last start", "they are missing");
}

/** Throws LogCorruptError unless the log has the last entry that was applied from it. */
export function verifyLogReaches(log: RaftLog, path: string, { index }: AppliedState): void {
  if (log.identity === undefined || index <= log.lastIndex) return;
  throw new LogCorruptError(path, `entries ${log.lastIndex + 1}..${index}`, "they are missing");
}

/** The statements that open state.db are fixed, so a schema that they do not fit is damaged. */
export function asStateDamage(error: unknown, statePath: string): unknown {
  const isOfSchema = error instanceof SqliteError && error.code === "SQLITE_ERROR" &&
    /no such (table|column|index)|has \d+ columns|duplicate column|already exists|ON CONFLICT|unsupported file format/
      .test(error.message);
  if (!isOfSchema) return error;
  return new DamagedStateError(statePath, error.message.replace(`${statePath}: `, ""));
}
