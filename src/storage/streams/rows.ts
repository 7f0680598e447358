import type { Bytes } from "../../base/bytes.ts";
import type { Uint64 } from "../../base/uint64.ts";
import { ROW_OVERHEAD_BYTES } from "../collections/element_changes.ts";
import { bytesOf, type ElementRow } from "../collections/element_tables.ts";
import { assertStored } from "../errors.ts";
import type { SqlRow, SqlValue } from "../sqlite/types.ts";
import type { StreamId } from "./id.ts";
import type { StreamNode } from "./nodes.ts";
import {
  PRODUCED_LIMITS,
  type ProducedContents,
  type ProducedCounts,
  type ProducedId,
  type ProducedLimits,
} from "./produced.ts";
import type { PendingEntry, StreamConsumer, StreamCounters, StreamEntry } from "./types.ts";

/*
 * Conversion of the rows in the tables of streams. Numbers beyond 2^53 are stored as text, which
 * SQLite sorts after all integers. A letter before the digits prevents SQLite from converting them
 * to integers.
 */

const WIDE_DIGITS = 20;

function wide(value: Uint64): number | string {
  return typeof value === "number" ? value : "u" + String(value).padStart(WIDE_DIGITS, "0");
}

export function wideOf(value: SqlValue): Uint64 {
  return typeof value === "string" ? BigInt(value.slice(1)) : Number(value);
}

export function countersRow({ lastId, maxDeletedId, entriesAdded }: StreamCounters): ElementRow {
  return [...idRow(lastId), ...idRow(maxDeletedId), wide(entriesAdded)];
}

export function countersOf(row: SqlRow): StreamCounters {
  return {
    lastId: idOf(row.last_ms, row.last_seq),
    maxDeletedId: idOf(row.deleted_ms, row.deleted_seq),
    entriesAdded: wideOf(row.added),
  };
}

/** The key columns of an entry or a node. */
export function idRow({ ms, seq }: StreamId): ElementRow {
  return [wide(ms), wide(seq)];
}

export function idOf(ms: SqlValue, seq: SqlValue): StreamId {
  return { ms: wideOf(ms), seq: wideOf(seq) };
}

export function entryRow(entry: StreamEntry): ElementRow {
  return [wide(entry.ms), wide(entry.seq), wordsToSql(entry.words)];
}

/** About what the row of an entry takes in a flush. */
export function entryRowBytes({ words }: StreamEntry): number {
  let bytes = ROW_OVERHEAD_BYTES;
  for (const word of words) bytes += word.length + '"",'.length;
  return bytes;
}

export function entryOf(row: ElementRow): StreamEntry {
  return { ms: wideOf(row[0]), seq: wideOf(row[1]), words: wordsOf(row[2]) };
}

export function nodeRow(node: StreamNode): ElementRow {
  const { live, deleted, bytes, lastId, fields } = node;
  return [...idRow(node), live, deleted, bytes, ...idRow(lastId), wordsToSql(fields)];
}

export function nodeOf(row: SqlRow): StreamNode {
  return {
    ms: wideOf(row.ms),
    seq: wideOf(row.seq),
    live: Number(row.live),
    deleted: Number(row.deleted),
    bytes: Number(row.bytes),
    lastId: idOf(row.last_ms, row.last_seq),
    fields: wordsOf(row.fields),
  };
}

export function groupRow(name: Bytes, lastId: StreamId, entriesRead: Uint64): ElementRow {
  return [name, wide(lastId.ms), wide(lastId.seq), wide(entriesRead)];
}

export function consumerRow(
  group: Bytes,
  { name, seenAtMs, activeAtMs }: Omit<StreamConsumer, "pendingCount">,
): ElementRow {
  return [group, name, seenAtMs, activeAtMs];
}

export function consumerOf(row: SqlRow): Omit<StreamConsumer, "pendingCount"> {
  return {
    name: bytesOf(row.name),
    seenAtMs: Number(row.seen_at_ms),
    // Redis does the same for data from before 7.2.
    activeAtMs: Number(row.active_at_ms ?? row.seen_at_ms),
  };
}

export function pendingKey(group: Bytes, id: StreamId): ElementRow {
  return [group, wide(id.ms), wide(id.seq)];
}

export function pendingRow(group: Bytes, entry: PendingEntry): ElementRow {
  const { ms, seq, consumer, deliveredAtMs, deliveries } = entry;
  return [group, wide(ms), wide(seq), consumer ?? null, deliveredAtMs, wide(deliveries)];
}

export function pendingOf(row: SqlRow): PendingEntry {
  return {
    ms: wideOf(row.ms),
    seq: wideOf(row.seq),
    consumer: row.consumer === null ? undefined : bytesOf(row.consumer),
    deliveredAtMs: Number(row.delivered_at_ms),
    deliveries: wideOf(row.deliveries),
  };
}

/*
 * `stream_producer` has a row for each id. Two more rows, of the producer "", which is none, have
 * the limits and the counts in its columns `ms` and `seq`.
 */

export function producedRow({ producer, iid, place, ...id }: ProducedId): ElementRow {
  return [producer, iid, ...idRow(id), place];
}

export function producedLimitsRow({ durationS, sizeMax }: ProducedLimits): ElementRow {
  return ["", "limits", durationS, sizeMax, 0];
}

export function producedCountsRow({ added, duplicates }: ProducedCounts): ElementRow {
  return ["", "counts", added, duplicates, 0];
}

/** Undefined when there are no rows: IDMP was never used with the stream. */
export function producedOf(rows: readonly SqlRow[]): ProducedContents | undefined {
  if (rows.length === 0) return undefined;
  const contents = { ...PRODUCED_LIMITS, added: 0, duplicates: 0 };
  const ids: ProducedId[] = [];
  for (const row of rows) {
    const [producer, iid] = [bytesOf(row.producer), bytesOf(row.iid)];
    const id = idOf(row.ms, row.seq);
    if (producer !== "") ids.push({ producer, iid, ...id, place: Number(row.place) });
    else if (iid === "limits") {
      contents.durationS = Number(id.ms);
      contents.sizeMax = Number(id.seq);
    } else {
      contents.added = Number(id.ms);
      contents.duplicates = Number(id.seq);
    }
  }
  return { ...contents, ids: ids.sort((a, b) => a.place - b.place) };
}

/** Stores words as JSON, so that people can read those that are text. */
function wordsToSql(words: readonly Bytes[]): Bytes {
  return JSON.stringify(words);
}

/** Words without escapes are cut out at their quotes, several times as fast as by JSON.parse. */
function wordsOf(value: SqlValue): readonly Bytes[] {
  const text = bytesOf(value);
  if (!text.startsWith('["') || text.includes("\\")) return JSON.parse(text) as Bytes[];
  const words: Bytes[] = [];
  for (let at = 2; at < text.length;) {
    const end = text.indexOf('"', at);
    assertStored(end >= 0, "the words of a stream are JSON");
    words.push(text.slice(at, end));
    at = end + '","'.length;
  }
  return words;
}
