import type { Buffer } from "node:buffer";
import { type Bytes, fromUint8Array, joinBuffers, toBuffer } from "../../base/bytes.ts";
import { quoted } from "../../commands/help.ts";
import { RdbFileReader, type RdbItem } from "../../commands/rdb/file_reader.ts";
import { Reader } from "../../commands/rdb/reader.ts";
import { foreignType } from "../../commands/rdb/value.ts";
import { DATABASE_COUNT } from "../../constants.ts";
import { SourceError, type SourceSocket } from "./source_socket.ts";

/** The cluster cannot follow this source: to try again would be no use. */
export class CannotFollow extends Error {
  override name = "CannotFollow";
}

/** Keys of a full sync in one entry of the log. */
const KEYS_BYTES = 400 * 1024;
const KEYS_MAX = 4096;
/** Ends a file whose length was not known at its start: `$EOF:` and this many characters. */
const MARK_BYTES = 40;

/** Reads the file of a full sync, and leaves what follows it unread. */
export async function* readFile(socket: SourceSocket): AsyncGenerator<Bytes> {
  const header = await socket.readLine();
  if (header.startsWith("-")) throw new SourceError(header.slice(1));
  const length = /^\$(\d+)$/.exec(header);
  if (length !== null) return yield* readBytes(socket, Number(length[1]));
  const mark = /^\$EOF:(.{40})$/s.exec(header);
  if (mark === null) throw new CannotFollow("the source sends no RDB file");
  yield* readUntil(socket, toBuffer(mark[1]));
}

async function* readBytes(socket: SourceSocket, length: number): AsyncGenerator<Bytes> {
  for (let left = length; left > 0;) {
    const bytes = await socket.read();
    const own = bytes.subarray(0, left);
    socket.unread(bytes.subarray(own.length));
    left -= own.length;
    yield fromUint8Array(own);
  }
}

async function* readUntil(socket: SourceSocket, mark: Buffer): AsyncGenerator<Bytes> {
  let held = await socket.read();
  while (true) {
    const end = held.indexOf(mark);
    if (end >= 0) {
      socket.unread(held.subarray(end + MARK_BYTES));
      if (end > 0) yield fromUint8Array(held.subarray(0, end));
      return;
    }
    // The mark may have begun.
    const safe = Math.max(0, held.length - MARK_BYTES);
    if (safe > 0) yield fromUint8Array(held.subarray(0, safe));
    held = joinBuffers([held.subarray(safe), await socket.read()]);
  }
}

/** Collects what a full sync holds, as words for the log. */
export class SyncedData {
  readonly libraries: Bytes[] = [];
  /** Modules with data beside the keys, such as index definitions. Redis Stack always has some. */
  readonly skippedModules = new Set<Bytes>();
  /** The database that is selected in the stream behind the file. */
  db = 0;
  readonly #reader = new RdbFileReader();
  #words: Bytes[] = [];
  #bytes = 0;

  /** Adds a piece of the file. Returns the words for keys whenever there are enough. */
  *push(piece: Bytes): Generator<readonly Bytes[]> {
    yield* this.#add(this.#reader.push(piece));
  }

  /** The file is complete. Throws RdbFileError if it is not. */
  *end(): Generator<readonly Bytes[]> {
    yield* this.#add(this.#reader.end());
    if (this.#words.length > 0) yield this.#take();
  }

  *#add(items: Iterable<RdbItem>): Generator<readonly Bytes[]> {
    for (const item of items) {
      this.#addItem(item);
      if (this.#bytes >= KEYS_BYTES || this.#words.length >= 5 * KEYS_MAX) yield this.#take();
    }
  }

  #take(): readonly Bytes[] {
    const words = this.#words;
    this.#words = [];
    this.#bytes = 0;
    return words;
  }

  #addItem(item: RdbItem): void {
    switch (item.kind) {
      case "aux":
        if (item.name === "repl-stream-db") this.db = Math.max(0, Number(item.value));
        return;
      case "function": {
        const reader = new Reader(item.content);
        reader.byte();
        this.libraries.push(reader.string());
        return;
      }
      case "module":
        if (item.key === undefined) return void this.skippedModules.add(item.name);
        throw new CannotFollow(
          `the source has key '${quoted(item.key, 128)}' of the ${foreignType(item.name)}`,
        );
      case "key": {
        const { db, key, expireAtMs, version, content } = item;
        if (db >= DATABASE_COUNT) {
          throw new CannotFollow(
            `the source has key '${quoted(key, 128)}' in database ${db}, this cluster has ` +
              `${DATABASE_COUNT}`,
          );
        }
        const atMs = expireAtMs === undefined ? "" : String(expireAtMs);
        this.#words.push(String(db), key, atMs, String(version), content);
        this.#bytes += key.length + content.length;
      }
    }
  }
}
