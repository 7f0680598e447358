import { Buffer } from "node:buffer";
import { CheckedTable, tablesIn } from "../checksums/checked_table.ts";
import { SYSTEM_DISK } from "../disk.ts";
import { withFile } from "../files.ts";
import { openReadOnly, readPragma } from "../sqlite/open.ts";
import { unlessDamaged } from "../sqlite/errors.ts";
import type { SqlDatabase, SqliteDriver } from "../sqlite/types.ts";

// The first page of a database has its header and schema: https://www.sqlite.org/fileformat.html

export interface FirstPage {
  readonly pageBytes: number;
  readonly applicationId: number;
  readonly userVersion: number;
  readonly tables: readonly StoredTable[];
}

interface StoredTable {
  readonly name: string;
  /** The number of its root page, below 128. */
  readonly root: number;
  readonly sql: string;
}

const HEADER_BYTES = 100;
const TABLE_LEAF = 13;
/** The first byte of each kind of B-tree page: interior and leaf, of an index and a table. */
const TREE_PAGES: readonly number[] = [2, 5, 10, TABLE_LEAF];
/** SQLite keeps the roots of state.db's tables among its first pages. */
const ROOT_MAX = 64;

/**
 * Gives a copy of state.db a new first page, with the tables of the intact database `model`. Each
 * table is found by the checksums of its rows. Returns false if one of their roots is damaged too.
 */
export function rebuildSchema(driver: SqliteDriver, path: string, model: SqlDatabase): boolean {
  const page = {
    pageBytes: Number(readPragma(model, "page_size")),
    applicationId: Number(readPragma(model, "application_id")),
    userVersion: Number(readPragma(model, "user_version")),
  };
  /** Runs `use` on the file as if it had only these tables. Undefined if that finds damage. */
  const withTables = <T>(
    tables: readonly StoredTable[],
    use: (sql: SqlDatabase) => T,
  ): T | undefined => {
    writeFirstPage(path, { ...page, tables });
    const sql = unlessDamaged(() => openReadOnly(driver, path));
    try {
      return sql && unlessDamaged(() => use(sql));
    } finally {
      sql?.close();
    }
  };
  const foundTables: StoredTable[] = [];
  const emptyTableDefinitions = [definitionOf(model, "backfill")];
  for (const name of tablesIn(model)) {
    const definition = definitionOf(model, name);
    // Try each page as the table's root, until rows with the table's checksums are found.
    const candidates = range(2, ROOT_MAX).map((root) => ({ name, root, sql: definition }));
    const table = candidates.find((candidate) =>
      withTables([candidate], (sql) => {
        const rows = new CheckedTable(sql, name);
        return sql.prepare(`SELECT ${rows.columns} FROM ${name} LIMIT 4`).all()
          .some((row) => row.checksum === rows.checksumOf(rows.valuesOf(row)));
      })
    );
    if (table === undefined) emptyTableDefinitions.push(definition);
    else foundTables.push(table);
  }
  const lastRoot = Number(model.prepare("SELECT max(rootpage) AS n FROM sqlite_schema").get()?.n);
  // The roots follow the first page and the pointer map, which is page 2.
  const areRootsIntact = range(3, lastRoot).every((root) => isTreePage(path, root, page.pageBytes));
  writeFirstPage(path, { ...page, tables: foundTables });
  unlessDamaged(() => {
    const sql = driver.open(path, { synchronous: "normal" });
    try {
      for (const definition of emptyTableDefinitions) sql.exec(definition);
    } finally {
      sql.close();
    }
  });
  return areRootsIntact;
}

/** Replaces the first page of a closed database. It has no indexes and no free pages afterwards. */
export function writeFirstPage(path: string, { pageBytes, tables, ...ids }: FirstPage): void {
  const page = Buffer.alloc(pageBytes);
  page.write("SQLite format 3");
  page.writeUInt16BE(pageBytes, 16); // The page size.
  // WAL mode, no reserved bytes, and the fixed payload fractions.
  page.set([2, 2, 0, 64, 32, 32], 18);
  page.writeUInt32BE(4, 44); // The schema format.
  page.writeUInt32BE(1, 56); // UTF-8.
  page.writeUInt32BE(ids.userVersion, 60);
  page.writeUInt32BE(ids.applicationId, 68);
  // The cells fill the page from its end.
  let start = pageBytes;
  for (const [at, { name, root, sql }] of tables.entries()) {
    // A row of sqlite_schema has the columns type, name, tbl_name, rootpage and sql. Its record
    // lists their serial types: 13 + 2n for a text of n bytes, and 1 for an integer of one byte.
    const textType = (value: string): number[] => varint(13 + 2 * value.length);
    const types = [textType("table"), textType(name), textType(name), [1], textType(sql)].flat();
    const values = Buffer.from(`table${name}${name}${String.fromCharCode(root)}${sql}`);
    const typesBytes = 1 + types.length;
    const rowId = at + 1;
    const head = [varint(typesBytes + values.length), rowId, typesBytes, types].flat();
    start -= head.length + values.length;
    page.set(head, start);
    page.set(values, start + head.length);
    page.writeUInt16BE(start, HEADER_BYTES + 8 + 2 * at); // The pointer to the cell.
  }
  page[HEADER_BYTES] = TABLE_LEAF;
  page.writeUInt16BE(tables.length, HEADER_BYTES + 3); // The number of cells.
  page.writeUInt16BE(start, HEADER_BYTES + 5); // The start of the cells.
  withFile(SYSTEM_DISK, path, "r+", (fd) => SYSTEM_DISK.write(fd, page, 0, pageBytes, 0));
}

/** The statement that creates a table, without the constraints that need an index. */
function definitionOf(model: SqlDatabase, table: string): string {
  const columns = model.prepare(`PRAGMA table_info(${table})`).all();
  const hasOneKey = columns.filter(({ pk }) => pk !== 0).length === 1;
  const texts = columns.map(({ name, type, pk, dflt_value: defaultValue }) => {
    const key = hasOneKey && pk === 1 && type === "INTEGER" ? " PRIMARY KEY" : "";
    return `${name} ${type}${key}${defaultValue === null ? "" : ` DEFAULT ${defaultValue}`}`;
  });
  return `CREATE TABLE ${table}(${texts.join()})`;
}

function isTreePage(path: string, number: number, pageBytes: number): boolean {
  const first = new Uint8Array(1);
  const position = (number - 1) * pageBytes;
  withFile(SYSTEM_DISK, path, "r", (fd) => SYSTEM_DISK.read(fd, first, 0, 1, position));
  return TREE_PAGES.includes(first[0]);
}

/** For values below 2^14. */
function varint(value: number): number[] {
  return value < 0x80 ? [value] : [0x80 | value >> 7, value & 0x7f];
}

function range(first: number, last: number): number[] {
  return Array.from({ length: last - first + 1 }, (_, at) => first + at);
}
