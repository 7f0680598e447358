import type { Buffer } from "node:buffer";
import { pushAll } from "../../../base/arrays.ts";
import { type Bytes, fromUint8Array, joinBuffers, toBuffer } from "../../../base/bytes.ts";
import { quotedStart } from "../../../commands/help.ts";
import { WHOLE_VALUE_SHARE } from "../../../commands/memory_limit.ts";
import { RdbFileReader, type RdbItem, type RdbKey } from "../../../commands/rdb/file_reader.ts";
import { Reader } from "../../../commands/rdb/reader.ts";
import { DATABASE_COUNT } from "../../../constants.ts";
import { SourceError, type SourceSocket } from "./source_socket.ts";

/**
 * The cluster cannot replicate from this source (the master that REPLICAOF names): a retry would
 * fail too.
 */
export class CannotFollow extends Error {
  override name = "CannotFollow";
}

/** The most bytes, and keys, of a full sync in one log entry. */
const KEYS_BYTES = 400 * 1024;
const KEYS_MAX = 4096;
/** Database, key, expiry, version and content. */
const ARGS_PER_KEY = 5;
/** The length of the marker after `$EOF:`, which ends a file of initially unknown length. */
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
    const fileBytes = bytes.subarray(0, left);
    socket.unread(bytes.subarray(fileBytes.length));
    left -= fileBytes.length;
    yield fromUint8Array(fileBytes);
  }
}

async function* readUntil(socket: SourceSocket, mark: Buffer): AsyncGenerator<Bytes> {
  let pending = await socket.read();
  while (true) {
    const end = pending.indexOf(mark);
    if (end >= 0) {
      socket.unread(pending.subarray(end + MARK_BYTES));
      if (end > 0) yield fromUint8Array(pending.subarray(0, end));
      return;
    }
    // Keep the last bytes back, because they may be the start of the marker.
    const safeLength = Math.max(0, pending.length - MARK_BYTES);
    if (safeLength > 0) yield fromUint8Array(pending.subarray(0, safeLength));
    pending = joinBuffers([pending.subarray(safeLength), await socket.read()]);
  }
}

/** A step of the log with keys of a full sync, or with a part of one. */
export interface SyncStep {
  readonly name: "keys" | "part";
  readonly words: readonly Bytes[];
  /** The key that takes the most memory. */
  readonly largestKey: Bytes;
}

/** Converts the contents of a full sync into arguments for log commands. */
export class SyncedData {
  readonly libraries: Bytes[] = [];
  /** Modules with data outside of keys, such as index definitions. Redis Stack always has some. */
  readonly skippedModules = new Set<Bytes>();
  /** The database that is selected in the stream after the file. */
  db = 0;
  readonly #reader: RdbFileReader;
  readonly #databaseCount: number;
  /** The most memory that several keys of one step take together. */
  readonly #memoryBytesMax: number;
  #args: Bytes[] = [];
  #bytes = 0;
  #memoryBytes = 0;
  #largest = { key: "", memoryBytes: 0 };

  /** `limitBytes`: the memory of a command. */
  constructor(limitBytes: number, databaseCount: number = DATABASE_COUNT) {
    this.#databaseCount = databaseCount;
    this.#memoryBytesMax = limitBytes / 2;
    this.#reader = new RdbFileReader(
      { wholeBytesMax: limitBytes * WHOLE_VALUE_SHARE, valueBytesMax: limitBytes },
    );
  }

  /** Parses a chunk of the file. Yields each step as it fills up. Throws ValueTooLarge. */
  *push(chunk: Bytes): Generator<SyncStep> {
    yield* this.#add(this.#reader.push(chunk));
  }

  /** The file is complete. Throws RdbFileError if it is not. */
  *end(): Generator<SyncStep> {
    yield* this.#add(this.#reader.end());
    if (this.#args.length > 0) yield this.#takeStep();
  }

  *#add(items: Iterable<RdbItem>): Generator<SyncStep> {
    for (const item of items) {
      if (item.kind === "key") yield* this.#addKey(item);
      else this.#addOther(item);
    }
  }

  *#addKey(item: RdbKey): Generator<SyncStep> {
    const { db, key, expireAtMs, version, content, memoryBytes = 0, part } = item;
    if (db >= this.#databaseCount) {
      throw new CannotFollow(
        `the source has key '${quotedStart(key)}' in database ${db}, this cluster has ` +
          `${this.#databaseCount}`,
      );
    }
    const hasExpiry = expireAtMs !== undefined && (part === undefined || part === "last");
    const args = [String(db), key, hasExpiry ? String(expireAtMs) : "", String(version), content];
    if (part !== undefined) return yield { name: "part", words: args, largestKey: key };
    const fits = this.#memoryBytes + memoryBytes <= this.#memoryBytesMax;
    if (!fits && this.#args.length > 0) yield this.#takeStep();
    pushAll(this.#args, args);
    this.#bytes += key.length + content.length;
    this.#memoryBytes += memoryBytes;
    if (memoryBytes >= this.#largest.memoryBytes) this.#largest = { key, memoryBytes };
    if (this.#bytes >= KEYS_BYTES || this.#args.length >= ARGS_PER_KEY * KEYS_MAX) {
      yield this.#takeStep();
    }
  }

  #takeStep(): SyncStep {
    const step = { name: "keys", words: this.#args, largestKey: this.#largest.key } as const;
    this.#args = [];
    this.#bytes = this.#memoryBytes = 0;
    this.#largest = { key: "", memoryBytes: 0 };
    return step;
  }

  #addOther(item: Exclude<RdbItem, RdbKey>): void {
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
          `the source has key '${quotedStart(item.key)}' of the module type ${item.name}`,
        );
    }
  }
}
