import { crc32 } from "node:zlib";
import { assert } from "../../base/assert.ts";
import type { Disk } from "../disk_interface.ts";
import { DamagedStateError } from "../errors.ts";
import { isDiskFull } from "../files.ts";
import type { CacheRecord } from "./record.ts";

/**
 * Holds changed pages that do not fit in memory, until a flush has written them. Flushes begin only
 * between log entries, and a single entry may change any number of pages. The file is never synced:
 * after a crash the log is applied again.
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

  /** Removes the file of an earlier run. */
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
    const { valueAt, valueLength } = page;
    // A page that fits is written over its earlier copy.
    const isNew = page.spillAt < 0 || valueLength > SLOT_BYTES;
    const position = isNew ? this.bytes : page.spillAt;
    try {
      const fd = this.#fd ??= this.#create();
      for (let done = 0; done < valueLength;) {
        const [from, left] = [valueAt + done, valueLength - done];
        done += this.#disk.write(fd, page.segment.bytes, from, left, position + done);
      }
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      this.#hasFailed = true;
      return false;
    }
    if (isNew) this.bytes += Math.max(SLOT_BYTES, valueLength);
    page.spillAt = position;
    this.#checksums[Math.floor(position / SLOT_BYTES)] = crc32(
      page.segment.bytes.subarray(valueAt, valueAt + valueLength),
    );
    return true;
  }

  /** Reads the value of a page into `bytes`, from `at` on. Throws DamagedStateError. */
  read({ spillAt, valueLength }: CacheRecord, bytes: Uint8Array, at: number): void {
    assert(this.#fd !== undefined, "a spilled page is read before its file is removed");
    for (let done = 0; done < valueLength;) {
      const count = this.#disk.read(
        this.#fd,
        bytes,
        at + done,
        valueLength - done,
        spillAt + done,
      );
      if (count === 0) throw new DamagedStateError(this.#path, "it is too short");
      done += count;
    }
    const checksum = this.#checksums[Math.floor(spillAt / SLOT_BYTES)];
    if (crc32(bytes.subarray(at, at + valueLength)) === checksum) return;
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

/** The least space of a page in the file. */
const SLOT_BYTES = 4096;
