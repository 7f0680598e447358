import type { Bytes } from "../../base/bytes.ts";
import { assertStored } from "../errors.ts";
import { ITEM_BYTES } from "../meters/memory_meter.ts";
import { unpackNumbers } from "../pages/numbers.ts";
import { appendEntries } from "../pages/paged_value.ts";
import type { Run } from "../pages/run.ts";
import { encodingLimits } from "./encoding_limits.ts";
import { BY_NAME, BY_SCORE, keyOfName } from "./layout.ts";
import type { MemberBatch } from "./member_batch.ts";
import { LeafFinder } from "./member_finder.ts";
import { NamedCollection, type NamedElement } from "./named_collection.ts";
import type { MemberFinder, ScoredMember, SortedSetOperations } from "./types.ts";

/** Only a range longer than this is charged as work. */
const LONG_RANGE = 1000;
/** The memory for the names that `removeRanks` holds at a time. */
const REMOVED_BYTES = 4 * 1024 * 1024;

/**
 * A sorted set. Its tree has `size` entries in BY_NAME and then as many in BY_SCORE, so the member
 * with the rank r by score is the tree's entry `size` + r.
 */
export class PagedSortedSet extends NamedCollection implements SortedSetOperations {
  get type(): "zset" {
    return "zset";
  }

  protected override get firstEncoding(): Bytes {
    return "listpack";
  }

  score(name: Bytes): number | undefined {
    return this.seekName(name) ? this.cursor.leaf.number(this.cursor.index) : undefined;
  }

  set(name: Bytes, score: number, insertion?: number): boolean {
    // -0 becomes 0, as in Redis's listpack encoding.
    if (score === 0) score = 0;
    const oldScore = this.score(name);
    if (oldScore === score) return false;
    if (oldScore === undefined) {
      // Create a missing key. In an existing one, `score` has already placed the cursor.
      if (this.record === undefined) this.seekToEdit(BY_NAME, keyOfName(name), name);
      this.putNew(name, score, insertion);
      if (exceedsListpack(this.size + 1, name.length)) this.upgradeEncoding("skiplist");
    } else {
      this.edit();
      this.cursor.put(this.cursor.leaf.tag(this.cursor.index), score);
      this.delete(BY_SCORE, oldScore, name);
    }
    this.put(BY_SCORE, score, name, 0, "");
    if (oldScore === undefined) this.recordElementChange(1, name.length);
    else this.recordElementChange(0, 0);
    return oldScore === undefined;
  }

  setAll(members: readonly ScoredMember[]): void {
    const batch = this.bulkLoadBatch(members, ({ name }) => name, ({ score }) => score);
    if (batch === undefined) return members.forEach(({ name, score }) => this.set(name, score));
    this.chargeBulkLoad(batch, batch.nameBytes);
    this.#build(batch);
  }

  assign(result: MemberBatch): void {
    const add = (at: number, insertion?: number) =>
      this.set(result.name(at), result.scores[at], insertion);
    this.assignWith(result, add, () => this.#build(result));
  }

  #build(members: MemberBatch): void {
    const { scores } = members;
    // Adding 0 turns -0 into 0, as in `set`.
    for (let at = 0; at < members.length; at++) scores[at] += 0;
    this.buildByName(members, scores);
    const order = members.orderBy(scores, this.work);
    appendEntries(this, {
      section: BY_SCORE,
      order,
      keys: scores,
      names: members,
      tags: undefined,
      numbers: undefined,
      texts: undefined,
    });
    if (exceedsListpack(members.length, members.nameBytesMax)) this.upgradeEncoding("skiplist");
  }

  remove(name: Bytes): boolean {
    const score = this.score(name);
    if (score === undefined) return false;
    this.removeName(name);
    this.delete(BY_SCORE, score, name);
    this.recordElementChange(-1, -name.length);
    return true;
  }

