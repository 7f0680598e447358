import type { Bytes } from "../../base/bytes.ts";
import { ENTRY_UNITS, FIRST_SUBCLASS_SECTION, PagedSketch } from "./sketch.ts";

/** The section of the items by heap position. The tag is the item's count. */
const BY_POSITION = FIRST_SUBCLASS_SECTION;
/** The section of the items by name. The tag is the item's heap position. */
const BY_ITEM = FIRST_SUBCLASS_SECTION + 1;

export interface RankedItem {
  readonly item: Bytes;
  readonly count: number;
}

/** A sketch with a heap of items, of which a command reads only the positions that it needs. */
export class PagedTopK extends PagedSketch {
  get type(): "TopK-TYPE" {
    return "TopK-TYPE";
  }

  itemAt(position: number): RankedItem | undefined {
    this.work.spend(ENTRY_UNITS);
    if (!this.seek(BY_POSITION, position, "")) return undefined;
    const { leaf, index } = this.cursor;
    return { item: leaf.value(index), count: leaf.tag(index) };
  }

  positionOf(item: Bytes): number | undefined {
    this.work.spend(ENTRY_UNITS);
    return this.seek(BY_ITEM, 0, item) ? this.cursor.leaf.tag(this.cursor.index) : undefined;
  }

  /**
   * Overwrites a position. The caller must `place` its former item elsewhere, or `removeItem` it.
   */
  place(position: number, ranked: RankedItem | undefined): void {
    if (ranked === undefined) return void this.delete(BY_POSITION, position, "");
    this.work.spend(ENTRY_UNITS);
    this.work.memory.keepValue(`${this.edit().owner}@${position}`, 2 * ranked.item.length);
    this.put(BY_POSITION, position, "", ranked.count, ranked.item);
    this.put(BY_ITEM, 0, ranked.item, position, "");
  }

  removeItem(item: Bytes): void {
    this.delete(BY_ITEM, 0, item);
  }

  /** The items with their positions, in the order of the heap. */
  *items(): Generator<readonly [position: number, ranked: RankedItem]> {
    for (const walk = this.walkFrom(BY_POSITION); walk.next();) {
      this.work.spend();
      yield [walk.key, { item: walk.value, count: walk.tag }];
    }
  }
}
