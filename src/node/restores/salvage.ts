import { mkdirSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Bytes } from "../../base/bytes.ts";
import { errnoOf } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import { LAST_TENANT_ID_SETTING } from "../../commands/tenant_admin/change.ts";
import { DEFAULT_LIMITS } from "../../commands/tenants/limits.ts";
import type { NodeStorage } from "../../server/node_storage.ts";
import { convertState } from "../../storage/conversion/convert.ts";
import { databaseNumber, isInternal, tenantOf } from "../../storage/databases.ts";
import type { Disk } from "../../storage/disk_interface.ts";
import { readAppliedState } from "../../storage/flush/tables.ts";
import { DATABASES_IN_EFFECT } from "../../storage/metadata/settings.ts";
import { MEMBERSHIP } from "../../storage/repair_records.ts";
import { SalvagedLog } from "../../storage/salvage/log.ts";
import { type CopyDefects, mendStateCopy } from "../../storage/salvage/state_copy.ts";
import { unlessDamaged } from "../../storage/sqlite/errors.ts";
import {
  placeOf,
  salvagedName,
  salvageState,
  type StateLosses,
} from "../../storage/salvage/state.ts";
import { loadSqlite } from "../../storage/sqlite/load.ts";
import type { SqlDatabase, SqliteDriver, SqliteDriverName } from "../../storage/sqlite/types.ts";
import { openStoppedNode } from "../verify/directory.ts";
import { NewDirectory, resetLogToApplied } from "./new_directory.ts";
import { Replay, type ReplayObserver } from "./replay.ts";
import { countKeys } from "./saved_keys.ts";

/** The files of the damaged directory that are copied. The salvage works on the copies. */
const COPIED_FILES = /^((state|log(-\d+)?)\.db|members\.json$|witness$)/;
const BLOCK_BYTES = 4096;
/** A header that states a larger size is damaged itself. */
const STATED_BYTES_MAX = 2 ** 40;

export interface SalvageReport {
  /** The number of keys in the new directory. */
  readonly keys: number;
  /**
   * The keys whose stored value is lost. `isRewritten` is true if later commands have created the
   * key again, without its earlier value.
   */
  readonly lostKeys: readonly (StateLosses["keys"][number] & { readonly isRewritten: boolean })[];
  /** Keys whose last writes may have been applied twice. */
  readonly doubtedKeys: readonly { readonly place: string; readonly key: Bytes }[];
  readonly otherLosses: readonly string[];
  /** The shard that the data are of, if their cluster has several. */
  readonly shard?: string;
}

export interface SalvageOptions {
  /** The data directory of a stopped node. Its data are only read. */
  readonly from: string;
  /** A new directory. */
  readonly to: string;
  readonly driverName: SqliteDriverName | "auto";
  readonly logger: Logger;
}

/**
 * Implements `balsa salvage`: makes the directory of a new cluster from all that is intact in a
 * damaged directory. It copies the readable rows of state.db, unless the log alone has all the
 * data, and then replays the readable log. The report lists what was lost.
 */
export async function salvage(options: SalvageOptions): Promise<SalvageReport> {
  const { from, to, driverName, logger } = options;
  const driver = await loadSqlite(driverName);
  const source = openStoppedNode(driver, from);
  let report: SalvageReport | undefined;
  try {
    await NewDirectory.make(to, driver.name, async (directory) => {
      const { storage } = directory;
      const copies = join(to, "salvage");
      mkdirSync(copies, { mode: 0o700 });
      for (const name of readdirSync(from).filter((name) => COPIED_FILES.test(name))) {
        copyReadable(storage.disk, join(from, name), join(copies, name));
      }
      directory.origin = MEMBERSHIP.read(storage.disk, copies)?.clusterId;
      report = { ...await salvageInto(storage, copies, driver, logger), shard: directory.shard };
      rmSync(copies, { recursive: true });
    });
  } finally {
    source.close();
  }
  return report as SalvageReport;
}

async function salvageInto(
  storage: NodeStorage,
  copies: string,
  driver: SqliteDriver,
  logger: Logger,
): Promise<SalvageReport> {
  const { ops } = storage;
  const statePath = join(copies, "state.db");
  const logPath = join(copies, "log.db");
  // The new directory's state.db serves as the model of an intact file.
  const model = driver.open(storage.directory.statePath, { synchronous: "normal", readOnly: true });
  let defects: CopyDefects;
  try {
    defects = mendStateCopy(driver, { path: copies, logPath, statePath }, model);
  } finally {
    model.close();
  }
  const { incarnation = 0 } = MEMBERSHIP.read(storage.disk, copies) ?? {};
  const log = new SalvagedLog(driver, logPath, incarnation);
  const state = unlessDamaged(() => driver.open(statePath, { synchronous: "normal" }));
  try {
    const storedState = state && unlessDamaged(() => readAppliedState(state));
    let lastReplayableIndex = 0;
    for (const { index } of log.entriesAfter({ index: 0, term: 0 })) lastReplayableIndex = index;
    // A log that was never compacted has all the data.
    const isLogEnough = lastReplayableIndex > 0 && lastReplayableIndex >= (storedState?.index ?? 0);
    const losses = isLogEnough ? { keys: [], others: [] } : copyState(state, storage, driver);
    if (!isLogEnough) { for (const loss of defects.losses) losses.others.push(loss); }
    if (!isLogEnough && ops.applied.index === 0) {
      losses.others.push(
        "the position of state.db in the log: its latest writes are lost, and expiries may shift",
      );
      ops.setApplied({ ...ops.applied, index: log.lastIndex + 1, term: 1 });
    }
    if (losses.keys.length + losses.others.length > 0) {
      restoreAccess(storage, losses);
      rebuildIndexes(storage);
    }
    const replay = await Replay.start(storage, logger);
    const doubted = new Map<string, { db: number; key: Bytes }>();
    if (defects.isAhead && !isLogEnough) replay.observe(changedKeysObserver(doubted));
    for (const entry of log.entriesAfter(ops.applied)) replay.applyEntry(entry);
    replay.flush();
    await resetLogToApplied(storage);
    const { index, logTimeMs, wall } = ops.applied;
    const time = new Date(logTimeMs + wall.offsetMs).toISOString();
    if (log.lastIndex > index) {
      losses.others.push(`entries ${index + 1} to ${log.lastIndex}: all writes after ${time}`);
    } else if (log.mayMissEnd) {
      losses.others.push(`any writes after ${time} (entry ${index}), if there were some`);
    }
    const lostKeys = losses.keys.map((lost) => ({
      ...lost,
      isRewritten: ops.raw.find(lost.db, lost.key) !== undefined,
    }));
    const doubtedKeys = [...doubted.values()].map(({ db, key }) => ({
      key,
      place: placeOf(db, storage.metadata.tenants),
    }));
    return { keys: countKeys(storage), lostKeys, doubtedKeys, otherLosses: losses.others };
  } finally {
    state?.close();
    log.close();
  }
}

