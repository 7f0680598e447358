import { statSync } from "node:fs";
import { basename, dirname, resolve } from "node:path";
import type { SqlDatabase, SqliteDriver } from "./sqlite/types.ts";

/** The databases that a restart needs. */
const WATCHED_FILES = /^(state|log(-\d+)?)\.db$/;

/**
 * Detects that an open database of the data directory was deleted or replaced. Writes to such a
 * file succeed, but would be lost at a restart.
 */
export class OpenFiles {
  /** Opens databases that are watched until they are closed. */
  readonly driver: SqliteDriver;
  /** For each connection, the inode of the database and of its WAL, once that exists. */
  readonly #inodes = new Map<SqlDatabase, Map<string, bigint | undefined>>();

  constructor(driver: SqliteDriver, directory: string) {
    const { name, version } = driver;
    const open: SqliteDriver["open"] = (path, options) => {
      const database = driver.open(path, options);
      const isOwn = dirname(path) === resolve(directory) && WATCHED_FILES.test(basename(path));
      if (isOwn && !options.readOnly) this.#watch(database);
      return database;
    };
    this.driver = { name, version, open };
  }

  /** Returns a path that no longer refers to the open file, or undefined if there is none. */
  findLost(): string | undefined {
    for (const inodes of this.#inodes.values()) {
      for (const [path, knownInode] of inodes) {
        const inode = inodeOf(path);
        if (knownInode === undefined) inodes.set(path, inode);
        else if (inode !== knownInode) return path;
      }
    }
    return undefined;
  }

  #watch(database: SqlDatabase): void {
    const paths = [database.path, `${database.path}-wal`];
    this.#inodes.set(database, new Map(paths.map((path) => [path, inodeOf(path)])));
    const close = database.close.bind(database);
    database.close = () => {
      this.#inodes.delete(database);
      close();
    };
  }
}

function inodeOf(path: string): bigint | undefined {
  try {
    return statSync(path, { bigint: true }).ino;
  } catch {
    // A restart would not find the file either.
    return undefined;
  }
}

/** The error that stops a node whose file was lost. */
export function lostFileError(path: string): Error {
  return new Error(
    `${path} was deleted or replaced while this node was running, so writes would not survive a ` +
      "restart. Start a member of a cluster with an empty --data and --join; for a single node, " +
      "use balsa restore",
  );
}
