import type { Bytes } from "../../base/bytes.ts";
import { parseInt64, UINT64_MAX } from "../../base/int64.ts";
import { err, ErrorReply, NOT_INTEGER, type Reply, SYNTAX_ERROR } from "../../resp/reply.ts";
import type { PagedOperations } from "../../storage/collections/types.ts";
import type { Run } from "../../storage/pages/run.ts";
import type { ScannedKey } from "../../storage/redis_operations.ts";
import { KEY_TYPES } from "../../storage/types.ts";
import type { Page, PageRequest } from "../../storage/types.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { readCommand } from "../define.ts";
import { globMatches, literalsOf, matchesAll } from "../glob.ts";
import { OptionParser } from "../option_parser.ts";
import { parseOffset } from "../parse.ts";
import { COUNT_MAX, cursorOf, pageCount, positionOf } from "./scan_cursor.ts";
import { nameAfter } from "../../storage/keys/key_names.ts";
import { SINCE } from "../../state_versions.ts";
import { legacyElementsAt, legacyKeys, legacyScan } from "./legacy.ts";
import { SHORT_NAME_BYTES } from "../../storage/groups.ts";

const COUNT_DEFAULT = 10;
const KEYS_PER_PAGE = 1000;
/** For each unit of COUNT, how many key ids SCAN searches for a literal part of its pattern. */
const SEARCH_SPAN_FACTOR = 50;
/** The most key ids that one such search covers, which takes a few milliseconds. */
const SEARCH_SPAN_MAX = 10_000;
const NAMES_PER_PAGE = 5000;
/** The maximum number of deleted rows that a read skips for one page, which takes some ms. */
const GAPS_MAX = 4096;
/** The units of work for a key or an element that is compared with a pattern. */
const MATCH_UNITS = 4;
const NOVALUES_NEEDS_HASH = err("NOVALUES option can only be used in HSCAN");
export const INVALID_CURSOR = err("invalid cursor");

/** KEYS pattern */
function keys(context: DataContext, argv: readonly Bytes[]): Reply {
  const { isLocal, version, ops } = context;
  const { prefix, part } = literalsOf(argv[1]);
  if (isLocal && prefix + part !== "") {
    // Truncate the literals, because they only narrow the search and SQLite copies them often.
    const [from, shortPart] = [prefix, part].map((text) => text.slice(0, SHORT_NAME_BYTES));
    return keysByName(context, argv[1], from, shortPart);
  }
  const pattern = matchesAll(argv[1]) ? undefined : argv[1];
  // A command `isCalibrated` if a tenant's `max-work` counts it in detail: see `WorkMeter`.
  const hasPages = isLocal || ops.work.isCalibrated || version >= SINCE.searchingScans;
  return hasPages ? keysById(context, pattern) : legacyKeys(context, pattern, MATCH_UNITS);
}

/** KEYS from the index of names. Not used in the log, as its pages depend on what was flushed. */
function keysByName(context: DataContext, pattern: Bytes, prefix: Bytes, part: Bytes): Reply {
  const { ops, db } = context;
  const matching: Bytes[] = [];
  const to = nameAfter(prefix);
  const size = ops.size(db);
  for (const group of ops.allNames(db, { from: prefix, to, part, count: NAMES_PER_PAGE })) {
    ops.work.countListedKeys(db, Math.min(NAMES_PER_PAGE, size), size);
    // A full page was just charged. Charge any further names of the group one by one.
    let count = 0;
    for (const key of group) {
      if (++count > NAMES_PER_PAGE) ops.work.countListedKeys(db, 1, size);
      if (!globMatches(pattern, key.key, ops.work) || !context.isListed(db, key)) continue;
      context.chargeReply(key.key.length);
      matching.push(key.key);
    }
  }
  return ops.work.sorted(matching, (a, b) => a < b ? -1 : 1);
}

