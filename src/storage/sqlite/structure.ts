import { type SqlDatabase, SqliteError } from "./types.ts";

/**
 * Throws SqliteError if the trees of a database are damaged. `integrity_check` also compares the
 * indexes with the rows. Both read the whole file in one step.
 */
export function checkStructure(sql: SqlDatabase, pragma: "quick_check" | "integrity_check"): void {
  const result = sql.prepare(`PRAGMA ${pragma}(1)`).all()[0][pragma];
  if (result === "ok") return;
  const detail = String(result).replace(/^\*.*\n/, "").replaceAll("\n", " ");
  throw new SqliteError(`${sql.path} is damaged: ${detail}`, "SQLITE_CORRUPT");
}
