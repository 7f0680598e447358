import type { MessageCursor } from "../../base/log_place.ts";

/**
 * The points of an event stream at which a proxy may move it to another node. A point lies between
 * two events, and has the cursor from which the next node continues. Offsets count characters.
 */
export class Checkpoints {
  /** The cursor at the end of the last chunk; undefined if that is not a checkpoint. */
  cursor: MessageCursor | undefined;
  /** In ascending order. */
  #points: { readonly offset: number; readonly cursor: MessageCursor }[] = [];

  add(offset: number, cursor: MessageCursor): void {
    if (this.#points.at(-1)?.offset === offset) this.#points.pop();
    this.#points.push({ offset, cursor });
  }

  /** The size of the next chunk, which ends at a checkpoint if there is one within `charsMax`. */
  chunkChars(offset: number, charsMax: number): number {
    let chars = charsMax;
    for (const point of this.#points) {
      if (point.offset > offset + charsMax) break;
      chars = point.offset - offset;
    }
    return chars;
  }

  /** A chunk has ended at this offset. */
  advance(offset: number): void {
    const next = this.#points.findIndex((point) => point.offset > offset);
    const last = this.#points.splice(0, next < 0 ? this.#points.length : next).at(-1);
    this.cursor = last?.offset === offset ? last.cursor : undefined;
  }

  /** Call it when events may have been dropped, so that the offsets are no longer valid. */
  clear(): void {
    this.#points = [];
  }
}
