import type { Bytes } from "../../base/bytes.ts";
import { RowsTable } from "./rows_table.ts";

/** The estimated size of a row without its text, in bytes. */
const ROW_BYTES = 200;

/**
 * The scripts known by their SHA-1. They are part of the state, so EVALSHA works on every node and
 * after a restart. They take at most `bytesMax` bytes: new scripts replace the oldest ones, in an
 * order that is the same on every node.
 */
export class ScriptsTable extends RowsTable {
  readonly #bytesMax: number;
  /** Oldest first. */
  #scripts = new Map<Bytes, { readonly position: number; readonly text: Bytes }>();
  #bytes = 0;
  #last = 0;

  constructor(bytesMax: number) {
    super("script");
    this.#bytesMax = bytesMax;
    this.loaded = () => this.#take();
  }

  get size(): number {
    return this.#scripts.size;
  }

  /** The approximate memory of all scripts, in bytes. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The text of the script with this lower-case SHA-1. */
  find(sha1: Bytes): Bytes | undefined {
    return this.#scripts.get(sha1)?.text;
  }

  /** Adds a script that is not in the table yet. */
  add(sha1: Bytes, text: Bytes): void {
    this.#hold(sha1, ++this.#last, text);
    this.set(this.#last, sha1 + text);
    for (const [oldest, { position, text }] of this.#scripts) {
      if (this.#bytes <= this.#bytesMax || oldest === sha1) break;
      this.#scripts.delete(oldest);
      this.#bytes -= ROW_BYTES + text.length;
      this.delete(position);
    }
  }

  /** Deletes all scripts. */
  clear(): void {
    for (const { position } of this.#scripts.values()) this.delete(position);
    this.#scripts.clear();
    this.#bytes = 0;
  }

  #hold(sha1: Bytes, position: number, text: Bytes): void {
    this.#scripts.set(sha1, { position, text });
    this.#bytes += ROW_BYTES + text.length;
  }

  #take(): void {
    this.#scripts = new Map();
    this.#bytes = this.#last = 0;
    for (const [position, data] of this.rows) {
      this.#hold(data.slice(0, SHA1_LENGTH), position, data.slice(SHA1_LENGTH));
      this.#last = position;
    }
  }
}

const SHA1_LENGTH = 40;
