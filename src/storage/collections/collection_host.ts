import type { AsideKind } from "../beside_keys/change_recorder.ts";
import type { Collection } from "./collection.ts";
import type { ElementTables } from "./element_tables.ts";
import type { WorkMeter } from "../keys/work_meter.ts";

/** The effect of changed elements on memory and disk. */
export interface CollectionChange {
  /** The additional memory, the bytes to write, and the number of rows to write. */
  heldBytes: number;
  writtenBytes: number;
  rows: number;
  kind: "set" | AsideKind;
  /** The number of changes that this one stands for. The key's version increases by it. */
  count: number;
}

/** The owner of the keys whose values are collections. */
export interface CollectionHost {
  readonly elements: ElementTables;
  /** Counts the steps of work that may visit all elements. */
  readonly work: WorkMeter;
  /** The number of the entry that is being applied. 0 while the data have version 1. */
  readonly entry: number;
  /** Collections with more elements than this may be copied in SQL. */
  readonly copiedAbove: number;
  /** The memory for keys and values, in bytes. */
  readonly cacheBytes: number;
  /** Whether small collections go into the rows of their keys: since version 3 of the data. */
  readonly isPacking: boolean;
  /** Called when elements of a collection changed. Creates, updates or deletes its key. */
  changed(collection: Collection, change: CollectionChange): void;
}
