import { assert } from "../../base/assert.ts";
import { type Bytes, fromUint8Array, toBuffer } from "../../base/bytes.ts";
import { STORED_DATABASE_COUNT } from "../../constants.ts";
import type { Disk } from "../disk_interface.ts";
import type { StoredDatabase } from "../flush/tables.ts";
import { KeyFeed, SharedNumbers, type StartLoadingThread } from "./key_feed.ts";
import { SqliteError } from "../sqlite/types.ts";
import type { Exports } from "./exports.ts";
import { PIECE_BYTES } from "../workers/piece_ring.ts";
import type { EncodedRow, Row } from "./row.ts";

/** The tables and indexes, in the order of wasm/loader.h. */
const TREES = [
  "keys",
  "keys_by_name",
  "keys_by_due",
  "hash",
  "hash_by_place",
  "set",
  "set_by_place",
  "zset",
  "zset_by_place",
  "zset_by_score",
  "list",
  "stream",
  "stream_entry",
  "stream_node",
  "stream_group",
  "stream_consumer",
  "stream_pending",
  "stream_producer",
  "json",
];
/** The code of an error that the file is to blame for. */
export const DAMAGED = "DAMAGED";
/** The first table of elements. */
const FIRST_ELEMENT_TREE = TREES.indexOf("hash");
/** What a module writes, in the order of wasm/loader.h. */
const PARTS = ["all", "keys", "elements"] as const;
/** The types of the keys that `readKeys` takes, in the order of wasm/loader.h. */
const TYPES = ["string", "list", "set", "hash", "zset"] as const;
/** Longer rows are copied by the runtime. */
const SHORT_BYTES = 128;
const PAGE_BYTES = 4096;
/** So many bytes are added to a checksum at a time. */
const SUMMED_BYTES = 8 * 1024;
const INPUT_BYTES_MAX = 4 * 2 ** 20;
/** The file is synced after so many bytes of the first thread, so that little is left for the end. */
const SYNC_BYTES = 4 * 2 ** 20;
/** So many bytes are read in one call: engines begin with slow code, and do not replace it amid one. */
const SLICE_BYTES_MAX = 256 * 1024;
const SLICE_BYTES_MIN = 8 * 1024;
/** So many rows are added to the indexes in one call. */
const INDEXED_ROWS = 4096;
/** After so many calls the loop has a turn, so that the next sync can begin. */
const CALLS_A_TURN = 10;
/** Longer names cannot be sorted. */
const NAME_BYTES_MAX = 16 * 2 ** 20;
const DATABASE_FIELDS = 6;
const LAST_ID_FIELD = 1;
/** The files of each thread, in the order of wasm/loader.h, by what follows the path. */
const FIRST_FILES = ["", ".names", ".dues", ".other-names", ".other-dues", ".rest"];
const SECOND_FILES = ["", ".other-names", ".other-dues", ".names", ".dues", ".rest"];
const HEADER = { pageBytes: 16, pageCount: 28, largestRoot: 52, bytes: 100 } as const;

/** Which keys are taken as they stand in a file, by their Unix times, and their log time. */
export interface Expiries {
  readonly fromMs: number;
  readonly toMs: number;
  /** What is added to the Unix time. */
  readonly fraction: number;
}

/** What was used before some keys: the last id in their database, and the last version. */
export interface Place {
  readonly db: number;
  readonly lastId: number;
  readonly version: number;
}

export interface PageLoaderOptions {
  readonly disk: Disk;
  /** Of state.db. */
  readonly path: string;
  /** The root page of each table and index, all of them empty. */
  readonly roots: ReadonlyMap<string, number>;
  readonly databases: readonly Pick<StoredDatabase, "slot">[];
  readonly score: (text: Bytes) => number | undefined;
  /** Whether small collections are packed into the rows of their keys. */
  readonly isPacking: boolean;
  /** Starts a second thread, once there is something for it. */
  readonly startThread?: StartLoadingThread;
  /** What wasm/ is compiled to. */
  readonly module: WebAssembly.Module;
  /** Of the second thread itself. */
  readonly second?: { readonly shared: SharedNumbers; readonly firstPage: number };
}

