import type { Page, PageRequest } from "../types.ts";
import type { AllRows } from "../collections/all_rows.ts";
import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import { mapped } from "../../base/mapped.ts";
import { ITEM_BYTES } from "../keys/memory_meter.ts";
import type { CollectionHost } from "../collections/collection_host.ts";
import type { ReadRows } from "../collections/copied_rows.ts";
import type { ElementPage, SortedSetOperations } from "../collections/types.ts";
import type { ScoredMember } from "./compare_scored.ts";
import { NO_SLOT } from "../collections/element_changes.ts";
import type { ElementRow } from "../collections/element_tables.ts";
import { STORED_UNITS } from "../keys/work_meter.ts";
import { encodingLimits } from "../collections/encoding_limits.ts";
import { NamedCollection } from "../collections/named_collection.ts";
import { OrderedMap } from "../collections/ordered_map.ts";
import { PREFETCH_MAX } from "../redis_operations.ts";
import type { ScoreBlock } from "./score_blocks.ts";
import { ScoreOrder } from "./score_order.ts";
import { compareScored } from "./compare_scored.ts";
import { NameStream, type PlacedElement } from "../collections/name_stream.ts";
import { elementOf, type PlacedItem, type SparseElements } from "../collections/sparse_elements.ts";
import { SparseScores } from "./sparse_scores.ts";

/** The approximate memory of a member without its name, in bytes. */
const MEMBER_OVERHEAD_BYTES = 200;

/**
 * So many members are removed by what is known of them, instead of reading each from SQL. Then the
 * last places have to be read again, which costs as much as a few hundred members. In memory, so
 * many are removed together. They are too many to be packed.
 */
const MANY_MEMBERS = 1000;
const UNKNOWN_PLACE = 0;

/** Iterating over more members than this may take long. */
const LONG_RANGE = 1000;

class Member implements ScoredMember {
  readonly name: Bytes;
  readonly n: number;
  score: number;
  index = 0;
  slot = NO_SLOT;

  constructor(name: Bytes, n: number, score: number) {
    this.name = name;
    this.n = n;
    this.score = score;
  }

  get bytes(): number {
    return MEMBER_OVERHEAD_BYTES + this.name.length;
  }
}

/** A sorted set in memory. Its members are accessible by name, by score and by place. */
export class CachedSortedSet extends NamedCollection implements SortedSetOperations {
  readonly type = "zset";
  protected readonly memberOverheadBytes = MEMBER_OVERHEAD_BYTES;
  #members = new OrderedMap<Member>();
  #order = new ScoreOrder<Member>();
  /** Created when a rank is needed while the members are in SQL. */
  #scores: SparseScores | undefined;

  constructor(host: CollectionHost) {
    super(host, "listpack");
  }

  get size(): number {
    return this.elementCount;
  }

  protected get loadedSize(): number {
    return this.#members.size;
  }

  score(name: Bytes): number | undefined {
    if (this.sparse !== undefined) {
      const row = this.sparse.row(name);
      return row && Number(row[2]);
    }
    return this.#members.get(name)?.score;
  }

