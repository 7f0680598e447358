import { CheckedTable, tablesIn } from "../checksums/checked_table.ts";
import type { Disk } from "../disk_interface.ts";
import { DamagedStateError, LogCorruptError, StorageFormatError } from "../errors.ts";
import { formatOf, STATE_FORMAT } from "../flush/schema.ts";
import { readAppliedState } from "../flush/tables.ts";
import type { RaftLog } from "../log/raft_log.ts";
import { databasePath, DATABASES_MAX } from "../log/rotation.ts";
import { readLogWitness } from "../log/witness.ts";
import { isOfKnownRelease, MEMBERSHIP } from "../repair_records.ts";
import { databaseBytes } from "../sqlite/open.ts";
import { checkStructure, hasValidHeader } from "../sqlite/structure.ts";
import { type SqlDatabase, SqliteError } from "../sqlite/types.ts";
import { TABLES } from "../table_catalog.ts";
import type { Inspection } from "./inspection.ts";
import { StateMoments } from "./state_moments.ts";

/** A start skips the structure check of a larger state.db, because it would take seconds. */
const CHECKED_BYTES_MAX = 32 * 1024 * 1024;

/**
 * Opens the log. Throws LogCorruptError if the log is damaged, or has lost something that it had
 * synced. Returns undefined if the directory has no log yet.
 */
export function checkLog(files: Inspection): RaftLog | undefined {
  const { disk, directory: { path, logPath } } = files;
  for (let number = 0; number < DATABASES_MAX; number++) {
    const file = databasePath(logPath, number);
    if (!hasValidHeader(disk, file)) throw new LogCorruptError(file, "the header", "it is damaged");
  }
  const log = asDamage(
    files,
    () => files.openLog(),
    (cause) => new LogCorruptError(logPath, "the header", "it is damaged", { cause }),
  );
  const lost = describeLoss(log, disk, path);
  if (lost === undefined) return log;
  throw new LogCorruptError(logPath, lost, "they were synced, and are missing");
}

/** Describes what is missing from the log, according to its sync record and members.json. */
function describeLoss(log: RaftLog | undefined, disk: Disk, directory: string): string | undefined {
  const witness = readLogWitness(disk, directory);
  const { lastIndex = 0, hardState: { term = 0, votedFor = 0 } = {} } = log ?? {};
  const lastTerm = log?.term(lastIndex) ?? 0;
  if (witness !== undefined) {
    // Logs are compared by term, and then by index.
    if ((lastTerm - witness.lastTerm || lastIndex - witness.lastIndex) < 0) {
      return `entries ${Math.min(lastIndex + 1, witness.lastIndex)}..${witness.lastIndex}`;
    }
    const hasVote = witness.votedFor === 0 || votedFor === witness.votedFor;
    if (term < witness.term || (term === witness.term && !hasVote)) return "the term and the vote";
  }
  const incarnation = log?.identity?.incarnation ?? -1;
  const isStartMissing = [witness, MEMBERSHIP.read(disk, directory)]
    .some((last) => last?.nodeId && incarnation < last.incarnation);
  return isStartMissing ? "the writes since the last start" : undefined;
}

/**
 * Opens state.db. Throws DamagedStateError or SqliteError if it is damaged, mixes pages of
 * different commits, or does not connect to the log. Returns undefined if it has no tables yet.
 */
export function checkState(files: Inspection, log: RaftLog | undefined): SqlDatabase | undefined {
  const { disk, directory: { statePath, logPath } } = files;
  if (!hasValidHeader(disk, statePath)) throw new DamagedStateError(statePath, BAD_HEADER);
  const moments = new StateMoments(files);
  const opened = files.openState();
  const format = asDamage(
    files,
    () => opened === undefined ? 0 : formatOf(opened),
    (cause) => new DamagedStateError(statePath, BAD_HEADER, { cause }),
  );
  const sql = format === 0 ? undefined : opened;
  if (sql !== undefined) verifyStateStructure(sql);
  const index = sql === undefined ? 0 : readAppliedState(sql).index;
  const whyMixed = sql && moments.whyMixed(index);
  if (whyMixed !== undefined) throw new DamagedStateError(`${statePath}-wal`, whyMixed);
  if (sql !== undefined && format === STATE_FORMAT) verifyMetadata(sql);
  if (log === undefined) return sql;
  if (index < log.snapshot.index) {
    const problem = `it ends at entry ${index}, the log begins after ${log.snapshot.index}, and ` +
      "there is no snapshot between them";
    throw new DamagedStateError(statePath, problem);
  }
  if (log.identity === undefined || index <= log.lastIndex) return sql;
  throw new LogCorruptError(logPath, `entries ${log.lastIndex + 1}..${index}`, "they are missing");
}

const BAD_HEADER = "its header is invalid";

/** Treats an unknown format as damage, unless a newer release may have written the file. */
function asDamage<T>(files: Inspection, read: () => T, damage: (cause: Error) => Error): T {
  try {
    return read();
  } catch (error) {
    const isDamage = error instanceof StorageFormatError &&
      isOfKnownRelease(files.disk, files.directory.path);
    throw isDamage ? damage(error) : error;
  }
}

/** Finds damage that hides rows or index entries, which no checksum of a row can show. */
export function verifyStateStructure(sql: SqlDatabase): void {
  const bytes = databaseBytes(sql);
  if (formatOf(sql) !== 0 && bytes <= CHECKED_BYTES_MAX) checkStructure(sql, "integrity_check");
}

function verifyMetadata(sql: SqlDatabase): void {
  for (const name of tablesIn(sql).filter((name) => !TABLES[name].isLarge)) {
    const table = new CheckedTable(sql, name);
    for (const row of sql.prepare(`SELECT ${table.columns} FROM ${name}`).iterate()) {
      table.verify(row);
    }
  }
}

/** The statements that open state.db are fixed, so a schema error means that it is damaged. */
export function asStateDamage(error: unknown, statePath: string): unknown {
  const isSchemaError = error instanceof SqliteError && error.code === "SQLITE_ERROR" &&
    /no such (table|column|index)|has \d+ columns|duplicate column|already exists|ON CONFLICT|unsupported file format/
      .test(error.message);
  if (!isSchemaError) return error;
  return new DamagedStateError(statePath, error.message.replace(`${statePath}: `, ""));
}
