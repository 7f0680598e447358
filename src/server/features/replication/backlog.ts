import type { Bytes } from "../../../base/bytes.ts";

/** What an entry of the log has added to a stream. */
export interface Addition {
  readonly index: number;
  /** The stream's number, and the offset in the stream at which the text begins. */
  readonly run: number;
  readonly offset: number;
  readonly text: Bytes;
}

/** The minimum backlog size, as in Redis. */
const LIMIT_BYTES_MIN = 16 * 1024;

/** Replaces a dropped addition, so that its text can be freed. */
const DROPPED: Addition = { index: 0, run: 0, offset: 0, text: "" };

/** The most recent part of the stream on this node, for partial resyncs. */
export class Backlog {
  /** The size limit while a full sync needs the backlog. */
  heldBytesMax = Infinity;
  /** Called with each addition. */
  onAdded: (addition: Addition) => void = () => {};
  #additions: Addition[] = [];
  /** The additions before this array index are dropped. */
  #firstKept = 0;
  #bytes = 0;
  /** The log index of the last addition that was dropped. */
  #droppedIndex = 0;
  #holdCount = 0;
  #bytesMax: number;

  constructor(bytesMax = LIMIT_BYTES_MIN) {
    this.#bytesMax = bytesMax;
  }

  /** The bytes that are kept for partial resyncs (repl-backlog-size). */
  get bytesMax(): number {
    return this.#bytesMax;
  }

  set bytesMax(bytesMax: number) {
    this.#bytesMax = Math.max(bytesMax, LIMIT_BYTES_MIN);
    this.#trim();
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Whether a full sync needs the backlog. */
  get isHeld(): boolean {
    return this.#holdCount > 0;
  }

  /**
   * Appends an addition. Ignores one that the backlog already has, as when entries are replayed.
   */
  add(addition: Addition): void {
    const last = this.#additions.at(-1);
    if (last !== undefined) {
      const endOffset = last.offset + last.text.length;
      if (addition.run === last.run && addition.offset < endOffset) return;
      if (addition.run !== last.run || addition.offset !== endOffset) this.#clear();
    }
    this.#additions.push(addition);
    this.#bytes += addition.text.length;
    this.#trim();
    this.onAdded(addition);
  }

  /** Raises the size limit to `heldBytesMax`, until the returned function is called. */
  hold(): () => void {
    this.#holdCount++;
    return () => {
      this.#holdCount--;
      this.#trim();
    };
  }

  /**
   * The stream offset after an entry that was applied since `hold`. Undefined if the backlog has
   * overflowed since that entry.
   */
  offsetAfter(index: number, endOffset: number): number | undefined {
    if (this.#droppedIndex > index) return undefined;
    const next = this.#keptAdditions.find((each) => each.index > index);
    return next?.offset ?? endOffset;
  }

  /** The stream from an offset to its end; undefined if the backlog no longer has that offset. */
  since(run: number, offset: number, endOffset: number): readonly Bytes[] | undefined {
    if (offset === endOffset) return [];
    const kept = this.#keptAdditions;
    const at = kept.findIndex((each) =>
      each.run === run && each.offset <= offset && offset < each.offset + each.text.length
    );
    if (at < 0) return undefined;
    return kept.slice(at).map((each, i) =>
      i === 0 ? each.text.slice(offset - each.offset) : each.text
    );
  }

  get #keptAdditions(): readonly Addition[] {
    return this.#additions.slice(this.#firstKept);
  }

  #clear(): void {
    this.#droppedIndex = this.#additions.at(-1)?.index ?? this.#droppedIndex;
    this.#additions = [];
    this.#firstKept = this.#bytes = 0;
  }

  #trim(): void {
    const bytesMax = this.isHeld ? Math.max(this.heldBytesMax, this.#bytesMax) : this.#bytesMax;
    while (this.#bytes > bytesMax && this.#firstKept < this.#additions.length - 1) {
      const { index, text } = this.#additions[this.#firstKept];
      this.#droppedIndex = index;
      this.#bytes -= text.length;
      this.#additions[this.#firstKept++] = DROPPED;
    }
    // Compact the array only when half of it is dropped, because that copies all the rest.
    if (this.#firstKept * 2 < this.#additions.length) return;
    this.#additions = this.#additions.slice(this.#firstKept);
    this.#firstKept = 0;
  }
}
