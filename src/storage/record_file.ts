import { Buffer } from "node:buffer";
import { join } from "node:path";
import { crc32 } from "node:zlib";
import { errnoOf } from "../base/errors.ts";
import type { Disk } from "./disk_interface.ts";
import { isDiskFull, isOutOfDescriptors, writeFileDurably } from "./files.ts";

/** A small JSON file of the data directory, with a checksum. A node can run without it. */
export class RecordFile<T> {
  readonly #name: string;

  constructor(name: string) {
    this.#name = name;
  }

  /** Undefined if the file is missing or damaged. */
  read(disk: Disk, directory: string): T | undefined {
    return readRecord(disk, join(directory, this.#name));
  }

  /** Replaces the value durably. Returns false if there is no space or no file descriptor. */
  write(disk: Disk, directory: string, value: T): boolean {
    const text = JSON.stringify(value);
    try {
      if (text === JSON.stringify(this.read(disk, directory))) return true;
      writeFileDurably(disk, join(directory, this.#name), Buffer.from(`${recordText(value)}\n`));
      return true;
    } catch (error) {
      if (isDiskFull(error) || isOutOfDescriptors(error)) return false;
      throw error;
    }
  }

  remove(disk: Disk, directory: string): void {
    disk.remove(join(directory, this.#name));
  }
}

/** A value with its checksum, as JSON. */
export function recordText(value: unknown): string {
  const text = JSON.stringify(value);
  return `{"checksum":${crc32(text)},"value":${text}}`;
}

/** The value in a file of `recordText`. Undefined if the file is missing or damaged. */
export function readRecord<T>(disk: Disk, path: string): T | undefined {
  try {
    const { checksum, value } = JSON.parse(disk.readText(path) ?? "") ?? {};
    return value !== undefined && checksum === crc32(JSON.stringify(value)) ? value : undefined;
  } catch (error) {
    if (error instanceof SyntaxError || errnoOf(error) === "EIO") return undefined;
    throw error;
  }
}
