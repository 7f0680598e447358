import { SINCE } from "../../state_versions.ts";
import { ARRAY } from "../../storage/arrays/array.ts";
import type { DataCommand } from "../command.ts";
import type { ModuleType } from "../module_type.ts";
import { runsOf } from "../rdb/runs.ts";
import { RDB_TYPE } from "../rdb/value.ts";
import { commandsOfType, reads, type TypeCommand, writes } from "../type_commands.ts";
import { arop } from "./aggregate.ts";
import { ardel, ardelrange, arinsert, armset, arring, arseek, arset } from "./change.ts";
import { type ArrayContents, readRdb, writeRdb } from "./formats.ts";
import { INDEX_MAX } from "./indexes.ts";
import {
  arget,
  argetrange,
  argrep,
  arinfo,
  arlastitems,
  arlen,
  armget,
  arnext,
  arscan,
} from "./query.ts";

/** Describes a command of Redis itself. */
function entry(
  command: DataCommand,
  speed: "fast" | "slow",
  syntax: string,
  summary: string,
): TypeCommand {
  const isWrite = command.path === "write";
  return [command, `key@ ${syntax}`, summary, {
    since: "8.8.0",
    group: "array",
    flags: speed === "fast" ? ["fast"] : [],
    categories: [isWrite ? "@write" : "@read", "@array", `@${speed}`],
    access: isWrite ? ["RW", command.name.startsWith("ardel") ? "delete" : "update"] : undefined,
    ...speed === "fast" && { complexity: "O(log(N)) for each element." },
  }];
}

/** For writes that add no data, and so may run above `maxmemory`. */
const NO_GROWTH = { denyOom: false };
const RANGE = "start# end#";

/** The arrays of Redis 8.8. */
export const arrayType: ModuleType<typeof ARRAY, ArrayContents> = {
  name: ARRAY,
  label: "Array",
  ...commandsOfType(SINCE.arrays, "array", [
    entry(writes("arset", -4, arset), "fast", "index# value...", "Sets consecutive elements."),
    entry(writes("armset", -4, armset), "fast", "(index# value)...", "Sets elements."),
    entry(writes("arinsert", -3, arinsert), "fast", "value...", "Sets elements at the cursor."),
    entry(writes("arring", -4, arring), "slow", "size# value...", "Inserts into a ring buffer."),
    entry(writes("arseek", 3, arseek, NO_GROWTH), "fast", "index#", "Moves the cursor."),
    entry(writes("ardel", -3, ardel, NO_GROWTH), "fast", "index#...", "Deletes elements."),
    entry(
      writes("ardelrange", -4, ardelrange, NO_GROWTH),
      "slow",
      `(${RANGE})...`,
      "Deletes ranges.",
    ),
    entry(reads("arget", 3, arget), "fast", "index#", "Returns an element."),
    entry(reads("armget", -3, armget), "fast", "index#...", "Returns elements."),
    entry(reads("argetrange", 4, argetrange), "slow", RANGE, "Returns a range, with its gaps."),
    entry(
      reads("arscan", -4, arscan),
      "slow",
      `${RANGE} [LIMIT limit#]`,
      "Returns the elements of a range.",
    ),
    entry(
      reads("argrep", -6, argrep),
      "slow",
      "start end <EXACT string|MATCH string|GLOB pattern|RE pattern>... " +
        "[AND|OR|LIMIT limit#|WITHVALUES|NOCASE]...",
      "Finds the elements of a range that match.",
    ),
    entry(
      reads("arop", -5, arop),
      "slow",
      `${RANGE} <SUM|MIN|MAX|AND|OR|XOR|MATCH value|USED>`,
      "Aggregates a range.",
    ),
    entry(
      reads("arlastitems", -3, arlastitems),
      "slow",
      "count# [REV]",
      "Returns the last insertions.",
    ),
    entry(reads("arlen", 2, arlen), "fast", "", "Returns the highest index plus 1."),
    entry(
      reads("arcount", 2, (context, argv) => context.count(argv[1], ARRAY)),
      "fast",
      "",
      "Returns the number of elements.",
    ),
    entry(reads("arnext", 2, arnext), "fast", "", "Returns the index of the next insertion."),
    entry(reads("arinfo", -2, arinfo), "slow", "[FULL]", "Returns the size and shape of an array."),
  ]),
  summaryCommand: "ARINFO",
  isCopiedByRedis: true,
  exported: {
    loadedBy: ["Redis"],
    plural: "Arrays",
    note: "Only Balsa and Redis 8.8 or newer load such a file",
    redisMin: "8.8",
  },
  rdbType: RDB_TYPE.array,
  rdbVersion: 14,
  dump: (array) => ({
    count: array.size,
    insertedAt: array.insertedAt,
    elements: () => array.elements(0, INDEX_MAX),
  }),
  fill(array, { insertedAt, elements }) {
    for (const [index, value] of elements()) array.set(index, value);
    if (insertedAt !== undefined) array.setInsertedAt(insertedAt);
  },
  read: readRdb,
  write: writeRdb,
  *rebuild(key, { insertedAt, elements }, bytesMax) {
    for (const run of runsOf(elements(), bytesMax, ([, value]) => 64 + value.length)) {
      yield { command: ["ARMSET", key, ...run.flatMap(([index, value]) => [`${index}`, value])] };
    }
    if (insertedAt !== undefined) yield { command: ["ARSEEK", key, `${BigInt(insertedAt) + 1n}`] };
  },
  memoryBytes: (array) => array.elementBytes,
};
