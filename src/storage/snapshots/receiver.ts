import { createHash, type Hash } from "node:crypto";
import { join } from "node:path";
import { assert } from "../../base/assert.ts";
import { type Clock, SYSTEM_CLOCK } from "../../base/clock.ts";
import { SYSTEM_DISK } from "../disk.ts";
import { type Disk } from "../disk_interface.ts";
import { writeAll } from "../files.ts";
import { hashInBackground, publishSnapshot, type SnapshotInfo } from "./snapshot.ts";

/**
 * Receives a snapshot in consecutive chunks, into a temporary file. The file survives a restart, so
 * that a transfer can resume. No call blocks the event loop for long.
 */
export class SnapshotReceiver {
  readonly info: SnapshotInfo;
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #path: string;
  #fd: number | undefined;
  #offset = 0;
  /** The hash of the bytes up to #offset. */
  #hash: Hash = createHash("sha256");

  private constructor(directory: string, info: SnapshotInfo, disk: Disk) {
    assert(/^[0-9a-f]{64}$/.test(info.sha256), "a snapshot is named by its SHA-256");
    this.info = info;
    this.#disk = disk;
    this.#directory = directory;
    this.#path = join(directory, `receive-${info.sha256}.part`);
    disk.makeDirectory(directory);
    removePartFiles(disk, directory, this.#path);
    disk.close(disk.open(this.#path, "a"));
    this.#fd = disk.open(this.#path, "r+");
  }

  /** Starts to receive a snapshot, or resumes an earlier transfer of it. */
  static async open(
    directory: string,
    info: SnapshotInfo,
    disk: Disk = SYSTEM_DISK,
    clock: Clock = SYSTEM_CLOCK,
  ): Promise<SnapshotReceiver> {
    const receiver = new SnapshotReceiver(directory, info, disk);
    try {
      await receiver.#hashReceived(clock);
    } catch (error) {
      receiver.close();
      throw error;
    }
    return receiver;
  }

  /** The number of received bytes, which is the start of the next chunk. */
  get offset(): number {
    return this.#offset;
  }

  /** Writes the next chunk. False if it does not follow the received data, or exceeds the size. */
  write(offset: number, chunk: Uint8Array): boolean {
    assert(this.#fd !== undefined, "nothing is received after the end");
    if (offset !== this.#offset || offset + chunk.length > this.info.bytes) return false;
    writeAll(this.#disk, this.#fd, chunk, offset);
    this.#hash.update(chunk);
    this.#offset += chunk.length;
    return true;
  }

  /** Makes the received data durable, so that little is left to do at the end. */
  sync(): Promise<void> {
    const fd = this.#fd;
    assert(fd !== undefined, "an open file is synced");
    return this.#disk.syncInBackground(fd);
  }

  /**
   * Ends the transfer: verifies size and hash, and makes the file durable. Returns false if they do
   * not match. All data are discarded then, and the transfer must start again.
   */
  async finish(): Promise<boolean> {
    assert(this.#fd !== undefined, "a transfer ends once");
    const isWhole = this.#offset === this.info.bytes;
    if (!isWhole || this.#hash.digest("hex") !== this.info.sha256) {
      this.#disk.truncate(this.#fd, 0);
      this.#offset = 0;
      this.#hash = createHash("sha256");
      return false;
    }
    await this.sync();
    this.close();
    publishSnapshot(this.#directory, this.#path, this.info, this.#disk);
    return true;
  }

  /** Stops the transfer. The received data are kept for another try. */
  close(): void {
    if (this.#fd !== undefined) this.#disk.close(this.#fd);
    this.#fd = undefined;
  }

  /** Stops the transfer and deletes the received data. */
  discard(): void {
    this.close();
    this.#disk.remove(this.#path);
  }

  async #hashReceived(clock: Clock): Promise<void> {
    const size = Math.min(this.#disk.size(this.#path) ?? 0, this.info.bytes);
    this.#offset = await hashInBackground(this.#disk, () => this.#fd, size, this.#hash, clock);
  }
}

/** Removes the received data of all snapshots, except the file `keptPath`. */
export function removePartFiles(disk: Disk, directory: string, keptPath = ""): void {
  for (const name of disk.list(directory)) {
    const path = join(directory, name);
    if (name.startsWith("receive-") && path !== keptPath) disk.remove(path);
  }
}
