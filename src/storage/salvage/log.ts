import { readFileSync, writeFileSync } from "node:fs";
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
import { readPragma } from "../sqlite/open.ts";
import { writeFirstPage } from "./schema.ts";

/** The intact rows of a damaged log. It changes the files, so give it a copy. */
export class SalvagedLog {
  /** The highest index that a row or the witness names. */
  readonly lastIndex: number = 0;
  /** Whether damage may hide entries after `lastIndex`. */
  readonly mayLackEnd: boolean = false;
  readonly #databases: SqlDatabase[] = [];
  readonly #rows: readonly LogRows[];

  /** `incarnation`: that of the last start of the node, or 0. */
  constructor(driver: SqliteDriver, logPath: string, incarnation: number) {
    this.lastIndex = readLogWitness(SYSTEM_DISK, dirname(logPath))?.lastIndex ?? 0;
    for (let number = 0; number < DATABASES_MAX; number++) {
      const path = databasePath(logPath, number);
      if (!SYSTEM_DISK.size(path)) continue;
      if (findWalDamage(SYSTEM_DISK, path) !== undefined) {
        const wal = readFileSync(`${path}-wal`);
        acceptAllFrames(wal);
        writeFileSync(`${path}-wal`, wal);
        this.mayLackEnd = true;
      }
      const sql = openIfValid(driver, path) ?? withNewFirstPage(driver, path);
      if (sql !== undefined) this.#databases.push(sql);
      const last = sql &&
        unlessDamaged(() => sql.prepare("SELECT last FROM log ORDER BY first DESC LIMIT 1").all());
      this.lastIndex = Math.max(this.lastIndex, Number(last?.[0]?.last) || 0);
      this.mayLackEnd ||=
        !(last && unlessDamaged(() => (checkStructure(sql, "quick_check"), true)));
    }
    const [format] = this.#databases.flatMap((sql) =>
      unlessDamaged(() => new LogMeta(sql).format) ?? []
    );
    this.mayLackEnd ||= !SYSTEM_DISK.size(logPath) ||
      this.#databases.length < (format?.databases ?? 1);
    this.mayLackEnd ||= !this.#databases.some((sql) =>
      (unlessDamaged(() => new LogMeta(sql).read("identity"))?.incarnation ?? 0) >= incarnation
    );
    this.#rows = this.#databases.flatMap((sql) =>
      (format && unlessDamaged(() => new LogRows(sql, format.salt))) ?? []
    );
  }

  /** The entries after a position, up to the first that is missing. */
  *after({ index, term }: Pick<Entry, "index" | "term">): Generator<Entry> {
    const held: (LogRow | undefined)[] = [];
    const ends = this.#rows.map((rows) =>
      unlessDamaged(() => rows.atOrBefore(Number.MAX_SAFE_INTEGER)?.last ?? 0) ?? Infinity
    );
    for (index++;; index++) {
      let found: Entry | undefined;
      for (const [at, rows] of this.#rows.entries()) {
        if (index > (held[at]?.last ?? 0) && index <= ends[at]) {
          held[at] = unlessDamaged(() => rows.atOrBefore(index));
        }
        const entry = held[at]?.entries[index - held[at].first];
        // A sealed database keeps entries that a later leader has replaced.
        if (entry !== undefined && entry.term >= term) [found, term] = [entry, entry.term];
      }
      if (found === undefined) return;
      yield found;
    }
  }

  close(): void {
    for (const sql of this.#databases) sql.close();
  }
}

/** Undefined if the header or the schema is damaged. */
function openIfValid(driver: SqliteDriver, path: string): SqlDatabase | undefined {
  const sql = unlessDamaged(() => driver.open(path, { synchronous: "normal", readOnly: true }));
  const isValid = sql && unlessDamaged(() => {
    sql.prepare("SELECT * FROM log, meta");
    return readPragma(sql, "application_id") === LOG_APPLICATION_ID;
  });
  if (isValid) return sql;
  sql?.close();
  return undefined;
}

/** The roots of the tables follow the first page, in the order of the schema. */
function withNewFirstPage(driver: SqliteDriver, path: string): SqlDatabase | undefined {
  const [log, meta] = LOG_SCHEMA.split(";").map((sql) => sql.trim());
  writeFirstPage(path, {
    pageBytes: LOG_PAGE_BYTES,
    applicationId: LOG_APPLICATION_ID,
    userVersion: 0,
    tables: [{ name: "log", root: 2, sql: log }, { name: "meta", root: 3, sql: meta }],
  });
  return openIfValid(driver, path);
}
