import { type Bytes, growBuffer, joinBuffers, sliceBytes, toBuffer } from "../../base/bytes.ts";
import { ITEM_BYTES, TooMuchMemory } from "../../storage/meters/memory_meter.ts";
import { Crc64 } from "./crc64.ts";
import {
  isKnownVersion,
  VALKEY_VERSION_MAX,
  VALKEY_VERSION_MIN,
  VERSION,
  VERSION_EXPIRIES,
  VERSION_MAX,
} from "./footer.ts";
import { BadDump, CutOff, Reader } from "./reader.ts";
import { isModuleType } from "../module_types.ts";
import { readModuleFormat, skipModuleData } from "./module.ts";
import { DIVISIBLE_TYPES, skipPart } from "./parts.ts";
import { skipValue } from "./skip.ts";
import { type DumpedValue, type DumpMaker, OPCODE, RDB_TYPE, VALUE_BYTES_MAX } from "./value.ts";
import { writeLength } from "./writer.ts";

/** What a file holds, in file order. */
export type RdbItem =
  /** A metadata field of the file, such as `redis-ver`. */
  | { readonly kind: "aux"; readonly name: Bytes; readonly value: Bytes }
  /** A library: what FUNCTION RESTORE takes, without the footer. */
  | { readonly kind: "function"; readonly content: Bytes }
  /** Data of a module that Balsa does not have, at a key or outside of keys. */
  | { readonly kind: "module"; readonly name: Bytes; readonly db: number; readonly key?: Bytes }
  | RdbKey;

export interface RdbKey {
  readonly kind: "key";
  readonly db: number;
  readonly key: Bytes;
  readonly type: DumpedValue["type"];
  /** What RESTORE takes, without the footer. */
  readonly content: Bytes;
  /** The version for the footer. */
  readonly version: number;
  /** Unix time in milliseconds; undefined for none. */
  readonly expireAtMs?: number;
  /** An upper estimate of the memory that a command counts for the value. Set by file readers. */
  readonly memoryBytes?: number;
  /** Set if `content` has only some elements of a collection. Its parts follow each other. */
  readonly part?: "first" | "middle" | "last";
}

export interface RdbFileOptions {
  /** Whether other content may follow the RDB data, as in an append-only file. */
  readonly mayContinue?: boolean;
  /** A list, set, hash or sorted set that takes more memory is returned in parts. */
  readonly wholeBytesMax?: number;
  /** A value or a part that takes more memory throws ValueTooLarge before it is buffered. */
  readonly valueBytesMax?: number;
}

/** A value of the file needs more memory than `valueBytesMax`. */
export class ValueTooLarge extends Error {
  override name = "ValueTooLarge";
  /** Undefined for a library, and for data of a module outside of keys. */
  readonly key: Bytes | undefined;

  constructor(key: Bytes | undefined) {
    super("a value of the file is too large");
    this.key = key;
  }
}

/** The file is damaged, cut off, or unreadable; the items before the error are valid. */
export class RdbFileError extends Error {
  override name = "RdbFileError";
}

type Buffer = ReturnType<typeof toBuffer>;

/** Chunks up to this total size are concatenated in a reused buffer. */
const JOIN_BUFFER_BYTES = 2 * 2 ** 20;
/** The memory limit of each part of a collection after the first. */
const PART_BYTES_MAX = 2 * 2 ** 20;
/**
 * The most bytes of memory that one byte of a packed collection can decode to. An element takes at
 * least two bytes when packed, and ITEM_BYTES when decoded.
 */
const PACKED_RATIO_MAX = ITEM_BYTES / 2;
const HEADER_BYTES = 9;
const CHECKSUM_BYTES = 8;
const NO_CHECKSUM = "\0".repeat(CHECKSUM_BYTES);
/** The first RDB version whose files end with a checksum. */
const CHECKSUM_VERSION = 5;

/** The type of a module's value in the release candidates of Redis 4.0. */
const PRERELEASE_MODULE_TYPE = 6;

/**
 * Reads an RDB file of Redis or Valkey in chunks. It buffers only the last chunk and one incomplete
 * value, at most twice the value's size.
 */
export class RdbFileReader {
  readonly #checksum = new Crc64();
  /** Chunks that are buffered until there are enough bytes to continue. */
  #chunks: Buffer[] = [];
  #joinBuffer: Buffer | undefined;
  #bufferedBytes = 0;
  /** Parsing resumes when this many bytes are buffered. */
  #neededBytes = HEADER_BYTES;
  /** The file offset of the buffered bytes. */
  #offset = 0;
  /** The RDB version by which the file is read; 0 until the header is read. */
  #version = 0;
  /**
   * The file's version, if it is newer than all known ones. It is then read as the newest known.
   */
  #laterVersion: number | undefined;
  #maker: DumpMaker = "redis";
  #db = 0;
  /** The expiry of the next key, from the opcode that precedes the key. */
  #expireAtMs: number | undefined;
  #isEnded = false;
  readonly #mayContinue: boolean;
  /** The bytes after the end of the RDB data. */
  #rest: Bytes = "";
  readonly #wholeBytesMax: number;
  readonly #valueBytesMax: number;
  /** The key whose value is being read. */
  #key: Bytes | undefined;
  /** The collection that is being returned in parts, with the elements or nodes still to come. */
  #splitCollection: Readonly<{ key: Bytes; type: number; left: number }> | undefined;

