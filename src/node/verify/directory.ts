import { Backfill } from "../../storage/checksums/backfill.ts";
import {
  type DataDirectory,
  hasValidMarker,
  isDataDirectory,
  openDataDirectory,
} from "../../storage/data_directory.ts";
import { SYSTEM_DISK } from "../../storage/disk.ts";
import {
  DamagedStateError,
  damageOf,
  LogCorruptError,
  StorageFormatError,
} from "../../storage/errors.ts";
import { formatOf, STATE_FORMAT } from "../../storage/flush/schema.ts";
import type { RaftLog } from "../../storage/log/raft_log.ts";
import { DAMAGE_HISTORY } from "../../storage/repair_records.ts";
import { loadSqlite } from "../../storage/sqlite/load.ts";
import { checkStructure } from "../../storage/sqlite/structure.ts";
import type { SqliteDriver, SqliteDriverName } from "../../storage/sqlite/types.ts";
import { asStateDamage, checkLog, checkState } from "../../storage/verify/at_start.ts";
import { Inspection } from "../../storage/verify/inspection.ts";
import { scanState } from "../../storage/verify/scan.ts";

export interface DirectoryReport {
  /** A line for each damaged file. */
  readonly damage: string[];
  /** Whether rows of an earlier release have no checksum yet. */
  lacksChecksums: boolean;
}

/** Locks the data directory of a stopped node. Throws StorageFormatError if there is none. */
export function openStoppedNode(driver: SqliteDriver, path: string): DataDirectory {
  if (!isDataDirectory(path)) {
    throw new StorageFormatError(`${path} is not a node's data directory`);
  }
  return openDataDirectory(driver, path, { isOnlyRead: true });
}

/** Verifies the log and state.db of a stopped node. `progress` gets the share that is done. */
export async function verifyDirectory(
  driverName: SqliteDriverName | "auto",
  path: string,
  progress: (share: number) => void,
): Promise<DirectoryReport> {
  const driver = await loadSqlite(driverName);
  const directory = openStoppedNode(driver, path);
  const report: DirectoryReport = { damage: [], lacksChecksums: false };
  const attempt = (verify: (files: Inspection) => void): boolean => {
    try {
      Inspection.run(driver, SYSTEM_DISK, directory, verify);
      return true;
    } catch (error) {
      const damage = damageOf(asStateDamage(error, directory.statePath));
      if (damage === undefined) throw error;
      report.damage.push(damage.message);
      return false;
    }
  };
  try {
    if (!hasValidMarker(path)) {
      report.damage.push(`${path}: the file "format" is damaged, and a start writes it anew`);
    }
    const isLogIntact = attempt(verifyLog);
    attempt((files) => {
      const log = isLogIntact ? checkLog(files) : undefined;
      const hasAllChecksums = verifyState(files, log, progress);
      report.lacksChecksums = !hasAllChecksums;
    });
    const { pending } = DAMAGE_HISTORY.read(SYSTEM_DISK, path) ?? {};
    if (pending?.kind === "divergence") report.damage.push(pending.message);
    return report;
  } finally {
    directory.close();
  }
}

function verifyLog(files: Inspection): void {
  const log = checkLog(files);
  if (log === undefined) {
    throw new LogCorruptError(files.directory.logPath, "the file", "it is missing");
  }
  for (let index = log.firstIndex; index <= log.lastIndex;) index = log.verifyRow(index).last + 1;
}

/** Returns whether all rows have a checksum. */
function verifyState(
  files: Inspection,
  log: RaftLog | undefined,
  progress: (share: number) => void,
): boolean {
  const { statePath } = files.directory;
  const bytes = SYSTEM_DISK.size(statePath);
  if (!bytes) throw new DamagedStateError(statePath, "it is missing");
  const sql = checkState(files, log);
  if (sql === undefined) throw new DamagedStateError(statePath, "it has no tables");
  sql.exec("BEGIN");
  checkStructure(sql, "integrity_check");
  if (formatOf(sql) !== STATE_FORMAT) return false;
  let readBytes = 0;
  const onRead = (chunkBytes: number): void => {
    readBytes += chunkBytes;
    progress(Math.min(1, readBytes / bytes));
  };
  scanState(sql, { withDigest: false, onRead });
  return !new Backfill(sql).isPending;
}
