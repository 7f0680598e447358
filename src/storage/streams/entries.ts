import { assert } from "../../base/assert.ts";
import type { ElementRow } from "../collections/element_tables.ts";
import { IdMap } from "../collections/id_map.ts";
import type { RowSlice } from "../collections/element_tables.ts";
import {
  compareIds,
  ID_MAX,
  ID_ZERO,
  idAfter,
  idBefore,
  idOf,
  idText,
  isMaxId,
  isZeroId,
  lesser,
  type StreamId,
} from "./id.ts";
import type { StreamEntry } from "./types.ts";

/** The approximate memory of an entry without its words, and of a word without its characters. */
const ENTRY_OVERHEAD_BYTES = 280;
const WORD_OVERHEAD_BYTES = 40;
/** The least memory of an entry: it has a field and a value. */
export const ENTRY_BYTES_MIN = ENTRY_OVERHEAD_BYTES + 2 * WORD_OVERHEAD_BYTES;
/** The number of entries in the first read of an iteration, and the most in later ones. */
const PAGE_MIN = 16;
const PAGE_MAX = 256;
/** A page that takes more memory than this is not kept for the next reader. A block fits. */
const KEPT_BYTES_MAX = 128 * 1024;

/** The source of the entries that are not in memory. */
export interface EntrySource {
  /** The entries with ids from `from` to `to`, inclusive, in reading order. */
  read(from: StreamId, to: StreamId, slice: RowSlice): StreamEntry[];
  /** The changes that the source does not have, or may not have yet, by the text of the id. */
  changes(): readonly (ReadonlyMap<string | number, ElementRow> | undefined)[];
}

/** Consecutive entries, from the first with the id `from` or a greater one. */
interface Page {
  readonly from: StreamId;
  readonly entries: readonly StreamEntry[];
  readonly bytes: number;
}

/**
 * The entries of a stream, by id. Older entries may be only in SQL. They are read when needed, and
 * not kept in memory.
 */
export class StreamEntries {
  readonly #recent = new IdMap<StreamEntry>(heldBytes);
  readonly #source: EntrySource;
  /** The number of entries only in SQL. Their ids are at most `#storedTo`, all others greater. */
  #stored = 0;
  #storedTo: StreamId = ID_ZERO;
  /** All entries up to this id are deleted, whatever SQL still has. */
  #trimmedTo: StreamId = ID_ZERO;
  /** The first and the last entry in SQL, once they were looked up. */
  #first: StreamEntry | undefined;
  #last: StreamEntry | undefined;
  /** The last page read from SQL: a consumer takes one entry after the other. */
  #page: Page | undefined;

  constructor(source: EntrySource) {
    this.#source = source;
  }

  get size(): number {
    return this.#stored + this.#recent.size;
  }

  /** Whether some entries are only in SQL. */
  get isPartial(): boolean {
    return this.#stored > 0;
  }

