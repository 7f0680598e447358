import { assert } from "../base/assert.ts";
import { type Clock, stopwatchOf, SYSTEM_CLOCK } from "../base/clock.ts";
import { type Entropy, randomRunId, randomUint32, SYSTEM_ENTROPY } from "../base/entropy.ts";
import type { Logger } from "../base/log.ts";
import { SpillFile } from "../storage/cache/spill_file.ts";
import { updateViews } from "../storage/flush/schema.ts";
import { convertState } from "../storage/conversion/convert.ts";
import { type DataDirectory, openDataDirectory } from "../storage/data_directory.ts";
import { SYSTEM_DISK } from "../storage/disk.ts";
import type { Disk } from "../storage/disk_interface.ts";
import { damageOf, UnrepairedError } from "../storage/errors.ts";
import { StorageFaults } from "../storage/faults.ts";
import { isDiskFull, syncFileInBackground } from "../storage/files.ts";
import { type Checkpointer, WorkerCheckpointer } from "../storage/flush/checkpointer.ts";
import { STATE_PAGE_CACHE_BYTES } from "../storage/flush/schema.ts";
import { checkpoint, ignoringDiskErrors } from "../storage/flush/checkpoint.ts";
import type { FlushLimits } from "../storage/flush/schedule.ts";
import { SqlRedisOperations } from "../storage/keys/sql_operations.ts";
import type { WorkLimits } from "../storage/keys/state_store.ts";
import { openRaftLog, type RaftLog } from "../storage/log/raft_log.ts";
import { type LogWriterMode, RUNS_KEPT } from "../storage/log/types.ts";
import type { LogWriter } from "../storage/log/types.ts";
import { DeliveredFile } from "../storage/delivered_file.ts";
import { logWitnessFile } from "../storage/log/witness.ts";
import { FileLoader } from "../storage/misses/file_loader.ts";
import type { PageLoader } from "../storage/misses/types.ts";
import { DAMAGE_HISTORY, MEMBERSHIP } from "../storage/repair_records.ts";
import {
  asStateDamage,
  checkLog,
  checkState,
  verifyStateStructure,
} from "../storage/verify/at_start.ts";
import { Inspection } from "../storage/verify/inspection.ts";
import { type ScanResult, scanState } from "../storage/verify/scan.ts";
import { StateScans } from "../storage/verify/scans.ts";
import { scanInWorker, type ScanTask } from "../storage/verify/task.ts";
import { WorkerLogWriter } from "../storage/workers/log_writer.ts";
import { DiskReserve } from "../storage/reserve.ts";
import { SnapshotMaker } from "../storage/snapshots/maker.ts";
import {
  SqliteStateFile,
  type StateFile,
  type StateFileOptions,
} from "../storage/snapshots/state_file.ts";
import type { SnapshotInfo } from "../storage/snapshots/snapshot.ts";
import { completeSnapshots, SnapshotStore } from "../storage/snapshots/store.ts";
import type { SqlDatabase, SqliteDriver } from "../storage/sqlite/types.ts";
import { makeMetadata, type Metadata, sideTablesOf } from "./metadata.ts";
import { logBytesOn } from "./cluster/log_purger.ts";
import { RdbFiles } from "./features/rdb_export/rdb_files.ts";
import { type RdbFile, type RdbTask, writeRdbInWorker } from "./features/rdb_export/task.ts";
import { THREAD_BYTES } from "./memory/plan.ts";

/** At its compaction threshold, the log spans this many database files. */
const LOG_DATABASES = 4;

