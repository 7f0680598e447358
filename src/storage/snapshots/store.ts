import { join } from "node:path";
import { assert } from "../../base/assert.ts";
import { SYSTEM_DISK } from "../disk.ts";
import { type Disk } from "../disk_interface.ts";
import { descriptionPath, installSnapshot, type SnapshotInfo, snapshotPath } from "./snapshot.ts";

/** The position of an entry in the log. */
interface Position {
  readonly index: number;
  readonly term: number;
}

/** Keeps a received snapshot until it is installed. */
export class SnapshotStore {
  readonly disk: Disk;
  readonly directory: string;
  #current: SnapshotInfo | undefined;

  /**
   * Finds the snapshot in `directory` at the log's snapshot position, or else the newest one.
   * Removes all other and unfinished snapshots. A snapshot newer than the log's can exist if
   * `adopt` replaced it and a power failure undid its removal.
   */
  constructor(directory: string, disk: Disk = SYSTEM_DISK, log?: Position) {
    this.disk = disk;
    this.directory = directory;
    disk.makeDirectory(directory);
    const infos = completeSnapshots(disk, directory);
    this.#current = infos.find(({ index, term }) => index === log?.index && term === log.term) ??
      infos.sort(byPosition).at(-1);
    this.#removeOthers();
  }

  get current(): SnapshotInfo | undefined {
    return this.#current;
  }

  /**
   * Makes a received snapshot the current one. It replaces even a newer snapshot, because the
   * leader needs this one installed, and a snapshot from an earlier leader never would be.
   */
  adopt(info: SnapshotInfo): void {
    const old = this.#current;
    this.#current = info;
    if (old !== undefined && old.sha256 !== info.sha256) this.#remove(old);
  }

  /** Whether the current snapshot has this position. */
  holds({ index, term }: Position): boolean {
    return this.#current?.index === index && this.#current.term === term;
  }

  /** Deletes the current snapshot. */
  discard(): void {
    const old = this.#current;
    this.#current = undefined;
    if (old !== undefined) this.#remove(old);
  }

  /** Replaces state.db with the current snapshot; see `installSnapshot`. */
  install(statePath: string): void {
    const info = this.#current;
    assert(info !== undefined, "there is a snapshot to install");
    installSnapshot(this.directory, info, statePath, this.disk);
    this.#current = undefined;
  }

  #remove(info: SnapshotInfo): void {
    // The description is removed first, as a file without one is ignored.
    this.disk.remove(descriptionPath(this.directory, info));
    this.disk.removeInBackground(snapshotPath(this.directory, info));
  }

  #removeOthers(): void {
    const current = this.#current;
    const keptPaths = current === undefined
      ? []
      : [snapshotPath(this.directory, current), descriptionPath(this.directory, current)];
    for (const name of this.disk.list(this.directory)) {
      const path = join(this.directory, name);
      // A partly received snapshot may be resumed after a restart.
      if (keptPaths.includes(path) || /^receive-[0-9a-f]{64}\.part$/.test(name)) continue;
      if (/^(snapshot|make)-/.test(name)) this.disk.remove(path);
    }
    this.disk.syncDirectory(this.directory);
  }
}

/** The complete snapshots in a directory. It changes no file. */
export function completeSnapshots(disk: Disk, directory: string): SnapshotInfo[] {
  return disk.list(directory)
    .filter((name) => /^snapshot-.*\.json$/.test(name))
    .flatMap((name) => readDescription(disk, join(directory, name)) ?? [])
    .filter((info) => disk.size(snapshotPath(directory, info)) === info.bytes);
}

function byPosition(a: SnapshotInfo, b: SnapshotInfo): number {
  return a.index - b.index || a.term - b.term;
}

function readDescription(disk: Disk, path: string): SnapshotInfo | undefined {
  try {
    const info = JSON.parse(disk.readText(path) ?? "null") as SnapshotInfo | null;
    const isValid = info !== null && /^[0-9a-f]{64}$/.test(info.sha256) &&
      typeof info.configuration === "string";
    return isValid ? info : undefined;
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}