/**
 * Writes the pages of a new state.db by the module in wasm/. No connection may have the file open
 * until `finish`.
 */
export class PageLoader {
  readonly #disk: Disk;
  /** state.db, and the temporary files beside it, which are made when needed. */
  readonly #paths: readonly string[];
  readonly #fds: (number | undefined)[] = [];
  readonly #wasm: Exports;
  #unsyncedBytes = 0;
  /** Undefined if no sync is under way. It does not reject. */
  #syncing: Promise<void> | undefined;
  #syncError: unknown;
  readonly #shared: SharedNumbers;
  #feed: KeyFeed | undefined;
  /** Undefined if there is no other thread. */
  readonly #startFeed: (() => KeyFeed) | undefined;
  readonly #isSecond: boolean;
  #sentCollections = 0;
  #sliceBytes = SLICE_BYTES_MIN;
  #inputBytes = 0;
  /** Where the input begins in the file. */
  #inputAt = 0;
  /** The parts of the input that the other thread has. */
  #passed: { readonly from: number; readonly to: number }[] = [];
  /** The memory of the module. */
  #all: Uint8Array = new Uint8Array(0);

  constructor(options: PageLoaderOptions) {
    const { disk, path, roots, databases, score, isPacking, module, startThread, second } = options;
    this.#disk = disk;
    this.#isSecond = second !== undefined;
    this.#paths = (this.#isSecond ? SECOND_FILES : FIRST_FILES).map((end) => path + end);
    this.#shared = second?.shared ?? new SharedNumbers();
    const host = {
      write: (file: number, at: number, length: number, position: number) =>
        file === 0
          ? this.#writePages(this.#memory(at, length), position)
          : this.#write(file, this.#memory(at, length), position),
      read: (file: number, at: number, length: number, position: number) =>
        this.#read(file, this.#memory(at, length), position),
      run: () => this.#shared.takePages(),
      score: (at: number, length: number) => score(fromUint8Array(this.#memory(at, length))) ?? NaN,
      digits: (value: number, at: number) => {
        const digits = toBuffer(String(value));
        this.#memory(at, digits.length).set(digits);
        return at + digits.length;
      },
    };
    const instance = new WebAssembly.Instance(module, { host });
    this.#wasm = instance.exports as unknown as Exports;
    const firstPage = second?.firstPage ?? this.#pageCount() + 1;
    if (!this.#isSecond) this.#shared.beginPages(firstPage);
    const part = this.#isSecond ? "elements" : startThread === undefined ? "all" : "keys";
    const map = this.#wasm.begin(PARTS.indexOf(part), firstPage, Number(isPacking));
    if (!this.#isSecond) this.#read(0, this.#memory(map, PAGE_BYTES), PAGE_BYTES);
    for (const [tree, name] of TREES.entries()) this.#wasm.set_root(tree, roots.get(name)!);
    if (startThread !== undefined) {
      const slots = databases.map(({ slot }) => ({ slot }));
      const shared = this.#shared.memory;
      const data = { path, roots, databases: slots, firstPage, isPacking, module, shared };
      this.#startFeed = () => this.#feed ??= new KeyFeed(startThread, data);
    }
    databases.forEach(({ slot }, db) => this.#databases()[db * DATABASE_FIELDS] = slot);
  }

  #pageCount(): number {
    const header = new Uint8Array(HEADER.bytes);
    this.#read(0, header, 0);
    const view = new DataView(header.buffer);
    assert(view.getUint16(HEADER.pageBytes) === PAGE_BYTES, "pages have the usual size");
    assert(view.getUint32(HEADER.largestRoot) > 0, "state.db has a pointer map");
    return view.getUint32(HEADER.pageCount);
  }

  /** The keys that were taken as they stand in a file, by type. */
  get counts(): Readonly<Record<typeof TYPES[number], number>> {
    const counts = new Uint32Array(this.#wasm.memory.buffer, this.#wasm.counts_at(), TYPES.length);
    return Object.fromEntries(TYPES.map((type, i) => [type, counts[i]])) as never;
  }

  /**
   * Gets ready to read keys from bytes, which begin at `offset` of a file. Returns false if they are
   * too many at a time.
   */
  input(bytes: Uint8Array, offset: number): boolean {
    this.#startFeed?.();
    this.#inputBytes = bytes.length;
    this.#inputAt = offset;
    this.#passed.length = 0;
    if (bytes.length > INPUT_BYTES_MAX) return false;
    this.#memory(this.#wasm.input_at(), bytes.length).set(bytes);
    return true;
  }

  /** Adds the bytes [from, to) of the input to a CRC-64, with zeros for what was passed. */
  checksum(sum: bigint, from: number, to: number): bigint {
    let value = sum;
    let at = from;
    for (const passed of this.#passed) {
      value = this.#wasm.add_zeros(this.#sum(value, at, passed.from), passed.to - passed.from);
      at = passed.to;
    }
    this.#passed.length = 0;
    return BigInt.asUintN(64, this.#sum(value, at, to));
  }

  #sum(sum: bigint, from: number, to: number): bigint {
    const { input_at, checksum } = this.#wasm;
    let value = sum;
    // Engines begin with slow code, and do not replace it amid a call.
    for (let at = from; at < to; at += SUMMED_BYTES) {
      value = checksum(value, input_at() + at, Math.min(SUMMED_BYTES, to - at));
    }
    return value;
  }

  /**
   * The CRC-64 of a file up to `offset` that has only the passed parts, and else zeros. Blocks until
   * the other thread has taken them. It is given once.
   */
  restOfSum(offset: number): bigint {
    this.#feed?.finish();
    const { sum, end } = this.#shared.takeSum();
    return BigInt.asUintN(64, this.#wasm.add_zeros(sum, offset - end));
  }

  /** Takes keys from `at` on. Returns where the first thing begins that it did not take. */
  readKeys(at: number, db: number, expiries: Expiries): number {
    for (let start = at;;) {
      if (this.#feed?.isShort) start = this.#passKeys(this.#feed, start, db, expiries);
      const place = this.#placeIn(db);
      const end = this.#readSlice(start, db, expiries);
      if (end === start) return end;
      const collections = this.#wasm.separate_collections();
      if (this.#feed !== undefined && collections > this.#sentCollections) {
        this.#sentCollections = collections;
        this.#feed.elements(this.#inputOf(start, end), expiries, place);
      }
      start = end;
    }
  }

  /** Takes some keys. Returns their end, which is `at` if it cannot take the next one. */
  #readSlice(at: number, db: number, { fromMs, toMs, fraction }: Expiries): number {
    this.#sliceBytes = Math.min(2 * this.#sliceBytes, SLICE_BYTES_MAX);
    const length = Math.min(at + this.#sliceBytes, this.#inputBytes);
    const end = this.#wasm.read_keys(at, length, db, fromMs, toMs, fraction);
    if (end > at || length === this.#inputBytes) return end;
    return this.#wasm.read_keys(at, this.#inputBytes, db, fromMs, toMs, fraction);
  }

  /** Leaves keys from `at` on to the other thread. Returns their end. */
  #passKeys(feed: KeyFeed, at: number, db: number, expiries: Expiries): number {
    const place = this.#placeIn(db);
    const { fromMs, toMs } = expiries;
    // In one piece on its way.
    const length = Math.min(at + PIECE_BYTES, this.#inputBytes);
    const end = this.#wasm.pass_keys(at, length, db, fromMs, toMs);
    if (end > at) {
      this.#passed.push({ from: at, to: end });
      feed.keys(this.#inputOf(at, end), expiries, place, this.#inputAt + at);
    }
    return end;
  }

  #placeIn(db: number): Place {
    const lastId = this.#databases()[db * DATABASE_FIELDS + LAST_ID_FIELD];
    return { db, lastId, version: this.#wasm.last_version() };
  }

  #inputOf(from: number, to: number): Uint8Array {
    return this.#memory(this.#wasm.input_at() + from, to - from);
  }

  /**
   * Takes keys on the second thread: whole ones, which begin at `offset` of the file, or without it
   * the elements of those of the first thread.
   */
  takeKeys(bytes: Uint8Array, expiries: Expiries, place: Place, offset?: number): void {
    this.input(bytes, 0);
    const isWhole = offset !== undefined;
    if (isWhole) {
      const { sum, end } = this.#shared.takeSum();
      const before = this.#wasm.add_zeros(sum, offset - end);
      const both = this.#sum(before, 0, bytes.length);
      this.#shared.setSum(both, offset + bytes.length);
    }
    const { db, lastId, version } = place;
    this.#wasm.continue_from(PARTS.indexOf(isWhole ? "keys" : "elements"), db, lastId, version);
    const collections = this.#wasm.separate_collections();
    let end = 0;
    for (let next = -1; next !== end;) {
      next = end;
      end = this.#readSlice(end, db, expiries);
    }
    const isLeft = isWhole && this.#wasm.separate_collections() > collections;
    if (end === bytes.length && !isLeft) return;
    const what = "a collection has an element twice, or a wrong score";
    throw new SqliteError(`the file is damaged: ${what}`, DAMAGED);
  }

  /** The number for the next version of a key, or for the next collection. */
  nextVersion(): number {
    return this.#wasm.next_version();
  }

  get lastVersion(): number {
    return this.#wasm.last_version();
  }

  /**
   * Adds a row of `keys`. `dueAtMs`: the earliest expiry of the key and its elements. `dataBytes`:
   * as maxmemory counts the key. Returns false if the name is too long.
   */
  addKey(
    row: Row,
    db: number,
    key: Bytes,
    expireAtMs: number,
    dueAtMs: number,
    dataBytes: number,
  ): boolean {
    if (key.length > NAME_BYTES_MAX) return false;
    const length = row.to - row.from;
    const at = this.#put(row, key.length);
    this.#memory(at + length, key.length).set(toBuffer(key));
    this.#wasm.add_row_of_key(length, key.length, db, expireAtMs, dueAtMs, dataBytes);
    return true;
  }

  /** Adds a row of another table or an index, in its order. */
  addRow(tree: string, row: Row): void {
    const at = TREES.indexOf(tree);
    assert(at >= 0, `the loader has the table ${tree}`);
    if (this.#startFeed === undefined || at < FIRST_ELEMENT_TREE) this.addEncodedRow(at, row);
    else this.#startFeed().row(at, row.bytes.subarray(row.from, row.to));
  }

  /** Adds a row to the table or index of this number. */
  addEncodedRow(tree: number, row: EncodedRow): void {
    this.#put(row, 0);
    this.#wasm.add_row(tree, row.to - row.from);
  }

  #put({ bytes, from, to }: EncodedRow, more: number): number {
    const at = this.#wasm.reserve(to - from + more);
    const { buffer } = this.#wasm.memory;
    // The memory has another buffer after it has grown.
    if (this.#all.buffer !== buffer) this.#all = new Uint8Array(buffer);
    const all = this.#all;
    if (to - from > SHORT_BYTES) all.set(bytes.subarray(from, to), at);
    else for (let i = from; i < to; i++) all[at + i - from] = bytes[i];
    return at;
  }

  /** Writes the indexes and closes the file. Resolves to false if two keys have the same name. */
  async finish(): Promise<boolean> {
    if (this.#feed !== undefined) {
      this.#feed.end();
      // Each thread sorts its names.
      this.#wasm.write_entries();
      this.#feed.finish();
      this.#wasm.take_over();
      this.#feed.indexes();
    }
    for (let calls = 1; this.#wasm.add_to_indexes(INDEXED_ROWS) > 0; calls++) {
      if (calls % CALLS_A_TURN === 0) await new Promise((resolve) => setImmediate(resolve));
    }
    if (this.#feed !== undefined) {
      this.#feed.finish();
      this.#wasm.take_over_part();
    }
    if (this.#wasm.finish_keys() === 0) return false;
    const at = this.#wasm.finish_pages(this.#shared.endPage);
    const totals = new DataView(new ArrayBuffer(12));
    new Uint32Array(this.#wasm.memory.buffer, at, 3).forEach((n, i) => totals.setUint32(4 * i, n));
    this.#write(0, new Uint8Array(totals.buffer), HEADER.pageCount);
    this.close();
    return true;
  }

  /** Gives the first thread what the second one has of all keys. */
  handOver(): void {
    this.#wasm.hand_over();
  }

  /**
   * Writes the second thread's part of the indexes. Calls `progressed` now and then. Returns its next
   * page.
   */
  writePart(progressed: () => void): number {
    this.#wasm.take_part();
    while (this.#wasm.add_to_indexes(INDEXED_ROWS) > 0) progressed();
    return this.#wasm.hand_over_part();
  }

  /** Resolves when state.db is not being synced any more. Rejects if that has failed once. */
  async settled(): Promise<void> {
    await this.#syncing;
    if (this.#syncError !== undefined) throw this.#syncError;
  }

  /** What is to be stored of each database. */
  databases(): Omit<StoredDatabase, "turns">[] {
    const fields = this.#databases();
    return Array.from({ length: fields.length / DATABASE_FIELDS }, (_, db) => {
      const at = db * DATABASE_FIELDS;
      const [slot, lastId, keys, expiring, due, dataBytes] = fields.slice(at, at + DATABASE_FIELDS);
      return { slot, lastId, keys, expiring, due, dataBytes };
    });
  }

  #databases(): Float64Array {
    const { memory, databases_at } = this.#wasm;
    return new Float64Array(memory.buffer, databases_at(), STORED_DATABASE_COUNT * DATABASE_FIELDS);
  }

  /** Closes all files, and removes those beside state.db. */
  close(): void {
    this.#feed?.close();
    for (const fd of this.#fds) if (fd !== undefined) this.#disk.close(fd);
    this.#fds.length = 0;
    // The first thread reads what the other one has left.
    if (this.#isSecond) return;
    for (const path of this.#paths.slice(1)) {
      if (this.#disk.size(path) !== undefined) this.#disk.remove(path);
    }
  }

  #memory(at: number, length: number): Uint8Array {
    return new Uint8Array(this.#wasm.memory.buffer, at, length);
  }

  #fdOf(file: number): number {
    const fd = this.#fds[file];
    if (fd !== undefined) return fd;
    const path = this.#paths[file];
    if (this.#disk.size(path) === undefined) this.#disk.close(this.#disk.open(path, "w"));
    return this.#fds[file] = this.#disk.open(path, "r+");
  }

  #writePages(bytes: Uint8Array, position: number): void {
    this.#write(0, bytes, position);
    this.#unsyncedBytes += bytes.length;
    const isDue = !this.#isSecond && this.#unsyncedBytes >= SYNC_BYTES;
    if (!isDue || this.#syncing !== undefined) return;
    this.#unsyncedBytes = 0;
    this.#syncing = this.#sync().catch((error) => this.#syncError ??= error)
      .finally(() => this.#syncing = undefined);
  }

  /** Brings to the disk what both threads have written, while they go on. */
  async #sync(): Promise<void> {
    const fd = this.#disk.open(this.#paths[0], "r+");
    try {
      await this.#disk.syncAside(fd);
    } finally {
      this.#disk.close(fd);
    }
  }

  #write(file: number, bytes: Uint8Array, position: number): void {
    for (let done = 0; done < bytes.length;) {
      const left = bytes.length - done;
      done += this.#disk.write(this.#fdOf(file), bytes, done, left, position + done);
    }
  }

  #read(file: number, into: Uint8Array, position: number): void {
    for (let done = 0; done < into.length;) {
      const left = into.length - done;
      const read = this.#disk.read(this.#fdOf(file), into, done, left, position + done);
      if (read === 0) throw new Error(`${this.#paths[file]} was cut off`);
      done += read;
    }
  }
}
