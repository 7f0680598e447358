import type { Bytes } from "../../base/bytes.ts";
import type { StoredExpiry } from "../flush/tables.ts";
import { isGroupFull, nameBytes } from "../groups.ts";
import type { NameReader } from "./kept_names.ts";
import type { KeyspaceContext } from "./keyspace.ts";

const ROWS_PER_READ = 64;

/** A position in expiry order. */
export type ExpiryPosition = Pick<StoredExpiry, "dueAtMs" | "id">;

/** The position before all keys. */
export const FIRST_POSITION: ExpiryPosition = { dueAtMs: -Infinity, id: 1 };

/**
 * The stored keys of one database's storage slot that expire, earliest first, read in batches. Keys
 * with a newer record in memory ("overlaid") are skipped.
 */
export class ExpiryWindow implements NameReader {
  readonly #context: KeyspaceContext;
  readonly #slot: number;
  /** Whether memory has a newer record of the key than SQL. */
  readonly #isOverlaid: (key: Bytes) => boolean;
  #rows: StoredExpiry[] = [];
  /** The index in `#rows` of the first row that was not skipped. */
  #head = 0;
  /** Where the next read begins. Undefined when all rows are read. */
  #nextReadFrom: ExpiryPosition | undefined;

  /** All stored keys before `from` must be overlaid. If `from` is undefined, all keys must be. */
  constructor(
    context: KeyspaceContext,
    slot: number,
    isOverlaid: (key: Bytes) => boolean,
    from: ExpiryPosition | undefined,
  ) {
    this.#nextReadFrom = from;
    this.#context = context;
    this.#slot = slot;
    this.#isOverlaid = isOverlaid;
  }

  /**
   * The window for the time after a flush, none of whose keys expires before `earliest`.
   * The new window does not reread the skipped keys, of which a mass expiry has tens of thousands.
   */
  afterFlush(earliest: ExpiryPosition | undefined, isOverlaid = this.#isOverlaid): ExpiryWindow {
    const from = earlier(this.#position, earliest);
    return new ExpiryWindow(this.#context, this.#slot, isOverlaid, from);
  }

  /** The position of the first row that was not skipped, without its name. */
  get #position(): ExpiryPosition | undefined {
    const row = this.#rows.at(this.#head);
    return row === undefined ? this.#nextReadFrom : { dueAtMs: row.dueAtMs, id: row.id };
  }

  dropNames(): void {
    this.#nextReadFrom = this.#position;
    this.#rows = [];
    this.#head = 0;
  }

  /** The earliest key. Undefined when there is none. */
  get top(): StoredExpiry | undefined {
    for (;;) {
      while (this.#head < this.#rows.length) {
        const row = this.#rows[this.#head];
        if (!this.#isOverlaid(row.key)) return row;
        this.#head += 1;
      }
      if (!this.#readMore()) return undefined;
    }
  }

  /** A group of up to `limit` keys that expire at or before `timeMs`, in order. */
  due(timeMs: number, limit: number, bytesMax: number): StoredExpiry[] {
    const due: StoredExpiry[] = [];
    if (this.top === undefined) return due;
    for (let at = this.#head, bytes = 0; due.length < limit && bytes < bytesMax; at++) {
      // A read removes the rows before the head, so the index is kept relative to the head.
      if (at === this.#rows.length) {
        const offsetFromHead = at - this.#head;
        if (!this.#readMore()) break;
        at = this.#head + offsetFromHead;
      }
      const row = this.#rows[at];
      if (row.dueAtMs > timeMs) break;
      if (this.#isOverlaid(row.key)) continue;
      due.push(row);
      bytes += row.key.length;
    }
    return due;
  }

  #readMore(): boolean {
    if (this.#nextReadFrom === undefined) return false;
    const { dueAtMs, id } = this.#nextReadFrom;
    const newRows = this.#context.tables.expiries(this.#slot, dueAtMs, id - 1, ROWS_PER_READ);
    const last = isGroupFull(newRows, ROWS_PER_READ) ? newRows.at(-1) : undefined;
    this.#nextReadFrom = last && { dueAtMs: last.dueAtMs, id: last.id + 1 };
    if (newRows.length === 0) return false;
    this.#rows = this.#rows.slice(this.#head).concat(newRows);
    this.#head = 0;
    this.#context.keptNames.recordBytes(this, nameBytes(this.#rows));
    return true;
  }
}

function earlier(a?: ExpiryPosition, b?: ExpiryPosition): ExpiryPosition | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  return (a.dueAtMs - b.dueAtMs || a.id - b.id) < 0 ? a : b;
}
