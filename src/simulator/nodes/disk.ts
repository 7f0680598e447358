import { dirname } from "node:path";
import type { Disk } from "../../storage/disk_interface.ts";
import type { MemoryDatabase } from "./sqlite.ts";

/** A file: its bytes as the process sees them, and as they are on the disk. */
export interface Inode {
  bytes: Uint8Array;
  durable: Uint8Array;
  /** Set once the file was opened as a database. */
  database: MemoryDatabase | undefined;
}

/** The faults of operations that change the disk: `before` and `after` throw them. */
export interface DiskFaults {
  before(operation: string): void;
  after(operation: string): void;
  readonly isFull: boolean;
  /** A number in [0, 1). */
  random(): number;
}

/** The reported size of the disk. It is small, because the size of the reserve is a share of it. */
const SPACE_BYTES = 1024 * 1024;
/** The reported free space. It is far more than any workload needs, so only a fault fills a disk. */
const FREE_BYTES = 2 ** 30;
const NO_BYTES = new Uint8Array(0);

/**
 * The simulated counterpart of storage/disk.ts: files in memory, which lose unsynced data at a
 * power loss.
 */
export class SimDisk implements Disk {
  spaceBytes: number = SPACE_BYTES;
  /** The files by path, as the process sees them. A power loss restores `#durableNames`. */
  readonly names = new Map<string, Inode>();
  #durableNames = new Map<string, Inode>();
  readonly #openFiles = new Map<number, { inode: Inode; path: string; flags: string }>();
  /** The number of SQLite's connections, by path. */
  readonly #connections = new Map<string, number>();
  readonly #faults: DiskFaults;
  #nextFd = 3;

  constructor(faults: DiskFaults) {
    this.#faults = faults;
  }

