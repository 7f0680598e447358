import type { Bytes } from "../../base/bytes.ts";
import type { Uint64 } from "../../base/int64.ts";
import { BY_EXPIRY, FIELD_EXPIRIES } from "../collections/hash.ts";
import { LIST_ELEMENTS } from "../collections/list.ts";
import { PART_BYTES, storedPart, STRING_PARTS } from "../collections/long_string.ts";
import { BY_NAME, BY_SCORE, keyOfName } from "../collections/layout.ts";
import { assertStored } from "../errors.ts";
import { JSON_CHANGES, JSON_PART_BYTES, JSON_TEXT } from "../json/document.ts";
import { packNumbers } from "../pages/numbers.ts";
import type { EntryValue } from "../pages/page.ts";
import { bytesFromSql } from "../sqlite/bytes.ts";
import type { SqlRow, SqlValue } from "../sqlite/types.ts";
import { GROUP_ITEM_BYTES } from "../streams/group.ts";
import type { StreamId } from "../streams/id.ts";
import * as layout from "../streams/layout.ts";
import { prefixOf, PRODUCED_LIMITS } from "../streams/produced.ts";
import { ELEMENT_BYTES } from "../types.ts";
import { blockRows, type OldRows, type OldTable } from "./old_rows.ts";
import { type Entry, memoryOf } from "./tree_builder.ts";

/** The running totals of a value's rows. They are stored as JSON between transactions. */
export interface Totals {
  size: number;
  elementBytes: number;
  /** The highest insertion number. For a stream: the last number of a group or consumer. */
  lastInsertion: number;
  /** The number of parts of a long string or a JSON text. */
  parts: number;
  /** The number of changes of a JSON document. */
  changes: number;
  /** Leftover bytes of a long string, which begin its next part. */
  rest: Bytes;
  /** The last producer that was read. */
  producer?: Bytes;
}

export function noTotals(): Totals {
  return { size: 0, elementBytes: 0, lastInsertion: 0, parts: 0, changes: 0, rest: "" };
}

/** Turns old rows of one value into the entries of its tree. */
export class ValueReader {
  readonly entries: Entry[] = [];
  /** The approximate memory of `entries`. */
  bytes = 0;
  readonly #rows: OldRows;
  readonly #owner: number;
  readonly #totals: Totals;

  /** It updates `totals`. */
  constructor(rows: OldRows, owner: number, totals: Totals) {
    this.#rows = rows;
    this.#owner = owner;
    this.#totals = totals;
  }

  read(table: OldTable, row: SqlRow): void {
    switch (table) {
      case "hash":
        return this.#addField(row);
      case "set":
        return this.#addNamed(bytesFromSql(row.member), Number(row.n), "");
      case "zset": {
        const name = bytesFromSql(row.member);
        // An imported score may be -0.
        const score = Number(row.score) || 0;
        this.#addNamed(name, Number(row.n), score);
        return this.#add(BY_SCORE, score, name);
      }
      case "list":
        return this.#addElement(LIST_ELEMENTS, Number(row.position), "", bytesFromSql(row.value));
      case "list_block":
        return blockRows(row, ["position"], "value").forEach((each) => this.read("list", each));
      case "string_part":
        return this.#addStringData(bytesFromSql(row.data));
      case "json":
        return this.#addJson(bytesFromSql(row.data), Number(row.is_change) === 1);
      case "stream": {
        const { last_ms, last_seq, deleted_ms, deleted_seq, added } = row;
        const value = packWide([last_ms, last_seq, deleted_ms, deleted_seq, added]);
        return this.#add(layout.COUNTERS, 0, "", 0, value);
      }
      case "stream_entry": {
        const id = idOf(row);
        const fields = bytesFromSql(row.fields);
        return this.#addElement(layout.ENTRIES, layout.idKey(id), layout.idRest(id), fields);
      }
      case "stream_block":
        return blockRows(row, ["ms", "seq"], "fields")
          .forEach((each) => this.read("stream_entry", each));
      case "stream_node": {
        const id = idOf(row);
        const value = packWide([row.live, row.deleted, row.bytes, row.last_ms, row.last_seq]) +
          bytesFromSql(row.fields);
        return this.#add(layout.NODES, layout.idKey(id), layout.idRest(id), 0, value);
      }
      case "stream_pending":
        return this.#addPending(row);
      case "stream_consumer": {
        // The active time defaults to the seen time, as in Redis for data from before 7.2.
        const value = packWide([row.seen_at_ms, row.active_at_ms ?? row.seen_at_ms]);
        const group = this.#assignedNumber(row.group_name);
        const number = this.#assignedNumber(row.group_name, row.name);
        return this.#addGroupItem(layout.CONSUMERS, group, bytesFromSql(row.name), number, value);
      }
      case "stream_group": {
        const name = bytesFromSql(row.name);
        const value = packWide([row.last_ms, row.last_seq, row.read]);
        return this.#addGroupItem(layout.GROUPS, 0, name, this.#assignedNumber(row.name), value);
      }
      case "stream_producer":
        return this.#addProduced(row);
    }
  }

