import { Buffer } from "node:buffer";
import { dirname } from "node:path";
import type { Disk } from "./disk_interface.ts";
import { isDiskFull, isOutOfDescriptors } from "./files.ts";
import { readRecord, recordText } from "./record_file.ts";

/** One sector, which a disk writes atomically. */
const FILE_BYTES = 512;

/**
 * A sync record: a small file that says how far a database has progressed. It reveals lost writes
 * that the database itself cannot detect. It is overwritten in place, and may be behind the
 * database but never ahead. A missing or damaged record is no evidence of a loss.
 */
export class WitnessFile<T> {
  readonly #disk: Disk;
  readonly #path: string;
  /** The bytes of the last write. `isReplaced` compares them with the file. */
  readonly #writtenBytes = Buffer.alloc(FILE_BYTES);
  #fd: number | undefined;
  /** The buffer into which `isReplaced` reads the file. */
  readonly #readBuffer = Buffer.alloc(FILE_BYTES);
  /** Whether the file is open, and the last write has succeeded. */
  #isWritten = false;

  constructor(disk: Disk, path: string) {
    this.#disk = disk;
    this.#path = path;
  }

  /** Undefined if the file is missing or damaged. */
  read(): T | undefined {
    return readRecord(this.#disk, this.#path);
  }

  /** Whether the file has anything in it, valid or not. */
  get hasContent(): boolean {
    return (this.#disk.size(this.#path) ?? 0) > 0;
  }

  /** Whether the file holds a valid value that differs from the one this process last wrote. */
  get isReplaced(): boolean {
    if (!this.#isWritten) return false;
    this.#disk.read(this.#fd as number, this.#readBuffer, 0, FILE_BYTES, 0);
    return !this.#readBuffer.equals(this.#writtenBytes) && this.read() !== undefined;
  }

  /** Writes a value without an fsync. Returns false if there is no space or no file descriptor. */
  write(value: T): boolean {
    this.#isWritten = false;
    try {
      this.#writtenBytes.fill(" ", this.#writtenBytes.write(recordText(value), "latin1"));
      const fd = this.#fd ?? this.#open();
      this.#isWritten = this.#disk.write(fd, this.#writtenBytes, 0, FILE_BYTES, 0) === FILE_BYTES;
      return this.#isWritten;
    } catch (error) {
      if (isDiskFull(error) || isOutOfDescriptors(error)) return false;
      throw error;
    }
  }

  /** Writes a value durably. If it cannot, it removes the former one, and returns false. */
  writeDurably(value: T): boolean {
    if (this.write(value)) {
      this.#disk.sync(this.#fd as number);
      return true;
    }
    this.close();
    if (this.#disk.size(this.#path) === undefined) return false;
    this.#disk.remove(this.#path);
    this.#disk.syncDirectory(dirname(this.#path));
    return false;
  }

  close(): void {
    if (this.#fd !== undefined) this.#disk.close(this.#fd);
    this.#fd = undefined;
    this.#isWritten = false;
  }

  #open(): number {
    const hasFullSize = this.#disk.size(this.#path) === FILE_BYTES;
    if (!hasFullSize) {
      this.#disk.close(this.#disk.open(this.#path, "w"));
      this.#disk.syncDirectory(dirname(this.#path));
    }
    return this.#fd = this.#disk.open(this.#path, "r+");
  }
}
