import { existsSync } from "node:fs";
import { join } from "node:path";
import { type DataDirectory, openDataDirectory } from "../../storage/data_directory.ts";
import { SYSTEM_DISK } from "../../storage/disk.ts";
import {
  DamagedStateError,
  damageOf,
  LogCorruptError,
  StorageFormatError,
} from "../../storage/errors.ts";
import { formatOf, STATE_FORMAT } from "../../storage/flush/schema.ts";
import { readAppliedState } from "../../storage/flush/tables.ts";
import { openRaftLog, type RaftLog } from "../../storage/log/raft_log.ts";
import { DAMAGE_HISTORY, MEMBERSHIP } from "../../storage/repair_records.ts";
import { loadSqlite } from "../../storage/sqlite/load.ts";
import { checkStructure } from "../../storage/sqlite/structure.ts";
import { type SqliteDriver, type SqliteDriverName } from "../../storage/sqlite/types.ts";
import {
  asStateDamage,
  verifyLogIdentity,
  verifyLogReaches,
  verifyLogWals,
  verifyStateWal,
} from "../../storage/verify/at_start.ts";
import { scanState } from "../../storage/verify/scan.ts";
import { Backfill } from "../../storage/checksums/backfill.ts";

export interface DirectoryReport {
  /** A line for each damaged file. */
  readonly damage: string[];
  /** Whether rows of an earlier release have no checksum yet. */
  lacksChecksums: boolean;
}

/** Locks the data directory of a stopped node. Throws StorageFormatError if there is none. */
export function openStoppedNode(driver: SqliteDriver, path: string): DataDirectory {
  if (!existsSync(join(path, "format"))) {
    throw new StorageFormatError(`${path} is no data directory of a node`);
  }
  return openDataDirectory(driver, path, { needsLog: false });
}

/** Verifies the log and state.db of a stopped node. `progress` gets the share that is done. */
export async function verifyDirectory(
  driverName: SqliteDriverName | "auto",
  path: string,
  progress: (share: number) => void,
): Promise<DirectoryReport> {
  const driver = await loadSqlite(driverName === "auto" ? undefined : driverName);
  const directory = openStoppedNode(driver, path);
  const { logPath, statePath } = directory;
  const report: DirectoryReport = { damage: [], lacksChecksums: false };
  const attempt = (verify: () => void): void => {
    try {
      verify();
    } catch (error) {
      const damage = damageOf(asStateDamage(error, statePath));
      if (damage === undefined) throw error;
      report.damage.push(damage.message);
    }
  };
  let log: RaftLog | undefined;
  try {
    attempt(() => {
      if (!SYSTEM_DISK.size(logPath)) {
        throw new LogCorruptError(logPath, "the file", "it is missing");
      }
      const lastStart = MEMBERSHIP.read(SYSTEM_DISK, path);
      verifyLogWals(SYSTEM_DISK, logPath, lastStart);
      log = openRaftLog(driver, logPath);
      verifyLogIdentity(log.identity, logPath, lastStart);
      for (let index = log.firstIndex; index <= log.lastIndex;) {
        index = log.verifyRow(index).last + 1;
      }
    });
    attempt(() => report.lacksChecksums = !verifyState(driver, directory, log, progress));
    const { pending } = DAMAGE_HISTORY.read(SYSTEM_DISK, path) ?? {};
    if (pending?.kind === "divergence") report.damage.push(pending.message);
    return report;
  } finally {
    log?.abandon();
    directory.close();
  }
}

/** Returns whether all rows have a checksum. */
function verifyState(
  driver: SqliteDriver,
  { statePath, logPath }: DataDirectory,
  log: RaftLog | undefined,
  progress: (share: number) => void,
): boolean {
  const bytes = SYSTEM_DISK.size(statePath);
  if (!bytes) throw new DamagedStateError(statePath, "it is missing");
  verifyStateWal(SYSTEM_DISK, statePath);
  const sql = driver.open(statePath, { synchronous: "normal", readOnly: true });
  try {
    sql.exec("BEGIN");
    checkStructure(sql, "integrity_check");
    if (formatOf(sql) === 0) throw new DamagedStateError(statePath, "it has no tables");
    const applied = readAppliedState(sql);
    if (log !== undefined && applied.index < log.snapshot.index) {
      throw new DamagedStateError(statePath, `it ends at entry ${applied.index}, before the log`);
    }
    if (log !== undefined) verifyLogReaches(log, logPath, applied);
    if (formatOf(sql) !== STATE_FORMAT) return false;
    let read = 0;
    const onRead = (more: number): void => progress(Math.min(1, (read += more) / bytes));
    scanState(sql, { withDigest: false, onRead });
    return !new Backfill(sql).isPending;
  } finally {
    sql.close();
  }
}