  constructor(options: RdbFileOptions = {}) {
    this.#mayContinue = options.mayContinue ?? false;
    this.#wholeBytesMax = options.wholeBytesMax ?? Infinity;
    this.#valueBytesMax = options.valueBytesMax ?? Infinity;
  }

  /** Where the data end in the file; undefined before they have ended. */
  get endsAt(): number | undefined {
    return this.#isEnded ? this.#offset : undefined;
  }

  /** Returns the bytes of the last chunk that follow the end of the RDB data. */
  takeRest(): Bytes {
    const rest = this.#rest;
    this.#rest = "";
    return rest;
  }

  /** The items that `chunk` completes. Throws RdbFileError, after the items before the damage. */
  push(chunk: Bytes): Generator<RdbItem> {
    return this.pushBuffer(toBuffer(chunk));
  }

  /** Like `push`. The caller may reuse the buffer once it has consumed the items. */
  *pushBuffer(chunk: Buffer): Generator<RdbItem> {
    if (this.#isEnded) return this.#handleTrailingBytes(sliceBytes(chunk, 0, chunk.length));
    this.#bufferedBytes += chunk.length;
    const isEnough = this.#bufferedBytes >= this.#neededBytes;
    // Copy a chunk that has to wait, because the caller may reuse its buffer.
    this.#chunks.push(isEnough ? chunk : joinBuffers([chunk]));
    if (isEnough) yield* this.#parseBuffered();
  }

  /** Yields the items that are still buffered. Throws RdbFileError unless the file is complete. */
  *end(): Generator<RdbItem> {
    if (!this.#isEnded && this.#bufferedBytes > 0) yield* this.#parseBuffered();
    if (this.#isEnded) return;
    const size = this.#offset + this.#bufferedBytes;
    throw this.#unreadableError(
      size === 0 ? "the file is empty" : `the file is cut off at byte ${size}`,
    );
  }

  *#parseBuffered(): Generator<RdbItem> {
    const bytes = this.#join();
    let at = 0;
    let checksummedEnd = 0;
    const checksumUpTo = (end: number) => {
      this.#checksum.addArray(bytes.subarray(checksummedEnd, end));
      checksummedEnd = end;
    };
    let neededBytes = 0;
    const text = sliceBytes(bytes, 0, bytes.length);
    while (!this.#isEnded) {
      // `#readEnd` compares the checksum, so add all bytes before the end opcode now.
      if (bytes[at] === OPCODE.end) checksumUpTo(at);
      const reader = new Reader(text, at);
      reader.skippedBytesMax = this.#valueBytesMax;
      let item: RdbItem | undefined;
      try {
        item = this.#version === 0 ? this.#readHeader(reader) : this.#readItem(reader);
      } catch (error) {
        if (error instanceof CutOff) {
          neededBytes = error.neededBytes - at;
          break;
        }
        if (error instanceof TooMuchMemory) throw new ValueTooLarge(this.#key);
        if (!(error instanceof BadDump)) throw error;
        const reason = error.message === "" ? "" : `: ${error.message}`;
        throw this.#unreadableError(`the file is damaged at byte ${this.#offset + at}${reason}`);
      }
      at = reader.position;
      if (item !== undefined) yield item;
    }
    if (!this.#isEnded) checksumUpTo(at);
    this.#bufferRest(bytes.subarray(at), at, neededBytes);
  }

  /**
   * The error for bytes that cannot be parsed. For a file of a later version it names both possible
   * causes, because a new type or opcode is indistinguishable from damage.
   */
  #unreadableError(problem: string): RdbFileError {
    if (this.#laterVersion === undefined) return new RdbFileError(problem);
    return new RdbFileError(
      `the file has version ${this.#laterVersion} of the format, and data that only a later ` +
        `release of Balsa may read. Otherwise ${problem}`,
    );
  }

  /** Concatenates the buffered chunks. The result is valid until the next call. */
  #join(): Buffer {
    const chunks = this.#chunks;
    if (chunks.length === 1) return chunks[0];
    if (this.#bufferedBytes > JOIN_BUFFER_BYTES) return joinBuffers(chunks);
    // Reuse the buffer, because allocating one for each chunk would take longer than the copy.
    this.#joinBuffer = growBuffer(this.#joinBuffer, 0, JOIN_BUFFER_BYTES, JOIN_BUFFER_BYTES);
    let at = 0;
    for (const chunk of chunks) at += chunk.copy(this.#joinBuffer, at);
    return this.#joinBuffer.subarray(0, at);
  }

  /** Buffers an incomplete value until `neededBytes` have arrived and the buffer has doubled. */
  #bufferRest(rest: Buffer, readBytes: number, neededBytes: number): void {
    this.#offset += readBytes;
    // Copy a single chunk, because it is still the caller's buffer.
    this.#chunks = [this.#chunks.length === 1 ? joinBuffers([rest]) : rest];
    this.#bufferedBytes = rest.length;
    // Do not wait for much more than the largest value that is accepted.
    const usefulBytes = Math.max(this.#valueBytesMax, rest.length + JOIN_BUFFER_BYTES);
    const retryBytes = Math.min(2 * rest.length, usefulBytes, VALUE_BYTES_MAX);
    this.#neededBytes = Math.max(neededBytes, retryBytes);
    if (neededBytes > VALUE_BYTES_MAX) {
      throw this.#unreadableError(
        `the file is damaged at byte ${this.#offset}, or has a value of more than 500 MiB there`,
      );
    }
    if (this.#isEnded) this.#handleTrailingBytes(sliceBytes(rest, 0, rest.length));
  }

  /**
   * Handles bytes after the RDB data: keeps them for `takeRest` if `mayContinue`, or else throws.
   */
  #handleTrailingBytes(rest: Bytes): void {
    if (this.#mayContinue) this.#rest += rest;
    if (rest === "" || this.#mayContinue) return;
    throw new RdbFileError(
      `more follows the end of the data at byte ${this.#offset} (commands of an append-only ` +
        "file are not read)",
    );
  }

  #readHeader(reader: Reader): undefined {
    const header = reader.take(HEADER_BYTES);
    const match = /^(?:REDIS(\d{4})|VALKEY(\d{3}))$/.exec(header);
    if (match === null) {
      throw new RdbFileError("this is not an RDB file: it does not begin with REDIS");
    }
    const [, redisVersion, valkeyVersion] = match;
    const version = Number(redisVersion ?? valkeyVersion);
    if (version === 0) {
      throw new RdbFileError(`the file has version ${version} of the format, which is not known`);
    }
    const latest = redisVersion === undefined ? VALKEY_VERSION_MAX : VERSION_MAX;
    if (!isKnownVersion(version)) this.#laterVersion = version;
    this.#version = isKnownVersion(version) ? version : latest;
    this.#maker = this.#version >= VALKEY_VERSION_MIN ? "valkey" : "redis";
  }

  #readItem(reader: Reader): RdbItem | undefined {
    if (this.#splitCollection !== undefined) {
      const { key, type, left } = this.#splitCollection;
      return this.#readElements(reader, key, type, left);
    }
    this.#key = undefined;
    const opcode = reader.byte();
    switch (opcode) {
      case OPCODE.aux:
        return { kind: "aux", name: reader.string(), value: reader.string() };
      case OPCODE.function: {
        const start = reader.position;
        reader.skipString();
        return { kind: "function", content: String.fromCharCode(opcode) + reader.since(start) };
      }
      case OPCODE.functionOfCandidate:
        throw new BadDump("functions of a release candidate of Redis 7.0 cannot be read");
      case OPCODE.moduleData: {
        const { name } = readModuleFormat(reader);
        skipModuleData(reader);
        return { kind: "module", name, db: this.#db };
      }
      case OPCODE.end:
        return this.#readEnd(reader);
    }
    if (opcode >= OPCODE.keyMetadataOrSlotImport) return this.#readHint(reader, opcode);
    return this.#readKey(reader, opcode);
  }

  /** Reads an opcode that is not an item. */
  #readHint(reader: Reader, opcode: number): undefined {
    switch (opcode) {
      case OPCODE.selectDb:
        this.#db = reader.length();
        break;
      case OPCODE.expiryMs:
        this.#expireAtMs = Number(reader.signed(8));
        break;
      case OPCODE.expirySeconds:
        this.#expireAtMs = Number(reader.signed(4)) * 1000;
        break;
      case OPCODE.idle:
        reader.wideLength();
        break;
      case OPCODE.frequency:
        reader.byte();
        break;
      case OPCODE.resizeDb:
        for (let left = 2; left > 0; left--) reader.wideLength();
        break;
      case OPCODE.slotInfo:
        for (let left = 3; left > 0; left--) reader.wideLength();
        break;
      case OPCODE.keyMetadataOrSlotImport:
        if (this.#maker === "valkey") skipSlotImport(reader);
        else skipKeyMetadata(reader);
    }
  }

  #readKey(reader: Reader, type: number): RdbItem {
    const key = reader.string();
    this.#key = key;
    if (this.#wholeBytesMax < Infinity && DIVISIBLE_TYPES.has(type)) {
      return this.#readElements(reader, key, type, reader.length());
    }
    const db = this.#db;
    if (type === PRERELEASE_MODULE_TYPE) {
      throw new BadDump("modules' data of a release candidate of Redis 4.0 cannot be read");
    }
    const start = reader.position;
    const module = type === RDB_TYPE.module ? readModuleFormat(reader).name : undefined;
    if (module === undefined) skipValue(reader, type, this.#maker);
    else skipModuleData(reader);
    const expireAtMs = this.#expireAtMs;
    this.#expireAtMs = undefined;
    if (module !== undefined && !isModuleType(module)) {
      return { kind: "module", name: module, db, key };
    }
    return {
      kind: "key",
      db,
      key,
      type: module ?? typeName(type),
      content: String.fromCharCode(type) + reader.since(start),
      version: this.#versionOf(type),
      expireAtMs,
      memoryBytes: reader.skippedBytes * (type === RDB_TYPE.string ? 1 : PACKED_RATIO_MAX),
    };
  }

  /** Reads a collection of `left` elements or nodes, or its next part if it is large. */
  #readElements(reader: Reader, key: Bytes, type: number, left: number): RdbKey {
    const isFirst = this.#splitCollection === undefined;
    const start = reader.position;
    const bytes = Math.min(this.#wholeBytesMax, isFirst ? Infinity : PART_BYTES_MAX);
    const count = skipPart(reader, type, left, bytes);
    const isLast = count === left;
    const expireAtMs = this.#expireAtMs;
    if (isLast) this.#expireAtMs = undefined;
    this.#splitCollection = isLast ? undefined : { key, type, left: left - count };
    let part: RdbKey["part"] = isLast ? "last" : "middle";
    if (isFirst) part = isLast ? undefined : "first";
    return {
      kind: "key",
      db: this.#db,
      key,
      type: typeName(type),
      content: String.fromCharCode(type) + writeLength(count) + reader.since(start),
      version: this.#versionOf(type),
      expireAtMs,
      memoryBytes: reader.skippedBytes,
      part,
    };
  }

  /** The lowest RDB version that has the type, so that older servers accept the value too. */
  #versionOf(type: number): number {
    if (type >= RDB_TYPE.hashWithTimes) return Math.max(VERSION_EXPIRIES, this.#version);
    // The types from `setListpack` on came with Redis 7.2, one version after that of Redis 7.0.
    return type >= RDB_TYPE.setListpack ? VERSION + 1 : VERSION;
  }

  #readEnd(reader: Reader): undefined {
    if (this.#version >= CHECKSUM_VERSION) {
      const found = reader.take(CHECKSUM_BYTES);
      this.#checksum.add("\xff");
      if (found !== NO_CHECKSUM && found !== this.#checksum.digest) {
        throw new RdbFileError(
          "the file's checksum is wrong: it is damaged, and some of its values may be too",
        );
      }
    }
    this.#isEnded = true;
  }
}

/** A slot migration in progress: its name, and the first and last slot of each range. */
function skipSlotImport(reader: Reader): void {
  reader.skipString();
  for (let left = reader.length() * 2; left > 0; left--) reader.length();
}

/** Module metadata of a key: each part has 4 bytes that identify its module. */
function skipKeyMetadata(reader: Reader): void {
  for (let left = reader.length(); left > 0; left--) {
    reader.skip(4);
    skipModuleData(reader);
  }
}

const TYPES: Partial<Record<DumpedValue["type"], readonly number[]>> = {
  string: [RDB_TYPE.string],
  list: [RDB_TYPE.list, RDB_TYPE.listZiplist, RDB_TYPE.listQuicklist, RDB_TYPE.listQuicklist2],
  set: [RDB_TYPE.set, RDB_TYPE.setIntset, RDB_TYPE.setListpack],
  zset: [RDB_TYPE.zset, RDB_TYPE.zset2, RDB_TYPE.zsetZiplist, RDB_TYPE.zsetListpack],
  array: [RDB_TYPE.array],
  stream: [
    RDB_TYPE.streamListpacks,
    RDB_TYPE.streamListpacks2,
    RDB_TYPE.streamListpacks3,
    RDB_TYPE.streamListpacks4,
    RDB_TYPE.streamListpacks5,
  ],
};
const TYPE_NAMES = new Map(
  Object.entries(TYPES).flatMap(([name, types]) =>
    types.map((type) => [type, name as DumpedValue["type"]] as const)
  ),
);

/** All other types that can be read are hashes. */
function typeName(type: number): DumpedValue["type"] {
  return TYPE_NAMES.get(type) ?? "hash";
}
