import type { SqlValue } from "../sqlite/types.ts";
import { ROWS_PER_GROUP, type Write } from "./element_writes.ts";

/** A row with a longer value gains nothing in a group, which would keep it in memory. */
const GROUPED_BYTES_MAX = 4096;

/**
 * Runs statements in their order. Consecutive rows of one statement are written together where it
 * can do that: sorted elements take little more than half the time so.
 */
export class GroupedWrites {
  #write: Write | undefined;
  #rows: (readonly SqlValue[])[] = [];

  /** Runs a statement, or keeps it until its group is full or `run` is called. */
  add(write: Write, params: readonly SqlValue[]): void {
    if (write !== this.#write) this.run();
    this.#write = write;
    this.#rows.push(params);
    if (write.runGroup === undefined || params.some(isLong)) this.run();
    else if (this.#rows.length === ROWS_PER_GROUP) write.runGroup(this.#take());
  }

  /** Runs what was kept. */
  run(): void {
    if (this.#rows.length === 0) return;
    for (const params of this.#take()) this.#write!.run(...params);
  }

  clear(): void {
    this.#rows = [];
  }

  #take(): (readonly SqlValue[])[] {
    const rows = this.#rows;
    this.clear();
    return rows;
  }
}

function isLong(value: SqlValue): boolean {
  return value instanceof Uint8Array && value.length > GROUPED_BYTES_MAX;
}
