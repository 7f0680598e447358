import { toBuffer } from "../../base/bytes.ts";
import { Prng } from "../../base/prng.ts";
import { DataContext } from "../../commands/data_context.ts";
import { decodeConfiguration } from "../../raft/membership.ts";
import { type NodeStorage, openNodeStorage } from "../../server/node_storage.ts";
import { putBack } from "../../server/features/pops/pop_commands.ts";
import { clearStagingDatabases } from "../../server/features/replication/source_command.ts";
import { COPY_STEPS } from "../../server/features/shards/copy_steps.ts";
import { STATE_VERSION_NEWEST } from "../../state_versions.ts";
import { syncFile } from "../../storage/files.ts";
import { publishSnapshot, type SnapshotInfo } from "../../storage/snapshots/snapshot.ts";
import { SnapshotReceiver } from "../../storage/snapshots/receiver.ts";
import { loadSqlite } from "../../storage/sqlite/load.ts";
import type { SqliteDriver, SqliteDriverName } from "../../storage/sqlite/types.ts";
import { recordNoDeclarations } from "../declaration_record.ts";
import { foundCluster, makeDirectory } from "../new_cluster.ts";
import { BackupError } from "../backups/copy_file.ts";
import { metaOf } from "../snapshot_transfer/snapshots.ts";
import { SYSTEM_CLOCK } from "../../base/clock.ts";
import { lostWritesNames } from "../../storage/metadata/lost_writes.ts";

const CACHE_BYTES = 64 * 1024 * 1024;
/** An upper bound on any cluster's commit rate. */
const ENTRIES_PER_MS_MAX = 50;
/** Allows for clocks that differ between the former cluster and this machine. */
const CLOCK_ERROR_MS = 60_000;
/** A state.db that is being installed is synced after this many bytes. */
const SYNC_BYTES = 64 * 1024 * 1024;

/** How `NewDirectory.make` fills the directory. */
export type Fill = (directory: NewDirectory) => Promise<void>;

interface OpenOptions {
  readonly path: string;
  readonly driver: SqliteDriverName | "auto";
  readonly cacheBytes?: number;
}

/** The data directory of a new cluster, which is made from a backup. */
export class NewDirectory {
  readonly storage: NodeStorage;
  readonly driver: SqliteDriver;
  /** The id of the cluster that the data come from. Proxies of that cluster follow the new one. */
  origin: string | undefined;

  private constructor(storage: NodeStorage, driver: SqliteDriver) {
    this.storage = storage;
    this.driver = driver;
  }

  /**
   * Makes a data directory from what `fill` installs, as the only node of a new cluster, and
   * returns that cluster's id. If it fails or is interrupted, the directory is as before. Throws
   * as `makeDirectory` does.
   */
  static async make(
    path: string,
    driverName: SqliteDriverName | "auto",
    fill: Fill,
    cacheBytes = CACHE_BYTES,
  ): Promise<string> {
    const open = () => NewDirectory.#open({ path, driver: driverName, cacheBytes });
    return await makeDirectory(path, open, async (directory) => {
      await fill(directory);
      return await directory.#foundCluster();
    });
  }

  /** Opens a directory that `make` has created and no node has used, and closes it after `use`. */
  static async reopen(options: OpenOptions, use: Fill): Promise<void> {
    const directory = await NewDirectory.#open(options);
    try {
      await use(directory);
    } finally {
      await directory.close();
    }
  }