/** KEYS from the pages of SCAN, which include the expiries, so no key lookups are needed. */
function keysById(context: DataContext, pattern: Bytes | undefined): Reply {
  const { ops, db } = context;
  const matching: Bytes[] = [];
  for (let before = Infinity; before !== 0;) {
    const { next, found } = ops.page(db, { before, count: KEYS_PER_PAGE, gapsMax: Infinity });
    // If the work meter `isCalibrated`, `ops.page` has already charged the keys to the tenant.
    if (!ops.work.isCalibrated) ops.work.spend(found.length * MATCH_UNITS);
    for (const key of found) {
      if (pattern !== undefined && !globMatches(pattern, key.key, ops.work)) continue;
      if (!context.isListed(db, key)) continue;
      context.chargeReply(key.key.length);
      matching.push(key.key);
    }
    before = next;
  }
  return matching.reverse();
}

/**
 * SCAN cursor [MATCH pattern] [COUNT count] [TYPE type] [WITHTYPE]
 * WITHTYPE returns each key followed by its type. Upstash has it, and the `scan` of its SDK uses
 * it.
 */
function scan(context: DataContext, argv: readonly Bytes[]): Reply {
  const cursor = parseCursor(argv[1]);
  if (cursor instanceof ErrorReply) return cursor;
  const options = parseScanOptions(argv, 2, "keys");
  if (options instanceof ErrorReply) return options;
  if (context.version < SINCE.stableCursors) return legacyScan(context, cursor, options);
  return scanKeys(context, cursor, options);
}

/** Returns the next cursor and a page of keys, without those that `isWanted` rejects. */
export function scanKeys(
  context: DataContext,
  cursor: number,
  options: ScanOptions,
  isWanted?: (key: Bytes) => boolean,
): [cursor: Bytes, keys: Bytes[]] {
  const { ops, db } = context;
  const { pattern, type, withTypes } = options;
  const page = pageAt(context, cursor, options.count, {
    lineage: ops.lineage(db),
    // If the work meter `isCalibrated`, `ops.page` charges the keys to the tenant itself.
    units: ops.work.isCalibrated ? 0 : undefined,
    page: (request) => pageOfKeys(context, request, pattern),
  });
  const found: Bytes[] = [];
  for (const key of page.found ?? []) {
    if (isWanted !== undefined && !isWanted(key.key)) continue;
    if (pattern !== undefined && !globMatches(pattern, key.key, context.ops.work)) continue;
    if ((type !== undefined && key.type !== type) || !context.isListed(db, key)) continue;
    found.push(key.key);
    if (withTypes) found.push(key.type);
  }
  return [page.cursor, found];
}

/** A page with few matches is extended by a search for the pattern's longest literal part. */
function pageOfKeys(
  { ops, db, version }: DataContext,
  request: PageRequest,
  pattern: Bytes | undefined,
): Page<ScannedKey> {
  const page = ops.page(db, request);
  if (pattern === undefined || page.next === 0 || version < SINCE.searchingScans) return page;
  const literals = literalsOf(pattern);
  const part = literals.part.length > literals.prefix.length ? literals.part : literals.prefix;
  const found = page.found.filter(({ key }) => key.includes(part));
  const isOverHalfFull = found.length * 2 > request.count;
  if (part === "" || isOverHalfFull) return page;
  const span = Math.min(request.count * SEARCH_SPAN_FACTOR, SEARCH_SPAN_MAX);
  const more = ops.search(db, {
    before: page.next,
    span,
    part,
    count: request.count - found.length,
  });
  return { next: more.next, found: found.concat(more.found) };
}

/** A database or collection to iterate over. */
interface Paged<Found> {
  /** A number that changes when all elements are replaced together: see scan_cursor.ts. */
  readonly lineage: number;
  /** The work units for each element. Default: MATCH_UNITS. */
  readonly units?: number;
  page(request: PageRequest): { readonly next: number; readonly found: Found };
}

