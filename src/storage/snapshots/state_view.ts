import { DATABASE_COUNT } from "../../constants.ts";
import { type Bytes, fromUint8Array } from "../../base/bytes.ts";
import { bytesOf, type ElementRow, ElementTables } from "../collections/element_tables.ts";
import { type PackedType, unpack } from "../collections/packing.ts";
import { readAppliedState } from "../flush/tables.ts";
import { SLOT_STRIDE } from "../flush/schema.ts";
import { type AppliedState, NO_EXPIRY } from "../redis_operations.ts";
import { readDocument } from "../json/document.ts";
import type { JsonValue } from "../json/value.ts";
import type { ScoredMember } from "../sorted_sets/compare_scored.ts";
import { bytesFromSql } from "../sqlite/bytes.ts";
import { timeFromSql } from "../sqlite/time.ts";
import type { SqlDatabase, SqliteDriver, SqlRow, SqlStatement } from "../sqlite/types.ts";
import * as streamRows from "../streams/rows.ts";
import type { StreamContents, StreamCounters, StreamEntry } from "../streams/types.ts";
import { readLongString } from "../strings/long_string.ts";
import type { KeyType } from "../types.ts";

/** A key as state.db has it. */
export interface ViewedKey {
  readonly key: Bytes;
  readonly type: KeyType;
  /** A point in log time, or NO_EXPIRY. */
  readonly expireAtMs: number;
  /** The value of a string, or all elements of a packed collection. */
  readonly value: Bytes | Uint8Array;
  /** Identifies the elements of a collection. */
  readonly owner: number;
  /** The number of elements. */
  readonly size: number;
  /** Whether elements may expire. */
  readonly expires: boolean;
}

export interface ViewedDatabase {
  readonly db: number;
  readonly slot: number;
  /** The number of keys, and of those with an expiry. */
  readonly keys: number;
  readonly expiring: number;
}

export interface ViewedField {
  readonly name: Bytes;
  readonly value: Bytes;
  /** A point in log time, or NO_EXPIRY. */
  readonly expireAtMs: number;
}

/** A stream whose entries are read one by one. */
export interface ViewedStream extends StreamCounters {
  readonly entries: Iterable<StreamEntry>;
  readonly nodes: StreamContents["nodes"];
  readonly groups: StreamContents["groups"];
  readonly produced: StreamContents["produced"];
}

const SIZE = /"size":(\d+)/;
const PLAIN: readonly string[] = ["string", "0", ""];
/** So many keys are read at a time, without values of more than VALUE_BYTES_MAX. */
const KEYS_PER_PAGE = 256;
const VALUE_BYTES_MAX = 64 * 1024;

/** With few columns: Node.js and Deno take longer to make an object than SQLite to find its row. */
const PAGE = `SELECT id, key, CAST(expire_at_ms AS REAL) AS expiry,
  CASE WHEN length(value) <= ${VALUE_BYTES_MAX} THEN value END AS value,
  CASE WHEN owner IS NOT NULL THEN type || ' ' || owner || ' ' || details END AS rest
  FROM keys WHERE id > ? AND id < ? ORDER BY id LIMIT ${KEYS_PER_PAGE}`;

/**
 * Reads state.db as of one applied index on a connection of its own, row by row, while the state
 * goes on changing. Until `close`, the -wal file cannot be reused and grows.
 */
export class StateView {
  readonly applied: AppliedState;
  readonly #sql: SqlDatabase;
  readonly #elements: ElementTables;
  readonly #page: SqlStatement;
  readonly #value: SqlStatement;

  constructor(driver: SqliteDriver, path: string) {
    this.#sql = driver.open(path, { synchronous: "normal", readOnly: true });
    try {
      // The first read in a transaction decides which state all others see.
      this.#sql.exec("BEGIN");
      this.applied = readAppliedState(this.#sql);
      this.#elements = new ElementTables(this.#sql);
      this.#page = this.#sql.prepare(PAGE);
      this.#value = this.#sql.prepare("SELECT value FROM keys WHERE id = ?");
    } catch (error) {
      this.#sql.close();
      throw error;
    }
  }

  /** The databases with keys. */
  databases(): ViewedDatabase[] {
    const rows = this.#sql.prepare(
      `SELECT * FROM database WHERE keys > 0 AND db < ${DATABASE_COUNT} ORDER BY db`,
    ).all();
    return rows.map((row) => ({
      db: Number(row.db),
      slot: Number(row.slot),
      keys: Number(row.keys),
      expiring: Number(row.expiring),
    }));
  }

  /** The sources of the libraries of functions. */
  libraries(): Bytes[] {
    return this.#sql.prepare("SELECT data FROM library ORDER BY position").all()
      .map(({ data }) => bytesFromSql(data));
  }

