import { rmSync } from "node:fs";
import { tablesIn } from "../checksums/checked_table.ts";
import type { DataDirectory } from "../data_directory.ts";
import { SYSTEM_DISK } from "../disk.ts";
import { StorageFormatError } from "../errors.ts";
import { readStateWitness } from "../flush/checkpoint.ts";
import { formatOf, STATE_FORMAT } from "../flush/schema.ts";
import { isOfKnownRelease } from "../repair_records.ts";
import { unlessDamaged } from "../sqlite/errors.ts";
import type { SqlDatabase, SqliteDriver } from "../sqlite/types.ts";
import { acceptAllFrames } from "../sqlite/wal_damage.ts";
import { appliedIndexIn, StateMoments } from "../verify/state_moments.ts";
import { Inspection } from "../verify/inspection.ts";
import { rebuildSchema } from "./schema.ts";

/** What is still wrong with a copy of state.db that SQLite can read. */
export interface CopyDefects {
  /** A description of each loss that cannot be named exactly. */
  readonly losses: string[];
  /** Whether some keys are ahead of the applied index, so that a replay repeats their writes. */
  readonly isAhead: boolean;
}

/**
 * Makes a copy of a damaged state.db readable and, if possible, consistent with a single commit.
 * `model` is an intact state.db.
 */
export function mendStateCopy(
  driver: SqliteDriver,
  copies: Pick<DataDirectory, "path" | "logPath" | "statePath">,
  model: SqlDatabase,
): CopyDefects {
  const { statePath } = copies;
  const wal = `${statePath}-wal`;
  const losses: string[] = [];
  const inspect = <T>(use: (sql: SqlDatabase) => T): T | undefined =>
    Inspection.run(driver, SYSTEM_DISK, copies, (files) =>
      unlessDamaged(() => {
        const sql = files.openState();
        return sql && use(sql);
      }));
  const mixesCommits = (): boolean => {
    const moments = Inspection.run(driver, SYSTEM_DISK, copies, (files) => new StateMoments(files));
    return moments.whyMixed(inspect(appliedIndexIn) ?? 0) !== undefined;
  };
  let isAhead = false;
  if (mixesCommits()) {
    // After a complete checkpoint, the main file alone is consistent, and the log has the rest.
    if (readStateWitness(SYSTEM_DISK, statePath)?.isComplete !== false) {
      rmSync(wal, { force: true });
    } else {
      if (SYSTEM_DISK.size(wal)) acceptAllFrames(statePath);
      isAhead = mixesCommits();
      losses.push(
        "a part of state.db-wal that an incomplete checkpoint needs: recently changed keys may " +
          "have an earlier value",
      );
    }
  }
  const isReadable = inspect((sql) => hasSchema(sql, copies.path));
  if (SYSTEM_DISK.size(statePath) && !isReadable && !rebuildSchema(driver, statePath, model)) {
    losses.push("whole tables of state.db, possibly: check users, tenants, settings and functions");
  }
  return { losses, isAhead };
}

/** Throws StorageFormatError for the file of a newer release. */
function hasSchema(sql: SqlDatabase, directory: string): boolean {
  try {
    if (formatOf(sql) !== STATE_FORMAT) return true;
  } catch (error) {
    if (error instanceof StorageFormatError && isOfKnownRelease(SYSTEM_DISK, directory)) {
      return false;
    }
    throw error;
  }
  const tables = tablesIn(sql);
  return (["applied", "database", "keys", "page"] as const).every((name) => tables.includes(name));
}