  get first(): StreamEntry | undefined {
    if (this.#stored === 0) return this.#recent.first;
    if (this.#first === undefined) {
      [this.#first] = this.#storedRange(ID_ZERO, this.#storedTo, false);
    }
    return this.#first;
  }

  get last(): StreamEntry | undefined {
    if (this.#recent.size > 0 || this.#stored === 0) return this.#recent.last;
    if (this.#last === undefined) [this.#last] = this.#storedRange(ID_ZERO, this.#storedTo, true);
    return this.#last;
  }

  /** Makes an empty object represent the `count` entries of its source, with ids up to `upTo`. */
  stand(count: number, upTo: StreamId): void {
    this.#stored = count;
    this.#storedTo = upTo;
  }

  /**
   * Lowers the last id. All entries have ids up to this one. New entries get greater ids, which may
   * have been used before.
   */
  lower(lastId: StreamId): void {
    this.#storedTo = lesser(this.#storedTo, lastId);
    this.#trimmedTo = lesser(this.#trimmedTo, lastId);
    this.#page = undefined;
  }

  /** Frees up to `limit` entries up to the id `upTo` that SQL has too. Returns the bytes freed. */
  shed(upTo: StreamId, limit: number): number {
    const { count, weight, last } = this.#recent.dropUpTo(upTo, limit);
    if (last === undefined) return 0;
    this.#stored += count;
    this.#storedTo = idOf(last);
    this.#last = last;
    return weight;
  }

  get(id: StreamId): StreamEntry | undefined {
    if (!this.#isStored(id)) return this.#recent.get(id);
    const [entry] = this.#storedRange(id, id, false);
    return entry;
  }

  /** Adds an entry after all others. */
  set(entry: StreamEntry): void {
    this.#recent.set(entry);
  }

  /** Removes the entry with this id. Returns its memory in bytes. Undefined when there is none. */
  remove(id: StreamId): number | undefined {
    if (!this.#isStored(id)) {
      const entry = this.#recent.remove(id);
      return entry && heldBytes(entry);
    }
    if (this.get(id) === undefined) return undefined;
    this.#stored -= 1;
    this.#forgetEnds();
    return 0;
  }

  /** Removes all entries up to an id. `count` is their number. Returns their memory in bytes. */
  takeUpTo(id: StreamId, count: number): number {
    const taken = this.#recent.dropUpTo(id, count);
    const stored = count - taken.count;
    assert(stored <= this.#stored, "no more entries are taken than there are");
    if (stored > 0) this.#forgetEnds();
    this.#stored -= stored;
    this.#trimmedTo = idOf(id);
    return taken.weight;
  }

  /** Those of some sorted entries that no trim has removed. */
  untrimmed(entries: readonly StreamEntry[]): readonly StreamEntry[] {
    if (isZeroId(this.#trimmedTo)) return entries;
    const from = idAfter(this.#trimmedTo);
    return from === undefined ? [] : entries.slice(firstFrom(entries, from));
  }

  /** The entries from `from` to `to`, inclusive, or (`reverse`) in descending order. */
  *range(from: StreamId, to: StreamId, reverse = false): Iterable<StreamEntry> {
    if (reverse) {
      for (const entry of this.#recent.downFrom(to)) {
        if (compareIds(entry, from) < 0) return;
        yield entry;
      }
    }
    if (this.#stored > 0 && this.#isStored(from)) {
      yield* this.#storedRange(
        from,
        !isMaxId(to) && this.#isStored(to) ? to : this.#storedTo,
        reverse,
      );
    }
    if (reverse) return;
    const isToEnd = isMaxId(to);
    for (const entry of this.#recent.from(from)) {
      if (!isToEnd && compareIds(entry, to) > 0) return;
      yield entry;
    }
  }

  /** The same range of the entries that are only in SQL. */
  *#storedRange(from: StreamId, to: StreamId, reverse: boolean): Iterable<StreamEntry> {
    if (compareIds(from, this.#trimmedTo) <= 0) from = idAfter(this.#trimmedTo) ?? from;
    if (!reverse) {
      const kept = this.#kept(from);
      for (let at = firstFrom(kept, from); at < kept.length; at++) {
        if (compareIds(kept[at], to) > 0) return;
        yield kept[at];
        from = idAfter(kept[at]) ?? ID_MAX;
      }
    }
    const limitMin = reverse ? PAGE_MIN : this.#nextLimit(from);
    for (let limit = limitMin; compareIds(from, to) <= 0; limit = Math.min(PAGE_MAX, limit * 4)) {
      const roundsUp = limit > PAGE_MIN;
      const page = this.#source.read(from, to, { skip: 0, limit, reverse, roundsUp });
      const changes = this.#source.changes();
      // An entry that is in SQL and has changed since was deleted.
      const entries = changes.length === 0 ? page : page.filter((entry) => {
        const text = idText(entry);
        return !changes.some((rows) => rows?.has(text));
      });
      if (!reverse) this.#keep(from, entries);
      yield* entries;
      const last = page.at(-1);
      if (last === undefined || page.length < limit) return;
      const next = reverse ? idBefore(last) : idAfter(last);
      if (next === undefined) return;
      if (reverse) to = next;
      else from = next;
    }
  }

  /** The entries of the kept page, if it begins at or before `from`. */
  #kept(from: StreamId): readonly StreamEntry[] {
    const page = this.#page;
    return page === undefined || compareIds(page.from, from) > 0 ? [] : page.entries;
  }

  /** A reader that goes on behind the kept page gets a longer one, as long as that can be kept. */
  #nextLimit(from: StreamId): number {
    const { entries = [], bytes = 0 } = this.#page ?? {};
    const next = entries.length === 0 ? undefined : idAfter(entries[entries.length - 1]);
    if (next === undefined || compareIds(next, from) !== 0) return PAGE_MIN;
    const limit = entries.length * (4 * bytes <= KEPT_BYTES_MAX ? 2 : 1);
    return Math.max(PAGE_MIN, Math.min(PAGE_MAX, limit));
  }

  #keep(from: StreamId, entries: readonly StreamEntry[]): void {
    const bytes = entries.reduce((sum, entry) => sum + heldBytes(entry), 0);
    this.#page = bytes <= KEPT_BYTES_MAX ? { from, entries, bytes } : undefined;
  }

  #isStored(id: StreamId): boolean {
    return compareIds(id, this.#storedTo) <= 0;
  }

  #forgetEnds(): void {
    this.#first = undefined;
    this.#last = undefined;
    this.#page = undefined;
  }
}

/** The index of the first of these sorted entries with the id `from` or a greater one. */
function firstFrom(entries: readonly StreamEntry[], from: StreamId): number {
  let low = 0;
  for (let high = entries.length; low < high;) {
    const middle = (low + high) >> 1;
    if (compareIds(entries[middle], from) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** The approximate memory of an entry, in bytes. */
export function heldBytes({ words }: StreamEntry): number {
  let bytes = ENTRY_OVERHEAD_BYTES + words.length * WORD_OVERHEAD_BYTES;
  for (const word of words) bytes += word.length;
  return bytes;
}
