import { Buffer } from "node:buffer";
import type { Prng } from "../../base/prng.ts";
import { CheckedTable, tablesIn } from "../../storage/checksums/checked_table.ts";
import type { SqlDatabase, SqlRow, SqlValue } from "../../storage/sqlite/types.ts";
import type { MemoryMachine } from "./machine.ts";

const FAULTS = ["changed bit", "zeroed block", "misdirected write", "lost write"] as const;
type Fault = typeof FAULTS[number];

/**
 * The columns that locate a row. An UPDATE of these would also move index entries, unlike damage.
 */
const LOCATING_COLUMNS: ReadonlySet<string> = new Set([
  "id",
  "db",
  "slot",
  "key",
  "name",
  "owner",
  "due_at_ms",
  "position",
  "node",
  "start",
  "first",
  "log_index",
]);

/** Damages a row of state.db so that the node can detect it. Returns what was done, if anything. */
export function damageState({ state }: MemoryMachine, random: Prng): string | undefined {
  if (state === undefined) return undefined;
  const table = random.pick(random.next() < 0.7 ? ["keys", "page"] : tablesIn(state));
  // A node can detect a lost write by itself only for a new page. See `loseWrite` for the others.
  const fault = random.pick(FAULTS.filter((each) => each !== "lost write" || table === "page"));
  const rows = state.prepare(`SELECT rowid AS row_id FROM ${table}`).all();
  const ids = rows.map(({ row_id }) => row_id);
  const isDamaged = damageRow(state, { table, by: "rowid", ids }, fault, random);
  return isDamaged ? `${fault} in state.db` : undefined;
}

/** Damages a row of the log or of its meta table. */
export function damageLog({ logsInUse }: MemoryMachine, random: Prng): string | undefined {
  if (logsInUse.length === 0) return undefined;
  const { raw } = random.pick(logsInUse);
  const fault = random.pick(FAULTS);
  const [table, by] = fault !== "lost write" && random.next() < 0.3
    ? ["meta", "key"]
    : ["log", "first"];
  const ids = raw.prepare(`SELECT ${by} AS id FROM ${table} ORDER BY 1`).all().map(({ id }) => id);
  // Spare the last row, which the sync record may not cover after a power loss.
  if (fault === "lost write") ids.pop();
  return damageRow(raw, { table, by, ids }, fault, random) ? `${fault} in the log` : undefined;
}

/** Changes a bit in one of the small files of the data directory. */
export function damageRecord({ disk }: MemoryMachine, random: Prng): string | undefined {
  const files = [...disk.names].filter(([path]) => /\/(members|verify|founding)\.json$/.test(path));
  if (files.length === 0) return undefined;
  const [, inode] = random.pick(files);
  inode.bytes = new Uint8Array(withBitChanged(inode.bytes, random) as Uint8Array);
  inode.durable = inode.bytes.slice();
  return "changed bit in a small file";
}

/**
 * Simulates a lost write: replaces a string's value, with a valid checksum. Returns false if there
 * is no suitable key.
 */
export function loseWrite({ state }: MemoryMachine, random: Prng): boolean {
  const keys = new CheckedTable(state!, "keys");
  const rows = keys.select(
    "WHERE owner IS NULL AND due_at_ms IS NULL AND slot IN (SELECT slot FROM database)",
  );
  if (rows.length > 0) keys.put(...keys.valuesOf({ ...random.pick(rows), value: "stale" }));
  return rows.length > 0;
}

/** Damages one of the rows whose column `by` has one of `ids`. Returns false if there is none. */
function damageRow(
  sql: SqlDatabase,
  { table, by, ids }: { table: string; by: string; ids: readonly SqlValue[] },
  fault: Fault,
  random: Prng,
): boolean {
  if (ids.length === 0) return false;
  const id = random.pick(ids);
  const where = `WHERE ${by} = ?`;
  if (fault === "lost write") return sql.prepare(`DELETE FROM ${table} ${where}`).run(id) > 0;
  const read = sql.prepare(`SELECT * FROM ${table} ${where}`);
  const [row, other] = [read.get(id), read.get(random.pick(ids))] as SqlRow[];
  const columns = Object.keys(row).filter((name) => !LOCATING_COLUMNS.has(name));
  const update = (name: string, value: SqlValue) =>
    sql.prepare(`UPDATE ${table} SET ${name} = ? ${where}`).run(value, id);
  if (fault === "changed bit") {
    const name = pickBySize(row, columns, random);
    update(name, withBitChanged(row[name], random));
  } else {
    for (const name of columns) {
      update(name, fault === "zeroed block" ? zeroed(row[name]) : other[name]);
    }
  }
  return true;
}

function withBitChanged(value: SqlValue, random: Prng): SqlValue {
  const share = random.next();
  const bit = 1 << random.below(5);
  if (typeof value !== "string" && !(value instanceof Uint8Array)) return Number(value) + bit;
  const bytes = Buffer.from(value);
  bytes[Math.floor(share * bytes.length)] ^= bit;
  return typeof value === "string" ? bytes.toString() : bytes;
}

function zeroed(value: SqlValue): SqlValue {
  if (value instanceof Uint8Array) return new Uint8Array(value.length);
  return typeof value === "string" ? "" : value && 0;
}

/** Picks a column at random, weighted by its size. */
function pickBySize(row: SqlRow, columns: readonly string[], random: Prng): string {
  const sizes = columns.map((name) => {
    const value = row[name];
    return 1 + (typeof value === "string" || value instanceof Uint8Array ? value.length : 4);
  });
  let at = random.below(sizes.reduce((sum, size) => sum + size));
  return columns[sizes.findIndex((size) => (at -= size) < 0)];
}
