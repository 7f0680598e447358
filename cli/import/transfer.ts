import { asBuffer, type Bytes } from "../../src/base/bytes.ts";
import { sizeText } from "../../src/base/size_text.ts";
import { globMatches } from "../../src/commands/glob.ts";
import {
  RdbFileError,
  RdbFileReader,
  type RdbItem,
  type RdbKey,
} from "../../src/commands/rdb/file_reader.ts";
import { DATABASE_COUNT } from "../../src/constants.ts";
import { missingDatabaseText } from "../client/missing_database.ts";
import { rawValue } from "../client/raw_arguments.ts";
import type { Settings } from "../flags.ts";
import type { IMPORT_FLAGS } from "../data/flags.ts";
import type { Progress } from "../data/progress.ts";
import type { Destination, Restorable } from "../data/restorer.ts";
import type { Source, SourceFile } from "./source.ts";
import { keyCount, keyName, type Tally } from "../data/tally.ts";

/** Selects the requested items, and counts those that cannot be imported. */
export class Selection {
  /** The number of databases at the destination; Infinity if a server decides. */
  readonly databaseCount: number;
  readonly #isTenant: boolean;
  readonly #db: number | undefined;
  readonly #pattern: Bytes | undefined;
  readonly #tally: Tally;
  readonly #warn: ((line: string) => void) | undefined;

  /** With `warn`, module data other than keys causes a warning instead of counting as omitted. */
  constructor(
    { db, match, data, databases = 0, tenant }: Partial<Settings<typeof IMPORT_FLAGS>>,
    tally: Tally,
    warn?: (line: string) => void,
  ) {
    this.#isTenant = tenant !== undefined;
    this.databaseCount = this.#isTenant || data !== undefined
      ? Math.max(DATABASE_COUNT, databases)
      : Infinity;
    this.#warn = warn;
    this.#db = db;
    this.#pattern = match === undefined ? undefined : rawValue("match", match);
    this.#tally = tally;
  }

  /** Whether it takes the keys of all databases. */
  get selectsAll(): boolean {
    return this.#db === undefined && this.#pattern === undefined;
  }

  /** Returns whether an item is to be restored. Counts a selected item that cannot be restored. */
  admit(item: RdbItem): item is Restorable {
    switch (item.kind) {
      case "aux":
        return false;
      case "function":
        return this.selectsAll;
      case "module": {
        const { key, db, name } = item;
        if (!this.#matches(db, key)) return false;
        if (key === undefined && this.#warn !== undefined) {
          this.#warn(
            `warning: skipping data other than keys of the module type ${name}: ` +
              "create any search indexes again with FT.CREATE",
          );
          return false;
        }
        const what = key === undefined ? "data other than keys" : keyName(key, db);
        this.#tally.omit("module", what, `of the module type ${name}`);
        return false;
      }
      case "key":
        return this.#matches(item.db, item.key) && this.#admitKey(item);
    }
  }

  #admitKey({ db, key, expireAtMs, part = "last" }: RdbKey): boolean {
    const isExpired = expireAtMs !== undefined && expireAtMs <= Date.now();
    if (!isExpired && db < this.databaseCount) return true;
    if (part !== "last") return false; // A key that comes in parts is counted only once.
    if (isExpired) this.#tally.expired++;
    else this.#tally.omit("refused", keyName(key, db), missingDatabaseText(db, this.#isTenant));
    return false;
  }

  #matches(db: number, key: Bytes | undefined): boolean {
    if (key === undefined) return this.selectsAll;
    return (this.#db === undefined || db === this.#db) &&
      (this.#pattern === undefined || globMatches(this.#pattern, key));
  }
}

/** Reads RDB files to their end. Returns any error; items before the error are restored. */
export async function transfer(
  source: Source,
  selection: Selection,
  destination: Destination,
  progress: Progress,
): Promise<string | undefined> {
  /** The first file with each library. All dumps of a Redis Cluster have the same ones. */
  const firstFileByLibrary = new Map<Bytes, SourceFile>();
  let [file] = source.files;
  let readBytes = 0;
  let keys = 0;
  const restore = async (items: Iterable<RdbItem>) => {
    for (const item of items) {
      if (!selection.admit(item)) continue;
      if (item.kind === "function") {
        const firstFile = firstFileByLibrary.get(item.content) ?? file;
        if (firstFile !== file) continue;
        firstFileByLibrary.set(item.content, file);
      }
      const pending = destination.put(item);
      if (pending !== undefined) await pending;
      if (item.kind !== "key" || (item.part ?? "last") === "last") keys++;
    }
  };
  let failure: string | undefined;
  try {
    for (file of source.files) {
      const reader = new RdbFileReader({ wholeBytesMax: destination.wholeBytesMax });
      for await (const chunk of file.chunks) {
        await restore(reader.pushBuffer(asBuffer(chunk)));
        readBytes += chunk.length;
        const share = source.bytes === undefined ? undefined : readBytes / source.bytes;
        progress.update(share, `${keyCount(keys)}, ${sizeText(readBytes)}`);
      }
      await restore(reader.end());
    }
  } catch (error) {
    const isReadError = error instanceof RdbFileError ||
      (error instanceof Error && "code" in error);
    if (!isReadError) throw error;
    failure = source.files.length > 1 ? `${file.name}: ${error.message}` : error.message;
  }
  await destination.finish();
  return failure;
}
