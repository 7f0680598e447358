import { dirname, join } from "node:path";
import { type Clock, sleep } from "../../../base/clock.ts";
import type { Deadlines, Task } from "../../../base/deadlines.ts";
import { messageOf } from "../../../base/errors.ts";
import type { Logger } from "../../../base/log.ts";
import type { ConfigStore } from "../../../commands/config/store.ts";
import type { DumpsView } from "../../../commands/local_context.ts";
import { BACKGROUND_CHECK_MS, PROMPT_CHECK_MS } from "../../../constants.ts";
import { replaceInBackground } from "../../../storage/remove_aside.ts";
import type { DumpPlace } from "../../config.ts";
import type { NodeStorage } from "../../node_storage.ts";

/** As in Redis, a save point is tried again after this time if a save has failed. */
const RETRY_MS = 5000;

/** A save is due after this time, if there are this many changes. */
interface SavePoint {
  readonly afterMs: number;
  readonly changes: number;
}

export interface DumpsOptions {
  readonly storage: Pick<NodeStorage, "directory" | "disk" | "ops" | "rdb" | "metadata">;
  readonly name: string;
  /** The dump's directory, which a redis-server may have used. Absent: the data directory. */
  readonly place?: DumpPlace;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Writes the dump of SAVE, BGSAVE and the save points. The file gets its name only when it is
 * complete. An outdated file that nothing would replace loses its name, so that copying it fails.
 */
export class Dumps implements DumpsView {
  savedAtMs: number;
  /** Files written since the start. */
  saves = 0;
  /** The number of consecutive failed saves. */
  failures = 0;
  /** How long the last file took in milliseconds. Undefined before the first. */
  lastDurationMs: number | undefined;
  readonly #options: DumpsOptions;
  readonly #path: string;
  /** The change count when the last successful save began. */
  #savedChanges: number;
  /** The log index of the last dump, or of the start. */
  #savedIndex: number;
  /** When the save in progress began, on the monotonic clock. */
  #beganAtMs: number | undefined;
  /** When the last save ended, on the monotonic clock. */
  #endedAtMs: number;
  /** Whether no dump is known to have the data, so that a save point does not wait for its time. */
  #isOverdue: boolean;
  /** Whether the directory has files of a redis-server, which the first change outdates. */
  #hasRedisFiles: boolean;
  #savePoints: readonly SavePoint[] = [];
  /** Undefined until there is something to watch. */
  #task: Task | undefined;
  #isFinished = false;

