import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import { signedLittleEndian } from "../../base/fixed_integers.ts";
import type { Int64, Uint64 } from "../../base/int64.ts";
import type { WorkMeter } from "../../storage/meters/work_meter.ts";
import { ID_ZERO, type StreamId } from "../../storage/streams/id.ts";
import { hasNodeFields, type StreamNode } from "../../storage/streams/nodes.ts";
import {
  NEVER_ACTIVE,
  type PendingEntry,
  type StreamConsumer,
  type StreamContents,
  type StreamEntry,
  type StreamGroup,
} from "../../storage/streams/types.ts";
import { PRODUCED_LIMITS } from "../../storage/streams/produced.ts";
import { AMBIGUOUS_LENGTH_MIN, type BackLengthForm, isAmbiguousLength } from "./back_length.ts";
import { beginListpack } from "./listpack_writer.ts";
import { RDB_TYPE, type RdbTarget } from "./value.ts";
import { bigEndian, writeLength, writeString } from "./writer.ts";

type Groups = StreamContents["groups"];
type DumpedGroup = Groups[number];

/** Flag of an entry that has the same fields as the first entry of its node. */
export const SAME_FIELDS = 2;

/** The written bytes that count as one step of work: about the size of a short entry. */
const BYTES_PER_STEP = 16;

/** A stream whose entries may be read one by one. */
export interface StreamSource extends Omit<StreamContents, "entries"> {
  readonly entries: Iterable<StreamEntry>;
  /** Only for a stream that `isAmbiguous`: the server that is to load it. */
  readonly target?: RdbTarget;
  /** These are written instead of `groups`. */
  readonly storedGroups?: StoredGroups;
}

/** A group whose consumers and pending entries are read one by one. */
interface WrittenGroup extends
  Pick<
    StreamGroup,
    | "name"
    | "lastId"
    | "entriesRead"
    | "pendingCount"
    | "releasedCount"
    | "released"
    | "eachConsumer"
  > {
  /** The writer calls this only with ID_ZERO, so an implementation may ignore the start. */
  readonly pendingFrom: StreamGroup["pendingFrom"];
}

/** Groups that are read lazily while they are written. Times are shifted as by `shiftGroups`. */
export interface StoredGroups {
  readonly each: () => Iterable<WrittenGroup>;
  readonly shiftMs: number;
}

/** Whether the stream has a field or value whose element has two forms. It may read the entries. */
export function isAmbiguous({ nodes, entries }: Pick<StreamSource, "nodes" | "entries">): boolean {
  if (!nodes.some(({ bytes }) => bytes >= AMBIGUOUS_LENGTH_MIN)) return false;
  const hasAmbiguous = (words: readonly Bytes[]) =>
    words.some(({ length }) => isAmbiguousLength(length));
  if (nodes.some(({ live, fields }) => live > 0 && hasAmbiguous(fields))) return true;
  for (const { words } of entries) if (hasAmbiguous(words)) return true;
  return false;
}

/**
 * The format in which a stream is written: that of Redis 7.0, of 8.6 if IDMP was used, or of 8.8 if
 * XNACK has released entries. The 8.8 format is also used for ambiguous elements in 8.8's form, so
 * that other servers reject the stream instead of crashing later.
 */
export function streamType(
  { groups, storedGroups, produced, target }: Pick<
    StreamSource,
    "groups" | "storedGroups" | "produced" | "target"
  >,
) {
  let hasReleased = groups.some(({ pending }) =>
    pending.some(({ consumer }) => consumer === undefined)
  );
  for (const group of storedGroups?.each() ?? []) hasReleased ||= group.releasedCount > 0;
  if (hasReleased || target === "redis-8.8") return RDB_TYPE.streamListpacks5;
  return produced === undefined ? RDB_TYPE.streamListpacks2 : RDB_TYPE.streamListpacks4;
}

/** Writes a stream without deleted entries, in the format that `streamType` returns. */
export function writeStream(contents: StreamSource, work?: WorkMeter): Bytes[] {
  const parts: Bytes[] = [];
  for (const part of streamParts(contents, work)) {
    parts.push(part);
    work?.step(part.length / BYTES_PER_STEP);
  }
  return parts;
}

/**
 * Like `writeStream`, but returns the bytes in parts, each with the entries of one node at most.
 */
export function* streamParts(contents: StreamSource, work?: WorkMeter): Generator<Bytes> {
  const { lastId, maxDeletedId, entriesAdded, groups } = contents;
  const form = contents.target === "redis-8.8" || contents.target === "valkey-9.1"
    ? "short"
    : "long";
  const nodes = contents.nodes.filter(({ live }) => live > 0);
  yield writeLength(nodes.length);
  let first: StreamId | undefined;
  let length = 0;
  let at = 0;
  let nodeEntries: StreamEntry[] = [];
  for (const entry of contents.entries) {
    first ??= entry;
    nodeEntries.push(entry);
    length++;
    if (nodeEntries.length < nodes[at].live) continue;
    work?.pressure.reportCopy(2 * nodes[at].bytes);
    yield writeString(rawId(nodes[at])) + writeString(writeNode(nodes[at], nodeEntries, form));
    at++;
    nodeEntries = [];
  }
  assert(at === nodes.length && nodeEntries.length === 0, "each entry belongs to a node");
  let parts = writeLength(length);
  for (const id of [lastId, first ?? ID_ZERO, maxDeletedId]) parts += writeId(id);
  const { storedGroups } = contents;
  const groupCount = storedGroups === undefined ? groups.length : countOf(storedGroups.each());
  yield parts + writeLength(entriesAdded) + writeLength(groupCount);
  const type = streamType(contents);
  if (storedGroups === undefined) {
    for (const group of groups) yield [...groupParts(writtenGroup(group), type, 0)].join("");
  } else {
    for (const group of storedGroups.each()) yield* groupParts(group, type, storedGroups.shiftMs);
  }
  if (type >= RDB_TYPE.streamListpacks4) yield writeProduced(contents.produced);
}