  set(name: Bytes, score: number): boolean {
    // -0 becomes 0, as in Redis's listpack encoding.
    const value = score === 0 ? 0 : score;
    if (this.sparse !== undefined) return this.#setSparse(this.sparse, name, value);
    let member = this.#members.get(name);
    const isNew = member === undefined;
    if (member === undefined) {
      member = new Member(name, this.#members.nextPlace, value);
      this.#members.add(member);
      if (this.encoding === "listpack" && isLarge(this.size, name)) this.encoding = "skiplist";
    } else {
      if (member.score === value) return false;
      this.#order.remove(member);
      member.score = value;
    }
    this.#order.insert(member);
    this.markItem(member, [name, member.n, value], isNew ? member.bytes : 0);
    return isNew;
  }

  remove(name: Bytes): boolean {
    if (this.sparse !== undefined) return this.removeSparse(this.sparse, name);
    const member = this.#members.get(name);
    if (member === undefined) return false;
    this.#members.remove(member);
    this.#order.remove(member);
    this.markItem(member, [name], -member.bytes);
    return true;
  }

  removeAll(members: readonly ScoredMember[]): void {
    const { sparse } = this;
    if (members.length < MANY_MEMBERS) { for (const { name } of members) this.remove(name); }
    else if (sparse === undefined) this.#removeRange(members);
    else this.removeKnown(sparse, members.map(({ name, score }) => [name, UNKNOWN_PLACE, score]));
  }

  /** Removes consecutive members in memory. The first goes last, as it may take the key along. */
  #removeRange(members: readonly ScoredMember[]): void {
    const [first, last] = [members[0], members[members.length - 1]].sort(compareScored);
    const taken = this.#order.takeRange(this.#order.rankOf(first) + 1, members.length - 1);
    assert(taken[taken.length - 1].name === last.name, "a range has consecutive members");
    // Each pass over all members would wait for the memory of each.
    for (let from = 0; from < taken.length; from += PREFETCH_MAX) {
      const some = taken.slice(from, from + PREFETCH_MAX);
      const names = some.map(({ name }) => name);
      const heldBytes = some.reduce((sum, { bytes }) => sum + bytes, 0);
      this.#members.prefetch(names, names.length);
      for (const member of some) this.#members.remove(member);
      this.markRemoved(names, -heldBytes);
      this.work.step(some.length);
    }
    this.remove(first.name);
  }

  rank(name: Bytes): number | undefined {
    if (this.sparse !== undefined) {
      const score = this.score(name);
      if (score === undefined) return undefined;
      return this.#scoresOf().countWhile((other) => compareScored(other, { name, score }) < 0);
    }
    const member = this.#members.get(name);
    return member === undefined ? undefined : this.#order.rankOf(member);
  }

