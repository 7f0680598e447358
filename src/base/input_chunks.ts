import type { Buffer } from "node:buffer";
import { joinBuffers } from "./bytes.ts";

/** A chunk below this size is joined with the next one, to keep the list short. */
const JOINED_BYTES = 64 * 1024;

/**
 * Input that has arrived ahead of its parser. It is kept as a list, because a single buffer would
 * be copied for each new chunk.
 */
export class InputChunks {
  bytes = 0;
  #chunks: Buffer[] = [];

  /** The queued chunks, oldest first. */
  get chunks(): readonly Buffer[] {
    return this.#chunks;
  }

  /**
   * Queues a chunk. Returns false instead if the parser has few `unparsedBytes` and should take the
   * chunk now.
   */
  tryQueue(chunk: Buffer, unparsedBytes: number): boolean {
    if (this.bytes === 0 && unparsedBytes < JOINED_BYTES) return false;
    const joinsLastChunk = this.bytes > 0 && this.#chunks.at(-1)!.length < JOINED_BYTES;
    this.#chunks.push(joinsLastChunk ? joinBuffers([this.#chunks.pop()!, chunk]) : chunk);
    this.bytes += chunk.length;
    return true;
  }

  /** Removes the oldest chunk, which must exist. */
  shift(): Buffer {
    this.bytes -= this.#chunks[0].length;
    return this.#chunks.shift()!;
  }

  clear(): void {
    this.#chunks = [];
    this.bytes = 0;
  }
}