  removeRanks(start: number, count: number): void {
    while (count > 0) {
      const removed: { key: number; name: Bytes }[] = [];
      const walk = this.walk(BY_SCORE, this.size + start);
      for (let bytes = 0; removed.length < count && bytes < REMOVED_BYTES;) {
        assertStored(walk.next(), "a sorted set has as many members as it counts");
        removed.push({ key: keyOfName(walk.name), name: walk.name });
        bytes += ITEM_BYTES + walk.name.length;
      }
      this.deleteRanks(this.size + start, removed.length);
      // Remove in tree order, so that each page is loaded once.
      for (const { key, name } of removed.sort((a, b) => a.key - b.key)) {
        assertStored(this.seek(BY_NAME, key, name), "a sorted set has each member in both orders");
        this.removeName(name);
        this.recordElementChange(-1, -name.length);
      }
      count -= removed.length;
    }
  }

  rank(name: Bytes): number | undefined {
    const score = this.score(name);
    return score === undefined ? undefined : this.rankOf(BY_SCORE, score, name) - this.size;
  }

  countBelow(score: number, inclusive: boolean): number {
    if (inclusive && score === Infinity) return this.size;
    return this.rankOf(BY_SCORE, inclusive ? nextDouble(score) : score) - this.size;
  }

  countBefore(name: Bytes, inclusive: boolean): number {
    const { size } = this;
    const bound = inclusive ? name + "\0" : name;
    let low = 0;
    // Search by rank, which gives the same result on all nodes even if the scores are not equal.
    for (let high = size; low < high;) {
      const middle = (low + high) >>> 1;
      this.seekRank(size + middle);
      if (this.cursor.leaf.name(this.cursor.index) < bound) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  *range(start: number, stop: number, reverse = false): Iterable<ScoredMember> {
    const { work } = this;
    const { rank, count, units, isHeld } = this.#planRange(start, stop, reverse);
    const walk = this.walk(BY_SCORE, rank, reverse);
    for (let left = count; left > 0; left--) {
      assertStored(walk.next(), "a sorted set has as many members as it counts");
      if (units > 0) work.spend(units);
      if (isHeld) work.memory.hold(ITEM_BYTES + walk.name.length);
      yield { name: walk.name, score: walk.key };
    }
  }

  rangeRuns(start: number, stop: number, reverse = false): Iterable<Run> {
    const { rank, count, units, isHeld } = this.#planRange(start, stop, reverse);
    return this.runsFrom(rank, count, reverse, units, isHeld);
  }

  /** Where a range begins in the tree, its length, and what each of its members is charged. */
  #planRange(
    start: number,
    stop: number,
    reverse: boolean,
  ): { rank: number; count: number; units: number; isHeld: boolean } {
    const { size } = this;
    const last = Math.min(stop, size - 1);
    return {
      rank: size + (reverse ? last : start),
      count: last - start + 1,
      units: last - start >= LONG_RANGE ? 1 : 0,
      // A write keeps what it reads in memory. A read is charged when it builds its reply.
      isHeld: this.work.memory.isWriting && last !== start,
    };
  }

  finder(): MemberFinder {
    return new LeafFinder(this);
  }

  protected addCopy({ name, value }: NamedElement): void {
    this.set(name, scoreIn(value));
  }
}

function scoreIn(value: Bytes): number {
  return unpackNumbers(value, 1).numbers[0] as number;
}

/** Whether a sorted set exceeds the limits of Redis's listpack encoding. */
function exceedsListpack(size: number, nameBytes: number): boolean {
  return size > encodingLimits.zsetEntries || nameBytes > encodingLimits.zsetValueBytes;
}

const DOUBLE = new Float64Array(1);
const BITS = new BigInt64Array(DOUBLE.buffer);

/** The next double above `number`, which must be less than Infinity. */
function nextDouble(number: number): number {
  if (number === 0) return Number.MIN_VALUE;
  DOUBLE[0] = number;
  BITS[0] += number > 0 ? 1n : -1n;
  return DOUBLE[0];
}