/** The open storage of one node. */
export interface NodeStorage {
  readonly directory: DataDirectory;
  readonly disk: Disk;
  readonly log: RaftLog;
  readonly ops: SqlRedisOperations;
  /** The parts of the state that are not keys. */
  readonly metadata: Metadata;
  /** Stores the snapshot that this node receives from another node. */
  readonly snapshots: SnapshotStore;
  /** Makes snapshots of this node's own state. */
  readonly maker: SnapshotMaker;
  readonly reserve: DiskReserve;
  readonly deliveredFile: DeliveredFile;
  /** Resolves once everything committed in state.db survives a power loss, not only a crash. */
  syncState(): Promise<void>;
  readonly faults: StorageFaults;
  readonly scans: StateScans;
  /**
   * Replaces state.db with the current snapshot, whose data `ops` then shows. The log must already
   * be at the snapshot's position. An error is fatal, and the next start installs the snapshot.
   */
  installSnapshot(): Promise<void>;
  /** Writes RDB files of the state at one log index. */
  readonly rdb: RdbFiles;
  /** Bytes of state.db and its WAL. */
  stateBytes(): number;
  /** Writes pending changes and closes everything. Resolves once no file is open any more. */
  close(): Promise<void>;
  /** Like `close`, after damage: it writes nothing. */
  abandon(): Promise<void>;
}

/** The storage's interface to the outside world. The simulator supplies its own implementation. */
export interface StorageOutside {
  readonly clock: Clock;
  readonly entropy: Entropy;
  readonly disk: Disk;
  openDirectory(driver: SqliteDriver, path: string): DataDirectory;
  checkpointer(state: SqlDatabase, driver: SqliteDriver, disk: Disk): Checkpointer;
  logWriter(driver: SqliteDriver): LogWriter;
  /** `state` returns the open connection to state.db. Without a loader, each cache miss blocks. */
  pageLoader?(state: () => SqlDatabase): PageLoader | undefined;
  /** The salt for the checksums of a new log; by default a random one. */
  readonly logSalt?: number;
  stateFile(options: StateFileOptions): StateFile;
  scanState(task: ScanTask): Promise<ScanResult>;
  writeRdb(task: RdbTask): Promise<RdbFile>;
}

/** The real outside world. */
export const SYSTEM_STORAGE: StorageOutside = {
  clock: SYSTEM_CLOCK,
  entropy: SYSTEM_ENTROPY,
  disk: SYSTEM_DISK,
  openDirectory: openDataDirectory,
  checkpointer: (state, driver, disk) => new WorkerCheckpointer(state, driver.name, { disk }),
  logWriter: (driver) => new WorkerLogWriter(driver.name),
  pageLoader: (state) => new FileLoader(state),
  stateFile: (options) => new SqliteStateFile(options),
  scanState: scanInWorker,
  writeRdb: writeRdbInWorker,
};

export interface NodeStorageOptions {
  readonly path: string;
  readonly cacheBytes: number;
  /** The memory that parsed documents in use may take beyond the cache; by default any. */
  readonly documentBytes?: number;
  readonly workLimits?: WorkLimits;
  readonly flushLimits?: Partial<FlushLimits>;
  /** Memory for recent entries of the log; has a default. */
  readonly logCacheBytes?: number;
  /** The size at which the log is compacted. By default it depends on the file system. */
  readonly logBytesMax?: number;
  /** Which thread writes the log; "inline" if absent. */
  readonly logWriter?: LogWriterMode;
  readonly outside?: StorageOutside;
  /** Size of the change feed; without it, all changes are kept. */
  readonly changesBytes?: number;
  /** Receives progress messages while the data of an earlier release are converted. */
  readonly logger?: Logger;
}

/**
 * Opens or creates the data directory. In a new directory, the log has no identity yet. On a full
 * disk, releases the reserve and tries again. For damaged files, throws an error that `damageOf`
 * recognizes.
 */
export function openNodeStorage(driver: SqliteDriver, options: NodeStorageOptions): NodeStorage {
  const { disk } = options.outside ?? SYSTEM_STORAGE;
  const reserve = new DiskReserve(disk, options.path);
  return withReserve(reserve, () => tryOpen(driver, options, reserve));
}

/** Runs a write. While it finds the disk full, releases a part of the reserve and tries again. */
function withReserve<T>(reserve: DiskReserve, write: () => T): T {
  for (;;) {
    try {
      return write();
    } catch (error) {
      const isFull = isDiskFull(error) || isDiskFull((error as Error).cause);
      if (!isFull || !reserve.release("node")) throw error;
    }
  }
}

/**
 * Makes one attempt to open the storage: checks the files for damage, opens the log, finishes an
 * interrupted installation of a snapshot, converts the data of an earlier release, loads the state,
 * and increments the node's incarnation. Closes everything if a step fails.
 */
