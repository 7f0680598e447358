import { Buffer } from "node:buffer";
import { join } from "node:path";
import { crc32 } from "node:zlib";
import { errnoOf } from "../base/errors.ts";
import type { Disk } from "./disk_interface.ts";
import { isDiskFull, isOutOfDescriptors } from "./files.ts";
import type { Identity } from "./log/types.ts";

/** The file consists of doubles: a checksum, the incarnation, a count, and the sequence numbers. */
const HEAD_NUMBERS = 3;
const NUMBER_BYTES = Float64Array.BYTES_PER_ELEMENT;

/** The pops of one incarnation of a node whose replies have been written to their clients. */
export interface DeliveredPops {
  readonly incarnation: number;
  readonly sequences: readonly number[];
}

/**
 * The file `delivered`, in which a node without other voters notes its latest delivered pops
 * (protocol.md, P2). It is overwritten in place and never synced, so it survives a kill, but maybe
 * not a power loss. Without it, the elements of those pops are delivered again.
 */
export class DeliveredFile {
  readonly #disk: Disk;
  readonly #path: string;
  #fd: number | undefined;

  constructor(disk: Disk, directory: string) {
    this.#disk = disk;
    this.#path = join(directory, "delivered");
  }

  /** Undefined if the file is missing, damaged, or from another node. */
  read(identity: Identity): DeliveredPops | undefined {
    const length = Math.floor((this.#disk.size(this.#path) ?? 0) / NUMBER_BYTES);
    if (length < HEAD_NUMBERS) return undefined;
    const numbers = new Float64Array(length);
    const fd = this.#disk.open(this.#path, "r");
    try {
      this.#disk.read(fd, Buffer.from(numbers.buffer), 0, numbers.byteLength, 0);
    } catch (error) {
      if (errnoOf(error) !== "EIO") throw error;
    } finally {
      this.#disk.close(fd);
    }
    const [checksum, incarnation, count] = numbers;
    const used = numbers.subarray(0, HEAD_NUMBERS + count);
    if (checksum !== checksumOf(identity, used)) return undefined;
    return { incarnation, sequences: Array.from(used.subarray(HEAD_NUMBERS)) };
  }

  /** Replaces the pops. Does nothing if there is no space or no file descriptor. */
  write(identity: Identity, sequences: readonly number[]): void {
    const numbers = new Float64Array(HEAD_NUMBERS + sequences.length);
    numbers[1] = identity.incarnation;
    numbers[2] = sequences.length;
    numbers.set(sequences, HEAD_NUMBERS);
    numbers[0] = checksumOf(identity, numbers);
    try {
      this.#fd ??= this.#disk.open(this.#path, "w");
      this.#disk.write(this.#fd, Buffer.from(numbers.buffer), 0, numbers.byteLength, 0);
    } catch (error) {
      if (!isDiskFull(error) && !isOutOfDescriptors(error)) throw error;
    }
  }

  close(): void {
    if (this.#fd !== undefined) this.#disk.close(this.#fd);
    this.#fd = undefined;
  }
}

/** Covers the node's identity, and all numbers after the first. */
function checksumOf({ clusterId, nodeId }: Identity, numbers: Float64Array): number {
  const bytes = new Uint8Array(numbers.buffer, 0, numbers.byteLength).subarray(NUMBER_BYTES);
  return crc32(bytes, crc32(`${clusterId} ${nodeId}`));
}
