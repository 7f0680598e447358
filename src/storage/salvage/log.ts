import { readFileSync, writeFileSync } from "node:fs";
import type { Entry } from "../../raft/types.ts";
import { SYSTEM_DISK } from "../disk.ts";
import { LogMeta } from "../log/meta.ts";
import { databasePath, DATABASES_MAX } from "../log/rotation.ts";
import { type LogRow, LogRows } from "../log/rows.ts";
import type { SqlDatabase, SqliteDriver } from "../sqlite/types.ts";
import { acceptAllFrames, findWalDamage, isWalLost } from "../sqlite/wal_damage.ts";
import { checkStructure } from "../sqlite/structure.ts";
import { unlessDamaged } from "./rows.ts";

/** The intact rows of a damaged log. It changes the files, so give it a copy. */
export class SalvagedLog {
  /** The highest index that a row names. */
  readonly lastIndex: number = 0;
  /** Whether damage may hide entries after `lastIndex`. */
  readonly mayLackEnd: boolean = false;
  readonly #databases: SqlDatabase[] = [];
  readonly #rows: readonly LogRows[];

  /** `incarnation`: that of the last start of the node, or 0. */
  constructor(driver: SqliteDriver, logPath: string, incarnation: number) {
    for (let number = 0; number < DATABASES_MAX; number++) {
      const path = databasePath(logPath, number);
      if (!SYSTEM_DISK.size(path)) continue;
      this.mayLackEnd ||= isWalLost(SYSTEM_DISK, path);
      if (findWalDamage(SYSTEM_DISK, path, "full") !== undefined) {
        const wal = readFileSync(`${path}-wal`);
        acceptAllFrames(wal);
        writeFileSync(`${path}-wal`, wal);
        this.mayLackEnd = true;
      }
      const sql = unlessDamaged(() => driver.open(path, { synchronous: "normal", readOnly: true }));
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
