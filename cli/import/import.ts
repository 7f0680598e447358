import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { crc32 } from "node:zlib";
import { asBuffer, toBuffer } from "../../src/base/bytes.ts";
import { messageOf } from "../../src/base/errors.ts";
import { STANDALONE_HINT } from "../../src/commands/discovery/standalone_hint.ts";
import { RdbFileError, RdbFileReader, type RdbItem } from "../../src/commands/rdb/file_reader.ts";
import { readValue } from "../../src/commands/rdb/read.ts";
import type { ServerAddress } from "../client/server_address.ts";
import { parseClientCommandLine } from "../client_command_line.ts";
import { IMPORT_FLAGS } from "../data/flags.ts";
import { Progress } from "../data/progress.ts";
import { keyCount, Tally } from "../data/tally.ts";
import type { Settings } from "../flags.ts";
import { keepOwner } from "../keep_owner.ts";
import { UsageError } from "../usage_error.ts";
import { withSqlite } from "../with_sqlite.ts";
import { joinSources, openSource, type Source, sourceOfFiles } from "./source.ts";
import { Selection, transfer } from "./transfer.ts";

type ImportSettings = Settings<typeof IMPORT_FLAGS>;
type Driver = ImportSettings["sqlite-driver"];

const HELP = `Usage: balsa import FILE|DIR… [FLAGS]

Imports keys and functions from Redis or Valkey into a running node or cluster, or with --data
into a new data directory: from an RDB file, an append-only file, or the directory with the
data of a redis-server. - reads standard input. Exits with code 1 if anything was skipped.
For a Redis Cluster, name the file or directory of each master. Keys go to their shards.`;

/** `balsa import FILE|DIR`. Returns the exit code: 1 when something was left out. */
export async function importData(args: readonly string[]): Promise<number> {
  const { settings, positionals } = await parseClientCommandLine(IMPORT_FLAGS, {
    args,
    mixed: true,
    helpText: HELP,
  });
  if (positionals.length === 0) {
    throw new UsageError("import takes one file or directory: balsa import FILE|DIR");
  }
  if (new Set(positionals).size < positionals.length) {
    throw new UsageError("import: a file is named twice");
  }
  if (settings.tenant !== undefined && settings.data !== undefined) {
    throw new UsageError("--tenant: only into a running cluster, not with --data");
  }
  if (settings.databases !== undefined && settings.data === undefined) {
    throw new UsageError("--databases: only with --data; a running cluster has that of its nodes");
  }
  const address = await addressOf(settings);
  if (address?.db !== undefined) {
    throw new UsageError("--uri: keys go to the databases that the file names; --db N picks one");
  }
  const sources = await Promise.all(positionals.map(openSource));
  const hasAof = sources.some(({ isAof }) => isAof);
  const job = new Import(settings, address);
  for (const { note } of sources) if (note !== undefined) console.log(`reading ${note}`);
  if (!hasAof && (settings.data === undefined || settings["dry-run"])) {
    return await job.importRdb(joinSources(sources), "auto");
  }
  if (settings.data !== undefined) keepOwner(settings.data);
  const errorPrefix = `cannot import ${positionals.join(", ")}`;
  const load = async (driver: Driver) =>
    await (hasAof ? job.importAof(sources, driver) : job.importRdb(joinSources(sources), driver));
  return await withSqlite(settings["sqlite-driver"], process.argv.slice(2), load, errorPrefix);
}

/** The target server, if any. Without one, the client modules are not loaded. */
async function addressOf(settings: ImportSettings): Promise<ServerAddress | undefined> {
  const isOffline = settings.data !== undefined || settings["dry-run"];
  if (isOffline && settings.uri === undefined) return undefined;
  return (await import("../client/server_address.ts")).serverAddress(settings);
}

/** One import, which prints its progress and its result. */
export class Import {
  /** Whether all keys were imported. As in Redis, a log may end in an incomplete command. */
  isComplete = false;
  /** Why the files cannot be read. A starting node reports that itself. */
  failure: string | undefined;
  /** Set only if a starting node imports, and not the command `balsa import`. */
  readonly #startupScratchDir: string | undefined;
  readonly #settings: ImportSettings;
  readonly #address: ServerAddress | undefined;
  readonly #progress = new Progress();
  readonly #tally = new Tally((line) => this.#progress.warn(line));
  /** Whether the end of an append-only file is missing. */
  #isLogTruncated = false;

  /** `scratchDir`: the directory for temporary files, when a starting node imports. */
  constructor(settings: ImportSettings, address: ServerAddress | undefined, scratchDir?: string) {
    this.#startupScratchDir = scratchDir;
    this.#settings = settings;
    this.#address = address;
  }

  /** Imports RDB files. Returns the exit code, as `importAof` does. */
  async importRdb(source: Source, driver: Driver): Promise<number> {
    const { data, "dry-run": isDryRun } = this.#settings;
    if (data !== undefined && !isDryRun) return await this.#readIntoDirectory(source, data, driver);
    const { importIntoServer } = await import("./into_server.ts");
    try {
      const failure = await importIntoServer({
        source,
        selection: this.#newSelection(),
        tally: this.#tally,
        progress: this.#progress,
        address: isDryRun ? undefined : this.#address,
        tenant: this.#settings.tenant,
        replaces: this.#settings.replace,
      });
      return this.#report(failure);
    } catch (error) {
      if ((error as Error).name !== "ConnectionError") throw error;
      console.error(`balsa: ${messageOf(error)}`);
      return 1;
    }
  }

