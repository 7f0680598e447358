import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { crc32 } from "node:zlib";
import { type Clock, sleep } from "../../base/clock.ts";
import { LogMeta } from "../../storage/log/meta.ts";
import { databasePath } from "../../storage/log/rotation.ts";
import type { Entropy } from "../../base/entropy.ts";
import type { Prng } from "../../base/prng.ts";
import { type NodeStorageOptions, type StorageOutside } from "../../server/node_storage.ts";
import { type Checkpointer, InlineCheckpointer } from "../../storage/flush/checkpointer.ts";
import { openDataDirectory } from "../../storage/data_directory.ts";
import { SYSTEM_DISK } from "../../storage/disk.ts";
import { type Disk } from "../../storage/disk_interface.ts";
import { writeRdbNow } from "../../server/features/rdb_export/task.ts";
import { SqliteStateFile } from "../../storage/snapshots/state_file.ts";
import { type SqlDatabase, type SqliteDriver, SqliteError } from "../../storage/sqlite/types.ts";
import { scanState } from "../../storage/verify/scan.ts";
import { ScanControl, scanNow } from "../../storage/verify/task.ts";
import { type Process, ProcessDied } from "../process.ts";
import { type DiskFaults, SimDisk, systemError } from "./disk.ts";
import { SimCheckpointer } from "./checkpointer.ts";
import { SimLogWriter } from "./log_writer.ts";
import { simDriver } from "./sqlite.ts";
import { simStateFile } from "./state_file.ts";

const HAS_LOG = "SELECT 1 FROM sqlite_schema WHERE name = 'log'";

/** How often a reading of the clock finds that time has passed, and how much. */
const WORK_SHARE_MAX = 0.3;
const WORK_MS_MAX = 4;

/** How a machine's disk behaves at the moment. */
export interface DiskRules {
  /** How likely a write finds no space. */
  fullShare: number;
  /** Each operation takes up to this long. */
  slowMsMax: number;
  /** A write of the log on its own thread takes up to this long. */
  stallMs: number;
  /** The number of disk changes until one fails, and until the machine crashes in one. */
  failIn: number;
  crashIn: number;
  crashLosesPower: boolean;
  /** The number of reads of keys, pages and entries until one fails. */
  readFailsIn: number;
}

/** A machine's disk, which outlives its processes. */
export interface Machine {
  readonly rules: DiskRules;
  readonly driver: SqliteDriver;
  /** What `openNodeStorage` needs for a process of this machine. */
  storageOptions(process: Process): Pick<NodeStorageOptions, "path" | "outside">;
  /** The process is dead. With `isPowerLost`, unsynced data are lost. */
  onCrash(isPowerLost: boolean): void;
  /** Replaces the disk with an empty one. */
  wipe(): void;
  /** Whether its disk consists of real files. */
  readonly isReal: boolean;
  /** Whether its disk has ever been found full. */
  readonly wasFull: boolean;
}

export interface MachineOptions {
  readonly host: string;
  readonly realDriver: SqliteDriver;
  readonly random: Prng;
  readonly entropy: Entropy;
  /** Kills the machine now, or only its process. */
  readonly die: (isPowerLost: boolean) => void;
}

function noFaults(): DiskRules {
  return {
    fullShare: 0,
    slowMsMax: 0,
    stallMs: 0,
    failIn: Infinity,
    crashIn: Infinity,
    crashLosesPower: false,
    readFailsIn: Infinity,
  };
}

/** A machine whose disk is in memory. */
export class MemoryMachine implements Machine, DiskFaults {
  readonly isReal = false;
  wasFull = false;
  readonly rules = noFaults();
  readonly driver: SqliteDriver;
  readonly disk: SimDisk;
  readonly faults: DiskFaults = this;
  /** Increases at each start, crash and wipe, which invalidates all earlier SQLite connections. */
  generation = 0;
  /** Whether an operation has failed since the process started. */
  hasFailed = false;
  readonly #options: MachineOptions;
  #process: Process | undefined;

  constructor(options: MachineOptions) {
    this.#options = options;
    this.disk = new SimDisk(this);
    this.driver = simDriver(options.realDriver, this);
  }