/** Collects the keys that a replay changes. */
function changedKeysObserver(keys: Map<string, { db: number; key: Bytes }>): ReplayObserver {
  return {
    isIdle: false,
    beforeEntry() {},
    touched(kind, db, key) {
      if (kind === "set" && !isInternal(db)) keys.set(`${db} ${key}`, { db, key });
    },
  };
}

function copyState(
  source: SqlDatabase | undefined,
  { directory, ops }: NodeStorage,
  driver: SqliteDriver,
): StateLosses {
  const target = driver.open(directory.statePath, { synchronous: "normal" });
  try {
    const losses = source && unlessDamaged(() => {
      convertState(source);
      return salvageState(source, target);
    });
    if (losses === undefined) {
      throw new Error(
        "the schema of state.db is unreadable, and the log is compacted: restore a backup",
      );
    }
    // Make the storage read state.db anew, because another connection has filled it.
    ops.goBack();
    directory.mark(ops.applied.version);
    return losses;
  } finally {
    target.close();
  }
}

/** Replaces the lost records of tenants and settings, without which no client could reach keys. */
function restoreAccess({ ops, metadata }: NodeStorage, losses: StateLosses): void {
  const { tenants, settings } = metadata;
  for (const db of ops.databases().filter((db) => !isInternal(db) && ops.size(db) > 0)) {
    const id = tenantOf(db);
    const { exists, traits } = tenants.of(id);
    if (databaseNumber(db) >= traits.databaseCount(settings.databaseCount)) {
      settings.set(DATABASES_IN_EFFECT, String(db + 1));
    }
    if (!exists) {
      const name = salvagedName(id);
      tenants.set(name, { id, name, credentials: [], limits: DEFAULT_LIMITS, settings: {} });
      losses.others.push(
        `the name, limits and passwords of a tenant, which is now ${name} (balsa tenant rotate ${name})`,
      );
    }
  }
  // Raise the last tenant id, because a new tenant that reused an id would share that tenant's
  // data.
  for (const { id } of tenants.all) {
    if (id > Number(settings.find(LAST_TENANT_ID_SETTING) ?? 0)) {
      settings.set(LAST_TENANT_ID_SETTING, String(id));
    }
  }
}

/**
 * Rebuilds the search and label indexes, which may still list lost keys, or may be lost themselves.
 */
function rebuildIndexes({ ops, metadata: { search } }: NodeStorage): void {
  for (const index of search.all) {
    search.drop(index);
    search.create(index.definition, /* scans */ true);
  }
  for (const db of ops.databases()) if (!isInternal(db)) ops.labels.rebuild(db);
  ops.setApplied(ops.applied);
  ops.flushAll();
}

/**
 * Copies a file, with zeros in place of the blocks that the disk cannot read, and of the pages that
 * a truncated database has lost: SQLite would not open it.
 */
function copyReadable(disk: Disk, from: string, to: string): void {
  const block = new Uint8Array(BLOCK_BYTES);
  const bytes = disk.size(from) ?? 0;
  const source = disk.open(from, "r");
  const target = disk.open(to, "w");
  try {
    disk.truncate(target, bytes);
    for (let at = 0; at < bytes;) {
      let count = Math.min(BLOCK_BYTES, bytes - at);
      try {
        count = disk.read(source, block, 0, count, at) || count;
      } catch (error) {
        if (errnoOf(error) !== "EIO") throw error;
        block.fill(0);
      }
      if (at === 0 && from.endsWith(".db")) {
        disk.truncate(target, Math.max(bytes, statedBytes(block)));
      }
      at += disk.write(target, block, 0, count, at);
    }
  } finally {
    disk.close(source);
    disk.close(target);
  }
}

/** The size in the header of a database: https://www.sqlite.org/fileformat.html */
function statedBytes(header: Uint8Array): number {
  const view = new DataView(header.buffer);
  // The page size times the number of pages.
  const bytes = view.getUint16(16) * view.getUint32(28);
  return bytes <= STATED_BYTES_MAX ? bytes : 0;
}
