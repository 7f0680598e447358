import { type Bytes, fromUint8Array, toBuffer } from "../../src/base/bytes.ts";
import { Crc64 } from "../../src/commands/rdb/crc64.ts";
import { CutOff, Reader } from "../../src/commands/rdb/reader.ts";
import { OPCODE } from "../../src/commands/rdb/value.ts";
import { CopyError } from "../data/read_copy.ts";
import type { Output } from "../data/write_whole.ts";

const MAGIC_BYTES = 9;
const END = String.fromCharCode(OPCODE.end);
/** END and the checksum. */
const TRAILER_BYTES = 9;

/** Joins the RDB files of shards: the header and the functions of the first, and the keys of all. */
export class JoinedRdb implements Output {
  /** Whether a later part has a library that the first lacks. */
  omitsLibraries = false;
  readonly #output: Output;
  readonly #checksum = new Crc64();
  #libraries: readonly Bytes[] | undefined;
  #partChecksum = new Crc64();
  #isInHeader = true;
  /** Buffered bytes: the incomplete header of the current part, or what may be its trailer. */
  #buffered: Bytes = "";

  constructor(output: Output) {
    this.#output = output;
  }

  /** Takes the next bytes of the current part. */
  async write(bytes: Uint8Array): Promise<void> {
    this.#buffered += fromUint8Array(bytes);
    if (this.#isInHeader) {
      const header = headerOf(this.#buffered);
      if (header === undefined) return;
      this.#isInHeader = false;
      const headerBytes = this.#consume(header.length);
      if (this.#libraries === undefined) await this.#emit(headerBytes);
      const firstLibraries = this.#libraries ??= header.libraries;
      this.omitsLibraries ||= header.libraries.some((code) => !firstLibraries.includes(code));
    }
    await this.#emit(this.#consume(Math.max(0, this.#buffered.length - TRAILER_BYTES)));
  }

  /** Verifies the part's checksum, because the new checksum would hide damage. Throws CopyError. */
  endPart(): void {
    if (this.#consume(1) !== END || this.#buffered !== this.#partChecksum.digest) {
      throw new CopyError("a shard sent a damaged copy");
    }
    this.#partChecksum = new Crc64();
    this.#isInHeader = true;
    this.#buffered = "";
  }

  async end(): Promise<void> {
    await this.#emit(END);
    await this.#output.write(toBuffer(this.#checksum.digest));
  }

  #consume(length: number): Bytes {
    const taken = this.#buffered.slice(0, length);
    this.#buffered = this.#buffered.slice(length);
    this.#partChecksum.add(taken);
    return taken;
  }

  #emit(bytes: Bytes): Promise<void> {
    this.#checksum.add(bytes);
    return this.#output.write(toBuffer(bytes));
  }
}

/** What precedes the first database; undefined if `start` ends within it. */
function headerOf(start: Bytes): { length: number; libraries: Bytes[] } | undefined {
  const reader = new Reader(start, MAGIC_BYTES);
  const libraries: Bytes[] = [];
  try {
    for (;;) {
      const opcode = reader.byte();
      if (opcode === OPCODE.function) libraries.push(reader.string());
      else if (opcode === OPCODE.aux) {
        reader.skipString(); // name
        reader.skipString(); // value
      } else return { length: reader.position - 1, libraries };
    }
  } catch (error) {
    if (error instanceof CutOff) return undefined;
    throw error;
  }
}
