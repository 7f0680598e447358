import { mapped } from "../../base/arrays.ts";
import type { Bytes } from "../../base/bytes.ts";
import { parseInt64 } from "../../base/int64.ts";
import type { Reply } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import type { CollectionType, PagedOperations } from "../../storage/collections/types.ts";
import { ID_MAX, ID_ZERO } from "../../storage/streams/id.ts";
import type { ModuleTypeName } from "../../storage/types.ts";
import type { DataContext } from "../data_context.ts";
import type { DataRun } from "../define.ts";
import { globMatches } from "../glob.ts";
import { optionName } from "../parse.ts";
import { dumpVersionOf, FOOTER_BYTES, hasRightChecksum, VERSION_EXPIRIES } from "../rdb/footer.ts";
import { readValue } from "../rdb/read.ts";
import { type DumpedValue, LATER_TYPES } from "../rdb/value.ts";
import type { LegacyRun } from "../since.ts";
import type { ScanOptions } from "./scan.ts";

/** Redis 7 shares one object for each non-negative integer below this. */
const SHARED_INTEGERS = 10_000;
/** The reference count that Redis 7 reports for a shared object. */
const SHARED_REFCOUNT = 2147483647;
/** An argument that is neither a cursor nor an option, and so makes the current handler fail. */
const INVALID_ARGUMENT = "?";

/**
 * The legacy SCAN, SSCAN and ZSCAN: cursors are parsed as in Redis 7.0, and NOVALUES and NOSCORES
 * are rejected.
 */
export function legacyScanArguments(cursorAt: number): LegacyRun {
  return (context, argv, run) => run(context, translateScan(argv, cursorAt));
}

/** The legacy HSCAN: like `legacyScanArguments`, but NOVALUES is accepted as the last argument. */
export function legacyHscan(context: DataContext, argv: readonly Bytes[], run: DataRun): Reply {
  const endsWithNoValues = argv.length > 3 && optionName(argv[argv.length - 1]) === "novalues";
  if (!endsWithNoValues) return run(context, translateScan(argv, 2));
  return run(context, translateScan(argv.slice(0, -1), 2).toSpliced(3, 0, "NOVALUES"));
}

/** Translates a request to one that has the same meaning in the current version. */
function translateScan(argv: readonly Bytes[], cursorAt: number): readonly Bytes[] {
  const args = argv.with(cursorAt, cursorOfRedis7(argv[cursorAt]));
  for (let at = cursorAt + 1; at < args.length; at++) {
    const name = optionName(args[at]);
    if (name === "novalues" || name === "noscores") args[at] = INVALID_ARGUMENT;
    if (name !== "withtype") at++; // Skip the option's value.
  }
  return args;
}

/** Redis 7.0's cursor: no leading space, empty means 0, and a negative number wraps around. */
function cursorOfRedis7(text: Bytes): Bytes {
  const [line] = text.split("\0", 1);
  if (/^\s/.test(line)) return INVALID_ARGUMENT;
  if (line === "") return "0";
  return (parseInt64(line) ?? 0) < 0 ? String(BigInt.asUintN(64, BigInt(line))) : line;
}

/** SCAN of the first release, from the oldest key to the newest. */
export function legacyScan(context: DataContext, cursor: number, options: ScanOptions): Reply {
  const page = cursor > Number.MAX_SAFE_INTEGER
    ? { cursor: 0, keys: [] }
    : context.ops.scan(context.db, cursor, options.count);
  const { pattern, type, withTypes } = options;
  const needsLookup = type !== undefined || withTypes || context.ops.sizeWithExpiry(context.db) > 0;
  const found: Bytes[] = [];
  for (const key of page.keys) {
    if (pattern !== undefined && !globMatches(pattern, key, context.ops.work)) continue;
    if (needsLookup) {
      const record = context.findSilently(key);
      if (record === undefined || (type !== undefined && record.type !== type)) continue;
      if (withTypes) {
        found.push(key, record.type);
        continue;
      }
    }
    found.push(key);
  }
  return [String(page.cursor), found];
}

/**
 * The legacy KEYS in the log, which looks up each match if any key has an expiry. Each key is
 * charged `units` of work.
 */
