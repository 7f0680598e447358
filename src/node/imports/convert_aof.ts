import { randomBytes } from "node:crypto";
import { renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { fromUint8Array, toBuffer } from "../../base/bytes.ts";
import { type AofCommand, AofFileReader } from "../../commands/rdb/aof_reader.ts";
import { RdbFileError, type RdbItem } from "../../commands/rdb/file_reader.ts";
import { DATABASES_MAX } from "../../constants.ts";
import { temporaryPath } from "../../storage/snapshots/snapshot.ts";
import type { SqliteDriverName } from "../../storage/sqlite/types.ts";
import { NewDirectory } from "../restores/new_directory.ts";
import { DataLoader, type LoadingTarget } from "./data_loader.ts";
import { libraryCommand, Replay } from "./replay.ts";

/** A file of an append-only log. */
export interface AofFile {
  readonly name: string;
  readonly chunks: AsyncIterable<Uint8Array>;
}

export interface ConvertAofOptions {
  /** In the order in which they were written. */
  readonly files: readonly AofFile[];
  /** An existing directory for the result and for temporary files. */
  readonly directory: string;
  readonly driver: SqliteDriverName | "auto";
  readonly onProgress: (readBytes: number, commands: number) => void;
  /** Called with each item of module data, which is skipped. */
  readonly onOmitted: (item: Extract<RdbItem, { kind: "module" }>) => void;
  /** Called with commands and keys that cannot be imported, and the reason. */
  readonly onRefused: (what: string, reason: string) => void;
  /** Called with a description of what is missing at the end of a truncated file. */
  readonly onTruncated: (line: string) => void;
}

/**
 * Replays an append-only log and writes the result as an RDB file. Returns its path in `directory`.
 * Throws RdbFileError for a damaged file.
 */
export async function convertAof(options: ConvertAofOptions): Promise<string> {
  const { directory, driver } = options;
  const data = join(directory, "data");
  const result = join(directory, "converted.rdb");
  await NewDirectory.make(data, driver, async (newDirectory) => {
    await new AofLoader(newDirectory, options).run();
    const { path } = await newDirectory.storage.rdb.write();
    renameSync(path, result);
  });
  rmSync(data, { recursive: true });
  return result;
}

/** Prefixes an error with the name of its file. */
function* withFileNameInErrors<T, R>(name: string, items: Generator<T, R>): Generator<T, R> {
  try {
    return yield* items;
  } catch (error) {
    if (error instanceof RdbFileError) throw new RdbFileError(`${name}: ${error.message}`);
    throw error;
  }
}

/** A target that installs the new state.db in a node's storage, as a snapshot. */
function targetIn(newDirectory: NewDirectory): LoadingTarget {
  const { driver, storage: { disk, snapshots } } = newDirectory;
  const statePath = temporaryPath(snapshots.directory);
  return {
    driver,
    disk,
    statePath,
    install: ({ index, term, configuration }) =>
      newDirectory.install(statePath, {
        index,
        term,
        configuration: toBuffer(configuration).toString("hex"),
        // This file is never transferred, so the hash only serves as its name.
        sha256: randomBytes(32).toString("hex"),
      }),
  };
}

/**
 * Fills a temporary data directory from an append-only log. It loads the keys of an RDB preamble
 * directly, and then replays the commands.
 */
class AofLoader {
  readonly #directory: NewDirectory;
  readonly #options: ConvertAofOptions;
  readonly #loader: DataLoader;
  readonly #libraryCommands: (readonly string[])[] = [];
  /** Undefined until the first command. */
  #replay: Replay | undefined;
  #commandCount = 0;

  constructor(newDirectory: NewDirectory, options: ConvertAofOptions) {
    this.#directory = newDirectory;
    this.#options = options;
    // Allow all databases here. Importing the result refuses those that the destination does not
    // have.
    this.#loader = new DataLoader(targetIn(newDirectory), DATABASES_MAX);
  }

  async run(): Promise<void> {
    const { files, onProgress, onTruncated } = this.#options;
    let readBytes = 0;
    try {
      for (const [at, { name, chunks }] of files.entries()) {
        const reader = new AofFileReader();
        for await (const chunk of chunks) {
          const items = withFileNameInErrors(name, reader.push(fromUint8Array(chunk)));
          for (const item of items) await this.#handleItem(item, name);
          readBytes += chunk.length;
          onProgress(readBytes, this.#commandCount);
        }
        const end = withFileNameInErrors(name, reader.end());
        let next = end.next();
        for (; !next.done; next = end.next()) await this.#handleItem(next.value, name);
        // For a truncated file, the generator returns the offset after the last whole command.
        if (next.value === undefined) continue;
        const where = `${name} is cut off: its last whole command ends at byte ${next.value}`;
        if (at < files.length - 1) throw new RdbFileError(where);
        onTruncated(where);
      }
    } catch (error) {
      this.#loader.close();
      throw error;
    }
    const replay = await this.#startReplayOnce();
    if (replay.queuedCommandCount > 0) {
      const count = replay.queuedCommandCount;
      onTruncated(`a MULTI has no EXEC: what follows it is left out (commands: ${count})`);
    }
    replay.finish();
  }

  async #handleItem(item: RdbItem | AofCommand, name: string): Promise<void> {
    switch (item.kind) {
      case "command": {
        const replay = this.#replay ?? await this.#startReplayOnce();
        this.#commandCount++;
        const problem = replay.run(item.argv);
        const what = `command ${this.#commandCount} of ${name}, ${item.argv[0]}`;
        if (problem !== undefined) this.#options.onRefused(what, problem);
        return;
      }
      case "module":
        return this.#options.onOmitted(item);
      case "aux":
        return;
    }
    if (this.#replay !== undefined) {
      throw new RdbFileError(`${name} has data of its own behind the commands of other files`);
    }
    if (item.kind === "function") {
      this.#libraryCommands.push(libraryCommand(item));
      return;
    }
    const problem = this.#loader.add(item);
    if (problem !== undefined) this.#options.onRefused(`a key of ${name}`, problem);
  }

  /**
   * Returns the replay. The first call completes the loaded state.db, and loads the function
   * libraries.
   */
  async #startReplayOnce(): Promise<Replay> {
    if (this.#replay !== undefined) return this.#replay;
    await this.#loader.finish();
    this.#replay = new Replay(this.#directory.storage);
    for (const argv of this.#libraryCommands) this.#replay.run(argv);
    return this.#replay;
  }
}
