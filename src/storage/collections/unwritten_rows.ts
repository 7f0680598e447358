import type { CopiedRows } from "./copied_rows.ts";
import { type ChangedRows, ElementChanges, type IdOf, type Slots } from "./element_changes.ts";
import type { ElementRow } from "./element_tables.ts";
import type { WorkMeter } from "../keys/work_meter.ts";
import type { LongValue } from "../strings/long_value.ts";

/** The first rows of one table, which are deleted. */
export interface TrimmedRows {
  readonly table: number;
  /** The key of the last deleted row. */
  readonly upTo: ElementRow;
  /** The largest possible number of deleted rows. */
  readonly rows: number;
}

/** The changes of a collection since the last freeze. */
export interface CollectionChanges {
  /** Rows to copy from another collection before anything else is written. */
  readonly copied: CopiedRows | undefined;
  /** The value of a long string, whose parts replace all rows before the changes are written. */
  readonly whole?: LongValue;
  /** The changes of each table of the type. Empty when there are none. */
  readonly changes: readonly ElementChanges[];
  /** Rows to delete before the changes are written. */
  readonly cleared: TrimmedRows | undefined;
  /** Rows to delete along with writing the changes. */
  readonly trimmed: TrimmedRows | undefined;
}

export const NO_CHANGES: CollectionChanges = {
  copied: undefined,
  changes: [],
  cleared: undefined,
  trimmed: undefined,
};

/** What the tables of elements lack of one collection, or may still lack. */
export class UnwrittenRows {
  /** The changes of each table. Undefined when nothing changed. */
  changes: ElementChanges[] | undefined;
  /** The changes that the current flush writes. */
  frozen: readonly ElementChanges[] | undefined;
  /** Set while SQL may not have this owner's rows yet, because they are copied from another one. */
  copied: CopiedRows | undefined;
  #cleared: TrimmedRows | undefined;
  #trimmed: TrimmedRows | undefined;
  readonly #slots: readonly Slots[];
  readonly #work: WorkMeter;
  readonly #idOf: IdOf | undefined;

  /** `tables`: how many the type has. */
  constructor(tables: number, work: WorkMeter, idOf?: IdOf) {
    this.#slots = Array.from({ length: tables }, () => ({ nextSlot: 0 }));
    this.#work = work;
    this.#idOf = idOf;
  }

  get isEmpty(): boolean {
    return (this.changes ?? this.frozen ?? this.#cleared ?? this.#trimmed ?? this.copied) ===
      undefined;
  }

  /** The changes of a table since the last freeze. */
  of(table: number): ElementChanges {
    this.changes ??= this.#slots.map((slots) => this.#make(slots));
    return this.changes[table];
  }

  /** The changes of one table, the newest first. */
  overlays(table: number): readonly (ChangedRows | undefined)[] {
    return [this.changes?.[table], this.frozen?.[table]];
  }

  /** Takes the changes of one table from another collection, the oldest first. */
  addFrom(source: UnwrittenRows, table: number): void {
    for (const changes of [source.frozen, source.changes]) {
      if (changes !== undefined) this.of(table).addAll(changes[table]);
    }
  }

  /** Returns the changes for a flush. They stay as `frozen`. */
  take(): CollectionChanges {
    const { changes, frozen } = this;
    const copied = this.copied?.isTaken === false ? this.copied : undefined;
    if (copied !== undefined) copied.isTaken = true;
    const [cleared, trimmed] = [this.#cleared, this.#trimmed];
    // After a failed flush, SQL does not have the changes taken earlier.
    this.frozen = frozen === undefined || changes === undefined
      ? changes ?? frozen
      : changes.map((newer, table) => this.#make().addAll(frozen[table]).addAll(newer));
    this.changes = this.#cleared = this.#trimmed = undefined;
    return { changes: changes ?? [], copied, cleared, trimmed };
  }

  /** See Collection.noteTrimmed. Returns whether these are the first trimmed rows. */
  trim(table: number, upTo: ElementRow, rows: number): boolean {
    const before = this.#trimmed;
    this.#trimmed = { table, upTo, rows: rows + (before?.rows ?? 0) };
    return before === undefined;
  }

  /** See Collection.noteCleared. */
  clear(table: number, upTo: ElementRow): void {
    const changed = this.changes?.[table];
    const rows = (changed?.size ?? 0) + (this.#trimmed?.rows ?? 0) + (this.#cleared?.rows ?? 0);
    changed?.clear();
    this.#trimmed = undefined;
    if (rows > 0) this.#cleared = { table, upTo, rows };
  }

  /** Forgets everything but the slots that were given out. */
  reset(): void {
    this.changes =
      this.frozen =
      this.#cleared =
      this.#trimmed =
      this.copied =
        undefined;
  }

  #make(slots?: Slots): ElementChanges {
    return new ElementChanges(this.#work, this.#idOf, slots);
  }
}