/** Returns the page of a cursor and the next cursor. `found` is undefined for an invalid cursor. */
function pageAt<Found extends { readonly length: number }>(
  { isLocal, ops, version }: DataContext,
  cursor: number,
  count: number,
  elements: Paged<Found>,
): { readonly cursor: Bytes; readonly found?: Found } {
  const { lineage } = elements;
  const usesLongCursors = version < SINCE.shortCursors;
  // A read accepts the new format early, because a lagging node may get a cursor from a node that
  // has already applied the new version.
  const position = positionOf(cursor, lineage, usesLongCursors && !isLocal);
  if (position === undefined) return { cursor: "0" };
  const { before, restarts } = position;
  const { next, found } = elements.page({
    before,
    count: pageCount(count, position),
    // A script may store the result, so it must be the same on every node.
    gapsMax: isLocal ? GAPS_MAX : Infinity,
  });
  ops.work.spend(found.length * (elements.units ?? MATCH_UNITS));
  return { cursor: cursorOf(next, lineage, restarts, usesLongCursors), found };
}

/** Returns a page of HSCAN, SSCAN or ZSCAN and the next cursor. */
export function elementsAt(
  context: DataContext,
  cursor: number,
  count: number,
  elements: PagedOperations,
): { readonly cursor: Bytes; readonly runs: Iterable<Run> } {
  if (context.version < SINCE.stableCursors) {
    const page = legacyElementsAt(cursor, count, elements);
    return { cursor: page.cursor, runs: elements.runsOf(page.found) };
  }
  const page = pageAt(context, cursor, count, elements);
  return { cursor: page.cursor, runs: page.found?.runs ?? [] };
}

/** The options of SCAN, HSCAN, SSCAN and ZSCAN. */
export interface ScanOptions {
  /** NOVALUES of HSCAN, or NOSCORES of ZSCAN. */
  namesOnly: boolean;
  count: number;
  /** Undefined when every name matches. */
  pattern: Bytes | undefined;
  /** As TYPE returns it; undefined for all types. */
  type: string | undefined;
  withTypes: boolean;
}

/** Parses the options from argv[start] on, for an iteration over keys or over a collection. */
export function parseScanOptions(
  argv: readonly Bytes[],
  start: number,
  over: "keys" | "hash" | "set" | "zset",
): ScanOptions | ErrorReply {
  const isKeyScan = over === "keys";
  const options: ScanOptions = {
    count: COUNT_DEFAULT,
    pattern: undefined,
    type: undefined,
    withTypes: false,
    namesOnly: false,
  };
  for (const parser = new OptionParser(argv, start); !parser.isDone;) {
    if (parser.accept("count", 1)) {
      const count = parseOffset(parser.take());
      if (count === undefined) return NOT_INTEGER;
      if (count < 1) return SYNTAX_ERROR;
      options.count = Math.min(count, COUNT_MAX);
    } else if (parser.accept("match", 1)) {
      const pattern = parser.take();
      options.pattern = matchesAll(pattern) ? undefined : pattern;
    } else if (isKeyScan && parser.accept("type", 1)) {
      const name = parser.takeName();
      options.type = KEY_TYPES.find((type) => type.toLowerCase() === name) ?? name;
    } else if (isKeyScan && parser.accept("withtype")) options.withTypes = true;
    else if (parser.accept("novalues")) {
      if (over !== "hash") return NOVALUES_NEEDS_HASH;
      options.namesOnly = true;
    } else if (over === "zset" && parser.accept("noscores")) options.namesOnly = true;
    else return SYNTAX_ERROR;
  }
  return options;
}

/**
 * Parses a cursor as strtoul does: it accepts a sign, a minus wraps around, and the text ends at a
 * zero byte. As in Redis 8, spaces may precede it, but it may not be empty or a plain negative
 * integer. Numbers beyond 2^53 are rounded, as no valid cursor is that large.
 */
export function parseCursor(text: Bytes): number | ErrorReply {
  const [line] = text.split("\0", 1);
  const match = /^[ \t-\r]*([+-]?)(\d+)$/.exec(line);
  if (match === null || (parseInt64(line) ?? 0) < 0) return INVALID_CURSOR;
  const [, sign, digits] = match;
  const value = BigInt(digits);
  if (value > UINT64_MAX) return INVALID_CURSOR;
  return Number(sign === "-" ? BigInt.asUintN(64, -value) : value);
}

/** The commands that iterate over keys. */
export const scanCommands: readonly Command[] = [
  readCommand("keys", 2, keys, { readOnlyToken: false }),
  readCommand("scan", -2, scan, { readOnlyToken: false }),
];