  /** Call it after the last row. */
  finish(): void {
    if (this.#totals.rest !== "") this.#addPart(this.#totals.rest);
    this.#totals.rest = "";
  }

  #add(section: number, key: number, name: Bytes, tag = 0, value: EntryValue = ""): void {
    const entry = { section, key, name, tag, value };
    this.entries.push(entry);
    this.bytes += memoryOf(entry);
  }

  #countElement(stringBytes: number): void {
    this.#totals.size++;
    this.#totals.elementBytes += ELEMENT_BYTES + stringBytes;
  }

  #addElement(section: number, key: number, name: Bytes, value: Bytes): void {
    this.#add(section, key, name, 0, value);
    this.#countElement(value.length);
  }

  #addNamed(name: Bytes, insertion: number, value: EntryValue): void {
    this.#add(BY_NAME, keyOfName(name), name, insertion, value);
    this.#countElement(name.length + (typeof value === "string" ? value.length : 0));
    this.#totals.lastInsertion = Math.max(this.#totals.lastInsertion, insertion);
  }

  #addField(row: SqlRow): void {
    const name = bytesFromSql(row.field);
    const insertion = Number(row.n);
    this.#addNamed(name, insertion, bytesFromSql(row.value));
    if (row.expire_at_ms === null) return;
    this.#add(FIELD_EXPIRIES, keyOfName(name), name, 0, Number(row.expire_at_ms));
    this.#add(BY_EXPIRY, Number(row.expire_at_ms), packNumbers([insertion]) + name);
  }

  #addStringData(data: Bytes): void {
    const text = this.#totals.rest + data;
    const end = text.length - text.length % PART_BYTES;
    for (let at = 0; at < end; at += PART_BYTES) this.#addPart(text.slice(at, at + PART_BYTES));
    this.#totals.rest = text.slice(end);
    this.#totals.size += data.length;
  }

  #addPart(part: Bytes): void {
    const number = this.#totals.parts++;
    const stored = storedPart(part);
    if (stored === "") return;
    this.#add(STRING_PARTS, number, "", 0, stored);
    this.#totals.elementBytes += stored.length;
  }

  #addJson(data: Bytes, isChange: boolean): void {
    if (isChange) return this.#add(JSON_CHANGES, this.#totals.changes++, "", 0, data);
    for (let at = 0; at < data.length; at += JSON_PART_BYTES) {
      this.#add(JSON_TEXT, this.#totals.parts++, "", 0, data.slice(at, at + JSON_PART_BYTES));
    }
    this.#totals.size = 1;
  }

  /** The number of a group or of one of its consumers. The first use assigns and stores it. */
  #assignedNumber(group: SqlValue, consumer?: SqlValue): number {
    const key = consumer === undefined ? [group] : [group, consumer];
    const [table, where] = key.length === 1
      ? ["stream_group", "WHERE owner = ? AND name = ?"]
      : ["stream_consumer", "WHERE owner = ? AND group_name = ? AND name = ?"];
    const row = this.#rows.query(`SELECT number FROM ${table} ${where}`).get(this.#owner, ...key);
    assertStored(row !== undefined, "a stream has the groups and consumers that it refers to");
    if (row.number !== null) return Number(row.number);
    const number = ++this.#totals.lastInsertion;
    this.#rows.query(`UPDATE ${table} SET number = ? ${where}`).run(number, this.#owner, ...key);
    return number;
  }

  #addGroupItem(section: number, key: number, name: Bytes, number: number, value: Bytes): void {
    this.#add(section, key, name, number, value);
    this.#totals.elementBytes += GROUP_ITEM_BYTES + name.length;
  }

  #addPending(row: SqlRow): void {
    const entry = {
      ...idOf(row),
      consumer: row.consumer === null ? undefined : bytesFromSql(row.consumer),
      deliveredAtMs: Number(row.delivered_at_ms),
      deliveries: wideOf(row.deliveries),
    };
    const group = this.#assignedNumber(row.group_name);
    const name = layout.idName(entry);
    this.#add(layout.PENDING, group, name, 0, layout.packPending(entry));
    this.#add(layout.DELIVERIES, group, layout.deliveryName(entry));
    this.#totals.elementBytes += GROUP_ITEM_BYTES;
    if (row.consumer === null) return;
    this.#add(layout.CONSUMER_PENDING, this.#assignedNumber(row.group_name, row.consumer), name);
  }

  /**
   * Converts a row of XADD IDMP: a producer, its idempotent id (`iid`) and the stream ID. The
   * producer "" is special: its rows "limits" and "counts" each hold two numbers in `ms` and `seq`.
   */
  #addProduced(row: SqlRow): void {
    const producer = bytesFromSql(row.producer);
    const iid = bytesFromSql(row.iid);
    // At the first row of a producer, none of its rows is deleted yet.
    const isFirst = producer !== this.#totals.producer;
    const fromProducer = "FROM stream_producer WHERE owner = ? AND producer = ?";
    this.#totals.producer = producer;
    if (producer === "") {
      if (!isFirst) return;
      const find = this.#rows.query(`SELECT ms, seq ${fromProducer} AND iid = ?`);
      const limits = find.get(this.#owner, "", "limits") ??
        { ms: PRODUCED_LIMITS.durationS, seq: PRODUCED_LIMITS.sizeMax };
      const counts = find.get(this.#owner, "", "counts") ?? { ms: 0, seq: 0 };
      const value = packWide([limits.ms, limits.seq, counts.ms, counts.seq]);
      return this.#add(layout.PRODUCER_LIMITS, 0, "", 0, value);
    }
    const prefix = prefixOf(producer);
    const place = Number(row.place);
    this.#add(layout.PRODUCED, 0, prefix + iid, place, packWide([row.ms, row.seq]));
    this.#add(layout.PRODUCED_IN_ORDER, 0, prefix + packNumbers([place]), 0, iid);
    if (!isFirst) return;
    const selectNewest = this.#rows.query(`SELECT max(place) AS n ${fromProducer}`);
    const newest = selectNewest.get(this.#owner, row.producer);
    this.#add(layout.PRODUCERS, Number(newest?.n), producer);
  }
}

/** A number beyond 2^53 is stored as a letter and its digits. */
function wideOf(value: SqlValue): Uint64 {
  return typeof value === "string" ? BigInt(value.slice(1)) : Number(value);
}

function packWide(values: readonly SqlValue[]): Bytes {
  return packNumbers(values.map(wideOf));
}

function idOf(row: SqlRow): StreamId {
  return { ms: wideOf(row.ms), seq: wideOf(row.seq) };
}
