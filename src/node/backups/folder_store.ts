import { randomBytes } from "node:crypto";
import { mkdir, open, readdir, readFile, rename, rm, rmdir, stat, unlink } from "node:fs/promises";
import { dirname, join } from "node:path";
import process from "node:process";
import type { Mount } from "./mount.ts";
import type { BackupStore, StoredObject } from "./store.ts";

const TEMPORARY = /^\.tmp-/;
/** How many files of a listing are measured at the same time. */
const STAT_BATCH = 64;
const DIRECTORIES_MAX = 16;

/** Backups in a directory, such as a mounted disk or share. */
export class FolderStore implements BackupStore {
  readonly place: string;
  readonly #path: string;
  readonly #mount: Mount | undefined;
  /** The directories that existed at the last write. */
  readonly #directories = new Set<string>();

  /** `mount`: for a node, which writes there all the time. */
  constructor(path: string, place = path, mount?: Mount) {
    this.#path = path;
    this.place = place;
    this.#mount = mount;
    // A problem of the directory is reported by the first write.
    mount?.look().catch(() => {});
  }

  async put(name: string, bytes: Uint8Array): Promise<void> {
    const path = join(this.#path, name);
    const directory = dirname(path);
    if (this.#directories.has(directory)) {
      try {
        return await write(path, bytes);
      } catch (error) {
        // `remove` has deleted the empty directory, or the disk is not mounted any more.
        if (codeOf(error) !== "ENOENT") throw error;
        this.#directories.clear();
      }
    }
    await this.#mount?.mark();
    const made = await mkdir(directory, { recursive: true, mode: 0o700 });
    await write(path, bytes);
    // Each new directory is an entry of the one above it.
    for (let at = directory; made !== undefined && at.length >= made.length; at = dirname(at)) {
      await syncDirectory(dirname(at));
    }
    if (this.#directories.size >= DIRECTORIES_MAX) this.#directories.clear();
    this.#directories.add(directory);
  }

  async get(name: string): Promise<Uint8Array | undefined> {
    return await unlessMissing(readFile(join(this.#path, name)));
  }

  async remove(name: string): Promise<void> {
    await unlessMissing(unlink(join(this.#path, name)));
    // Only empty directories are removed.
    for (let at = dirname(name); at !== "."; at = dirname(at)) {
      if (!await rmdir(join(this.#path, at)).then(() => true, () => false)) return;
    }
  }

  async *list(directory: string, after = ""): AsyncGenerator<StoredObject> {
    await this.#mount?.check();
    yield* this.#below(directory, after);
  }

  async directories(prefix: string): Promise<string[]> {
    await this.#mount?.check();
    const found: string[] = [];
    for (const name of await this.#entries("")) {
      // Only what may be a chain is entered: others may be unreadable, such as lost+found.
      if (!name.startsWith(prefix) || !/^[0-9a-f-]+\/$/.test(name)) continue;
      if ((await this.#below(name, "").next()).done !== true) found.push(name.slice(0, -1));
    }
    return found;
  }

  async *#below(directory: string, after: string): AsyncGenerator<StoredObject> {
    const names = await this.#entries(directory);
    const files = names.filter((name) => !name.endsWith("/") && name > after);
    for (let at = 0; at < files.length; at += STAT_BATCH) {
      const batch = files.slice(at, at + STAT_BATCH);
      const stats = await Promise.all(
        batch.map((name) => unlessMissing(stat(join(this.#path, name)))),
      );
      for (const [i, name] of batch.entries()) {
        if (stats[i] !== undefined) yield { name, bytes: stats[i].size };
      }
    }
    for (const name of names) {
      const isWanted = name.endsWith("/") && (name > after || after.startsWith(name));
      if (isWanted) yield* this.#below(name, after);
    }
  }

  /** The sorted names in a directory. Those of directories end with "/". */
  async #entries(directory: string): Promise<string[]> {
    const path = join(this.#path, directory);
    return (await unlessMissing(readdir(path, { withFileTypes: true })) ?? [])
      .filter(({ name }) => !TEMPORARY.test(name))
      .map((entry) => `${directory}${entry.name}${entry.isDirectory() ? "/" : ""}`)
      .sort();
  }
}

/** Writes a file under another name first, so that it is never incomplete. */
async function write(path: string, bytes: Uint8Array): Promise<void> {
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

async function unlessMissing<T>(result: Promise<T>): Promise<T | undefined> {
  try {
    return await result;
  } catch (error) {
    if (codeOf(error) === "ENOENT") return undefined;
    throw error;
  }
}

function codeOf(error: unknown): unknown {
  return (error as { code?: unknown }).code;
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