export function legacyKeys(context: DataContext, pattern: Bytes | undefined, units: number): Reply {
  const matching: Bytes[] = [];
  for (const key of context.ops.keys(context.db)) {
    context.ops.work.spend(units);
    if (pattern !== undefined && !globMatches(pattern, key, context.ops.work)) continue;
    context.chargeReply(key.length);
    matching.push(key);
  }
  if (context.ops.sizeWithExpiry(context.db) === 0) return matching;
  // Storage may load records for this check, which it must not do during the iteration above.
  return matching.filter((key) => context.findSilently(key) !== undefined);
}

/** A page of HSCAN, SSCAN or ZSCAN of the first release. */
export function legacyElementsAt(
  cursor: number,
  count: number,
  elements: PagedOperations,
): { readonly cursor: Bytes; readonly found: readonly Bytes[] } {
  if (cursor > Number.MAX_SAFE_INTEGER) return { cursor: "0", found: [] };
  const page = elements.scan(cursor, count);
  return { cursor: String(page.cursor), found: page.elements };
}

/** What RANDOMKEY of the first release returns when nearly all keys have expired. */
export function legacyFirstLivingKey(context: DataContext): Reply {
  let cursor = 0;
  do {
    const page = context.ops.scan(context.db, cursor, 1000);
    const live = page.keys.find((key) => context.findSilently(key) !== undefined);
    if (live !== undefined) return live;
    cursor = page.cursor;
  } while (cursor !== 0);
  return null;
}

/** OBJECT REFCOUNT of Redis 7. */
export function legacyRefcount(context: DataContext, argv: readonly Bytes[]): Reply {
  const record = context.findSilently(argv[2]);
  if (record === undefined) return null;
  // LRU and LFU policies need a separate object for each key, so integers are not shared.
  if (context.isLocal && context.ops.usage.use.isKept) return 1;
  const value = record.type === "string" && record.long === undefined
    ? parseInt64(record.value)
    : undefined;
  return value !== undefined && value >= 0 && value < SHARED_INTEGERS ? SHARED_REFCOUNT : 1;
}

/**
 * Before version 6, a checksum of zeros is invalid. Version 1 also knows only the RDB versions up
 * to Redis 7.4's.
 */
export function legacyHasRightFooter(context: DataContext, payload: Bytes): boolean {
  const isLater = context.version < SINCE.laterDumpFormats &&
    dumpVersionOf(payload) > VERSION_EXPIRIES;
  return !isLater && hasRightChecksum(context, payload);
}

/** `decodePayload` of the first release, which knew fewer types of values. */
export function legacyDecodePayload(payload: Bytes, version: number): DumpedValue | undefined {
  if (LATER_TYPES.has(payload.charCodeAt(0))) return undefined;
  return readValue(payload.slice(0, -FOOTER_BYTES), "redis", /* work */ undefined, version);
}

type CoreCollectionType = Exclude<CollectionType, ModuleTypeName>;

/** For the legacy MEMORY USAGE: the mean size of the first `samples` elements; 0: of all. */
export function legacyElementBytes(
  context: DataContext,
  key: Bytes,
  type: CoreCollectionType,
  samples: number,
): number {
  let bytes = 0;
  let count = 0;
  for (const size of elementSizes(context, key, type)) {
    bytes += size;
    if (++count === samples) break;
  }
  return bytes / Math.max(1, count);
}

function elementSizes(
  { ops, db }: DataContext,
  key: Bytes,
  type: CoreCollectionType,
): Iterable<number> {
  const scoreBytes = 8;
  switch (type) {
    case "list":
      return mapped(ops.collection(db, key, type)!.values(0), (item) => item.length);
    case "set":
      return mapped(ops.collection(db, key, type)!.members(), (member) => member.length);
    case "zset": {
      const zset = ops.collection(db, key, type)!;
      return mapped(zset.range(0, zset.size - 1), ({ name }) => name.length + scoreBytes);
    }
    case "hash": {
      const entries = ops.collection(db, key, type)!.entries();
      return mapped(entries, ([name, { value }]) => name.length + value.length);
    }
    case "stream": {
      const entries = ops.collection(db, key, type)!.range(ID_ZERO, ID_MAX);
      return mapped(entries, ({ words }) => words.reduce((sum, word) => sum + word.length, 0));
    }
  }
}