  storageOptions(process: Process): Pick<NodeStorageOptions, "path" | "outside"> {
    this.generation++;
    this.hasFailed = false;
    this.#process = process;
    const path = `/${this.#options.host}`;
    const outside: StorageOutside = {
      clock: busyClock(process, () => this.random()),
      entropy: this.#options.entropy,
      logSalt: crc32(this.#options.host),
      disk: this.disk,
      openDirectory: () => ({
        path,
        logPath: join(path, "log.db"),
        statePath: join(path, "state.db"),
        snapshotsPath: join(path, "snapshots"),
        mark: () => {},
        sync: () => this.disk.syncDirectory(path),
        close: () => {},
      }),
      checkpointer: (sql) => checkpointerOf(sql, process, () => this.random()),
      logWriter: () => new SimLogWriter(process, () => this.random(), () => this.rules.stallMs),
      stateFile: ({ path }) => simStateFile(this, path, process.clock),
      scanState: async ({ statePath, withDigest, control }) => {
        // Another connection sees nothing of a transaction in progress.
        const isInTransaction = () => this.disk.names.get(statePath)?.database?.isInTransaction;
        do await sleep(process.clock, 1); while (isInTransaction());
        new ScanControl(control).reportProgress(0);
        const result = scanState(this.state!, { withDigest });
        await sleep(process.clock, this.random() * 30);
        return result;
      },
      writeRdb: async (task) => {
        await sleep(process.clock, 1 + this.random() * 30);
        return writeRdbNow(this.driver, task, { disk: this.disk });
      },
    };
    return { path, outside };
  }

  /** The committed data of state.db, if there is one. */
  get state(): SqlDatabase | undefined {
    return this.disk.names.get(`/${this.#options.host}/state.db`)?.database?.raw;
  }

  /** The committed data of the log's databases, by number. */
  get logs(): SqlDatabase[] {
    const logs: SqlDatabase[] = [];
    for (;;) {
      const path = databasePath(`/${this.#options.host}/log.db`, logs.length);
      const raw = this.disk.names.get(path)?.database?.raw;
      if (raw?.prepare(HAS_LOG).get() === undefined) return logs;
      logs.push(raw);
    }
  }

  /**
   * The log rotates through several databases. Returns the earlier (sealed) ones that still have
   * entries, and then the active one, each with the last index that counts in it.
   */
  get logsInUse(): { readonly raw: SqlDatabase; readonly last: number }[] {
    const { logs } = this;
    const turns = logs.map((raw) => ({ raw, ...new LogMeta(raw).turn }));
    const active = turns.sort((a, b) => b.number - a.number).at(0);
    if (active === undefined) return [];
    const { index } = new LogMeta(active.raw).snapshot;
    const sealed = active.sealed.filter(({ last }) => last > index)
      .map(({ database, last }) => ({ raw: logs[database], last }));
    return [...sealed, { raw: active.raw, last: Number.MAX_SAFE_INTEGER }];
  }

  checkAlive(generation: number): void {
    if (this.generation !== generation || !this.#process?.isAlive) throw new ProcessDied();
  }

  onCrash(isPowerLost: boolean): void {
    this.generation++;
    this.#process = undefined;
    if (isPowerLost) this.disk.losePower();
    else this.disk.onProcessDeath();
  }

  wipe(): void {
    this.generation++;
    this.disk.wipe();
  }

  beforeRead(path: string): void {
    if (--this.rules.readFailsIn !== 0) return;
    throw new SqliteError(`${path}: disk I/O error`, "SQLITE_CORRUPT");
  }

  get isFull(): boolean {
    const { fullShare } = this.rules;
    const isFull = fullShare > 0 && this.random() < fullShare;
    this.wasFull ||= isFull;
    return isFull;
  }

  random(): number {
    return this.#options.random.next();
  }

  before(operation: string): void {
    const { rules } = this;
    const process = this.#process;
    if (process === undefined || !process.isAlive) throw new ProcessDied();
    if (rules.slowMsMax > 0) process.lagMs += this.random() * rules.slowMsMax;
    // Half of the crashes come before the operation, and `after` causes the others.
    if (--rules.crashIn === 0 && this.random() < 0.5) this.#die();
    if (--rules.failIn === 0) this.#fail(operation);
  }

  after(operation: string): void {
    const { rules } = this;
    if (rules.crashIn <= 0) this.#die();
    // After a failure in `before`, the next operation takes effect but reports a failure too.
    if (rules.failIn <= 0) {
      rules.failIn = Infinity;
      this.#fail(operation);
    }
  }

  #fail(operation: string): never {
    this.hasFailed = true;
    throw ioError(operation);
  }

  #die(): never {
    this.rules.crashIn = Infinity;
    this.#options.die(this.rules.crashLosesPower);
    throw new ProcessDied();
  }
}