  static async #open(options: OpenOptions): Promise<NewDirectory> {
    const { path, cacheBytes = CACHE_BYTES } = options;
    const driver = await loadSqlite(options.driver);
    return new NewDirectory(openNodeStorage(driver, { path, cacheBytes }), driver);
  }

  /** The shard that the data are a copy of, if their cluster has several. */
  get shard(): string | undefined {
    const { isSharded, state } = this.storage.ops.shards;
    return isSharded ? state.self : undefined;
  }

  /** Changes the data without a log entry. */
  edit(change: (context: DataContext) => void): void {
    const { ops, metadata } = this.storage;
    const context = new DataContext(ops, new Prng(0), metadata);
    context.beginEntry(ops.applied);
    change(context);
    ops.setApplied(ops.applied);
  }

  /** Puts popped elements that were never delivered back into their keys. */
  putBackHeld(): void {
    const { held } = this.storage.metadata;
    if (held.isEmpty) return;
    this.edit((context) => {
      for (const hold of held.where(() => true).toReversed()) {
        held.remove(hold);
        putBack(context, hold);
      }
    });
  }

  /** Closes the storage. */
  close(): Promise<void> {
    return this.storage.close();
  }

  /** Installs the complete state.db at this path, which is in the snapshot directory. */
  async install(path: string, metadata: Omit<SnapshotInfo, "bytes">): Promise<void> {
    const { disk, snapshots } = this.storage;
    syncFile(disk, path);
    const info = { ...metadata, bytes: disk.size(path) ?? 0 };
    await replaceData(this.storage, publishSnapshot(snapshots.directory, path, info, disk));
  }

  /** Gives the directory its identity, and the cluster its only member. */
  async #foundCluster(): Promise<string> {
    const { log, ops } = this.storage;
    this.#leaveFormerCluster();
    await this.#skipIndexes();
    const clusterId = foundCluster(log, ops.applied, this.origin);
    recordNoDeclarations(this.storage, clusterId);
    if (ops.shards.isSharded) this.edit((context) => COPY_STEPS.detach(context, clusterId));
    return clusterId;
  }

  /** Removes what belongs to the former cluster, and not to its data. */
  #leaveFormerCluster(): void {
    const { ops, metadata: { sources, settings, streams } } = this.storage;
    // Stop REPLICAOF, because a source's data would replace the restored data.
    for (const tenant of sources.active) sources.of(tenant).stopFollowing();
    clearStagingDatabases({ ops });
    for (const tenant of streams.active) {
      const stream = streams.of(tenant);
      stream.update({ run: stream.state.run + 1, isOn: false, offset: 0, db: -1, syncs: 0 });
    }
    for (const name of lostWritesNames(settings)) settings.delete(name);
    ops.setApplied(ops.applied);
  }

  /**
   * Continues the log in a new timeline, after every index that the former cluster, or another one
   * restored from the same data, can have reached. That index is estimated from the age of the data
   * and ENTRIES_PER_MS_MAX. Readers of those clusters' change feeds then get an error, instead of
   * silently missing changes.
   */
  async #skipIndexes(): Promise<void> {
    const { ops, metadata } = this.storage;
    const { index, logTimeMs, wall } = ops.applied;
    if (logTimeMs === 0) return;
    const nowMs = SYSTEM_CLOCK.wallMs();
    metadata.settings.timelines.start(ops, index + 1, nowMs + CLOCK_ERROR_MS);
    const ageMs = Math.max(0, nowMs - logTimeMs - wall.offsetMs);
    const skipped = Math.ceil((ageMs + CLOCK_ERROR_MS) * ENTRIES_PER_MS_MAX);
    ops.setApplied({ ...ops.applied, index: index + skipped });
    ops.flushAll();
    metadata.changes.trimUpTo(index + skipped);
    await resetLogToApplied(this.storage);
  }
}

/** Installs a state.db that arrives in chunks. Throws BackupError if it is damaged. */
export async function installCopy(
  storage: NodeStorage,
  info: SnapshotInfo,
  chunks: AsyncIterable<Uint8Array>,
): Promise<void> {
  const receiver = await SnapshotReceiver.open(storage.snapshots.directory, info, storage.disk);
  let unsyncedBytes = 0;
  try {
    for await (const chunk of chunks) {
      if (!receiver.write(receiver.offset, chunk)) throw new BackupError("it is too long");
      unsyncedBytes += chunk.length;
      if (unsyncedBytes < SYNC_BYTES) continue;
      await receiver.sync();
      unsyncedBytes = 0;
    }
    const missing = info.bytes - receiver.offset;
    if (missing > 0) throw new BackupError(`it is not complete: ${missing} bytes are missing`);
    if (!await receiver.finish()) throw new BackupError("it is damaged: its hash is wrong");
  } finally {
    receiver.close();
  }
  await replaceData(storage, info);
  const { version } = storage.ops.applied;
  if (version <= STATE_VERSION_NEWEST) return;
  throw new BackupError(
    `its data are at version ${version}, and this release knows ${STATE_VERSION_NEWEST}: ` +
      "restore it with a newer one",
  );
}

/** Replaces the data with a snapshot. */
async function replaceData(storage: NodeStorage, info: SnapshotInfo): Promise<void> {
  storage.snapshots.adopt(info);
  storage.log.reset(metaOf(info));
  await storage.installSnapshot();
}

/** Starts the log after the last applied entry, which must be in state.db. */
export async function resetLogToApplied(storage: NodeStorage): Promise<void> {
  const { ops, log } = storage;
  const { index, term, configuration } = ops.applied;
  if (index === log.snapshot.index) return;
  await storage.syncState();
  const members = configuration === ""
    ? log.snapshot.configuration
    : decodeConfiguration(toBuffer(configuration));
  log.reset({ index, term, configuration: members });
}