  /** The keys of a database in the order of their creation. */
  *keys({ slot }: ViewedDatabase): Generator<ViewedKey> {
    const end = (slot + 1) * SLOT_STRIDE;
    for (let after = slot * SLOT_STRIDE;;) {
      const rows = this.#page.all(after, end);
      if (rows.length === 0) return;
      for (const row of rows) yield this.#keyOf(row);
      after = Number(rows[rows.length - 1].id);
    }
  }

  /** The elements of a list. */
  *items(list: ViewedKey): Generator<Bytes> {
    const packed = packedRows("list", list);
    if (packed !== undefined) return yield* packed.map(([, value]) => value as Bytes);
    for (const row of this.#elements.sequence("list").each(list.owner)) yield row[1] as Bytes;
  }

  /** The members of a set: in the order in which they were added if they are `few`. */
  *members(set: ViewedKey, few = false): Generator<Bytes> {
    const packed = packedRows("set", set);
    if (packed !== undefined) return yield* packed.map(([name]) => name as Bytes);
    for (const row of this.#placed("set", set.owner, few)) yield bytesOf(row.member);
  }

  /** The members of a sorted set, in no order. */
  *scored(set: ViewedKey): Generator<ScoredMember> {
    for (const [name, , score] of packedRows("zset", set) ?? []) {
      yield { name: name as Bytes, score: score as number };
    }
    for (const { member, score } of this.#elements.each("zset", set.owner)) {
      yield { name: bytesOf(member), score: Number(score) };
    }
  }

  /** The fields of a hash: in the order of their creation if they are `few`. */
  *fields(hash: ViewedKey, few = false): Generator<ViewedField> {
    for (const [name, , value] of packedRows("hash", hash) ?? []) {
      yield { name: name as Bytes, value: value as Bytes, expireAtMs: NO_EXPIRY };
    }
    for (const { field, value, expire_at_ms } of this.#placed("hash", hash.owner, few)) {
      const expireAtMs = expire_at_ms === null ? NO_EXPIRY : timeFromSql(expire_at_ms);
      yield { name: bytesOf(field), value: bytesOf(value), expireAtMs };
    }
  }

  document(owner: number): JsonValue {
    return readDocument(this.#elements, owner).root;
  }

  /** Its consumers and their pending entries are read at once. */
  stream(owner: number): ViewedStream {
    const elements = this.#elements;
    const [counters] = elements.read("stream", owner).map(streamRows.countersOf);
    const inGroups = <T>(rows: readonly SqlRow[], read: (row: SqlRow) => T) => {
      const parts = new Map<Bytes, T[]>();
      for (const row of rows) {
        const name = bytesOf(row.group_name);
        const part = parts.get(name);
        if (part === undefined) parts.set(name, [read(row)]);
        else part.push(read(row));
      }
      return parts;
    };
    const consumers = inGroups(elements.read("stream_consumer", owner), streamRows.consumerOf);
    const pending = inGroups(elements.read("stream_pending", owner), streamRows.pendingOf);
    const groups = elements.read("stream_group", owner).map((row) => {
      const name = bytesOf(row.name);
      return {
        name,
        lastId: streamRows.idOf(row.last_ms, row.last_seq),
        entriesRead: streamRows.wideOf(row.read),
        consumers: consumers.get(name) ?? [],
        pending: pending.get(name) ?? [],
      };
    });
    return {
      ...counters,
      nodes: elements.read("stream_node", owner).map(streamRows.nodeOf),
      groups,
      produced: streamRows.producedOf(elements.read("stream_producer", owner)),
      entries: this.#entries(owner),
    };
  }

  close(): void {
    this.#sql.close();
  }

  #keyOf({ id, key, value, expiry, rest }: SqlRow): ViewedKey {
    const [type, owner, details] = rest === null ? PLAIN : String(rest).split(" ", 3);
    const isString = type === "string";
    const whole = isString && owner !== PLAIN[1]
      ? readLongString(this.#elements, Number(owner))
      : isString && value === null
      ? this.#value.get(Number(id))?.value ?? null
      : value;
    return {
      key: bytesFromSql(key),
      type: type as KeyType,
      expireAtMs: timeFromSql(expiry),
      value: whole instanceof Uint8Array ? whole : bytesFromSql(whole),
      owner: Number(owner),
      size: Number(SIZE.exec(details)?.[1] ?? 0),
      expires: details.includes('"elements_due_ms"'),
    };
  }

  *#entries(owner: number): Generator<StreamEntry> {
    for (const row of this.#elements.sequence("stream_entry").each(owner)) {
      yield streamRows.entryOf(row);
    }
  }

  #placed(table: "hash" | "set", owner: number, few: boolean): Iterable<SqlRow> {
    if (!few) return this.#elements.each(table, owner);
    return this.#elements.read(table, owner).sort((a, b) => Number(a.n) - Number(b.n));
  }
}

/** The elements in the row of a key, sorted by place. Undefined if they have rows of their own. */
function packedRows(type: PackedType, { size, value }: ViewedKey): ElementRow[] | undefined {
  if (value.length === 0) return undefined;
  return unpack(type, size, typeof value === "string" ? value : fromUint8Array(value));
}
