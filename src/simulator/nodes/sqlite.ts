import { Buffer } from "node:buffer";
import {
  type SqlDatabase,
  type SqliteDriver,
  SqliteError,
  type SqliteOpenOptions,
  type SqlRow,
  type SqlStatement,
  type SqlValue,
} from "../../storage/sqlite/types.ts";
import type { DiskFaults, Inode, SimDisk } from "./disk.ts";

/** The part of its machine that the simulated SQLite needs. */
export interface SqliteMachine {
  readonly disk: SimDisk;
  readonly faults: DiskFaults;
  /** Throws when the process that holds `generation` is dead. */
  checkAlive(generation: number): void;
  readonly generation: number;
  /** Throws if a read of this database fails. */
  beforeRead?(path: string): void;
}

const WRITE_STATEMENT = /^\s*(INSERT|UPDATE|DELETE|REPLACE|CREATE)\b/i;
const NO_FRAMES: SqlRow = { busy: 0, log: 0, checkpointed: 0 };
/** How likely the kernel writes back a commit of a `normal` database by itself. */
const WRITEBACK_SHARE = 0.2;

/**
 * The simulated counterpart of storage/sqlite.ts: SQLite in memory, whose commits can fail. A power
 * loss undoes the commits that SQLite would not have synced.
 */
export function simDriver(real: SqliteDriver, machine: SqliteMachine): SqliteDriver {
  return {
    name: real.name,
    version: real.version,
    open: (path, options) => {
      machine.checkAlive(machine.generation);
      const inode = machine.disk.databaseFile(path);
      inode.database ??= new MemoryDatabase(real, inode, machine.faults);
      return new Connection(path, inode.database, machine, options);
    },
  };
}

/**
 * The content of one database file. With `synchronous: "normal"`, each transaction is a savepoint
 * within an _outer transaction_, which a sync commits and a power loss rolls back.
 */
export class MemoryDatabase {
  readonly raw: SqlDatabase;
  readonly faults: DiskFaults;
  readonly #statements = new Map<string, SqlStatement>();
  defersSync = false;
  #hasOuterTransaction = false;
  /** Whether a transaction of the node is in progress. The outer one does not count. */
  isInTransaction = false;
  /** Whether a sync came during the present transaction. The commits before it count as synced. */
  #isSyncPending = false;
  #commits = 0;

  constructor(real: SqliteDriver, inode: Inode, faults: DiskFaults) {
    this.faults = faults;
    this.raw = real.open("memory", { synchronous: "full", memory: true });
    if (inode.bytes.length > 0) load(this.raw, inode.bytes);
  }

  prepare(sql: string): SqlStatement {
    let statement = this.#statements.get(sql);
    if (statement === undefined) {
      statement = this.raw.prepare(sql);
      this.#statements.set(sql, statement);
    }
    return statement;
  }

  begin(): void {
    if (this.defersSync && !this.#hasOuterTransaction) {
      this.#run("BEGIN");
      this.#hasOuterTransaction = true;
    }
    this.#run(this.defersSync ? "SAVEPOINT inside" : "BEGIN IMMEDIATE");
    this.isInTransaction = true;
  }

  commit(): void {
    this.#injectFault("commit");
    this.#endTransaction();
    this.faults.after("commit");
  }

  rollback(): void {
    if (!this.isInTransaction) throw new SqliteError("no transaction is active", "SQLITE_ERROR");
    this.#rollback();
  }

  /** Runs one statement that changes data and is its own transaction. */
  autocommit<T>(run: () => T): T {
    if (this.isInTransaction) return run();
    this.#injectFault("commit");
    this.begin();
    let result: T;
    try {
      result = run();
    } catch (error) {
      this.#rollback();
      throw error;
    }
    this.#endTransaction();
    this.faults.after("commit");
    return result;
  }

