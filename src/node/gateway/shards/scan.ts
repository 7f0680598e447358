import { pushAll } from "../../../base/arrays.ts";
import type { Bytes } from "../../../base/bytes.ts";
import { parseCursor, parseScanOptions } from "../../../commands/keys/scan.ts";
import { beforeOf, pageCount } from "../../../commands/keys/scan_cursor.ts";
import { ErrorReply, type Reply } from "../../../resp/reply.ts";
import { runsInBlock, type SlotRun } from "../../../storage/metadata/shard_state.ts";
import type { Argv } from "./batch.ts";
import { type ShardedRequest, STILL_MOVING } from "./request.ts";

/*
 * A SCAN visits the shards in order, under one slot table. A key that moves between shards could be
 * missed, so the SCAN restarts with larger pages when the table changes. The cursor is valid on
 * every node:
 *
 *   2^47 + ((position * shards + shard) * 8 + restarts) * 65521 + the table's version
 *
 * Below, `high` is `position * shards + shard`, and `low` is `restarts * 65521 + version`.
 *
 * The encoding skips the range of single-shard cursors (commands/keys/scan_cursor.ts). So a cursor
 * is exact as a double only while position * shards is below 4 billion.
 */
const FIRST_CURSOR = 2n ** 47n;
/** The range of single-shard cursors, which the encoding skips. */
const SKIPPED_FROM = 2n ** 51n;
const SKIPPED_TO = 2n ** 53n;
/**
 * The modulus of the slot table's version. It is a prime above the number of slots, so that a move
 * changes the remainder.
 */
const VERSION_MODULUS = 65_521;
/** The number of restart counts that a cursor can encode. */
const RESTART_COUNTS = 8;
/** Restarts make no page larger than this. */
const GROWN_COUNT_MAX = 50_000;

/** The decoded content of a cursor. */
interface ScanPlace {
  /** The index of the current shard in the request's `owners`. */
  readonly shard: number;
  /** The position within that shard; 0 at its start. */
  readonly before: number;
  /** How often a change of the slot table has restarted the SCAN. */
  readonly restarts: number;
}

/** SCAN over all shards. */
export async function scan(request: ShardedRequest, argv: Argv): Promise<Reply> {
  const cursor = parseCursor(argv[1]);
  if (cursor instanceof ErrorReply) return cursor;
  const options = parseScanOptions(argv, 2, "keys");
  if (options instanceof ErrorReply) return options;
  return await request.retryDuringMoves(() => readPage(request, argv, options.count)) ??
    STILL_MOVING;
}

/**
 * Reads one page of the SCAN. Resolves to undefined if a shard's slots differ from those in the
 * request's slot table.
 */
async function readPage(
  request: ShardedRequest,
  argv: Argv,
  requestedCount: number,
): Promise<Reply | undefined> {
  const { tenantRuns: runs, owners } = request;
  let place = placeOf(argv[1], runs, owners.length);
  const grownCount = Math.min(GROWN_COUNT_MAX, pageCount(requestedCount, place));
  const count = Math.max(requestedCount, grownCount);
  const found: Bytes[] = [];
  do {
    const id = owners[place.shard];
    const batchOptions = { wantsRuns: true, scanBefore: place.before };
    const answer = await request.send(id, [[...argv, "COUNT", `${count}`]], batchOptions);
    const [reply] = answer.replies;
    if (reply instanceof ErrorReply) return reply;
    const claims = (table: readonly SlotRun[]) =>
      runsInBlock(table, request.base).filter(([, , owner]) => owner === id).join();
    if (!answer.isSteady || claims(answer.runs) !== claims(runs)) return undefined;
    const [next, keys] = reply as readonly [Bytes, Bytes[]];
    pushAll(found, keys);
    const shard = next === "0" ? place.shard + 1 : place.shard;
    place = { ...place, shard, before: beforeOf(Number(next)) };
    if (place.shard === owners.length) return ["0", found];
    // Continue only at the start of the next shard, and only while the page has space.
  } while (place.before === 0 && found.length < count);
  return [cursorAt(place, runs, owners.length), found];
}

/** Restarts a SCAN that has begun while the cluster had several shards. */
export function withOwnCursor(argv: Argv): Argv {
  const isForeign = argv.length > 1 && /^scan$/i.test(argv[0]) &&
    unpackCursor(argv[1]) !== undefined;
  return isForeign ? argv.with(1, "0") : argv;
}

/**
 * A checksum of the slot table. Each move raises the epoch of its slots, and so changes the sum.
 */
function versionOf(runs: readonly SlotRun[]): number {
  return runs.reduce(
    (sum, [first, last, , epoch]) => (sum + (last - first + 1) * epoch) % VERSION_MODULUS,
    0,
  );
}

function cursorAt(
  { shard, before, restarts }: ScanPlace,
  runs: readonly SlotRun[],
  shards: number,
): Bytes {
  const low = restarts * VERSION_MODULUS + versionOf(runs);
  const cursor = FIRST_CURSOR +
    BigInt(before * shards + shard) * BigInt(RESTART_COUNTS * VERSION_MODULUS) +
    BigInt(low);
  return String(cursor < SKIPPED_FROM ? cursor : cursor + SKIPPED_TO - SKIPPED_FROM);
}

function placeOf(cursor: Bytes, runs: readonly SlotRun[], shards: number): ScanPlace {
  const unpacked = unpackCursor(cursor);
  if (unpacked === undefined) return { shard: 0, before: 0, restarts: 0 };
  const [high, low] = unpacked;
  const restarts = Math.floor(low / VERSION_MODULUS);
  const isSameTable = low % VERSION_MODULUS === versionOf(runs);
  return isSameTable
    ? { shard: high % shards, before: Math.floor(high / shards), restarts }
    : { shard: 0, before: 0, restarts: Math.min(restarts + 1, RESTART_COUNTS - 1) };
}

/** Undefined for 0, and for the cursor of a single shard. */
function unpackCursor(text: Bytes): readonly [high: number, low: number] | undefined {
  const cursor = /^\d{1,20}$/.test(text) ? BigInt(text) : 0n;
  if (cursor < FIRST_CURSOR || (cursor >= SKIPPED_FROM && cursor < SKIPPED_TO)) return undefined;
  const packed = cursor - FIRST_CURSOR - (cursor < SKIPPED_FROM ? 0n : SKIPPED_TO - SKIPPED_FROM);
  const lowModulus = BigInt(RESTART_COUNTS * VERSION_MODULUS);
  return [Number(packed / lowModulus), Number(packed % lowModulus)];
}
