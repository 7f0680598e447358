/** RedisBloom's forms of a filter: in RDB files and dumps, and the header of BF.SCANDUMP. */

import type { Bytes } from "../../base/bytes.ts";
import { littleEndian } from "../../base/fixed_integers.ts";
import { err, ErrorReply, OK, type Reply } from "../../resp/reply.ts";
import type { BloomHeader, SubFilter } from "../../storage/bloom/filter.ts";
import type { DataCommand } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { parseOffset } from "../parse.ts";
import {
  doubleField,
  readDoubleField,
  readStringField,
  readUnsignedField,
  stringFieldHead,
  unsignedField,
  unsignedFields,
} from "../rdb/module.ts";
import { BadDump, Reader } from "../rdb/reader.ts";
import { writeDouble } from "../rdb/writer.ts";
import { reads, writes } from "../type_commands.ts";
import { existingFilter, filterToCreate, NOT_FOUND } from "./filters.ts";
import { FILTERS_MAX, isValidHeader, totalOf } from "./sizing.ts";

/** A filter's contents, detached from its key. */
export interface BloomContents {
  readonly header: BloomHeader;
  /** The bit array of a sub-filter, in parts. */
  bits(index: number): Iterable<Bytes>;
}

/** The first version of the format that has flags. */
const FLAGS_VERSION = 2;
/** The current version of the format, which adds the expansion. */
export const RDB_VERSION = 4;
/** The expansion of filters in the earlier versions. */
const EARLIER_EXPANSION = 2;

export function* writeRdb({ header, bits }: BloomContents): Generator<Bytes> {
  const { flags, expansion, filters } = header;
  yield unsignedFields([totalOf(header, "items"), filters.length, flags, expansion]);
  for (const [index, filter] of filters.entries()) {
    yield unsignedField(filter.capacity) + doubleField(filter.errorRate) +
      unsignedField(filter.hashes) + doubleField(filter.bitsPerItem) +
      unsignedField(filter.bytes * 8) + unsignedField(filter.log2Bits) +
      stringFieldHead(filter.bytes);
    yield* bits(index);
    yield unsignedField(filter.items);
  }
}

/** Throws BadDump. */
export function readRdb(reader: Reader, version: number): BloomContents {
  if (version < FLAGS_VERSION || version > RDB_VERSION) throw new BadDump();
  const unsigned = () => readUnsignedField(reader);
  const double = () => readDoubleField(reader);
  const items = unsigned();
  const count = unsigned();
  const flags = unsigned();
  const expansion = version === RDB_VERSION ? unsigned() : EARLIER_EXPANSION;
  const arrays: Bytes[] = [];
  const filters = readFilters(count, () => {
    const capacity = unsigned();
    const errorRate = double();
    const hashes = unsigned();
    const bitsPerItem = double();
    const bits = unsigned();
    const log2Bits = unsigned();
    const array = readStringField(reader);
    const bytes = array.length;
    if (bits !== bytes * 8) throw new BadDump();
    arrays.push(array);
    return { capacity, errorRate, bitsPerItem, hashes, bytes, log2Bits, items: unsigned() };
  });
  return { header: checkHeader({ flags, expansion, filters }, items), bits: (at) => [arrays[at]] };
}

/** The first chunk of BF.SCANDUMP. Its numbers are little-endian. */
export function writeHeaderChunk(header: BloomHeader): Bytes {
  const { flags, expansion, filters } = header;
  const long = (value: number) => littleEndian(value, 8);
  const int = (value: number) => littleEndian(value, 4);
  return long(totalOf(header, "items")) + int(filters.length) + int(flags) + int(expansion) +
    filters.map((filter) =>
      long(filter.bytes) + long(filter.bytes * 8) + long(filter.items) +
      writeDouble(filter.errorRate) + writeDouble(filter.bitsPerItem) + int(filter.hashes) +
      long(filter.capacity) + littleEndian(filter.log2Bits, 1)
    ).join("");
}