  /** Unsynced data are lost. A file may keep a part of its unsynced end, or only its length. */
  losePower(): void {
    this.names.clear();
    for (const [path, inode] of this.#durableNames) this.names.set(path, inode);
    for (const inode of new Set(this.names.values())) {
      if (inode.database !== undefined) {
        inode.database.losePower();
        continue;
      }
      const { bytes, durable } = inode;
      const isGrown = bytes.length > durable.length;
      const keptBytes = isGrown ? Math.floor(this.#faults.random() * (bytes.length + 1)) : 0;
      inode.bytes = keptBytes > durable.length ? bytes.slice(0, keptBytes) : durable.slice();
      if (keptBytes > durable.length && this.#faults.random() < 0.5) {
        inode.bytes.fill(
          0,
          durable.length + Math.floor(this.#faults.random() * (keptBytes - durable.length)),
        );
      }
      inode.durable = inode.bytes.slice();
    }
    this.#closeAll();
  }

  /** The process died: what it wrote stays. */
  onProcessDeath(): void {
    for (const inode of new Set(this.names.values())) inode.database?.onProcessDeath();
    this.#closeAll();
  }

  /** Deletes everything. */
  wipe(): void {
    for (const inode of new Set([...this.names.values(), ...this.#durableNames.values()])) {
      inode.database?.destroy();
    }
    this.names.clear();
    this.#durableNames.clear();
    this.#closeAll();
  }

  /**
   * Replaces a file durably, while no process runs. Undefined deletes the file, and "as it is"
   * makes its present content durable.
   */
  replace(path: string, bytes: Uint8Array | "as it is" | undefined): void {
    let inode = this.names.get(path);
    if (bytes !== "as it is") inode = bytes && { bytes, durable: bytes, database: undefined };
    for (const names of [this.names, this.#durableNames]) {
      if (inode === undefined) names.delete(path);
      else names.set(path, inode);
    }
    if (inode !== undefined) {
      inode.bytes = inode.bytes.slice();
      inode.durable = inode.bytes.slice();
    }
  }

  /** The file of a database, created if missing. Its name is immediately durable. */
  databaseFile(path: string): Inode {
    let inode = this.names.get(path);
    if (inode === undefined) {
      inode = { bytes: NO_BYTES, durable: NO_BYTES, database: undefined };
      this.names.set(path, inode);
      this.#durableNames.set(path, inode);
    }
    return inode;
  }

  open(path: string, flags: "r" | "r+" | "w" | "a"): number {
    let inode = this.names.get(path) ?? this.#walOf(path);
    if (inode === undefined) {
      if (flags === "r" || flags === "r+") throw systemError("ENOENT", path);
      this.#faults.before("create");
      inode = { bytes: NO_BYTES, durable: NO_BYTES, database: undefined };
      this.names.set(path, inode);
    } else if (flags === "w") {
      inode.bytes = NO_BYTES;
    }
    const fd = this.#nextFd++;
    this.#openFiles.set(fd, { inode, path, flags });
    return fd;
  }

  close(fd: number): void {
    this.#openFiles.delete(fd);
  }

  read(fd: number, into: Uint8Array, offset: number, length: number, position: number): number {
    const { bytes } = this.#inode(fd);
    const chunk = bytes.subarray(position, position + length);
    into.set(chunk, offset);
    return chunk.length;
  }

  write(fd: number, from: Uint8Array, offset: number, length: number, position: number): number {
    const inode = this.#inode(fd);
    this.#faults.before("write");
    if (this.#faults.isFull) throw systemError("ENOSPC", "write");
    const size = Math.max(inode.bytes.length, position + length);
    // The buffer has spare capacity, so that a write does not copy the file.
    if (size > inode.bytes.buffer.byteLength) {
      const grown = new Uint8Array(2 * size);
      grown.set(inode.bytes);
      inode.bytes = grown;
    }
    inode.bytes = new Uint8Array(inode.bytes.buffer, 0, size);
    inode.bytes.set(from.subarray(offset, offset + length), position);
    this.#faults.after("write");
    return length;
  }

  truncate(fd: number, bytes: number): void {
    const inode = this.#inode(fd);
    inode.bytes = inode.bytes.slice(0, bytes);
  }

  sync(fd: number): void {
    const inode = this.#inode(fd);
    // As on Windows.
    if (this.#openFiles.get(fd)?.flags === "r") throw systemError("EPERM", "fsync");
    this.#faults.before("fsync");
    if (inode.database === undefined) inode.durable = inode.bytes.slice();
    else inode.database.sync();
    this.#faults.after("fsync");
  }

  syncInBackground(fd: number): Promise<void> {
    return new Promise((resolve) => {
      this.sync(fd);
      resolve();
    });
  }

  syncDirectory(path: string): void {
    this.#faults.before("fsync directory");
    for (const name of [...this.#durableNames.keys()]) {
      if (dirname(name) === path && !this.names.has(name)) this.#durableNames.delete(name);
    }
    for (const [name, inode] of this.names) {
      if (dirname(name) === path) this.#durableNames.set(name, inode);
    }
    this.#faults.after("fsync directory");
  }

  rename(from: string, to: string): void {
    const inode = this.names.get(from);
    if (inode === undefined) throw systemError("ENOENT", from);
    this.#checkUnused(from);
    this.#checkUnused(to);
    this.#faults.before("rename");
    this.names.delete(from);
    this.names.set(to, inode);
    this.#faults.after("rename");
  }

  link(from: string, to: string): void {
    const inode = this.names.get(from);
    // A -wal file is a part of its database here.
    if (inode !== undefined) this.names.set(to, inode);
  }

  remove(path: string): void {
    if (!this.names.has(path)) return;
    this.#checkUnused(path);
    this.#faults.before("remove");
    this.names.delete(path);
    this.#faults.after("remove");
  }

  removeInBackground(path: string): void {
    this.remove(path);
  }

  /** Whether the name refers to the same file after a power loss. */
  isNameDurable(path: string): boolean {
    return this.#durableNames.get(path) === this.names.get(path);
  }

  list(directory: string): string[] {
    const names: string[] = [];
    for (const path of this.names.keys()) {
      if (dirname(path) === directory) names.push(path.slice(directory.length + 1));
    }
    return names.sort();
  }

  makeDirectory(): void {}

  size(path: string): number | undefined {
    const inode = this.names.get(path);
    // An open database has no bytes here, and must not look empty. Its -wal file has no frames.
    if (inode?.database !== undefined) return Math.max(1, inode.bytes.length);
    return inode?.bytes.length ?? (this.#walOf(path) === undefined ? undefined : 0);
  }

  modifiedMs(path: string): number | undefined {
    return this.names.has(path) ? 0 : undefined;
  }

  readText(path: string): string | undefined {
    const inode = this.names.get(path);
    return inode && new TextDecoder().decode(inode.bytes);
  }

  freeBytes(): number {
    return this.#faults.isFull ? 0 : FREE_BYTES;
  }

  totalBytes(): number {
    return this.spaceBytes;
  }

  /** A connection to a database is opened (1) or closed (-1). */
  countConnection(path: string, delta: 1 | -1): void {
    this.#connections.set(path, (this.#connections.get(path) ?? 0) + delta);
  }

  /** Windows neither renames nor removes an open file. */
  #checkUnused(path: string): void {
    const isOpen = [...this.#openFiles.values()].some((file) => file.path === path);
    if (isOpen || (this.#connections.get(path) ?? 0) > 0) throw systemError("EBUSY", path);
  }

  #closeAll(): void {
    this.#openFiles.clear();
    this.#connections.clear();
  }

  /** For the path of a -wal file: its database, because no separate -wal file is simulated. */
  #walOf(path: string): Inode | undefined {
    const inode = path.endsWith("-wal") ? this.names.get(path.slice(0, -4)) : undefined;
    return inode?.database === undefined ? undefined : inode;
  }

  #inode(fd: number): Inode {
    const file = this.#openFiles.get(fd);
    if (file === undefined) throw systemError("EBADF", String(fd));
    return file.inode;
  }
}

export function systemError(code: string, what: string): Error {
  return Object.assign(new Error(`${code}: ${what}`), { code });
}