function tryOpen(
  driver: SqliteDriver,
  options: NodeStorageOptions,
  reserve: DiskReserve,
): NodeStorage {
  const rawOutside = options.outside ?? SYSTEM_STORAGE;
  const faults = new StorageFaults(rawOutside.disk);
  const outside = { ...rawOutside, disk: faults.disk };
  const { clock, disk } = outside;
  const directory = outside.openDirectory(driver, options.path);
  let log: RaftLog | undefined;
  let state: SqlDatabase | undefined;
  try {
    // `pending`: damage that an earlier run has found, and whose repair is not complete.
    const { pending, ...history } = DAMAGE_HISTORY.read(disk, directory.path) ?? { repairs: [] };
    if (pending !== undefined && pending.kind !== "state") throw new UnrepairedError(pending);
    const mustInstall = Inspection.run(
      driver,
      disk,
      directory,
      (files) => checkFiles(files, directory),
    );
    const logBytesMax = options.logBytesMax ?? logBytesOn(disk.totalBytes(directory.path));
    log = openRaftLog(driver, directory.logPath, {
      disk,
      cacheBytes: options.logCacheBytes,
      databaseBytes: logBytesMax / LOG_DATABASES,
      writer: options.logWriter,
      makeWriter: outside.logWriter,
      salt: outside.logSalt,
      reserve,
      witness: logWitnessFile(disk, directory.path),
      hadWitness: MEMBERSHIP.read(disk, directory.path) !== undefined,
      isChecked: true,
    });
    const { identity } = log;
    // An earlier run may have crashed while it renamed a snapshot to state.db. Sync the directory,
    // so that a power loss cannot undo the rename after that file has been used.
    directory.sync();
    const snapshots = new SnapshotStore(directory.snapshotsPath, disk, log.snapshot);
    if (mustInstall) snapshots.install(directory.statePath);
    state = openState(driver, directory.statePath);
    if (mustInstall) verifyStateStructure(state);
    convertState(state, { logger: options.logger, clock });
    updateViews(state);
    if (pending !== undefined) {
      // Check the state again, because the recorded damage may have been a transient read error.
      scanState(state, { withDigest: false });
      DAMAGE_HISTORY.write(disk, directory.path, history);
    }
    const metadata = makeMetadata(options.changesBytes);
    const loader = outside.pageLoader?.((): SqlDatabase => ops.sql);
    const ops = new SqlRedisOperations(state, {
      loader,
      cacheBytes: options.cacheBytes,
      documentBytes: options.documentBytes,
      spill: new SpillFile(disk, `${directory.statePath}-spill`),
      ...options.workLimits,
      ...options.flushLimits,
      checkpointer: outside.checkpointer(state, driver, disk),
      now: stopwatchOf(clock),
      hashSeed: randomUint32(outside.entropy),
      hasTenants: () => metadata.tenants.size > 0,
      sideTables: sideTablesOf(metadata),
      shards: metadata.settings.shards,
      sources: metadata.sources,
      changes: metadata.changes.recorder,
      onVersion: (version) => withReserve(reserve, () => directory.mark(version)),
    });
    directory.mark(ops.applied.version);
    ops.retry.reserve = reserve;
    metadata.search.onDefect = (index, error) =>
      options.logger?.error("an internal error has stopped an index", {
        index,
        error: String(error),
      });
    metadata.search.attach(ops);
    if (identity !== undefined) {
      const runs = [randomRunId(outside.entropy), ...identity.runs].slice(0, RUNS_KEPT);
      log.setIdentity({ ...identity, incarnation: identity.incarnation + 1, runs });
    }
    const parts = { log, snapshots, ops, metadata, reserve, faults };
    return assemble(driver, { ...outside, logger: options.logger, loader }, directory, parts);
  } catch (error) {
    const opened = state;
    if (opened) ignoringDiskErrors(() => checkpoint(opened, "closing", rawOutside.disk));
    opened?.close();
    log?.abandon();
    directory.close();
    throw asStateDamage(error, directory.statePath);
  }
}

