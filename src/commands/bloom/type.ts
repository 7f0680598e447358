import { SINCE } from "../../state_versions.ts";
import { oneOf } from "../command_docs/arguments.ts";
import type { Description, Descriptions } from "../command_docs/describe.ts";
import type { ReplyDataObject } from "../command_docs/types.ts";
import type { ModuleType } from "../module_type.ts";
import { usedChunks } from "../rdb/runs.ts";
import { since } from "../since.ts";
import { bloomAddCommands } from "./add.ts";
import { BLOOM_TYPE } from "./filters.ts";
import {
  bloomChunkCommands,
  type BloomContents,
  RDB_VERSION,
  readRdb,
  writeHeaderChunk,
  writeRdb,
} from "./formats.ts";
import { bloomQueryCommands } from "./query.ts";
import { memoryBytesOf } from "./sizing.ts";

const CONSTANT = "O(1)";
const PER_ITEM = "O(K) for each item, where K is the number of hash functions of all sub-filters.";
const PER_BYTE = "O(N) where N is the size of the chunk.";

// The longer syntaxes, after the key.
const RESERVE = "error_rate% capacity# [EXPANSION expansion#] [NONSCALING]";
const INSERT = "[CAPACITY capacity#] [ERROR error%] [EXPANSION expansion#] [NOCREATE] " +
  "[NONSCALING] (ITEMS) item...";
const INFO = oneOf("single_value", "CAPACITY|SIZE|FILTERS|ITEMS|EXPANSION");
const CHUNK = "iterator# data";

/** Describes a command for COMMAND DOCS. */
function bloom(
  access: "@read" | "@write",
  since: string,
  summary: string,
  complexity: string,
  afterKey: string | ReplyDataObject = "",
): Description {
  return {
    summary,
    since,
    group: "module",
    complexity,
    arguments: ["key@", afterKey],
    flags: access === "@read" ? ["module", "fast"] : ["module"],
    categories: ["@bloom", access, ...complexity === CONSTANT ? ["@fast"] : []],
  };
}

/** The Bloom filter commands of RedisBloom, which Redis has from version 8 on. */
const bloomDescriptions: Descriptions = {
  "bf.reserve": bloom("@write", "1.0.0", "Creates an empty Bloom filter.", CONSTANT, RESERVE),
  "bf.add": bloom("@write", "1.0.0", "Adds an item to a Bloom filter.", PER_ITEM, "item"),
  "bf.madd": bloom("@write", "1.0.0", "Adds items to a Bloom filter.", PER_ITEM, "item..."),
  "bf.insert": bloom(
    "@write",
    "1.0.0",
    "Adds items, with options for a new filter.",
    PER_ITEM,
    INSERT,
  ),
  "bf.exists": bloom("@read", "1.0.0", "Tests whether an item may be present.", PER_ITEM, "item"),
  "bf.mexists": bloom("@read", "1.0.0", "Tests whether items may be present.", PER_ITEM, "item..."),
  "bf.card": bloom("@read", "2.4.4", "Returns the number of added items.", CONSTANT),
  "bf.info": bloom("@read", "1.0.0", "Returns the size and settings of a filter.", CONSTANT, INFO),
  "bf.debug": bloom("@read", "1.0.0", "Describes each sub-filter.", "O(N) for N sub-filters."),
  "bf.scandump": bloom("@read", "1.0.0", "Returns a chunk of a filter.", PER_BYTE, "iterator#"),
  "bf.loadchunk": bloom("@write", "1.0.0", "Restores a chunk from BF.SCANDUMP.", PER_BYTE, CHUNK),
};

/** Bloom filters, as RedisBloom has them. */
export const bloomType: ModuleType<typeof BLOOM_TYPE, BloomContents> = {
  name: BLOOM_TYPE,
  label: "Bloom",
  since: SINCE.bloom,
  module: { name: "bf", version: 80800 },
  aclCategory: "bloom",
  commands: [...bloomAddCommands, ...bloomQueryCommands, ...bloomChunkCommands]
    .map((command) => since(SINCE.bloom, command)),
  descriptions: bloomDescriptions,
  summaryCommand: "BF.INFO",
  isCopiedByRedis: false,
  exported: {
    loadedBy: ["Redis"],
    plural: "Bloom filters",
    note: "Only Balsa, Redis 8 or newer, and servers with RedisBloom load such a file",
  },
  rdbVersion: RDB_VERSION,
  dump(stored) {
    const header = stored.header();
    let end = 0;
    const ends = header.filters.map(({ bytes }) => end += bytes);
    return { header, bits: (index) => stored.read(ends[index - 1] ?? 0, ends[index]) };
  },
  fill(stored, { header, bits }) {
    stored.create(header);
    let offset = 0;
    for (const index of header.filters.keys()) {
      for (const part of bits(index)) {
        stored.write(offset, part);
        offset += part.length;
      }
    }
  },
  read: readRdb,
  write: writeRdb,
  *rebuild(key, { header, bits }, bytesMax) {
    yield { command: ["BF.LOADCHUNK", key, "1", writeHeaderChunk(header)] };
    let start = 0;
    for (const [index, { bytes }] of header.filters.entries()) {
      for (const [offset, chunk] of usedChunks(bits(index), bytesMax, start)) {
        // The iterator of a chunk is the offset of its end, plus 1 for the header.
        yield { command: ["BF.LOADCHUNK", key, String(offset + chunk.length + 1), chunk] };
      }
      start += bytes;
    }
  },
  memoryBytes: (stored) => memoryBytesOf(stored.header()),
};
