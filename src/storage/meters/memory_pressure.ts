import { ExpectedError } from "../../base/errors.ts";

/** Thrown when a read is within its limits, but the process is too near its own. */
export class ShortOfMemory extends ExpectedError {}

/**
 * Announces what commands allocate to this node's budget. The answers differ between nodes, so they
 * may evict from the cache or stop a read, and never affect a write.
 */
export class MemoryPressure {
  /** Called before an allocation. It must not use the data. Returns false if there is no space. */
  onAllocate: (bytes: number) => boolean = () => true;
  /** Called by `relieve`. It may evict from the cache. */
  onShort: () => void = () => {};
  /** `onAllocate` is called in steps of this size. A shorter read is never stopped. */
  stepBytes: number = 256 * 1024;
  /** What the running read has copied; undefined if no read runs that only this node answers. */
  readBytes: number | undefined;
  #grownBytes = 0;
  #isShort = false;

  /** Announces an allocation. Returns as `onAllocate`. */
  grows(bytes: number): boolean {
    const grownBytes = this.#grownBytes += bytes;
    if (grownBytes < this.stepBytes) return true;
    this.#grownBytes = 0;
    this.#isShort = !this.onAllocate(grownBytes);
    return !this.#isShort;
  }

  /** `grows` where a read may stop. Throws ShortOfMemory if a long read has no space. */
  copies(bytes: number): void {
    const fits = this.grows(bytes);
    if (this.readBytes === undefined) return;
    if ((this.readBytes += bytes) >= this.stepBytes && !fits) throw new ShortOfMemory();
  }

  /** Frees the cache if the process has no space. No record may be in use. */
  relieve(): void {
    if (!this.#isShort) return;
    this.#isShort = false;
    this.onShort();
  }
}
