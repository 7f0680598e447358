import type { ElementRow } from "./element_tables.ts";
import type { WorkMeter } from "../keys/work_meter.ts";

/** The changed rows of one table, by the id that they have there. */
export type ChangedRows = ReadonlyMap<string | number, ElementRow>;

/** The rows of elements that were added together. Each row begins with its id. */
export interface NewRows {
  readonly length: number;
  row(at: number): ElementRow;
}

/** Returns the id of a row. */
export type IdOf = (row: ElementRow) => string | number;

/** Gives out the slots of the appended rows of a collection's table, each number once. */
export interface Slots {
  nextSlot: number;
}

/** The slot of an element that has no appended row. */
export const NO_SLOT = -1;

const firstColumn: IdOf = (row) => row[0] as string | number;

/**
 * The changed rows of one table, by id. Rows are put into the Map only when one is looked up, which
 * a collection in memory never does. Rows of elements that were added together are even created
 * only then, or when they are written. So adding a million elements takes a millisecond instead of
 * half a second.
 */
export class ElementChanges extends Map<string | number, ElementRow> {
  readonly #work: WorkMeter;
  readonly #idOf: IdOf;
  readonly #slots: Slots;
  /** Rows that were added before all rows in the Map. */
  #added: (NewRows | ElementRow[])[] | undefined;
  #addedLength = 0;
  /** The last of `#added` if it takes more rows, and the slot of its first row. */
  #appended: ElementRow[] | undefined;
  #firstSlot = 0;

  constructor(work: WorkMeter, idOf = firstColumn, slots: Slots = { nextSlot: 0 }) {
    super();
    this.#slots = slots;
    this.#work = work;
    this.#idOf = idOf;
  }

  /** Whether new rows are written in the order in which they come, whatever their ids. */
  get isAppending(): boolean {
    return super.size === 0;
  }

  /**
   * Adds many rows. Later rows of an element replace earlier ones. `size`: how many elements they
   * change.
   */
  addNew(rows: NewRows, size = rows.length): void {
    if (this.isAppending) {
      this.#added ??= [];
      this.#added.push(rows);
      this.#addedLength += size;
      this.#appended = undefined;
    } else {
      for (let at = 0; at < rows.length; at++) this.#put(rows.row(at));
    }
  }

  /** Adds the present rows of another table. */
  addAll(other: ElementChanges): this {
    const rows = [...other.values()];
    if (rows.length > 0) this.addNew({ length: rows.length, row: (at) => rows[at] }, other.size);
    return this;
  }

  /**
   * Sets the row of an element. `slot` is what the last call for this element has returned, or
   * NO_SLOT: by it, the former row is replaced without a lookup.
   */
  append(row: ElementRow, slot: number): number {
    if (!this.isAppending) {
      this.#put(row);
      return NO_SLOT;
    }
    if (this.#appended === undefined) {
      this.#added ??= [];
      this.#added.push(this.#appended = []);
      this.#firstSlot = this.#slots.nextSlot;
    }
    if (slot >= this.#firstSlot) {
      this.#appended[slot - this.#firstSlot] = row;
      return slot;
    }
    this.#appended.push(row);
    this.#addedLength++;
    return this.#slots.nextSlot++;
  }

  #put(row: ElementRow): void {
    this.set(this.#idOf(row), row);
  }

  /** Counts an element twice that was added and then changed, until a row is looked up. */
  override get size(): number {
    return super.size + this.#addedLength;
  }

  override get(id: string | number): ElementRow | undefined {
    if (this.#addedLength > 0) this.#index();
    return super.get(id);
  }

  override has(id: string | number): boolean {
    if (this.#addedLength > 0) this.#index();
    return super.has(id);
  }

  override delete(id: string | number): boolean {
    if (this.#addedLength > 0) this.#index();
    return super.delete(id);
  }

  override clear(): void {
    this.#added = this.#appended = undefined;
    this.#addedLength = 0;
    super.clear();
  }

  override keys(): MapIterator<string | number> {
    if (this.#addedLength > 0) this.#index();
    return super.keys();
  }

  override entries(): MapIterator<[string | number, ElementRow]> {
    if (this.#addedLength > 0) this.#index();
    return super.entries();
  }

  override [Symbol.iterator](): MapIterator<[string | number, ElementRow]> {
    return this.entries();
  }

  override forEach(
    visit: (row: ElementRow, id: string | number, map: Map<string | number, ElementRow>) => void,
  ): void {
    if (this.#addedLength > 0) this.#index();
    super.forEach(visit);
  }

  /** Returns the rows in writing order: a later row of an element comes after an earlier one. */
  override values(): MapIterator<ElementRow> {
    return this.#addedLength === 0 ? super.values() : this.#rows();
  }

  *#rows(): Generator<ElementRow, undefined> {
    for (const rows of this.#added ?? []) {
      if (Array.isArray(rows)) yield* rows;
      else for (let at = 0; at < rows.length; at++) yield rows.row(at);
    }
    yield* super.values();
  }

  /** Moves all added rows into the Map. */
  #index(): void {
    const added = this.#added ?? [];
    const later = [...super.entries()];
    this.clear();
    for (const rows of added) {
      for (let at = 0; at < rows.length; at++) {
        this.#put(Array.isArray(rows) ? rows[at] : rows.row(at));
        this.#work.step();
      }
    }
    for (const [id, row] of later) this.set(id, row);
  }
}

/** The approximate size of a row without its strings, in bytes. */
export const ROW_OVERHEAD_BYTES = 100;

/** What a row takes in a flush. */
export function rowBytes(row: ElementRow): number {
  let bytes = ROW_OVERHEAD_BYTES;
  for (let at = 0; at < row.length; at++) {
    const value = row[at];
    if (typeof value === "string") bytes += value.length;
  }
  return bytes;
}
