import { spliceAll } from "../../base/arrays.ts";
import type { ScoredMember } from "./compare_scored.ts";
import { compareScored } from "./compare_scored.ts";

/** A block with more members is split when it is read. Reading so few members costs little. */
const BLOCK_MAX = 64;
/** The largest size that the last block grows to. */
const GROWN_MAX = 512;

/**
 * A block contains the members from this one on, up to the start of the next block. This member
 * itself may not exist.
 */
export interface ScoreBlock extends ScoredMember {
  readonly count: number;
}

/** Sorts before all members. */
export const FIRST_MEMBER: ScoredMember = { name: "", score: -Infinity };

/** The numbers of members in blocks of a sorted set, in the order of scores. */
export class ScoreBlocks {
  /** Undefined until known. No member comes after it. */
  #end: ScoredMember | undefined;
  readonly #blocks: { readonly name: string; readonly score: number; count: number }[];

  /** The first block must begin at FIRST_MEMBER. */
  constructor(blocks: readonly ScoreBlock[]) {
    this.#blocks = blocks.map(({ name, score, count }) => ({ name, score, count }));
  }

  at(block: number): ScoreBlock | undefined {
    return this.#blocks[block];
  }

  /** Counts one member more (1) or less (-1). */
  add(member: ScoredMember, by: 1 | -1): void {
    const last = this.#blocks.length - 1;
    const isBehind = by > 0 && this.#end !== undefined && compareScored(member, this.#end) > 0;
    if (isBehind) {
      this.#end = member;
      // Members are often added in ascending order, and the last block must not grow without limit.
      if (this.#blocks[last].count < GROWN_MAX) this.#blocks[last].count += 1;
      else this.#blocks.push({ name: member.name, score: member.score, count: 1 });
      return;
    }
    this.#blocks[this.last((other) => compareScored(other, member) <= 0)].count += by;
  }

  /** The last block whose first member fulfils a condition that no later one does; or 0. */
  last(holds: (first: ScoredMember) => boolean): number {
    let low = 1;
    let high = this.#blocks.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (holds(this.#blocks[middle])) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }

  /** The number of members in all blocks before this one. */
  before(block: number): number {
    let count = 0;
    for (let at = 0; at < block; at++) count += this.#blocks[at].count;
    return count;
  }

  /** The block of the member with this rank, which must exist, and how many precede it there. */
  find(rank: number): { block: number; skip: number } {
    let block = 0;
    for (; rank >= this.#blocks[block].count; block++) rank -= this.#blocks[block].count;
    return { block, skip: rank };
  }

  /** Splits a large block with these members. Returns whether it was split. */
  cut(block: number, members: readonly ScoredMember[]): boolean {
    if (block === this.#blocks.length - 1) this.#end ??= members[members.length - 1];
    if (members.length <= BLOCK_MAX) return false;
    const { name, score } = this.#blocks[block];
    const pieces = [{ name, score, count: BLOCK_MAX }];
    for (let at = BLOCK_MAX; at < members.length; at += BLOCK_MAX) {
      const { name, score } = members[at];
      pieces.push({ name, score, count: Math.min(BLOCK_MAX, members.length - at) });
    }
    spliceAll(this.#blocks, block, 1, pieces);
    return true;
  }
}
