import type { ChunkedList } from "./chunked_list.ts";
import type { ElementChanges } from "../collections/element_changes.ts";
import { type ElementRow, rangeRow } from "../collections/element_tables.ts";
import type { ListEnd } from "../collections/types.ts";

/** The most elements that one statement deletes, so that a flush can work in steps. */
export const RANGE_MAX = 1024;

/** What has happened at one end. */
class End {
  /** The number of elements at this end that have no row. */
  pushed = 0;
  /** The number of popped elements that are in no range yet, and their first and last position. */
  popped = 0;
  from = 0;
  to = 0;
}

/**
 * The pushes and pops of a list that are not among its changed rows yet. They are only counted: an
 * element that is pushed and popped between two flushes costs no row, and popped rows are deleted
 * by ranges.
 */
export class EndChanges {
  readonly #head = new End();
  readonly #tail = new End();
  readonly #ranges: ElementRow[] = [];
  /** The number of rows in `#ranges`. */
  #deleted = 0;

  pushed(end: ListEnd): void {
    (end === "head" ? this.#head : this.#tail).pushed++;
  }

  /** Notes a pop after which the list has `length` elements. Returns whether it deletes a row. */
  popped(end: ListEnd, position: number, length: number): boolean {
    const near = end === "head" ? this.#head : this.#tail;
    const far = end === "head" ? this.#tail : this.#head;
    if (near.pushed > 0) near.pushed--;
    else if (far.pushed > length) far.pushed--;
    else {
      if (near.popped === 0) near.from = position;
      near.to = position;
      if (++near.popped === RANGE_MAX) this.#close(near);
      return true;
    }
    return false;
  }

  /** Adds all to the changed rows. Deletions come first: a pushed element may take a position. */
  addTo(changes: ElementChanges, list: ChunkedList): void {
    this.#close(this.#head);
    this.#close(this.#tail);
    const ranges = this.#ranges;
    if (ranges.length > 0) {
      changes.addNew({ length: ranges.length, row: (at) => ranges[at] }, this.#deleted);
    }
    if (this.#head.pushed > 0) changes.addNew(list.rowsFrom(0, this.#head.pushed));
    const { pushed } = this.#tail;
    if (pushed > 0) changes.addNew(list.rowsFrom(list.length - pushed, pushed));
  }

  #close(end: End): void {
    if (end.popped === 0) return;
    this.#ranges.push(rangeRow(Math.min(end.from, end.to), Math.max(end.from, end.to)));
    this.#deleted += end.popped;
    end.popped = 0;
  }
}
