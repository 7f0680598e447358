import type { Bytes } from "../../base/bytes.ts";

/** What an entry of the log has added to a stream. */
export interface Addition {
  readonly index: number;
  /** The stream, and the position in it where the text begins. */
  readonly run: number;
  readonly offset: number;
  readonly text: Bytes;
}

/** Redis keeps no less either. */
const BYTES_MAX_LEAST = 16 * 1024;

/** Replaces a dropped addition, so that its text can be freed. */
const DROPPED: Addition = { index: 0, run: 0, offset: 0, text: "" };

/** The last part of the stream on this node, for replicas that come back. */
export class Backlog {
  /** Its limit while a full sync needs the stream. */
  heldBytesMax = Infinity;
  /** Called with each addition. */
  onAdded: (addition: Addition) => void = () => {};
  #additions: Addition[] = [];
  /** Before this one, they are dropped. */
  #first = 0;
  #bytes = 0;
  /** The entry of the last addition that was dropped. */
  #droppedIndex = 0;
  #holds = 0;
  #bytesMax: number;

  constructor(bytesMax = BYTES_MAX_LEAST) {
    this.#bytesMax = bytesMax;
  }

  /** The bytes that are kept for replicas that come back (repl-backlog-size). */
  get bytesMax(): number {
    return this.#bytesMax;
  }

  set bytesMax(bytesMax: number) {
    this.#bytesMax = Math.max(bytesMax, BYTES_MAX_LEAST);
    this.#trim();
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Adds what comes next. What an entry has added before, it adds again after a restart. */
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

  /** Keeps everything from now on, until the returned function is called. */
  hold(): () => void {
    this.#holds++;
    return () => {
      this.#holds--;
      this.#trim();
    };
  }

  /**
   * The position in the stream after an entry that was applied since `hold`. Undefined if more has
   * come since than is kept.
   */
  offsetAfter(index: number, present: number): number | undefined {
    if (this.#droppedIndex > index) return undefined;
    const next = this.#kept.find((each) => each.index > index);
    return next?.offset ?? present;
  }

  /** The stream from a position to its end; undefined if that is not here any more. */
  since(run: number, offset: number, present: number): readonly Bytes[] | undefined {
    if (offset === present) return [];
    const kept = this.#kept;
    const at = kept.findIndex((each) =>
      each.run === run && each.offset <= offset && offset < each.offset + each.text.length
    );
    if (at < 0) return undefined;
    return kept.slice(at).map((each, i) =>
      i === 0 ? each.text.slice(offset - each.offset) : each.text
    );
  }

  get #kept(): readonly Addition[] {
    return this.#additions.slice(this.#first);
  }

  #clear(): void {
    this.#droppedIndex = this.#additions.at(-1)?.index ?? this.#droppedIndex;
    this.#additions = [];
    this.#first = this.#bytes = 0;
  }

  #trim(): void {
    const bytesMax = this.#holds > 0 ? Math.max(this.heldBytesMax, this.#bytesMax) : this.#bytesMax;
    while (this.#bytes > bytesMax && this.#first < this.#additions.length - 1) {
      const { index, text } = this.#additions[this.#first];
      this.#droppedIndex = index;
      this.#bytes -= text.length;
      this.#additions[this.#first++] = DROPPED;
    }
    // Removing each by itself would move all others.
    if (this.#first * 2 < this.#additions.length) return;
    this.#additions = this.#additions.slice(this.#first);
    this.#first = 0;
  }
}
