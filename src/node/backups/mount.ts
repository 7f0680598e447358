import { mkdir, readFile, realpath, stat, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { errnoOf } from "../../base/errors.ts";

/**
 * The file that marks a directory of backups. It disappears when the disk or share is not mounted.
 */
const MARKER = "balsa-backups";
const MARKER_TEXT =
  "Backups of Balsa. Without this file, nodes take the directory as not mounted.\n";
/** Linux's tables of the file systems that should be mounted, and of those that are. */
const TABLES = { planned: "/etc/fstab", mounted: "/proc/self/mounts" };

/**
 * Detects that the disk of a backup directory is not mounted. Otherwise the backups would go to the
 * file system under the mount point, where nobody looks for them. If the directory is still the
 * same but has no marker, it was merely emptied.
 */
export class Mount {
  readonly #path: string;
  /**
   * The file in which this node records the marked directory: its path, and then its device, inode
   * and creation time.
   */
  readonly #recordPath: string;
  /** The content of that file. */
  #recordedIdentity: string | undefined;
  readonly #tables: typeof TABLES;

  constructor(path: string, recordPath: string, tables = TABLES) {
    this.#tables = tables;
    this.#path = path;
    this.#recordPath = recordPath;
  }

  /**
   * Returns whether the directory has the marker. If so, records the directory's identity, because
   * this node may have to write there later.
   */
  async checkMarker(): Promise<boolean> {
    const identity = await this.#currentIdentity();
    const isMarked = await unlessMissing(stat(join(this.#path, MARKER))) !== undefined;
    if (isMarked && await this.#readRecord() !== identity) {
      await writeFile(this.#recordPath, identity, { mode: 0o600 });
      this.#recordedIdentity = identity;
    }
    return isMarked;
  }

  /** Rejects if an unmarked directory has replaced the marked one. Returns whether it is marked. */
  async check(): Promise<boolean> {
    if (await this.checkMarker()) return true;
    const recorded = await this.#readRecord();
    // Accept the directory if no marker was ever seen at this path, or if it is the same directory
    // as before.
    const isNew = recorded !== this.#path && !recorded.startsWith(`${this.#path}\n`);
    if (isNew || recorded === await this.#currentIdentity()) return false;
    if (await this.#isMountedOver(recorded)) return false;
    throw new Error(
      `${this.#path} has lost its file ${MARKER}: mount the disk, or create the file if this is ` +
        "the right directory",
    );
  }

  /** Marks a directory before something is written there. Rejects as `check` does. */
  async mark(): Promise<void> {
    if (await this.check()) return;
    const point = await this.#missingMount();
    if (point !== undefined) {
      throw new Error(
        `${point} is in ${this.#tables.planned}, but is not mounted: mount it, or create the file ` +
          `${join(this.#path, MARKER)} if this is the right directory`,
      );
    }
    await mkdir(this.#path, { recursive: true, mode: 0o700 });
    await writeFile(join(this.#path, MARKER), MARKER_TEXT, { mode: 0o600 });
    await this.checkMarker();
  }

  /** The mount point above the directory at which a planned file system is missing, if any. */
  async #missingMount(): Promise<string | undefined> {
    const mounted = await mountPoints(this.#tables.mounted);
    if (mounted.length === 0) return undefined;
    for (const point of await mountPoints(this.#tables.planned)) {
      if (!`${this.#path}/`.startsWith(`${point}/`)) continue;
      if (!mounted.includes(await realpath(point).catch(() => point))) return point;
    }
    return undefined;
  }

  /**
   * Whether a file system was mounted over the directory with this identity. The node has then
   * written below the mount point by mistake, and the new directory is the right one.
   */
  async #isMountedOver(identity: string): Promise<boolean> {
    const device = Number.parseInt(identity.slice(this.#path.length + 1));
    // Walk up to the recorded device. A directory on the way there belongs to another file system.
    let isCovered = false;
    for (let at = this.#path;; at = dirname(at)) {
      const stats = await unlessMissing(stat(at));
      if (stats?.dev === device) return isCovered;
      isCovered ||= stats !== undefined;
      if (at === dirname(at)) return false;
    }
  }

  async #readRecord(): Promise<string> {
    return this.#recordedIdentity ??= await readFile(this.#recordPath, "utf8").catch(() => "");
  }

  async #currentIdentity(): Promise<string> {
    const stats = await unlessMissing(stat(this.#path));
    return `${this.#path}\n${stats?.dev} ${stats?.ino} ${stats?.birthtimeMs}`;
  }
}

/** The mount points in a table with the format of fstab; none if it cannot be read. */
async function mountPoints(table: string): Promise<string[]> {
  const text = await readFile(table, "utf8").catch(() => "");
  // The mount point is the second field of a line that is no comment. \040 stands for a space.
  return Array.from(
    text.matchAll(/^[ \t]*[^#\s]\S*[ \t]+(\/\S*)/gm),
    ([, point]) => point.replaceAll("\\040", " ").replace(/(?<=.)\/+$/, ""),
  );
}

/** Resolves to undefined if a file operation fails because the file does not exist. */
export async function unlessMissing<T>(result: Promise<T>): Promise<T | undefined> {
  try {
    return await result;
  } catch (error) {
    if (errnoOf(error) === "ENOENT") return undefined;
    throw error;
  }
}
