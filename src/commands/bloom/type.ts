import { SINCE } from "../../state_versions.ts";
import type { ModuleType } from "../module_type.ts";
import { usedChunks } from "../rdb/runs.ts";
import { bloomAddCommands } from "./add.ts";
import { bloomChunkCommands } from "./chunks.ts";
import { bloomDescriptions } from "./descriptions.ts";
import { BLOOM_TYPE } from "./filters.ts";
import { type BloomContents, RDB_VERSION, readRdb, writeHeaderChunk, writeRdb } from "./formats.ts";
import { bloomQueryCommands } from "./query.ts";
import { memoryBytesOf } from "./sizing.ts";
import { since } from "../since.ts";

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
        yield { command: ["BF.LOADCHUNK", key, String(offset + chunk.length + 1), chunk] };
      }
      start += bytes;
    }
  },
  memoryBytes: (stored) => memoryBytesOf(stored.header()),
};
