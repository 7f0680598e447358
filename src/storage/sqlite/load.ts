import type { Database as BunDatabase, Statement as BunStatement } from "bun:sqlite";
import { existsSync } from "node:fs";
import process from "node:process";
import { errnoOf, messageOf } from "../../base/errors.ts";
import { testSwitch } from "../../base/test_switch.ts";
import { isSqliteNewEnough, SQLITE_VERSION_MIN } from "../../runtime/sqlite_version.ts";
import { type NativeDatabase, openNative } from "./native.ts";
import type { SqliteDriver, SqliteDriverName } from "./types.ts";
import { isBunExecutable } from "../../runtime/self_command.ts";

/**
 * Loads an SQLite driver: the named one, or by default bun:sqlite on Bun, node:sqlite on Deno, and
 * node:sqlite or better-sqlite3 on Node. Throws an Error with one clear line if this runtime cannot
 * load it or its SQLite is too old.
 */
export async function loadSqlite(
  wanted: SqliteDriverName | "auto" = "auto",
): Promise<SqliteDriver> {
  const name = wanted === "auto" ? defaultSqliteDriver() : wanted;
  const driver = await load(name);
  checkSqliteVersion(driver.version, name);
  return driver;
}

/** The best driver for the runtime: its built-in SQLite, unless that is too old. */
function defaultSqliteDriver(): SqliteDriverName {
  const versions: Readonly<Record<string, string | undefined>> = process.versions;
  if (versions.bun !== undefined) return "bun:sqlite";
  if (versions.deno !== undefined || isSqliteNewEnough(versions.sqlite ?? "0")) {
    return "node:sqlite";
  }
  return "better-sqlite3";
}

/** Thrown when SQLite is too old and could corrupt data. Other runtimes may have a newer one. */
export class SqliteTooOldError extends Error {
  override name = "SqliteTooOldError";
}

/** Throws SqliteTooOldError unless `version` ("3.54.1") is SQLITE_VERSION_MIN or newer. */
export function checkSqliteVersion(
  version: string,
  driver: string,
  platform: string = process.platform,
): void {
  if (isSqliteNewEnough(version)) return;
  const isAppleSqlite = platform === "darwin" && driver === "bun:sqlite";
  // An executable cannot continue on another runtime.
  const alternative = isBunExecutable()
    ? "build with ./compile.sh --with deno"
    : "install Deno or a new Node.js";
  const advice = isAppleSqlite
    ? `Bun takes that of macOS: run "brew install sqlite", or ${alternative}.`
    : `Update the runtime${process.versions.deno ? " to Deno 2.9.1 or newer" : " or the package"}.`;
  throw new SqliteTooOldError(
    `Cannot use ${driver}: its SQLite is ${version}, and one older than ${SQLITE_VERSION_MIN} ` +
      `can corrupt a database (WAL reset). ${advice}`,
  );
}

function load(name: SqliteDriverName): Promise<SqliteDriver> {
  if (name === "bun:sqlite") return loadBun();
  return name === "better-sqlite3" ? loadBetterSqlite3() : loadNode();
}

async function loadBun(): Promise<SqliteDriver> {
  if (!("Bun" in globalThis)) throw new Error("Cannot load bun:sqlite: this runtime is not Bun");
  const { Database } = await import("bun:sqlite");
  useHomebrewSqlite(Database);
  const driver = driverOf(
    "bun:sqlite",
    (path, readonly) =>
      adaptBun(new Database(path, readonly ? { readonly } : { readwrite: true, create: true })),
  );
  return { ...driver, version: testSwitch("BUN_SQLITE") ?? driver.version };
}

/** Gives a database of bun:sqlite the interface of the other drivers. */
function adaptBun(raw: BunDatabase): NativeDatabase {
  const statements: BunStatement[] = [];
  return {
    exec: (sql) => raw.run(sql),
    prepare(sql) {
      const statement = raw.prepare(sql);
      statements.push(statement);
      return statement;
    },
    close() {
      // An open statement would keep the file and its locks open.
      for (const statement of statements.splice(0)) statement.finalize();
      raw.close(/* throwOnError */ true);
    },
  };
}

/** The paths of Homebrew's latest SQLite, on Apple's processors and on Intel's. */
const HOMEBREW_PATHS = ["/opt/homebrew", "/usr/local"].map((prefix) =>
  `${prefix}/opt/sqlite/lib/libsqlite3.dylib`
);

/** Makes Bun use Homebrew's SQLite on macOS, if installed, instead of Apple's, which is old. */
export function useHomebrewSqlite(
  database: { setCustomSQLite(path: string): unknown },
  platform: string = process.platform,
  exists: (path: string) => boolean = existsSync,
): void {
  const path = platform === "darwin" ? HOMEBREW_PATHS.find(exists) : undefined;
  if (path === undefined) return;
  try {
    database.setCustomSQLite(path);
  } catch {
    // The program has already opened a database, so Bun keeps its present SQLite.
  }
}

type BetterSqlite3Class = new (
  path: string,
  options?: { readonly?: boolean; timeout?: number },
) => NativeDatabase;

async function loadBetterSqlite3(): Promise<SqliteDriver> {
  // Not a literal: compiled binaries use their runtime's built-in SQLite, and a bundler would
  // otherwise include the native files of eight platforms.
  const specifier = ["better", "sqlite3"].join("-");
  const { default: Database } = await importDriver(specifier) as { default: BetterSqlite3Class };
  return driverOf("better-sqlite3", (path, readonly) => new Database(path, { readonly }));
}

async function loadNode(): Promise<SqliteDriver> {
  const { DatabaseSync } = await importNodeSqlite();
  return driverOf(
    "node:sqlite",
    (path, readOnly) =>
      new DatabaseSync(path, { readOnly, enableForeignKeyConstraints: false }) as NativeDatabase,
  );
}

/** Hides Node's warning that its SQLite is experimental. The documentation mentions it. */
async function importNodeSqlite(): Promise<typeof import("node:sqlite")> {
  const { emitWarning } = process;
  process.emitWarning = () => {};
  try {
    return await import("node:sqlite");
  } finally {
    process.emitWarning = emitWarning;
  }
}

/** Makes a driver from the function that opens a library's databases. */
function driverOf(
  name: SqliteDriverName,
  create: (path: string, isReadOnly: boolean) => NativeDatabase,
): SqliteDriver {
  const memory = create(":memory:", /* isReadOnly */ false);
  const row = memory.prepare("SELECT sqlite_version() AS version").get() as { version: string };
  memory.close();
  return { name, version: row.version, open: (path, options) => openNative(create, path, options) };
}

async function importDriver(specifier: string): Promise<unknown> {
  try {
    return await import(specifier);
  } catch (error) {
    const reason = messageOf(error).split("\n")[0];
    const isNode = !("Bun" in globalThis) && !("Deno" in globalThis);
    const hint = isNode && errnoOf(error) === "ERR_MODULE_NOT_FOUND"
      ? `it is not installed. Run "npm install ${specifier}" beside Balsa`
      : reason;
    throw new Error(`Cannot load ${specifier}: ${hint}`, { cause: error });
  }
}
