import { toBuffer } from "../../base/bytes.ts";
import type { ElementRow } from "../collections/element_tables.ts";
import type { SqlRow } from "../sqlite/types.ts";
import { Block, compareKeys, encodeBlocks } from "./block.ts";
import type { BlockTable } from "./block_table.ts";

/**
 * Neighbours are joined while both are smaller than this. So a few pushes to each of many
 * lists make a flush write little more than these elements.
 */
const SMALL_BYTES = 1024;
const SMALL_LENGTH = 64;
/** How full the parts of a block get that has overflowed: more elements may follow. */
const SPLIT_SHARE = 2 / 3;

/** What is known of a stored block without its values. */
interface Head extends Pick<Block, "length" | "bytes"> {
  readonly rowid: number;
  readonly first: ElementRow;
  readonly last: ElementRow;
}

/** Changes the blocks of one table. It reads them, so it runs where the transaction is. */
export class BlockWriter {
  readonly #table: BlockTable;

  constructor(table: BlockTable) {
    this.#table = table;
  }

  /** Adds or replaces the elements of a block from `encodeBlocks`. Yields between blocks. */
  *put(owner: number, columns: ElementRow): Generator<void> {
    const { width } = this.#table;
    const block = new Block(columns, width);
    const first = block.keyAt(0);
    const next = this.#near(">=", owner, first);
    if (next !== undefined && compareKeys(next.first, block.keyAt(block.length - 1), width) <= 0) {
      return yield* this.merge(owner, block.rows());
    }
    const neighbours = isSmall(block) ? [this.#near("<", owner, first), next] : [];
    const small = neighbours.find((head) => head !== undefined && isSmall(head));
    if (small === undefined) this.#insert(owner, columns);
    else this.#store(owner, merged(this.#take(small), block.rows(), width));
  }

  /** Sets sorted rows, and deletes those that have only a key. Yields between blocks. */
  *merge(owner: number, changes: readonly ElementRow[]): Generator<void> {
    const { width } = this.#table;
    for (let from = 0; from < changes.length;) {
      const head = this.#near(">=", owner, changes[from].slice(0, width));
      let to = from + 1;
      while (to < changes.length && (!head || compareKeys(changes[to], head.last, width) <= 0)) {
        to++;
      }
      const isTouched = head !== undefined && compareKeys(changes[to - 1], head.first, width) >= 0;
      let stored: ElementRow[] = [];
      // The only element of a block may be long, and nothing of it stays.
      if (isTouched && head.length === 1) this.#delete(head);
      else if (isTouched) stored = this.#take(head);
      this.#store(owner, merged(stored, changes.slice(from, to), width));
      from = to;
      yield;
    }
  }

  /** Deletes the elements from one key to another, inclusive. */
  removeRange(owner: number, from: ElementRow, to: ElementRow): void {
    const { width } = this.#table;
    this.#table.statement(
      "delete range",
      ({ name, first, last, key }) =>
        `DELETE FROM ${name} WHERE owner = ? AND (${last}) >= ${key} AND (${last}) <= ${key} ` +
        `AND (${first}) >= ${key}`,
    ).run(owner, ...from, ...to, ...from);
    const stays = (row: ElementRow) =>
      compareKeys(row, from, width) < 0 || compareKeys(row, to, width) > 0;
    for (const key of [from, to]) {
      const head = this.#near(">=", owner, key);
      if (head === undefined || compareKeys(head.first, to, width) > 0) return;
      this.#store(owner, this.#take(head).filter(stays));
    }
  }

  /** The nearest block whose last key compares so with this one. */
  #near(comparison: "<" | ">=", owner: number, key: ElementRow): Head | undefined {
    const row = this.#table.statement(
      comparison,
      (table) =>
        `SELECT rowid, length, bytes, ${table.first}, ${table.last} ` +
        `${table.nearest(comparison)} LIMIT 1`,
    ).get(owner, ...key);
    if (row === undefined) return undefined;
    const [rowid, length, bytes, ...keys] = Object.values(row);
    const first = keys.splice(0, this.#table.width);
    const size = { length: Number(length), bytes: Number(bytes) };
    return { rowid: Number(rowid), first, last: keys, ...size };
  }

  /** Deletes a block, and returns its rows. */
  #take(head: Head): ElementRow[] {
    const row = this.#table.statement(
      "read",
      ({ name, first, last }) =>
        `SELECT ${last}, ${first}, length, bytes, keys, ends, data FROM ${name} WHERE rowid = ?`,
    ).get(head.rowid) as SqlRow;
    this.#delete(head);
    return new Block(Object.values(row), this.#table.width).rows();
  }

  #delete({ rowid }: Head): void {
    this.#table.statement("delete", ({ name }) => `DELETE FROM ${name} WHERE rowid = ?`).run(rowid);
  }

  #store(owner: number, rows: readonly ElementRow[]): void {
    const { width } = this.#table;
    const [first] = encodeBlocks(rows, width);
    const fits = first !== undefined && new Block(first, width).length === rows.length;
    for (const columns of fits ? [first] : encodeBlocks(rows, width, SPLIT_SHARE)) {
      this.#insert(owner, columns);
    }
  }

  #insert(owner: number, columns: ElementRow): void {
    const data = columns[columns.length - 1];
    this.#table.statement(
      "insert",
      ({ name }) => `INSERT INTO ${name} VALUES (?${", ?".repeat(columns.length)})`,
      // Not all drivers can bind a BLOB without bytes.
    ).run(owner, ...columns.slice(0, -1), typeof data === "string" && data ? toBuffer(data) : data);
  }
}

function isSmall({ length, bytes }: Pick<Block, "length" | "bytes">): boolean {
  return bytes < SMALL_BYTES && length < SMALL_LENGTH;
}

/** The sorted rows after sorted changes. */
function merged(
  rows: readonly ElementRow[],
  changes: readonly ElementRow[],
  width: number,
): ElementRow[] {
  const result: ElementRow[] = [];
  let at = 0;
  for (const change of changes) {
    while (at < rows.length && compareKeys(rows[at], change, width) < 0) result.push(rows[at++]);
    if (at < rows.length && compareKeys(rows[at], change, width) === 0) at++;
    if (change.length > width) result.push(change);
  }
  return result.concat(rows.slice(at));
}
