import { decodeConfiguration } from "../../raft/membership.ts";
import { toBuffer } from "../../base/bytes.ts";
import type { NodeStorage } from "../../server/node_storage.ts";
import { type DataDirectory, openDataDirectory } from "../../storage/data_directory.ts";
import { SYSTEM_DISK } from "../../storage/disk.ts";
import { openRaftLog } from "../../storage/log/raft_log.ts";
import { loadSqlite } from "../../storage/sqlite/load.ts";
import type { SqliteDriver, SqliteDriverName } from "../../storage/sqlite/types.ts";
import { foundCluster, makeDirectory } from "../new_cluster.ts";
import type { LoadedState, LoadingTarget } from "./data_loader.ts";

const CACHE_BYTES = 64 * 1024 * 1024;

/** The data directory of a new cluster, whose state.db is written without a node. */
export class LoadedDirectory implements LoadingTarget {
  readonly driver: SqliteDriver;
  readonly disk = SYSTEM_DISK;
  readonly #directory: DataDirectory;

  private constructor(driver: SqliteDriver, directory: DataDirectory) {
    this.driver = driver;
    this.#directory = directory;
  }

  /** Makes a data directory, which `fill` loads: see `makeDirectory`. */
  static async make(
    path: string,
    driverName: SqliteDriverName | "auto",
    fill: (made: LoadedDirectory) => Promise<void>,
  ): Promise<void> {
    const open = async () => {
      const driver = await loadSqlite(driverName);
      return new LoadedDirectory(driver, openDataDirectory(driver, path));
    };
    await makeDirectory(path, open, fill);
  }

  get statePath(): string {
    return this.#directory.statePath;
  }

  /** Starts the log after the index of the complete state.db, which is synced meanwhile. */
  async install(state: LoadedState): Promise<void> {
    this.#directory.mark(state.version);
    const file = this.disk.open(this.statePath, "r+");
    const stateSynced = this.disk.syncInBackground(file).finally(() => this.disk.close(file));
    const logBegun = this.#beginLog(state);
    // Wait for both even after a failure, so that the file is closed before the directory is
    // removed.
    await Promise.allSettled([stateSynced, logBegun]);
    await stateSynced;
    await logBegun;
    this.#directory.sync();
  }

  async #beginLog(state: LoadedState): Promise<void> {
    const log = openRaftLog(this.driver, this.#directory.logPath, { disk: this.disk });
    try {
      const { index, term } = state;
      log.reset({ index, term, configuration: decodeConfiguration(toBuffer(state.configuration)) });
      foundCluster(log, { ...state, origins: [] });
      await log.stopWriter();
    } finally {
      log.close();
    }
  }

  /** Opens the storage as a node does. Its `close` releases the directory. */
  async open(): Promise<NodeStorage> {
    const { openNodeStorage, SYSTEM_STORAGE } = await import("../../server/node_storage.ts");
    return openNodeStorage(this.driver, {
      path: this.#directory.path,
      cacheBytes: CACHE_BYTES,
      outside: { ...SYSTEM_STORAGE, openDirectory: () => this.#directory },
    });
  }

  close(): void {
    this.#directory.close();
  }
}