  /** Makes everything committed durable. */
  sync(): void {
    if (!this.#hasOuterTransaction) return;
    if (this.isInTransaction) {
      this.#isSyncPending = true;
      return;
    }
    this.#run("COMMIT");
    this.#hasOuterTransaction = this.#isSyncPending = false;
  }

  losePower(): void {
    if (this.isInTransaction) this.#rollback();
    if (this.#isSyncPending) this.sync();
    if (this.#hasOuterTransaction) this.#run("ROLLBACK");
    this.#hasOuterTransaction = this.#isSyncPending = false;
  }

  onProcessDeath(): void {
    if (this.isInTransaction) this.#rollback();
    this.sync();
  }

  destroy(): void {
    this.raw.close();
  }

  /** Fails before anything is written, or at the fsync after it. */
  #injectFault(operation: string): void {
    if (this.faults.isFull) throw new SqliteError("database or disk is full", "SQLITE_FULL");
    this.faults.before(operation);
  }

  #endTransaction(): void {
    this.#run(this.defersSync ? "RELEASE inside" : "COMMIT");
    this.isInTransaction = false;
    const isFirst = this.#commits++ === 0;
    if (isFirst || this.#isSyncPending || this.faults.random() < WRITEBACK_SHARE) this.sync();
  }

  #rollback(): void {
    if (this.defersSync) {
      this.#run("ROLLBACK TO inside");
      this.#run("RELEASE inside");
    } else {
      this.#run("ROLLBACK");
    }
    this.isInTransaction = false;
  }

  #run(sql: string): void {
    this.prepare(sql).run();
  }
}

/** The connection of one process, which dies with it. */
class Connection implements SqlDatabase {
  readonly path: string;
  readonly #database: MemoryDatabase;
  readonly #machine: SqliteMachine;
  readonly #generation: number;
  readonly #pragmas = new Map<string, SqlValue>();
  readonly #isReader: boolean;
  #isClosed = false;

