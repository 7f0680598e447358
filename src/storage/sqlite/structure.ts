import { errnoOf } from "../../base/errors.ts";
import type { Disk } from "../disk_interface.ts";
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

/** The write version in the header: https://www.sqlite.org/fileformat.html#the_database_header */
const WRITE_VERSION = { offset: 18, max: 2 } as const;

/**
 * False if the header makes SQLite read the database but refuse all writes. SQLite reports other
 * header damage itself. Call this only while the process has no connection to the file.
 */
export function hasValidHeader(disk: Disk, path: string): boolean {
  if (!disk.size(path)) return true;
  const header = new Uint8Array(WRITE_VERSION.offset + 1);
  const fd = disk.open(path, "r");
  try {
    disk.read(fd, header, 0, header.length, 0);
  } catch (error) {
    if (errnoOf(error) === "EIO") return false;
    throw error;
  } finally {
    disk.close(fd);
  }
  const isSqlite = new TextDecoder().decode(header).startsWith("SQLite format 3");
  return !isSqlite || header[WRITE_VERSION.offset] <= WRITE_VERSION.max;
}
