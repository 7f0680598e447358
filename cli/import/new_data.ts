import { RdbFileError } from "../../src/commands/rdb/file_reader.ts";
import { DataLoader } from "../../src/node/imports/data_loader.ts";
import { LoadedDirectory } from "../../src/node/imports/loaded_directory.ts";
import type { ServeConfig } from "../../src/server/config.ts";
import type { Destination, Restorable } from "../data/restorer.ts";
import { keyName, LIBRARY_TYPE, type Tally } from "../data/tally.ts";

/** A larger collection is read from the file in parts. */
const WHOLE_BYTES_MAX = 16 * 2 ** 20;

/** Puts keys into a new data directory, without a server. */
class DirectoryDestination implements Destination {
  readonly wholeBytesMax = WHOLE_BYTES_MAX;
  readonly #directory: LoadedDirectory;
  readonly #loader: DataLoader;
  readonly #tally: Tally;
  readonly #libraries: Extract<Restorable, { kind: "function" }>[] = [];

  constructor(directory: LoadedDirectory, tally: Tally, databaseCount: number) {
    this.#directory = directory;
    this.#loader = new DataLoader(directory, databaseCount);
    this.#tally = tally;
  }

  put(item: Restorable): undefined {
    if (item.kind === "function") {
      this.#libraries.push(item);
      return;
    }
    const problem = this.#loader.add(item);
    // A key that comes in parts is counted once, at its last part.
    if (item.part === "first" || item.part === "middle") return;
    if (problem === undefined) this.#tally.add(item.type);
    else this.#tally.omit("refused", keyName(item.key, item.db), problem);
  }

  async finish(): Promise<void> {
    await this.#loader.finish();
    if (this.#libraries.length === 0) return;
    // Import this lazily, because it loads all commands, which is slow.
    const { libraryCommand, Replay } = await import("../../src/node/imports/replay.ts");
    const storage = await this.#directory.open();
    const replay = new Replay(storage);
    for (const library of this.#libraries) {
      const problem = replay.run(libraryCommand(library));
      if (problem === undefined) this.#tally.add(LIBRARY_TYPE);
      else this.#tally.omit("refused", "a function library", problem);
    }
    replay.finish();
    await storage.close();
  }

  /** Closes the loader's file. It has no effect after `finish`. */
  close(): void {
    this.#loader.close();
  }
}

export interface NewDataOptions {
  readonly path: string;
  readonly driver: ServeConfig["sqliteDriver"];
  readonly databaseCount: number;
}

/**
 * Creates a data directory with the data that `fill` writes. If `fill` resolves to an error text,
 * returns it and leaves no directory.
 */
export async function createDataDirectory(
  { path, driver, databaseCount }: NewDataOptions,
  tally: Tally,
  fill: (destination: Destination) => Promise<string | undefined>,
): Promise<string | undefined> {
  try {
    await LoadedDirectory.make(path, driver, async (directory) => {
      const destination = new DirectoryDestination(directory, tally, databaseCount);
      try {
        const failure = await fill(destination);
        if (failure !== undefined) throw new RdbFileError(failure);
      } finally {
        destination.close();
      }
    });
    return undefined;
  } catch (error) {
    if (error instanceof RdbFileError) return error.message;
    throw error;
  }
}
