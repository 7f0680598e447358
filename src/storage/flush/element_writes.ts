import type { SqlDatabase, SqlStatement, SqlValue } from "../sqlite/types.ts";

/** The end of an upsert that changes nothing if the stored row has another place. */
const KEEPS_PLACE = " WHERE n = excluded.n";
const SETS_PLACE = "n = excluded.n, ";

/** A statement from `upsertOf`, with the marks of its values. */
const UPSERT = /^INSERT INTO "\w+" VALUES (\([?, ]+\)) ON CONFLICT DO UPDATE /;

/** Statements that write or delete one element by its name. */
const BY_NAME =
  /^(INSERT INTO|DELETE FROM) "(hash|set|zset)" (VALUES|WHERE owner = \? AND \w+ = \?$)/;

/** The most rows that are sorted together, and their size in bytes. */
const SORTED_ROWS_MAX = 32_768;
const SORTED_BYTES_MAX = 8 * 1024 * 1024;

/**
 * The statement that sets an element's row. An element nearly always keeps its place `n`. Then the
 * index by place needs no change, which halves the time.
 */
export function upsertOf(table: string, all: readonly string[], set: readonly string[]): string {
  const others = set.filter((name) => name !== "n");
  const hasPlace = others.length < set.length;
  const changes = (hasPlace && others.length === 0 ? set : others).map((name) =>
    `${name} = excluded.${name}`
  );
  const insert = `INSERT INTO "${table}" VALUES (${all.map(() => "?").join(", ")})`;
  return `${insert} ON CONFLICT DO UPDATE SET ${changes.join(", ")}` +
    (!hasPlace ? "" : others.length > 0 ? KEEPS_PLACE : " WHERE n <> excluded.n");
}

/** The rows that `runGroup` takes. */
export const ROWS_PER_GROUP = 32;

/** A statement of a flush. */
export interface Write extends Pick<SqlStatement, "run"> {
  /** Does the same as `run` for each row. Only statements from `upsertOf` have it. */
  readonly runGroup?: (rows: readonly (readonly SqlValue[])[]) => void;
}

/** Prepares a statement of a flush. One from `upsertOf` also sets a row that gets another place. */
export function prepareWrite(sql: SqlDatabase, text: string): Write {
  const kept = sql.prepare(text);
  const [, marks] = UPSERT.exec(text) ?? [];
  if (marks === undefined) return kept;
  const moved = !text.endsWith(KEEPS_PLACE)
    ? undefined
    : sql.prepare(text.slice(0, -KEEPS_PLACE.length).replace(" SET ", ` SET ${SETS_PLACE}`));
  const run = (...params: SqlValue[]) => kept.run(...params) || (moved?.run(...params) ?? 0);
  let group: SqlStatement | undefined;
  const runGroup = (rows: readonly (readonly SqlValue[])[]) => {
    group ??= sql.prepare(text.replace(marks, new Array(ROWS_PER_GROUP).fill(marks).join()));
    const params: SqlValue[] = [];
    for (const row of rows) for (let at = 0; at < row.length; at++) params.push(row[at]);
    const isMoved = group.run(...params) < rows.length && moved !== undefined;
    if (isMoved) { for (const row of rows) run(...row); }
  };
  return { run, runGroup };
}

/** Whether ElementWrites may run this statement later. */
export function isElementWrite(text: string): boolean {
  return BY_NAME.test(text);
}

interface ElementWrite {
  readonly statement: Write;
  /** The owner and the name come first. */
  readonly params: readonly SqlValue[];
}

/**
 * Collects changed elements, and writes them in the order in which their table stores them. So each
 * page is changed once, instead of once for each of its rows.
 */
export class ElementWrites {
  #writes: ElementWrite[] = [];
  #bytes = 0;

  /** Adds a write. Returns true when it is time to call `run`. */
  add(statement: Write, params: readonly SqlValue[]): boolean {
    this.#writes.push({ statement, params });
    for (const value of params) {
      if (typeof value === "string" || value instanceof Uint8Array) this.#bytes += value.length;
    }
    return this.#writes.length >= SORTED_ROWS_MAX || this.#bytes >= SORTED_BYTES_MAX;
  }

  /** Has `write` run the writes. Those of the same element keep their order. */
  run(write: (statement: Write, params: readonly SqlValue[]) => void): void {
    if (this.#writes.length === 0) return;
    const writes = this.#writes;
    this.clear();
    for (const { statement, params } of writes.sort(byRow)) write(statement, params);
  }

  clear(): void {
    this.#writes = [];
    this.#bytes = 0;
  }
}

/** By owner and name. SQLite stores BLOBs behind all TEXTs; their own order does not matter. */
function byRow({ params: a }: ElementWrite, { params: b }: ElementWrite): number {
  if (a[0] !== b[0]) return (a[0] as number) - (b[0] as number);
  const [, nameA] = a;
  const [, nameB] = b;
  if (typeof nameA === "string" && typeof nameB === "string") {
    return nameA < nameB ? -1 : nameA > nameB ? 1 : 0;
  }
  return Number(typeof nameA !== "string") - Number(typeof nameB !== "string");
}