  constructor(
    path: string,
    database: MemoryDatabase,
    machine: SqliteMachine,
    options: SqliteOpenOptions,
  ) {
    this.path = path;
    this.#database = database;
    this.#machine = machine;
    this.#generation = machine.generation;
    this.#isReader = options.readOnly === true;
    if (!this.#isReader) database.defersSync = options.synchronous === "normal";
    machine.disk.countConnection(path, 1);
  }

  exec(sql: string): void {
    this.#machine.checkAlive(this.#generation);
    const assignment = /^PRAGMA (\w+) = (\S+)$/.exec(sql);
    if (assignment !== null) return this.#setPragma(assignment[1], assignment[2], sql);
    if (sql === "VACUUM") return;
    if (/^(BEGIN|COMMIT|ROLLBACK|PRAGMA)/.test(sql)) {
      this.prepare(sql).run();
      return;
    }
    this.#database.autocommit(() => this.#database.raw.exec(sql));
  }

  prepare(sql: string): SqlStatement {
    const database = this.#database;
    const whileAlive = <T>(run: (params: SqlValue[]) => T) => (...params: SqlValue[]): T => {
      this.#machine.checkAlive(this.#generation);
      return run(params);
    };
    const simulated = this.#simulated(sql);
    if (simulated !== undefined) {
      const run = whileAlive(simulated);
      return {
        run: (...params) => run(...params) === undefined ? 0 : 1,
        get: run,
        all: (...params) => {
          const row = run(...params);
          return row === undefined ? [] : [row];
        },
        iterate: () => [].values(),
      };
    }
    const raw = database.prepare(sql);
    const isWrite = WRITE_STATEMENT.test(sql);
    const readsData = / FROM (keys|page|log) /.test(sql);
    return {
      run: whileAlive((params) =>
        isWrite ? database.autocommit(() => raw.run(...params)) : raw.run(...params)
      ),
      get: whileAlive((params) => {
        if (readsData) this.#machine.beforeRead?.(this.path);
        return raw.get(...params);
      }),
      all: whileAlive((params) => raw.all(...params)),
      iterate: whileAlive((params) => raw.iterate(...params)),
    };
  }

  close(): void {
    if (this.#machine.generation !== this.#generation || this.#isClosed) return;
    this.#isClosed = true;
    this.#machine.disk.countConnection(this.path, -1);
    // A close has the same effect: it rolls back an open transaction, and keeps all commits.
    if (!this.#isReader) this.#database.onProcessDeath();
  }

  /** Statements that are simulated instead of run by SQLite. */
  #simulated(sql: string): ((params: SqlValue[]) => SqlRow | undefined) | undefined {
    const database = this.#database;
    const withoutRow = (run: () => void) => () => {
      run();
      return undefined;
    };
    if (sql.startsWith("BEGIN")) return withoutRow(() => database.begin());
    if (sql === "COMMIT") return withoutRow(() => database.commit());
    if (sql === "ROLLBACK") return withoutRow(() => database.rollback());
    if (sql.startsWith("PRAGMA wal_checkpoint")) return () => NO_FRAMES;
    const query = /^PRAGMA (\w+)$/.exec(sql);
    if (query !== null && this.#pragmas.has(query[1])) {
      return () => ({ value: this.#pragmas.get(query[1])! });
    }
    return undefined;
  }

  #setPragma(name: string, value: string, sql: string): void {
    // VACUUM is skipped, so this database cannot shrink and must not report that it can.
    if (name === "auto_vacuum") return;
    if (["application_id", "user_version"].includes(name)) this.#database.raw.exec(sql);
    else this.#pragmas.set(name, /^-?\d+$/.test(value) ? Number(value) : value);
  }
}

interface Dump {
  readonly applicationId: number;
  readonly userVersion: number;
  readonly schema: readonly string[];
  readonly tables: readonly { readonly name: string; readonly rows: readonly SavedValue[][] }[];
  readonly padding: string;
}

type SavedValue = string | number | null | { readonly blob: string };

/** Encodes a whole database as bytes. */
export function dump(raw: SqlDatabase, paddingBytes: number): Uint8Array {
  const schema = raw.prepare("SELECT type, name, sql FROM sqlite_schema WHERE sql IS NOT NULL")
    .all();
  const tables = schema.filter(({ type }) => type === "table").map(({ name }) => ({
    name: String(name),
    rows: raw.prepare(`SELECT * FROM "${name}"`).all().map((row) => Object.values(row).map(encode)),
  }));
  const content: Dump = {
    applicationId: Number(raw.prepare("PRAGMA application_id").get()?.application_id),
    userVersion: Number(raw.prepare("PRAGMA user_version").get()?.user_version),
    schema: schema.map(({ sql }) => String(sql)),
    tables,
    padding: "x".repeat(paddingBytes),
  };
  return Buffer.from(JSON.stringify(content));
}

function load(raw: SqlDatabase, bytes: Uint8Array): void {
  let content: Dump;
  try {
    content = JSON.parse(Buffer.from(bytes).toString()) as Dump;
  } catch {
    throw new SqliteError("file is not a database", "SQLITE_NOTADB");
  }
  raw.exec("BEGIN");
  for (const sql of content.schema) raw.exec(sql);
  for (const { name, rows } of content.tables) {
    if (rows.length === 0) continue;
    const insert = raw.prepare(`INSERT INTO "${name}" VALUES (${rows[0].map(() => "?").join()})`);
    for (const row of rows) insert.run(...row.map(decodeValue));
  }
  raw.exec("COMMIT");
  raw.exec(`PRAGMA application_id = ${content.applicationId}`);
  raw.exec(`PRAGMA user_version = ${content.userVersion}`);
}

function encode(value: SqlValue): SavedValue {
  if (value instanceof Uint8Array) return { blob: Buffer.from(value).toString("latin1") };
  return typeof value === "bigint" ? Number(value) : value;
}

function decodeValue(value: SavedValue): SqlValue {
  return value !== null && typeof value === "object"
    ? new Uint8Array(Buffer.from(value.blob, "latin1"))
    : value;
}