  async #readIntoDirectory(source: Source, data: string, driver: Driver): Promise<number> {
    const { createDataDirectory } = await import("./new_data.ts");
    const selection = this.#newSelection();
    const failure = await createDataDirectory(
      { path: data, driver, databaseCount: selection.databaseCount },
      this.#tally,
      (destination) => transfer(source, selection, destination, this.#progress),
    );
    if (failure !== undefined) return this.#fail(failure, `${data} was not created`);
    const code = this.#report(undefined);
    if (this.#startupScratchDir === undefined) console.log(`start it:  balsa serve --data ${data}`);
    return code;
  }

  /** Imports sources of which some are append-only logs. */
  async importAof(sources: readonly Source[], driver: Driver): Promise<number> {
    const directory = mkdtempSync(join(this.#startupScratchDir ?? tmpdir(), "balsa-import-"));
    const removeDirectory = () => rmSync(directory, { recursive: true, force: true });
    process.once("exit", removeDirectory);
    try {
      const dumps: Source[] = [];
      for (const source of sources) {
        dumps.push(
          source.isAof
            ? await this.#replay(source, mkdtempSync(join(directory, "log-")), driver)
            : source,
        );
      }
      return await this.importRdb(joinSources(dumps), driver);
    } catch (error) {
      if (!(error instanceof RdbFileError)) throw error;
      if (!(error instanceof StaleLogError)) {
        return this.#fail(error.message, "nothing was imported");
      }
      this.#progress.warn(`balsa: ${error.message}; nothing was imported`);
      return 1;
    } finally {
      process.off("exit", removeDirectory);
      removeDirectory();
    }
  }

  /** Replays an append-only log into an RDB file in `directory`. */
  async #replay(source: Source, directory: string, driver: Driver): Promise<Source> {
    const { convertAof } = await import("../../src/node/imports/convert_aof.ts");
    const selection = this.#newSelection();
    const path = await convertAof({
      files: source.files,
      directory,
      driver,
      onProgress: (readBytes, commands) => {
        const share = source.bytes === undefined ? undefined : readBytes / source.bytes;
        this.#progress.update(share, `${commands} commands read`);
      },
      onOmitted: (item) => selection.admit(item),
      onRefused: (what, reason) => this.#tally.omit("refused", what, reason),
      onTruncated: (line) => {
        this.#isLogTruncated = true;
        this.#progress.warn(line);
      },
    });
    if (source.laterDump !== undefined) await refuseStaleLog(source.laterDump, path);
    return sourceOfFiles([path], /* isLog */ false);
  }

  /** Returns the exit code. */
  #fail(failure: string, outcome: string): number {
    this.failure = failure;
    this.#progress.clear();
    if (this.#startupScratchDir === undefined) console.error(`balsa: ${failure}; ${outcome}`);
    return 1;
  }

  /** A starting node only warns of module data other than keys, because it needs only the keys. */
  #newSelection(): Selection {
    const warn = this.#startupScratchDir === undefined
      ? undefined
      : (line: string) => this.#progress.warn(line);
    return new Selection(this.#settings, this.#tally, warn);
  }

  /** Writes the summary; returns the exit code. */
  #report(failure: string | undefined): number {
    this.#progress.clear();
    const tally = this.#tally;
    const verb = this.#settings["dry-run"] ? "can be imported" : "imported";
    const summary = `${keyCount(tally.keys)} ${verb}`;
    console.log([`${summary} (${this.#progress.seconds} s)`, ...tally.lines()].join("\n"));
    if (failure !== undefined) {
      console.error(`balsa: ${failure}; ${summary} before that`);
      return 1;
    }
    if (!this.#settings["dry-run"]) console.log(`${STANDALONE_HINT}.`);
    const isModuleError = !this.#settings["skip-modules"] && tally.omittedCount("module") > 0;
    if (isModuleError) console.error("balsa: --skip-modules leaves them out without error");
    const hasOmissions = tally.omittedCount("exists") + tally.omittedCount("refused") > 0;
    this.isComplete = !isModuleError && !hasOmissions;
    return this.isComplete && !this.#isLogTruncated ? 0 : 1;
  }
}

/** The files are intact, but it is unclear which of them has the data. */
class StaleLogError extends RdbFileError {}

/**
 * Checks that an append-only log is not older than a dump. A dump made after the log's last write
 * has the same data as the log, unless the server has since run with `appendonly no`. Compares the
 * names and types of the keys, and the values of strings. `converted`: the log as an RDB file.
 * Throws StaleLogError if they differ.
 */
async function refuseStaleLog(dump: string, converted: string): Promise<void> {
  const nowMs = Date.now();
  if (await digestOf(dump, nowMs) === await digestOf(converted, nowMs)) return;
  throw new StaleLogError(
    `${dump} is newer than the append-only log beside it, and has other data: name the one that ` +
      "the server used (the dump with appendonly no)",
  );
}

/** An order-independent checksum of the keys that have not expired. */
async function digestOf(path: string, nowMs: number): Promise<number> {
  const reader = new RdbFileReader();
  let sum = 0;
  const add = (items: Iterable<RdbItem>) => {
    for (const item of items) {
      if (item.kind !== "key" || (item.expireAtMs ?? Infinity) <= nowMs) continue;
      const value = item.type === "string" ? readValue(item.content) : undefined;
      // PFCOUNT stores its result in a HyperLogLog, and Balsa does not.
      const text = value?.type === "string" && !value.value.startsWith("HYLL") ? value.value : "";
      sum = (sum + crc32(toBuffer(`${item.db} ${item.type} ${item.key} ${text}`))) % 2 ** 48;
    }
  };
  try {
    for await (const chunk of sourceOfFiles([path], /* isLog */ false).files[0].chunks) {
      add(reader.pushBuffer(asBuffer(chunk)));
    }
    add(reader.end());
  } catch (error) {
    throw error instanceof RdbFileError ? new RdbFileError(`${path}: ${error.message}`) : error;
  }
  return sum;
}
