import type { Bytes } from "../../base/bytes.ts";
import { isFull } from "../groups.ts";

/** The most rows that are read beyond those of a page. */
const AHEAD_MAX = 512;

interface Row {
  readonly id: number;
  readonly key: Bytes;
}

/** A group of up to `limit` rows of a slot with an id below `before`, descending. */
type Read<T> = (slot: number, before: number, limit: number) => T[];

/**
 * Serves the short pages of a scan from longer reads, as a statement costs as much as 25 rows. The
 * reads grow only while each page continues the one before, so scans that alternate lose nothing.
 */
export class ReadAhead<T extends Row> {
  readonly #read: Read<T>;
  #slot = -1;
  /** These are all rows from the last of them up to before `#before`. */
  #rows: readonly T[] = [];
  #before = 0;
  /** Whether the slot has no rows after them. */
  #isEnd = false;
  /** The position of the last page in `#rows`. */
  #at = 0;

  constructor(read: Read<T>) {
    this.#read = read;
  }

  /** As its `Read`. */
  page(slot: number, before: number, limit: number): readonly T[] {
    const rows = this.#rows;
    let at = this.#at;
    const isNext = slot === this.#slot && before <= this.#before &&
      before >= (rows.at(-1)?.id ?? 0) && (at === 0 || rows[at - 1].id >= before);
    if (isNext) {
      while (at < rows.length && rows[at].id >= before) at++;
      if (at + limit <= rows.length || this.#isEnd) return rows.slice(this.#at = at, at + limit);
    }
    if (limit > AHEAD_MAX) return this.#read(slot, before, limit);
    const count = limit + (isNext ? Math.min(2 * rows.length, AHEAD_MAX) : 0);
    this.#rows = this.#read(slot, before, count);
    [this.#slot, this.#before, this.#at] = [slot, before, 0];
    this.#isEnd = !isFull(this.#rows, count);
    return this.#rows.slice(0, limit);
  }

  /** The rows have changed. */
  clear(): void {
    this.#slot = -1;
    this.#rows = [];
  }
}
