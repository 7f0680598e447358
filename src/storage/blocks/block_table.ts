import type { ElementTable, ElementTableName } from "../collections/element_tables.ts";
import type { SqlDatabase, SqlStatement } from "../sqlite/types.ts";

/** The tables of elements whose rows may be in blocks, and the tables of these blocks. */
const BLOCK_TABLE_OF = { list: "list_block", stream_entry: "stream_block" } as const;

export type SequenceTableName = keyof typeof BLOCK_TABLE_OF;

/** The first version of the state machine whose data may have blocks. */
export const BLOCKS_VERSION = 4;

export function isSequenceTable(table: string): table is SequenceTableName {
  return table in BLOCK_TABLE_OF;
}

/** The table, and that of its blocks if it has one. */
export function withBlocks(table: ElementTableName): readonly ElementTableName[] {
  return isSequenceTable(table) ? [table, BLOCK_TABLE_OF[table]] : [table];
}

const KEY_NAMES = { list: ["position"], stream_entry: ["ms", "seq"] } as const;

/** The declaration of the table of blocks for a table of elements. */
export function declareBlocks(table: SequenceTableName): ElementTable {
  const declared = (end: string) => KEY_NAMES[table].map((name) => `${end}_${name} INTEGER`);
  const columns = [...declared("first"), "length INTEGER", "bytes INTEGER", "keys", "ends", "data"];
  return { key: declared("last"), columns, hasRowid: true };
}

/** What the statements for one table of blocks are made of. */
export class BlockTable {
  readonly name: ElementTableName;
  /** The number of columns of a key. */
  readonly width: number;
  /** The columns of a block's first and last key, with commas. */
  readonly first: string;
  readonly last: string;
  /** The parameters for a key, in parentheses. */
  readonly key: string;
  /** The length of a block that was read lately. It tells how many blocks a read will need. */
  usualLength = 1;
  readonly #sql: SqlDatabase;
  readonly #statements = new Map<string, SqlStatement>();

  constructor(sql: SqlDatabase, table: SequenceTableName) {
    const names: readonly string[] = KEY_NAMES[table];
    this.#sql = sql;
    this.name = BLOCK_TABLE_OF[table];
    this.width = names.length;
    this.first = names.map((name) => `first_${name}`).join(", ");
    this.last = names.map((name) => `last_${name}`).join(", ");
    this.key = `(${names.map(() => "?").join(", ")})`;
  }

  /** The owner's blocks whose last key compares so with a key, the nearest one first. */
  nearest(comparison: "<" | ">=" | ">"): string {
    const { name, last, key } = this;
    const order = comparison === "<" ? `${last.replace(",", " DESC,")} DESC` : last;
    return `FROM ${name} WHERE owner = ? AND (${last}) ${comparison} ${key} ORDER BY ${order}`;
  }

  /** The statement with this name. It is prepared when it is first needed. */
  statement(name: string, text: (table: BlockTable) => string): SqlStatement {
    let statement = this.#statements.get(name);
    if (statement === undefined) {
      statement = this.#sql.prepare(text(this));
      this.#statements.set(name, statement);
    }
    return statement;
  }
}