function ioError(operation: string): Error {
  return operation === "commit"
    ? new SqliteError("disk I/O error", "SQLITE_IOERR")
    : systemError("EIO", operation);
}

/** A machine with real files as its disk: its processes are killed, but its power does not fail. */
export class RealMachine implements Machine {
  readonly isReal = true;
  readonly wasFull = false;
  readonly rules = noFaults();
  readonly driver: SqliteDriver;
  readonly #options: MachineOptions;
  readonly #openDatabases = new Set<SqlDatabase>();
  #closers: (() => void)[] = [];
  #path: string;
  #isUnused = true;

  constructor(options: MachineOptions) {
    this.#options = options;
    this.#path = this.#makeDirectory();
    this.driver = {
      ...options.realDriver,
      open: (path, openOptions) => {
        const database = options.realDriver.open(path, openOptions);
        this.#openDatabases.add(database);
        return database;
      },
    };
  }

  storageOptions(process: Process): Pick<NodeStorageOptions, "path" | "outside"> {
    const path = this.#path;
    this.#isUnused = false;
    const random = () => this.#options.random.next();
    const outside: StorageOutside = {
      clock: busyClock(process, random),
      entropy: this.#options.entropy,
      logSalt: crc32(this.#options.host),
      disk: SYNCHRONOUS_DISK,
      openDirectory: (driver, at) => {
        const directory = openDataDirectory(driver, at);
        this.#closers.push(() => directory.close());
        return directory;
      },
      checkpointer: (sql) => checkpointerOf(sql, process, random),
      logWriter: () => new SimLogWriter(process, random, () => this.rules.stallMs),
      stateFile: (options) => {
        const file = new SqliteStateFile(options);
        this.#closers.push(() => file.close());
        return file;
      },
      scanState: async (task) => {
        await sleep(process.clock, 5);
        const result = scanNow(this.driver, { ...task, bytesPerSecond: undefined });
        // The scan reports its progress in steps of real time, and the node sends the last report.
        new ScanControl(task.control).reportProgress(1);
        return result;
      },
      writeRdb: async (task) => {
        await sleep(process.clock, 5);
        return writeRdbNow(this.driver, task);
      },
    };
    return { path, outside };
  }

  /** Copies the files to another directory as they are, which is the state that a kill leaves. */
  onCrash(): void {
    if (this.#isUnused) return;
    const next = this.#makeDirectory();
    cpSync(this.#path, next, { recursive: true });
    this.#removeDirectory();
    this.#path = next;
  }

  wipe(): void {
    this.#removeDirectory();
    this.#path = this.#makeDirectory();
    this.#isUnused = true;
  }

  #removeDirectory(): void {
    for (const database of this.#openDatabases) {
      try {
        database.close();
      } catch (error) {
        if (!(error instanceof SqliteError)) throw error;
      }
    }
    this.#openDatabases.clear();
    for (const close of this.#closers) close();
    this.#closers = [];
    rmSync(this.#path, { recursive: true, force: true });
  }

  #makeDirectory(): string {
    return mkdtempSync(join(tmpdir(), `balsa-sim-${this.#options.host}-`));
  }
}

/** In half of the processes, another thread writes large flushes. */
function checkpointerOf(sql: SqlDatabase, process: Process, random: () => number): Checkpointer {
  return random() < 0.5 ? new InlineCheckpointer(sql) : new SimCheckpointer(sql, process, random);
}

/** The clock by which storage times its work: some time may pass at each reading. */
function busyClock(process: Process, random: () => number): Clock {
  const share = random() < 0.5 ? 0 : random() * WORK_SHARE_MAX;
  return {
    ...process.clock,
    monotonicMs: () => {
      if (random() < share) process.lagMs += random() * WORK_MS_MAX;
      return process.clock.monotonicMs();
    },
  };
}

/** The real disk without threads: every operation is done when it returns. */
const SYNCHRONOUS_DISK: Disk = {
  ...SYSTEM_DISK,
  // The size of the reserve is a share of this.
  totalBytes: () => 1024 * 1024,
  syncInBackground: (fd) => {
    SYSTEM_DISK.sync(fd);
    return Promise.resolve();
  },
};
