import { basename, join } from "node:path";
import { errnoOf } from "../../base/errors.ts";
import type { DataDirectory } from "../data_directory.ts";
import type { Disk } from "../disk_interface.ts";
import { withCorruptionErrors } from "../log/database.ts";
import { openRaftLog, type RaftLog } from "../log/raft_log.ts";
import { databasePath, DATABASES_MAX } from "../log/rotation.ts";
import { openReadOnly } from "../sqlite/open.ts";
import type { SqlDatabase, SqliteDriver } from "../sqlite/types.ts";

type DirectoryPaths = Pick<DataDirectory, "path" | "logPath" | "statePath">;

/** The prefix of the hard links to the files. */
const LINK_PREFIX = "inspected-";
/** The errors of a file system without hard links. */
const NO_HARD_LINK_CODES = new Set<unknown>(["EPERM", "ENOTSUP", "ENOSYS", "EXDEV", "EISDIR"]);

/**
 * Reads the databases of a locked data directory without changing any of their files.
 *
 * Even a read-only connection resets the -shm file, and deletes the -wal file of an empty database.
 * So this class opens hard links, for which SQLite creates separate -shm files. On a file system
 * without hard links, it opens the files themselves.
 */
export class Inspection {
  readonly disk: Disk;
  readonly directory: DirectoryPaths;
  readonly #driver: SqliteDriver;
  readonly #opened: { close(): void }[] = [];

  private constructor(driver: SqliteDriver, disk: Disk, directory: DirectoryPaths) {
    this.#driver = driver;
    this.disk = disk;
    this.directory = directory;
  }

  /** Returns what `use` returns. All that it has opened is closed afterwards. */
  static run<T>(
    driver: SqliteDriver,
    disk: Disk,
    directory: DirectoryPaths,
    use: (files: Inspection) => T,
  ): T {
    const files = new Inspection(driver, disk, directory);
    // A crash may have left links.
    files.#close();
    try {
      return use(files);
    } catch (error) {
      if (error instanceof Error) {
        // Name the files in the message, not their links.
        const prefixed = join(directory.path, LINK_PREFIX);
        error.message = error.message.replaceAll(prefixed, prefixed.slice(0, -LINK_PREFIX.length));
      }
      throw error;
    } finally {
      files.#close();
    }
  }

  /** Opens and checks the log, as `openRaftLog` does. Undefined if it is missing or empty. */
  openLog(): RaftLog | undefined {
    const { logPath } = this.directory;
    if (!this.disk.size(logPath)) return undefined;
    // Link all databases, because the log finds the others by the path of the first.
    const path = this.#link(databasePath(logPath, 0));
    for (let i = 1; i < DATABASES_MAX; i++) this.#link(databasePath(logPath, i));
    const table = withCorruptionErrors(
      path,
      () => this.#connect(path).prepare("SELECT 1 AS one FROM sqlite_schema LIMIT 1").get(),
    );
    if (table === undefined) return undefined;
    const log = openRaftLog(this.#driver, path, { disk: this.disk, isReadOnly: true });
    this.#opened.push({ close: () => log.abandon() });
    return log;
  }

  /** Opens state.db. Undefined if it is missing or empty. */
  openState(): SqlDatabase | undefined {
    const { statePath } = this.directory;
    return this.disk.size(statePath) ? this.#connect(this.#link(statePath)) : undefined;
  }

  /**
   * Reads state.db without its -wal file. Undefined if that is not possible. Call it before
   * `openState`, as SQLite shares the index of a -wal file among all connections to one inode.
   */
  readStateAlone<T>(read: (sql: SqlDatabase) => T): T | undefined {
    const { path, statePath } = this.directory;
    const alonePath = join(path, `${LINK_PREFIX}alone.db`);
    if (!this.disk.size(statePath) || !this.#tryLink(statePath, alonePath)) return undefined;
    const sql = openReadOnly(this.#driver, alonePath);
    try {
      return read(sql);
    } finally {
      sql.close();
    }
  }

  #connect(path: string): SqlDatabase {
    const sql = openReadOnly(this.#driver, path);
    this.#opened.push(sql);
    return sql;
  }

  /** Returns the path at which to open a database. */
  #link(path: string): string {
    const linked = join(this.directory.path, LINK_PREFIX + basename(path));
    if (this.disk.size(path) === undefined) return linked;
    if (!this.#tryLink(path, linked)) return path;
    if (this.disk.size(`${path}-wal`) !== undefined) this.disk.link(`${path}-wal`, `${linked}-wal`);
    return linked;
  }

  #tryLink(from: string, to: string): boolean {
    try {
      this.disk.link(from, to);
      return true;
    } catch (error) {
      if (NO_HARD_LINK_CODES.has(errnoOf(error))) return false;
      throw error;
    }
  }

  #close(): void {
    for (const each of this.#opened.splice(0)) each.close();
    const { path } = this.directory;
    for (const name of this.disk.list(path)) {
      if (name.startsWith(LINK_PREFIX)) this.disk.remove(join(path, name));
    }
  }
}