/** Reads what `writeHeaderChunk` writes; undefined if it is invalid. */
export function readHeaderChunk(chunk: Bytes): BloomHeader | undefined {
  const reader = new Reader(chunk);
  const int = () => reader.littleEndian(4);
  const long = () => int() + int() * 2 ** 32;
  try {
    const items = long();
    const count = int();
    const flags = int();
    const expansion = int();
    const filters = readFilters(count, () => {
      const bytes = long();
      const bits = long();
      const items = long();
      const errorRate = reader.double();
      const bitsPerItem = reader.double();
      const hashes = int();
      const capacity = long();
      const log2Bits = reader.byte();
      if (bits !== bytes * 8) throw new BadDump();
      return { capacity, errorRate, bitsPerItem, hashes, bytes, log2Bits, items };
    });
    return reader.isAtEnd ? checkHeader({ flags, expansion, filters }, items) : undefined;
  } catch (error) {
    if (error instanceof BadDump) return undefined;
    throw error;
  }
}

function readFilters(count: number, read: () => SubFilter): SubFilter[] {
  if (count > FILTERS_MAX) throw new BadDump();
  return Array.from({ length: count }, read);
}

function checkHeader(header: BloomHeader, items: number): BloomHeader {
  if (!isValidHeader(header) || totalOf(header, "items") !== items) throw new BadDump();
  return header;
}

// BF.SCANDUMP and BF.LOADCHUNK move a filter in chunks: first its header, then its bit arrays. The
// iterator of a chunk is 1 plus the offset of its end.

/**
 * The maximum size of a chunk. It is below RedisBloom's 16 MiB, so that the smallest node can load
 * a chunk.
 */
const CHUNK_BYTES_MAX = 2 * 2 ** 20;
const BAD_DATA = err("received bad data");

/** The end of the bit array that contains this offset; undefined if none does. */
function arrayEnd({ filters }: BloomHeader, offset: number): number | undefined {
  if (offset < 0) return undefined;
  let end = 0;
  for (const { bytes } of filters) {
    end += bytes;
    if (end > offset) return end;
  }
  return undefined;
}

/** BF.SCANDUMP key iterator */
function scandump(context: DataContext, argv: readonly Bytes[]): Reply {
  const stored = existingFilter(context, argv[1]);
  if (stored instanceof ErrorReply) return stored;
  const iterator = parseOffset(argv[2]);
  if (iterator === undefined) return new ErrorReply("Second argument must be numeric");
  const header = stored.header();
  if (iterator === 0) return [1, writeHeaderChunk(header)];
  const start = iterator - 1;
  const limit = arrayEnd(header, start);
  if (limit === undefined) return [0, ""];
  const end = Math.min(limit, start + CHUNK_BYTES_MAX);
  context.chargeReply(end - start);
  return [end + 1, [...stored.read(start, end)].join("")];
}

/** BF.LOADCHUNK key iterator data */
function loadchunk(context: DataContext, [, key, iteratorText, chunk]: readonly Bytes[]): Reply {
  const iterator = parseOffset(iteratorText);
  if (iterator === undefined) return err("Second argument must be numeric");
  const stored = existingFilter(context, key);
  if (stored === NOT_FOUND && iterator === 1) {
    const header = readHeaderChunk(chunk);
    if (header === undefined) return BAD_DATA;
    filterToCreate(context, key).create(header);
    return OK;
  }
  if (stored instanceof ErrorReply) return stored;
  if (iterator <= 0 || iterator < chunk.length) return BAD_DATA;
  const start = iterator - 1 - chunk.length;
  const limit = arrayEnd(stored.header(), start);
  if (limit === undefined) return err("invalid offset - no link found");
  if (start + chunk.length > limit) return err("invalid chunk - Too big for current filter");
  stored.write(start, chunk);
  return OK;
}

/** The commands that move a filter in chunks. */
export const bloomChunkCommands: readonly DataCommand[] = [
  reads("bf.scandump", 3, scandump),
  writes("bf.loadchunk", 4, loadchunk),
];
