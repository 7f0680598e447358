import { readdirSync } from "node:fs";
import {
  clearDataDirectory,
  type DataDirectory,
  hasValidMarker,
  openDataDirectory,
} from "../storage/data_directory.ts";
import { SYSTEM_DISK } from "../storage/disk.ts";
import { StorageFormatError } from "../storage/errors.ts";
import { readLogWitness } from "../storage/log/witness.ts";
import { loadSqlite } from "../storage/sqlite/load.ts";
import type { SqliteDriver } from "../storage/sqlite/types.ts";
import { checkState } from "../storage/verify/at_start.ts";
import { Inspection } from "../storage/verify/inspection.ts";
import { readAppliedState } from "../storage/flush/tables.ts";

/** The files that a directory may have before its node has founded or joined a cluster. */
const PRE_CLUSTER_FILES = [
  /^(state|log(-\d+)?|lock)\.db(-wal|-shm|-journal|-witness|-spill)?$/,
  /^(founding|listeners|settings|declared_users|keys)\.json$/,
  /^(format|witness|snapshots|backups|reserve|loading\.pid|lost\+found|\.DS_Store)$/,
];

/**
 * Empties a data directory whose node has never belonged to a cluster and has no data. Returns
 * false, and changes nothing, for any other directory. Throws StorageFormatError if a process uses
 * the directory. The lock file stays, so that a node that starts meanwhile competes for one lock.
 */
export async function clearIfUnused(path: string): Promise<boolean> {
  const isExpected = (name: string) => PRE_CLUSTER_FILES.some((pattern) => pattern.test(name));
  if (!hasValidMarker(path) || !readdirSync(path).every(isExpected)) return false;
  const driver = await loadSqlite();
  const directory = lockDirectory(driver, path);
  try {
    if (!isUnused(driver, directory)) return false;
    clearDataDirectory(path);
    return true;
  } finally {
    directory.close();
  }
}

function lockDirectory(driver: SqliteDriver, path: string): DataDirectory {
  try {
    return openDataDirectory(driver, path, { isOnlyRead: true });
  } catch (error) {
    if (!(error instanceof StorageFormatError && error.message.includes(" is in use "))) {
      throw error;
    }
    throw new StorageFormatError(`${error.message}: stop the service first`);
  }
}

function isUnused(driver: SqliteDriver, directory: DataDirectory): boolean {
  const { path, snapshotsPath } = directory;
  if (readLogWitness(SYSTEM_DISK, path)?.clusterId) return false;
  if (readdirSync(path).includes("snapshots") && readdirSync(snapshotsPath).length > 0) {
    return false;
  }
  try {
    return Inspection.run(driver, SYSTEM_DISK, directory, (files) => {
      const log = files.openLog();
      if (log !== undefined && (log.identity !== undefined || log.lastIndex > 0)) return false;
      const state = checkState(files, log);
      return state === undefined || readAppliedState(state).index === 0;
    });
  } catch {
    // Files that cannot be read may hold data.
    return false;
  }
}
