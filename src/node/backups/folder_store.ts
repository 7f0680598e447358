import { randomBytes } from "node:crypto";
import type { Stats } from "node:fs";
import { mkdir, open, readFile, rename, rm, rmdir, stat, statfs, unlink } from "node:fs/promises";
import { dirname, join } from "node:path";
import process from "node:process";
import { errnoOf } from "../../base/errors.ts";
import { sortedNames } from "../../runtime/sorted_names.ts";
import { spaceOf } from "../../storage/file_system.ts";
import { type Mount, unlessMissing } from "./mount.ts";
import type { BackupStore, StoredObject, StoreSpace } from "./store.ts";

const TEMPORARY = /^\.tmp-/;
/** How many files of a listing are passed to `stat` concurrently. */
const STAT_BATCH = 64;
/** The limit on the size of `#knownDirectories`. */
const DIRECTORIES_MAX = 16;

/** Backups in a directory, such as a mounted disk or share. */
export class FolderStore implements BackupStore {
  readonly place: string;
  readonly #path: string;
  readonly #mount: Mount | undefined;
  /** Directories that are known to exist, so that a write there needs no `mkdir`. */
  readonly #knownDirectories = new Set<string>();

  /** `mount` detects an unmounted disk. Only a node passes it, because it writes continuously. */
  constructor(path: string, place = path, mount?: Mount) {
    this.#path = path;
    this.place = place;
    this.#mount = mount;
    // A problem of the directory is reported by the first write.
    mount?.checkMarker().catch(() => {});
  }

  async put(name: string, bytes: Uint8Array): Promise<void> {
    const path = join(this.#path, name);
    const directory = dirname(path);
    if (this.#knownDirectories.has(directory)) {
      try {
        return await writeAtomically(path, bytes);
      } catch (error) {
        // `remove` has deleted the empty directory, or the disk is not mounted any more.
        if (errnoOf(error) !== "ENOENT") throw error;
        this.#knownDirectories.clear();
      }
    }
    await this.#mount?.mark();
    const top = await mkdir(directory, { recursive: true, mode: 0o700 });
    await writeAtomically(path, bytes).catch(async (error) => {
      // Clean up, because each attempt to upload a snapshot creates a new directory.
      await this.#removeEmptyParents(name);
      throw error;
    });
    // Sync the parent of each new directory. `top` is the highest one that `mkdir` has created.
    for (let at = directory; top !== undefined && at.length >= top.length; at = dirname(at)) {
      await syncDirectory(dirname(at));
    }
    if (this.#knownDirectories.size >= DIRECTORIES_MAX) this.#knownDirectories.clear();
    this.#knownDirectories.add(directory);
  }

  async get(name: string): Promise<Uint8Array | undefined> {
    return await unlessMissing(readFile(join(this.#path, name)));
  }

  async remove(name: string): Promise<void> {
    await unlessMissing(unlink(join(this.#path, name)));
    await this.#removeEmptyParents(name);
  }

  async space(): Promise<StoreSpace> {
    const counts = await statfs(this.#path);
    return { ...spaceOf(this.#path, counts), freeFiles: counts.ffree, totalFiles: counts.files };
  }

  async #removeEmptyParents(name: string): Promise<void> {
    for (let at = dirname(name); at !== "."; at = dirname(at)) {
      if (!await rmdir(join(this.#path, at)).then(() => true, () => false)) return;
    }
  }

  async *list(directory: string, after = ""): AsyncGenerator<StoredObject> {
    await this.#mount?.check();
    yield* this.#listBelow(directory, after);
  }

  async directories(prefix: string): Promise<string[]> {
    await this.#mount?.check();
    const found: string[] = [];
    const hasObjects = async (below: string) => !(await this.#listBelow(below, "").next()).done;
    for (const name of await unlessMissing(sortedNames(this.#path)) ?? []) {
      // Enter only directories named like a chain. Others may be unreadable, such as lost+found.
      if (!name.startsWith(prefix) || !/^[0-9a-f-]+$/.test(name)) continue;
      if (!(await this.#stat(name))?.isDirectory()) continue;
      // Check the snapshots first, because the directories of the log take much longer to read.
      if (await hasObjects(`${name}/snapshots/`) || await hasObjects(`${name}/`)) found.push(name);
    }
    return found;
  }

  /** Yields the files below a directory whose names sort after `after`, in order. */
  async *#listBelow(directory: string, after: string): AsyncGenerator<StoredObject> {
    const first = after.startsWith(directory) ? after.slice(directory.length).split("/")[0] : "";
    const names = await unlessMissing(sortedNames(join(this.#path, directory), first));
    for (const batch of inBatches(names ?? [])) {
      const found = await Promise.all(batch.map((name) => this.#stat(directory + name)));
      for (const [at, stats] of found.entries()) {
        const name = directory + batch[at];
        if (stats?.isDirectory()) yield* this.#listBelow(`${name}/`, after);
        else if (stats !== undefined && name > after) yield { name, bytes: stats.size };
      }
    }
  }

  #stat(name: string): Promise<Stats | undefined> {
    return unlessMissing(stat(join(this.#path, name)));
  }
}

/** Groups names into batches, and skips the temporary files of writes in progress. */
function* inBatches(names: Iterable<string>): Iterable<readonly string[]> {
  const batch: string[] = [];
  for (const name of names) {
    if (!TEMPORARY.test(name)) batch.push(name);
    if (batch.length === STAT_BATCH) yield batch.splice(0);
  }
  yield batch;
}

/** Writes a file under another name first, so that it is never incomplete. */
async function writeAtomically(path: string, bytes: Uint8Array): Promise<void> {
  const directory = dirname(path);
  const temporary = join(directory, `.tmp-${randomBytes(8).toString("hex")}`);
  try {
    const file = await open(temporary, "wx", 0o600);
    try {
      await file.writeFile(bytes);
      await file.sync();
    } finally {
      await file.close();
    }
    await rename(temporary, path);
  } catch (error) {
    await rm(temporary, { force: true });
    throw error;
  }
  await syncDirectory(directory);
}

async function syncDirectory(path: string): Promise<void> {
  // Windows journals names, and cannot sync a directory.
  if (process.platform === "win32") return;
  const directory = await open(path, "r");
  try {
    await directory.sync();
  } finally {
    await directory.close();
  }
}
