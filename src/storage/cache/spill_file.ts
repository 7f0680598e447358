import { crc32 } from "node:zlib";
import {
  type Bytes,
  freeMemory,
  sliceBytes,
  toBuffer,
  uninitializedBuffer,
} from "../../base/bytes.ts";
import { assert } from "../../base/assert.ts";
import type { Disk } from "../disk_interface.ts";
import { DamagedStateError } from "../errors.ts";
import { isDiskFull, readAll, writeAll } from "../files.ts";
import { type CacheRecord, PAGE } from "./record.ts";

/** The minimum space that a value takes in the file. */
const SLOT_BYTES = 4096;

/**
 * Holds changed pages and strings that do not fit in the cache, until a flush has written them. The
 * file is needed because flushes begin only between log entries, and a single entry may change any
 * amount of data. It is never synced, because the log is replayed after a crash.
 */
export class SpillFile {
  /** The size of the file. */
  bytes = 0;
  readonly #disk: Disk;
  readonly #path: string;
  #fd: number | undefined;
  /** Whether a write has failed since the last `clear`. Pages then stay in memory. */
  #hasFailed = false;
  /** The CRC-32 of each page, by the number of the slot in which it begins. */
  #checksums: number[] = [];

  /** Removes any file left by an earlier run. */
  constructor(disk: Disk, path: string) {
    this.#disk = disk;
    this.#path = path;
    disk.remove(path);
  }

  get isWritable(): boolean {
    return !this.#hasFailed;
  }

  /** Writes the value of a page. Returns false if the disk is full. */
  write(page: CacheRecord): boolean {
    const { segment, valueAt, valueLength, spillAt } = page;
    // Overwrite the page's earlier copy if the page fits in one slot.
    const position = spillAt < 0 || valueLength > SLOT_BYTES ? this.bytes : spillAt;
    if (!this.#write(segment.bytes.subarray(valueAt, valueAt + valueLength), position)) {
      return false;
    }
    page.spillAt = position;
    return true;
  }

  /** Writes the string of a key. Returns its position; undefined if the disk is full. */
  writeText(text: Bytes): number | undefined {
    const bytes = toBuffer(text);
    const position = this.bytes;
    const isWritten = this.#write(bytes, position);
    freeMemory(bytes);
    return isWritten ? position : undefined;
  }

  #write(bytes: Uint8Array, position: number): boolean {
    try {
      this.#fd ??= this.#create();
      writeAll(this.#disk, this.#fd, bytes, position);
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      this.#hasFailed = true;
      return false;
    }
    if (position === this.bytes) this.bytes += Math.max(SLOT_BYTES, bytes.length);
    this.#checksums[Math.floor(position / SLOT_BYTES)] = crc32(bytes);
    return true;
  }

  /** Reads the string of a key. Throws DamagedStateError. */
  readText(record: CacheRecord): Bytes {
    const bytes = uninitializedBuffer(record.valueLength);
    this.read(record, bytes, 0);
    const text = sliceBytes(bytes, 0, bytes.length);
    freeMemory(bytes);
    return text;
  }

  /** Reads the value of a record into `bytes`, from `at` on. Throws DamagedStateError. */
  read(record: CacheRecord, bytes: Uint8Array, at: number): void {
    const { valueLength } = record;
    const spillAt = record.has(PAGE) ? record.spillAt : record.attachment!.value as number;
    assert(this.#fd !== undefined, "a spilled page is read before its file is removed");
    const value = bytes.subarray(at, at + valueLength);
    if (readAll(this.#disk, this.#fd, value, spillAt) < valueLength) {
      throw new DamagedStateError(this.#path, "it is too short");
    }
    const checksum = this.#checksums[Math.floor(spillAt / SLOT_BYTES)];
    if (crc32(value) === checksum) return;
    throw new DamagedStateError(this.#path, `the page at offset ${spillAt} has a wrong checksum`);
  }

  /** Removes the file. */
  clear(): void {
    this.#hasFailed = false;
    if (this.#fd === undefined) return;
    this.#disk.close(this.#fd);
    this.#fd = undefined;
    this.bytes = 0;
    this.#checksums = [];
    this.#disk.remove(this.#path);
  }

  #create(): number {
    this.#disk.close(this.#disk.open(this.#path, "w"));
    return this.#disk.open(this.#path, "r+");
  }
}
