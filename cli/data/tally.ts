import { maxOf } from "../../src/base/arrays.ts";
import type { Bytes } from "../../src/base/bytes.ts";
import { quoteBytes } from "../client/format_reply.ts";

/** This many omissions of each kind are reported individually. */
const REPORTED_MAX = 10;

/** Why something in the file did not get into the server. */
export type Omission = "exists" | "refused" | "module";

const OMISSION_TEXTS: Readonly<Record<Omission, string>> = {
  exists: "exist already",
  refused: "refused",
  module: "of types that Balsa does not have",
};

/** Counts what is imported and what is left out. */
export class Tally {
  readonly #importedByType = new Map<string, number>();
  readonly #omittedCounts = new Map<Omission, number>();
  readonly #report: (line: string) => void;
  readonly #replaceFlag: string;
  /** Keys whose time to live had ended. */
  expired = 0;
  keys = 0;

  /** `report` receives a line for each of the first omissions. `replaceFlag` overwrites keys. */
  constructor(report: (line: string) => void, replaceFlag = "--replace") {
    this.#report = report;
    this.#replaceFlag = replaceFlag;
  }

  /** `type` is that of a key, or `function library`. */
  add(type: string, count = 1): void {
    this.#importedByType.set(type, (this.#importedByType.get(type) ?? 0) + count);
    if (type !== LIBRARY_TYPE) this.keys += count;
  }

  omit(why: Omission, what: string, reason: string): void {
    const count = (this.#omittedCounts.get(why) ?? 0) + 1;
    this.#omittedCounts.set(why, count);
    if (count <= REPORTED_MAX) this.#report(`${what}: ${reason}`);
    if (count === REPORTED_MAX + 1) this.#report("… (the others are only counted)");
  }

  /** Whether only expired keys were left out. */
  get isComplete(): boolean {
    return this.#omittedCounts.size === 0;
  }

  omittedCount(why: Omission): number {
    return this.#omittedCounts.get(why) ?? 0;
  }

  /** What was imported by type, and what was not. */
  lines(): string[] {
    const imported = [...this.#importedByType].sort(([a], [b]) => a < b ? -1 : 1);
    const rows = imported.map(([type, count]) => [String(count), type]);
    if (this.expired > 0) rows.push([String(this.expired), "left out: expired meanwhile"]);
    for (const [why, count] of this.#omittedCounts) {
      const remedy = why === "exists" ? ` (${this.#replaceFlag} overwrites them)` : "";
      rows.push([String(count), `left out: ${OMISSION_TEXTS[why]}${remedy}`]);
    }
    const width = maxOf(rows.map(([count]) => count.length), 0);
    return rows.map(([count, what]) => `  ${count.padStart(width)}  ${what}`);
  }
}

/** The type under which libraries of functions are counted. */
export const LIBRARY_TYPE = "function library";

/** `1 key`, `2 keys`. */
export function keyCount(count: number): string {
  return `${count} ${count === 1 ? "key" : "keys"}`;
}

/** `key "a" of database 3`. */
export function keyName(key: Bytes, db: number): string {
  return `key ${quoteBytes(key)}${db === 0 ? "" : ` of database ${db}`}`;
}

/** `1 tenant`, `2 tenants`. */
export function tenantCount(count: number): string {
  return `${count} ${count === 1 ? "tenant" : "tenants"}`;
}
