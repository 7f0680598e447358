import { createHash } from "node:crypto";
import { assert } from "../../base/assert.ts";
import { type Clock, sleep } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";
import type { AppliedState } from "../redis_operations.ts";
import { HASH_CHUNK_BYTES, type SnapshotInfo } from "./snapshot.ts";
import type { StateImage } from "./state_file.ts";

/** Thrown when a snapshot cannot be read any more. A new one is needed. */
export class SnapshotGivenUp extends Error {
  override name = "SnapshotGivenUp";
}

/**
 * A snapshot that is being made or read: an image of state.db at one commit, with its readers. The
 * image is released when the last reader closes.
 */
export class OpenSnapshot {
  /** Set once the image is hashed. */
  info: SnapshotInfo | undefined;
  readonly image: StateImage;
  readonly #onRelease: () => void;
  #readerCount = 0;
  /** Why it was released. */
  #releaseReason: string | undefined;

  constructor(image: StateImage, onRelease: () => void) {
    this.image = image;
    this.#onRelease = onRelease;
  }

  /** Adds a reader. Throws SnapshotGivenUp. */
  openReader(): SnapshotReader {
    this.#throwIfReleased();
    assert(this.info !== undefined, "a snapshot is read after it is hashed");
    this.#readerCount++;
    return new SnapshotReader(this, this.info, () => {
      if (--this.#readerCount === 0) this.giveUp("it was closed");
    });
  }

  /** Releases the image. From now on, its readers throw SnapshotGivenUp with this reason. */
  giveUp(reason: string): void {
    if (this.#releaseReason !== undefined) return;
    this.#releaseReason = reason;
    this.image.close();
    this.#onRelease();
  }

  /** Throws SnapshotGivenUp. */
  fill(chunk: Uint8Array, offset: number): void {
    try {
      if (this.#releaseReason === undefined) this.image.fill(chunk, offset);
    } catch (error) {
      this.giveUp(`it cannot be read: ${messageOf(error)}`);
    }
    this.#throwIfReleased();
  }

  /** The SHA-256 in hex. Lets other work run in between. Rejects with SnapshotGivenUp. */
  async hash(clock: Clock): Promise<string> {
    const { bytes } = this.image;
    const hash = createHash("sha256");
    const buffer = new Uint8Array(Math.min(HASH_CHUNK_BYTES, bytes));
    for (let offset = 0; offset < bytes; offset += buffer.length) {
      const chunk = buffer.subarray(0, bytes - offset);
      this.fill(chunk, offset);
      hash.update(chunk);
      await sleep(clock, 0);
    }
    return hash.digest("hex");
  }

  #throwIfReleased(): void {
    if (this.#releaseReason === undefined) return;
    throw new SnapshotGivenUp(`the snapshot was abandoned: ${this.#releaseReason}`);
  }
}

/** Reads a snapshot in chunks, with limited memory. Every read may throw SnapshotGivenUp. */
export class SnapshotReader {
  readonly info: SnapshotInfo;
  /** The position of the state machine in the snapshot. */
  readonly applied: AppliedState;
  readonly #snapshot: OpenSnapshot;
  #release: (() => void) | undefined;

  constructor(snapshot: OpenSnapshot, info: SnapshotInfo, release: () => void) {
    this.info = info;
    this.applied = snapshot.image.applied;
    this.#snapshot = snapshot;
    this.#release = release;
  }

  /** Up to `length` bytes from `offset` on. Fewer only at the end of the snapshot. */
  readChunk(offset: number, length: number): Uint8Array {
    const chunk = new Uint8Array(Math.max(0, Math.min(length, this.info.bytes - offset)));
    if (chunk.length > 0) this.fill(chunk, offset);
    return chunk;
  }

  /** Fills `chunk` from `offset` on. */
  fill(chunk: Uint8Array, offset: number): void {
    assert(this.#release !== undefined, "a closed snapshot is not read");
    this.#snapshot.fill(chunk, offset);
  }

  /** Reads the whole snapshot, and abandons it if it no longer matches its hash. */
  async verify(clock: Clock): Promise<void> {
    if (await this.#snapshot.hash(clock) !== this.info.sha256) throw this.reportDamage();
  }

  /** Discards a snapshot whose bytes do not match its hash, for all readers. */
  reportDamage(): SnapshotGivenUp {
    const reason = "it has changed on this disk";
    this.#snapshot.giveUp(reason);
    return new SnapshotGivenUp(`the snapshot was abandoned: ${reason}`);
  }

  close(): void {
    this.#release?.();
    this.#release = undefined;
  }
}
