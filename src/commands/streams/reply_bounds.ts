import type { Bytes } from "../../base/bytes.ts";
import { idText } from "../../storage/streams/id.ts";
import type { StreamEntry } from "../../storage/streams/types.ts";

/** The size of `*2\r\n`, the RESP2 header of a pair. */
const PAIR_HEADER_BYTES = 4;

/**
 * MAXCOUNT and MAXSIZE of XREAD and XREADGROUP, which apply to all streams of a request together.
 * Sizes are measured in RESP2 regardless of the client's protocol, because every node must read the
 * same entries. At least one entry is always allowed.
 */
export class ReplyBounds {
  readonly #countMax: number;
  readonly #bytesMax: number;
  #count = 0;
  #bytes = 0;

  constructor(countMax: number, bytesMax: number) {
    this.#countMax = countMax;
    this.#bytesMax = bytesMax;
  }

  /** Whether no more entries may be returned. */
  get isReached(): boolean {
    return this.#count > 0 && (this.#count >= this.#countMax || this.#bytes >= this.#bytesMax);
  }

  /** Counts the name of a stream whose entries follow. */
  beginStream(key: Bytes): void {
    if (this.#bytesMax !== Infinity) this.#bytes += PAIR_HEADER_BYTES + bulkBytes(key);
  }

  /** Counts an entry, and `extraBytes` bytes of the fields that accompany it in the reply. */
  add(entry: StreamEntry, extraBytes = 0): void {
    this.#count++;
    if (this.#bytesMax === Infinity) return;
    this.#bytes += PAIR_HEADER_BYTES + bulkBytes(idText(entry)) + extraBytes;
    this.#bytes += headerBytes(entry.words.length);
    for (const word of entry.words) this.#bytes += bulkBytes(word);
  }

  /** Counts an entry that has this size in RESP2. */
  addEncoded(bytes: number): void {
    this.#count++;
    this.#bytes += bytes;
  }

  /** Counts the array header that precedes the entries of a stream. */
  endStream(entryCount: number): void {
    if (this.#bytesMax !== Infinity) this.#bytes += headerBytes(entryCount);
  }
}

/** The size of `*count` or `:count` in a reply. */
export function headerBytes(count: number | bigint): number {
  return 3 + String(count).length;
}

function bulkBytes(text: Bytes): number {
  return headerBytes(text.length) + text.length + 2;
}