  constructor(options: DumpsOptions) {
    const { storage: { directory, disk }, name, place, clock } = options;
    this.#options = options;
    this.#path = join(place?.directory ?? directory.path, name);
    this.savedAtMs = disk.modifiedMs(this.#path) ?? clock.wallMs();
    this.#endedAtMs = clock.monotonicMs() - Math.max(0, clock.wallMs() - this.savedAtMs);
    const { ops, metadata } = options.storage;
    const savedIndex = place?.savedIndex(this.#path, ops.applied.index) ?? 0;
    this.#isOverdue = metadata.changes.lastIndex > savedIndex;
    this.#savedIndex = ops.applied.index;
    this.#savedChanges = this.#changeCount;
    this.#hasRedisFiles = (place?.findForeignFiles(this.#path).length ?? 0) > 0;
  }

  /** Follows the parameter `save`. Call it once, when the node has its data. */
  watch(parameters: ConfigStore, deadlines: Deadlines): void {
    parameters.follow("save", (value) => {
      // The value is `seconds changes …`.
      const args = value.split(" ").map(Number);
      this.#savePoints = Array.from({ length: args.length >> 1 }, (_, at) => {
        return { afterMs: 1000 * args[2 * at], changes: args[2 * at + 1] };
      });
      if (this.#savePoints.length === 0 && !this.#hasRedisFiles) return;
      this.#task ??= deadlines.add((nowMs) => this.#tick(nowMs), BACKGROUND_CHECK_MS);
    });
  }

  /**
   * Writes the last dump of a stopping node if `shouldSave`, which by default is whether there
   * are save points. Resolves to the reason if that failed.
   */
  async finish(shouldSave: boolean = this.#savePoints.length > 0): Promise<string | undefined> {
    this.#isFinished = true;
    while (shouldSave && this.isSaving) await sleep(this.#options.clock, PROMPT_CHECK_MS);
    const failure = shouldSave ? await this.#saveWithoutClient() : undefined;
    this.#renameRedisFiles();
    return failure;
  }

  #tick(nowMs: number): number {
    if (this.isSaving || this.#isFinished) return Infinity;
    if (this.#savePoints.length === 0) {
      this.#renameRedisFiles();
      return Infinity;
    }
    const { changes } = this;
    const isUrgent = this.#isOverdue || (this.#hasRedisFiles && changes > 0);
    let waitMs = isUrgent ? 0 : Infinity;
    for (const point of this.#savePoints) {
      if (changes >= point.changes) waitMs = Math.min(waitMs, point.afterMs);
    }
    if (waitMs === Infinity) return Infinity;
    const dueMs = this.#endedAtMs + (this.failures > 0 ? RETRY_MS : waitMs);
    if (nowMs < dueMs) return dueMs;
    void this.#saveWithoutClient().then(() => this.#renameRedisFiles());
    return Infinity;
  }

  /** Saves for no client. No reply can report a failure, so the outdated dump is renamed. */
  async #saveWithoutClient(): Promise<string | undefined> {
    const failure = await this.save();
    if (failure !== undefined && (this.changes > 0 || this.#isOverdue)) {
      this.#options.place?.renameOutdatedDump(this.#path, this.#options.logger);
    }
    return failure;
  }

  /** Renames the files of a redis-server once they are outdated. */
  #renameRedisFiles(): void {
    const { place, logger } = this.#options;
    const areOutdated = () => this.changes > 0 || this.#isOverdue || this.saves > 0;
    if (!this.#hasRedisFiles || !areOutdated()) return;
    this.#hasRedisFiles = false;
    place!.renameForeignFiles(place!.findForeignFiles(this.#path), logger);
  }

  /** The progress of the RDB files that this node is writing, also for exports and replicas. */
  get progress(): { readonly done: number; readonly total: number } {
    return this.#options.storage.rdb.progress;
  }

  get isSaving(): boolean {
    return this.#beganAtMs !== undefined;
  }

  /** How long the present file has taken so far, in milliseconds. */
  get elapsedMs(): number | undefined {
    const { clock } = this.#options;
    return this.#beganAtMs === undefined ? undefined : clock.monotonicMs() - this.#beganAtMs;
  }

  /** The number of changes since the last file. */
  get changes(): number {
    // FLUSHDB and SWAPDB change no key, so only the change feed shows them.
    const changesMin = this.#options.storage.metadata.changes.lastIndex > this.#savedIndex ? 1 : 0;
    return Math.max(changesMin, this.#changeCount - this.#savedChanges);
  }

  /** Counts changes of keys and libraries. `ops.changeCount` also includes skipped key versions. */
  get #changeCount(): number {
    const { ops, metadata } = this.#options.storage;
    return ops.changeCount - metadata.settings.timelines.skippedVersions +
      metadata.libraries.changeCount;
  }

  /** Resolves to the reason if the save failed. */
  async save(): Promise<string | undefined> {
    const { storage: { directory, disk, rdb }, place, clock, logger } = this.#options;
    const changes = this.#changeCount;
    this.#beganAtMs = clock.monotonicMs();
    try {
      const file = await rdb.write(/* isKept */ true);
      try {
        const from = await place?.prepare(file.path, this.#path, logger) ?? file.path;
        replaceInBackground(disk, from, this.#path, directory.snapshotsPath);
      } catch (error) {
        disk.removeInBackground(file.path);
        throw error;
      }
      disk.syncDirectory(dirname(this.#path));
      place?.recordWritten(this.#path, file.index);
      this.savedAtMs = clock.wallMs();
      this.#savedChanges = changes;
      this.#savedIndex = file.index;
      this.#isOverdue = false;
      this.saves++;
      const ms = Math.round(this.elapsedMs ?? 0);
      const { index, keys, bytes } = file;
      logger.info("dump saved", { path: this.#path, index, keys, bytes, ms });
      const tenants = this.#options.storage.metadata.tenants.size;
      if (tenants > 0) logger.warn("the dump leaves out tenants: use balsa backup", { tenants });
      this.failures = 0;
    } catch (error) {
      const reason = messageOf(error);
      logger.error("dump not saved", { path: this.#path, reason });
      this.failures++;
      return reason;
    } finally {
      this.lastDurationMs = this.elapsedMs;
      this.#beganAtMs = undefined;
      this.#endedAtMs = clock.monotonicMs();
    }
  }
}