/** Shifts the times of consumers, which are log time in the state and Unix time in a file. */
export function shiftGroups(groups: Groups, byMs: number): Groups {
  if (byMs === 0) return groups;
  return groups.map((group) => ({
    ...group,
    consumers: group.consumers.map((each) => ({
      ...each,
      seenAtMs: each.seenAtMs + byMs,
      activeAtMs: each.activeAtMs === NEVER_ACTIVE ? NEVER_ACTIVE : each.activeAtMs + byMs,
    })),
    pending: group.pending.map((each) =>
      each.consumer === undefined ? each : { ...each, deliveredAtMs: each.deliveredAtMs + byMs }
    ),
  }));
}

function writeNode(node: StreamNode, entries: readonly StreamEntry[], form: BackLengthForm): Bytes {
  const { fields } = node;
  const out = beginListpack(form);
  for (const number of [entries.length, /* deleted */ 0, fields.length]) out.integer(number);
  for (const field of fields) out.string(field);
  out.integer(0); // The terminator of the node's header.
  for (const { ms, seq, words } of entries) {
    const hasSameFields = hasNodeFields(node, words);
    out.integer(hasSameFields ? SAME_FIELDS : 0);
    out.integer(difference(ms, node.ms));
    out.integer(difference(seq, node.seq));
    if (!hasSameFields) out.integer(words.length / 2);
    // `words` alternates fields and values. With the node's fields, only the values are written.
    const stride = hasSameFields ? 2 : 1;
    for (let i = stride - 1; i < words.length; i += stride) out.string(words[i]);
    // The number of listpack elements of this entry, so that Redis can iterate backwards. It
    // includes the three or four integers above.
    out.integer(hasSameFields ? words.length / 2 + 3 : words.length + 4);
  }
  return out.finish();
}

function difference(a: Uint64, b: Uint64): Int64 {
  if (typeof a === "number" && typeof b === "number") return a - b;
  return BigInt.asIntN(64, BigInt(a) - BigInt(b));
}

function countOf(items: Iterable<unknown>): number {
  let count = 0;
  for (const _ of items) count++;
  return count;
}

function writtenGroup({ consumers, pending, ...position }: DumpedGroup): WrittenGroup {
  const byConsumer = Map.groupBy(pending, ({ consumer }) => consumer);
  // Entries without a consumer are those that XNACK has released.
  const pendingOf = (consumer?: Bytes): PendingEntry[] => byConsumer.get(consumer) ?? [];
  return {
    ...position,
    pendingCount: pending.length,
    releasedCount: pendingOf().length,
    released: () => pendingOf().sort((a, b) => a.deliveredAtMs - b.deliveredAtMs),
    pendingFrom: (_, consumer) => consumer === undefined ? pending : pendingOf(consumer),
    eachConsumer: (): StreamConsumer[] =>
      consumers.map((each) => ({ ...each, pendingCount: pendingOf(each.name).length })),
  };
}

function* groupParts(group: WrittenGroup, type: number, shiftMs: number): Generator<Bytes> {
  const readCount = BigInt.asUintN(64, BigInt(group.entriesRead));
  yield writeString(group.name) + writeId(group.lastId) + writeLength(readCount);
  yield writeLength(group.pendingCount);
  for (const entry of group.pendingFrom(ID_ZERO)) {
    const deliveredAtMs = entry.consumer === undefined ? 0 : entry.deliveredAtMs + shiftMs;
    yield rawId(entry) + writeTime(deliveredAtMs) + writeLength(entry.deliveries);
  }
  yield writeLength(countOf(group.eachConsumer()));
  for (const { name, seenAtMs, activeAtMs, pendingCount } of group.eachConsumer()) {
    yield writeString(name) + writeTime(seenAtMs + shiftMs);
    if (type >= RDB_TYPE.streamListpacks3) {
      yield writeTime(activeAtMs === NEVER_ACTIVE ? NEVER_ACTIVE : activeAtMs + shiftMs);
    }
    yield writeLength(pendingCount);
    for (const entry of group.pendingFrom(ID_ZERO, name)) yield rawId(entry);
  }
  if (type < RDB_TYPE.streamListpacks5) return;
  yield writeLength(group.releasedCount);
  for (const entry of group.released()) yield rawId(entry);
}

/** The ids that producers gave XADD, by producer. */
function writeProduced(produced: StreamContents["produced"]): Bytes {
  const { durationS, sizeMax, ids, added, duplicates } = produced ??
    { ...PRODUCED_LIMITS, ids: [], added: 0, duplicates: 0 };
  const byProducer = Map.groupBy(ids, ({ producer }) => producer);
  let parts = writeLength(durationS) + writeLength(sizeMax) + writeLength(byProducer.size);
  for (const [producer, producerIds] of byProducer) {
    parts += writeString(producer) + writeLength(producerIds.length);
    for (const id of producerIds) parts += writeString(id.iid) + writeId(id);
  }
  return parts + writeLength(added) + writeLength(duplicates);
}

function writeId({ ms, seq }: StreamId): Bytes {
  return writeLength(ms) + writeLength(seq);
}

function rawId({ ms, seq }: StreamId): Bytes {
  return bigEndian(ms, 8) + bigEndian(seq, 8);
}

function writeTime(timeMs: number): Bytes {
  return signedLittleEndian(BigInt(timeMs), 8);
}