  countBelow(score: number, inclusive: boolean): number {
    return this.#countWhile(
      inclusive ? (member) => member.score <= score : (member) => member.score < score,
    );
  }

  countBefore(name: Bytes, inclusive: boolean): number {
    return this.#countWhile(
      inclusive ? (member) => member.name <= name : (member) => member.name < name,
    );
  }

  #countWhile(holds: (member: ScoredMember) => boolean): number {
    if (this.sparse !== undefined) return this.#scoresOf().countWhile(holds);
    return this.#order.countWhile(holds);
  }

  range(start: number, stop: number, reverse = false): Iterable<ScoredMember> {
    const last = Math.min(stop, this.size - 1);
    const members = this.sparse === undefined
      ? this.#order.range(start, last, reverse)
      : this.#scoresOf().range(start, last, reverse);
    const counted = last - start < LONG_RANGE ? members : this.host.work.through(members);
    const { memory } = this.work;
    // A write collects what it reads. A read counts what it takes for its reply.
    if (!memory.isWriting || last === start) return counted;
    return mapped(counted, (member) => {
      memory.hold(ITEM_BYTES + member.name.length);
      return member;
    });
  }

  /** Ranks of members in SQL are known only after all were counted. Their places often are. */
  numbered(numbers: readonly number[]): ScoredMember[] | undefined {
    const rows = this.sparse?.allRanked(numbers, this.size);
    return rows?.map((row) => ({ name: row[0] as Bytes, score: Number(row[2]) }));
  }

  #scoresOf(): SparseScores {
    return this.#scores ??= this.#makeScores();
  }

  #makeScores(blocks?: readonly ScoreBlock[]): SparseScores {
    const read: ReadRows = (query) => this.readRows(query);
    return new SparseScores(this.host.elements, read, () => this.overlays(0), this.work, blocks);
  }

  protected override changedSparse(
    old: ElementRow | undefined,
    row: ElementRow | undefined,
  ): void {
    this.#scores?.noted(old, row);
  }

  override settled(): void {
    super.settled();
    if (this.sparse === undefined) this.#scores = undefined;
    this.#scores?.settled();
  }

  get lastPlace(): number {
    return (this.sparse === undefined ? this.#members.nextPlace : this.sparse.nextPlace()) - 1;
  }

  elements(): Iterable<Member | PlacedElement & { readonly name: Bytes }> {
    if (this.sparse === undefined) return this.#members.items();
    return mapped(this.sparseRows(this.sparse), elementOf);
  }

  element(name: Bytes): PlacedElement | undefined {
    if (this.sparse === undefined) return this.#members.get(name);
    const row = this.sparse.row(name);
    return row && elementOf(row);
  }

  streams(input: number): readonly NameStream[] {
    return this.sparse?.streams(input) ?? [NameStream.of(input, this.elements(), this.work)];
  }

  assign({ length, row, stringBytes }: AllRows): void {
    this.work.spend(length * STORED_UNITS);
    this.work.memory.keep(stringBytes);
    if (length > encodingLimits.zsetEntries) this.encoding = "skiplist";
    for (let at = 0; at < length && this.encoding === "listpack"; at++) {
      if (isLarge(length, row(at)[0] as Bytes)) this.encoding = "skiplist";
    }
    // -0 becomes 0, as in `set`.
    const stored = (at: number) => {
      const [name, n, score] = row(at);
      return [name, n, score === 0 ? 0 : score];
    };
    this.assignNew({ length, row: stored, stringBytes });
  }

  override prefetch(names: readonly Bytes[], count: number): void {
    this.#members.prefetch(names, count);
  }

  scan(cursor: number, count: number): ElementPage {
    if (this.sparse !== undefined) return this.scanSparse(this.sparse, cursor, count);
    return this.#members.scan(cursor, count);
  }

  page(request: PageRequest): Page<Bytes> {
    if (this.sparse !== undefined) return this.pageSparse(this.sparse, request);
    return this.#members.page(request);
  }

  override release(): void {
    super.release();
    this.#scores = undefined;
    this.encoding = "listpack";
  }

  override shed(elementsMax: number): boolean {
    const isLarge = this.isLoaded && this.hasRows && this.elementCount > elementsMax;
    const blocks = isLarge ? this.#order.blocks() : [];
    if (!super.shed(elementsMax)) return false;
    this.#scores = this.#makeScores(blocks);
    return true;
  }

  protected items(): readonly PlacedItem[] {
    return this.#members.items();
  }

  protected snapshot(): AllRows {
    const members = this.#members.items();
    const scores = members.map(({ score }) => score);
    const { length } = members;
    const row = (at: number) => [members[at].name, members[at].n, scores[at]];
    return { length, row, stringBytes: this.elementBytes - length * MEMBER_OVERHEAD_BYTES };
  }

  protected forget(): void {
    this.#members = new OrderedMap<Member>();
    this.#order = new ScoreOrder<Member>();
  }

  protected fillRows(rows: readonly ElementRow[]): void {
    const members = rows.map(([name, n, score]) =>
      new Member(name as Bytes, Number(n), Number(score))
    );
    for (const member of members) {
      this.work.step();
      this.#members.add(member);
      this.bytes += member.bytes;
    }
    if (this.#order.size === 0) this.#order.fill(this.host.work.sorted(members, compareScored));
    else for (const member of members) this.#order.insert(member);
  }

  protected refillRow([name, , score]: ElementRow): boolean {
    const member = this.#members.get(name as Bytes);
    if (member === undefined) return false;
    this.#order.remove(member);
    if (score === undefined) {
      this.#members.remove(member);
      this.bytes -= member.bytes;
    } else {
      member.score = Number(score);
      this.#order.insert(member);
    }
    return true;
  }

  #setSparse(sparse: SparseElements, name: Bytes, score: number): boolean {
    const old = sparse.row(name);
    if (old !== undefined && Number(old[2]) === score) return false;
    if (this.encoding === "listpack" && old === undefined && isLarge(this.size + 1, name)) {
      this.encoding = "skiplist";
    }
    return this.putSparse(sparse, name, score);
  }
}

function isLarge(size: number, name: Bytes): boolean {
  return size > encodingLimits.zsetEntries || name.length > encodingLimits.zsetValueBytes;
}
