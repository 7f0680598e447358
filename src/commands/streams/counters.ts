import {
  addInt64,
  addUint64,
  type Int64,
  INT64_MAX,
  toInt64,
  type Uint64,
} from "../../base/int64.ts";
import { SINCE } from "../../state_versions.ts";
import {
  READ_UNKNOWN,
  type StreamCounters,
  type StreamGroup,
  type StreamOperations,
} from "../../storage/streams/types.ts";
import { compareIds, isZeroId, type StreamId } from "../../storage/streams/id.ts";

// The counters `entries-read` and `lag` of a consumer group, computed as in Redis, without counting
// entries. A stream stores how many entries were ever added and the highest deleted ID, but not
// where other deleted entries were. After a deletion, a counter may therefore be unknown.

/** Reinterprets an unsigned 64-bit number as signed, as Redis does in replies. */
export function signedOf(value: number | bigint): Int64 {
  return typeof value === "number" ? value : toInt64(BigInt.asIntN(64, value)) ?? 0;
}

/** Whether XDEL deleted an entry at or after this ID. */
function hasDeletedAfter({ firstEntryId, maxDeletedId }: StreamState, id: StreamId): boolean {
  return firstEntryId !== undefined && !isZeroId(maxDeletedId) && compareIds(id, maxDeletedId) <= 0;
}

/** The properties of a stream that are needed here. */
type StreamState = Pick<StreamOperations, "firstEntryId" | "length" | keyof StreamCounters>;

/** The number of entries added up to this ID; READ_UNKNOWN when that is unknown. */
function readCountAt(stream: StreamState, id: StreamId): Int64 {
  const { firstEntryId: first, entriesAdded, maxDeletedId } = stream;
  const isBeforeDeleted = first !== undefined && !isZeroId(id) && compareIds(id, maxDeletedId) < 0;
  return isBeforeDeleted && signedOf(entriesAdded) !== 0
    ? READ_UNKNOWN
    : estimatedReadCount(stream, id);
}

/** Like `readCountAt`, but an ID before a deleted entry may have a count too. */
export function estimatedReadCount(stream: StreamState, id: StreamId): Int64 {
  const { firstEntryId: first, length, lastId, maxDeletedId } = stream;
  const added = signedOf(stream.entriesAdded);
  if (added === 0) return 0;
  const orderToLast = compareIds(id, lastId);
  if (first === undefined && orderToLast <= 0) return added;
  if (orderToLast === 0) return added;
  if (orderToLast > 0 || first === undefined) return READ_UNKNOWN;
  // The length tells how many entries came before the first, unless XDEL has left a gap after it.
  if (!isZeroId(maxDeletedId) && compareIds(maxDeletedId, first) >= 0) return READ_UNKNOWN;
  const orderToFirst = compareIds(id, first);
  if (orderToFirst > 0) return READ_UNKNOWN;
  return difference(added, orderToFirst < 0 ? length : length - 1);
}

/**
 * Returns a group's `entries-read` after it advances from `position` to the entry `id`. `oldCount`
 * is the previous count.
 */
export function advanceReadCount(
  stream: StreamOperations,
  position: StreamId,
  id: StreamId,
  oldCount: Int64,
  version: number,
): Int64 {
  if (version < SINCE.redis88Streams) return legacyCountRead(stream, id, oldCount);
  // Entries that were trimmed or deleted before the group read them count as read.
  const skipsNothing = compareIds(position, stream.firstEntryId ?? id) >= 0 &&
    !hasDeletedAfter(stream, position);
  if (oldCount !== READ_UNKNOWN && skipsNothing) return addInt64(oldCount, 1) ?? READ_UNKNOWN;
  return stream.entriesAdded === 0 ? oldCount : readCountAt(stream, id);
}

/** The number of entries that a group has yet to read; undefined when that is unknown. */
export function lagOf(
  stream: StreamOperations,
  { lastId, entriesRead }: StreamGroup,
  version: number,
): Int64 | undefined {
  const added = signedOf(stream.entriesAdded);
  if (added === 0) return 0;
  if (version < SINCE.redis88Streams) return legacyLagOf(stream, lastId, entriesRead);
  const { firstEntryId: first, maxDeletedId } = stream;
  if (first === undefined) return 0;
  // The group has read none of the existing entries, and there is no gap among them.
  if (compareIds(lastId, first) < 0 && compareIds(maxDeletedId, first) < 0) return stream.length;
  const isKnown = entriesRead !== READ_UNKNOWN && !hasDeletedAfter(stream, lastId);
  const readCount = isKnown ? entriesRead : readCountAt(stream, lastId);
  return readCount === READ_UNKNOWN ? undefined : difference(added, readCount);
}

/** Increments a delivery count, unless XNACK FATAL has set it to the maximum. */
export function nextDeliveryCount(deliveries: Uint64, version: number): Uint64 {
  return version >= SINCE.redis8Commands && deliveries === INT64_MAX
    ? deliveries
    : addUint64(deliveries, 1);
}

/** Returns a - b with 64-bit overflow. */
function difference(a: Int64, b: Int64): Int64 {
  const negative = typeof b === "number" ? -b : toInt64(-b);
  const sum = negative === undefined ? undefined : addInt64(a, negative);
  return sum ?? signedOf(BigInt(a) - BigInt(b));
}

/** `advanceReadCount` of Redis 7.0. */
function legacyCountRead(stream: StreamState, id: StreamId, oldCount: Int64): Int64 {
  if (oldCount !== READ_UNKNOWN && !legacyHasDeletedAfter(stream, id)) {
    return addInt64(oldCount, 1) ?? READ_UNKNOWN;
  }
  return stream.entriesAdded === 0 ? oldCount : estimatedReadCount(stream, id);
}

/** `lagOf` of Redis 7.0. */
function legacyLagOf(stream: StreamState, lastId: StreamId, entriesRead: Int64): Int64 | undefined {
  const isKnown = entriesRead !== READ_UNKNOWN && !legacyHasDeletedAfter(stream, lastId);
  const count = isKnown ? entriesRead : estimatedReadCount(stream, lastId);
  return count === READ_UNKNOWN ? undefined : difference(signedOf(stream.entriesAdded), count);
}

/** Redis 7.0 ignores deletions before the first entry. */
function legacyHasDeletedAfter(stream: StreamState, id: StreamId): boolean {
  return hasDeletedAfter(stream, id) && compareIds(stream.firstEntryId!, stream.maxDeletedId) <= 0;
}