function openState(driver: SqliteDriver, path: string): SqlDatabase {
  return driver.open(path, { synchronous: "normal", cacheBytes: STATE_PAGE_CACHE_BYTES });
}

/**
 * Throws for damaged files. Returns true if a crash has interrupted the installation of the
 * snapshot at which the log begins: state.db is then unreadable, or ends before it.
 */
function checkFiles(files: Inspection, directory: DataDirectory): boolean {
  const { disk } = files;
  const log = checkLog(files);
  try {
    checkState(files, log);
    return false;
  } catch (error) {
    if (damageOf(asStateDamage(error, directory.statePath))?.kind !== "state") throw error;
    disk.makeDirectory(directory.snapshotsPath);
    const isAtLogStart = ({ index, term }: SnapshotInfo): boolean =>
      index === log?.snapshot.index && term === log.snapshot.term;
    if (!completeSnapshots(disk, directory.snapshotsPath).some(isAtLogStart)) throw error;
    return true;
  }
}

/** Adds the background readers of state.db (scans, RDB files, snapshots) to the opened parts. */
function assemble(
  driver: SqliteDriver,
  outside: StorageOutside & Pick<NodeStorageOptions, "logger"> & { loader?: PageLoader },
  directory: DataDirectory,
  parts: Pick<NodeStorage, "log" | "ops" | "snapshots" | "metadata" | "reserve" | "faults">,
): NodeStorage {
  const { statePath, snapshotsPath } = directory;
  const { disk, clock, logger, loader } = outside;
  const { log, ops, snapshots, faults } = parts;
  const task = { statePath, driver: driver.name };
  // Announce only half of a thread's memory to the memory budget. The other half may come from the
  // budget's safety margin, because the budget terminates a thread that takes too much of that.
  const admitsThread = () => ops.work.pressure.reportAllocation(THREAD_BYTES / 2);
  const scans = new StateScans({ ops, log, clock, task, admitsThread, run: outside.scanState });
  const rdb = new RdbFiles({
    ops,
    clock,
    disk,
    directory: snapshotsPath,
    task,
    admitsThread,
    run: (task) => faults.watch(outside.writeRdb(task)),
  });
  // Syncing the WAL is enough: a checkpoint fsyncs the WAL before it copies pages, and state.db
  // before it restarts the WAL.
  const syncState = () => syncFileInBackground(disk, `${statePath}-wal`);
  const file = outside.stateFile({ driver, path: statePath, disk, clock });
  const check = () => faults.watch(scans.check());
  const maker = new SnapshotMaker({ file, clock, sync: syncState, check });
  const stopReaders = () => Promise.all([rdb.stop(), scans.stop(), loader?.stop()]);
  const closeReaders = () => {
    file.close();
    loader?.close();
  };
  const deliveredFile = new DeliveredFile(disk, directory.path);
  return {
    ...parts,
    deliveredFile,
    rdb,
    maker,
    directory,
    disk,
    syncState,
    scans,
    async installSnapshot() {
      await stopReaders();
      await ops.replace(() => {
        assert(!maker.isActive, "no snapshot reads the state that is replaced");
        closeReaders();
        snapshots.install(statePath);
        const sql = openState(driver, statePath);
        try {
          convertState(sql, { logger, clock });
        } catch (error) {
          sql.close();
          throw error;
        }
        return { sql, checkpointer: outside.checkpointer(sql, driver, disk) };
      });
      // The log has no entry after the snapshot yet, so an earlier release could do no harm so far.
      withReserve(parts.reserve, () => directory.mark(ops.applied.version));
    },
    stateBytes: () => (disk.size(statePath) ?? 0) + (disk.size(`${statePath}-wal`) ?? 0),
    async close() {
      deliveredFile.close();
      maker.stop();
      await stopReaders();
      await ops.close();
      closeReaders();
      await log.stopWriter();
      log.close();
      directory.close();
    },
    async abandon() {
      deliveredFile.close();
      maker.stop();
      await stopReaders();
      // The threads may report the same damage again.
      await Promise.allSettled([ops.close(/* flushes */ false), log.stopWriter()]);
      closeReaders();
      log.abandon();
      directory.close();
    },
  };
}
