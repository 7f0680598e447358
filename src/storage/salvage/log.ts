import { dirname } from "node:path";
import type { Entry } from "../../raft/types.ts";
import { SYSTEM_DISK } from "../disk.ts";
import { LOG_PAGE_BYTES } from "../log/database.ts";
import { LOG_APPLICATION_ID, LOG_SCHEMA, LogMeta } from "../log/meta.ts";
import { databasePath, DATABASES_MAX } from "../log/rotation.ts";
import { type LogRow, LogRows } from "../log/rows.ts";
import type { SqlDatabase, SqliteDriver } from "../sqlite/types.ts";
import { acceptAllFrames, findWalDamage } from "../sqlite/wal_damage.ts";
import { checkStructure } from "../sqlite/structure.ts";
import { readLogWitness } from "../log/witness.ts";
import { unlessDamaged } from "../sqlite/errors.ts";
import { openReadOnly, readPragma } from "../sqlite/open.ts";
import { writeFirstPage } from "./schema.ts";

/**
 * Reads what is left of a damaged Raft log, for `balsa salvage`. A node refuses such a log; this
 * class opens each of its databases (see ../log/rotation.ts) as far as it can. It overwrites
 * damaged headers and WAL checksums so that SQLite accepts the files, so give it a copy.
 *
 * Invariants:
 * - Entries come only from rows whose own checksum is valid.
 * - They have consecutive indexes, and their terms never decrease. Nothing after a gap is returned.
 *
 * `lastIndex` and `mayMissEnd` let the caller report what was lost.
 */
export class SalvagedLog {
  /** The highest index known to have existed, from a row or from the sync record. */
  readonly lastIndex: number = 0;
  /** Whether damage may hide entries after `lastIndex`. */
  readonly mayMissEnd: boolean = false;
  readonly #databases: SqlDatabase[] = [];
  readonly #rows: readonly LogRows[];

  /** `incarnation` is that of the node's last start, or 0 if it is unknown. */
  constructor(driver: SqliteDriver, logPath: string, incarnation: number) {
    this.lastIndex = readLogWitness(SYSTEM_DISK, dirname(logPath))?.lastIndex ?? 0;
    for (let number = 0; number < DATABASES_MAX; number++) {
      const path = databasePath(logPath, number);
      if (!SYSTEM_DISK.size(path)) continue;
      if (findWalDamage(SYSTEM_DISK, path) !== undefined) {
        // SQLite would drop all frames after the damaged one, although their rows may be intact.
        acceptAllFrames(path);
        this.mayMissEnd = true;
      }
      const sql = openIfValid(driver, path) ?? openWithNewFirstPage(driver, path);
      if (sql !== undefined) this.#databases.push(sql);
      const lastRows = sql &&
        unlessDamaged(() => sql.prepare("SELECT last FROM log ORDER BY first DESC LIMIT 1").all());
      this.lastIndex = Math.max(this.lastIndex, Number(lastRows?.[0]?.last) || 0);
      this.mayMissEnd ||= lastRows === undefined || !hasIntactStructure(sql!);
    }
    const [format] = this.#databases.flatMap((sql) =>
      unlessDamaged(() => new LogMeta(sql).format) ?? []
    );
    // A missing database may have had the newest entries.
    this.mayMissEnd ||= !SYSTEM_DISK.size(logPath) ||
      this.#databases.length < (format?.databases ?? 1);
    // If no database records the last start, these files are older than the node's state.
    this.mayMissEnd ||= !this.#databases.some((sql) =>
      (unlessDamaged(() => new LogMeta(sql).read("identity"))?.incarnation ?? 0) >= incarnation
    );
    this.#rows = this.#databases.flatMap((sql) =>
      (format && unlessDamaged(() => new LogRows(sql, format.salt))) ?? []
    );
  }

  /** The entries after a position, up to the first that is missing. */
  *entriesAfter({ index, term }: Pick<Entry, "index" | "term">): Generator<Entry> {
    // The record of which database has which entries may be damaged, so all are searched.
    const currentRows: (LogRow | undefined)[] = [];
    const lastIndexes = this.#rows.map((rows) =>
      unlessDamaged(() => rows.atOrBefore(Number.MAX_SAFE_INTEGER)?.last ?? 0) ?? Infinity
    );
    for (index++;; index++) {
      let found: Entry | undefined;
      for (const [at, rows] of this.#rows.entries()) {
        if (index > (currentRows[at]?.last ?? 0) && index <= lastIndexes[at]) {
          currentRows[at] = unlessDamaged(() => rows.atOrBefore(index));
        }
        const entry = currentRows[at]?.entries[index - currentRows[at].first];
        // A sealed database keeps entries that a later leader has replaced: the highest term wins.
        if (entry === undefined || entry.term < term) continue;
        found = entry;
        term = entry.term;
      }
      if (found === undefined) return;
      yield found;
    }
  }

  close(): void {
    for (const sql of this.#databases) sql.close();
  }
}

function hasIntactStructure(sql: SqlDatabase): boolean {
  return unlessDamaged(() => {
    checkStructure(sql, "quick_check");
    return true;
  }) ?? false;
}

/** Undefined if the header or the schema is damaged. */
function openIfValid(driver: SqliteDriver, path: string): SqlDatabase | undefined {
  const sql = unlessDamaged(() => openReadOnly(driver, path));
  const isValid = sql && unlessDamaged(() => {
    sql.prepare("SELECT * FROM log, meta");
    return readPragma(sql, "application_id") === LOG_APPLICATION_ID;
  });
  if (isValid) return sql;
  sql?.close();
  return undefined;
}

/**
 * Rebuilds a damaged first page, which has SQLite's header and schema, and opens the database. That
 * is possible because the roots of the two tables are always pages 2 and 3.
 */
function openWithNewFirstPage(driver: SqliteDriver, path: string): SqlDatabase | undefined {
  const [log, meta] = LOG_SCHEMA.split(";").map((sql) => sql.trim());
  writeFirstPage(path, {
    pageBytes: LOG_PAGE_BYTES,
    applicationId: LOG_APPLICATION_ID,
    userVersion: 0,
    tables: [{ name: "log", root: 2, sql: log }, { name: "meta", root: 3, sql: meta }],
  });
  return openIfValid(driver, path);
}
