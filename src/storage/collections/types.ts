import type { Buffer, Bytes } from "../../base/bytes.ts";
import type { WorkMeter } from "../meters/work_meter.ts";
import type { Run } from "../pages/run.ts";
import type { StreamOperations } from "../streams/types.ts";
import type { KeyType, ModuleValues, PageRequest } from "../types.ts";
import type { MemberBatch } from "./member_batch.ts";

/** A field of a hash. */
export interface HashField {
  readonly value: Bytes;
  /** A point in log time, or NO_EXPIRY. */
  readonly expireAtMs: number;
}

export interface NamedField extends HashField {
  readonly name: Bytes;
}

/** A member of a sorted set with its score. */
export interface ScoredMember {
  readonly name: Bytes;
  readonly score: number;
}

/** Elements whose number is known before they are read. */
export interface FoundElements {
  readonly length: number;
  readonly runs: Iterable<Run>;
}

/** One page of HSCAN, SSCAN or ZSCAN. */
export interface RunPage {
  /** `before` for the next page. 0 when the iteration is complete. */
  readonly next: number;
  readonly found: FoundElements;
}

/** One page of HSCAN, SSCAN or ZSCAN in version 1 of the state machine. */
export interface ElementPage {
  /** The start of the next page. 0 when the iteration is complete. */
  readonly cursor: number;
  readonly elements: readonly Bytes[];
}

/*
 * The operations that commands use on a collection. RedisOperations.collection and edit return it.
 * The first element creates the key, and removing the last one deletes it. Only a stream's key
 * stays when its last entry is removed.
 *
 * The order of elements depends only on the calls, so it is the same on every node. Small hashes
 * and sets are listed in the order of insertion.
 *
 * Replies and combinations read runs of elements (see Run). Iterate over runs immediately, and do
 * not change the collection meanwhile.
 */

/** The operations that read the elements of a hash, a set or a sorted set. */
export interface NamedRuns {
  /** All elements, in the order in which they are listed. `units`: the work for each. */
  runs(units?: number): Iterable<Run>;
  /** The elements that have these names, if they exist. */
  runsOf(names: readonly Bytes[]): Iterable<Run>;
}

/** The operations for HSCAN, SSCAN and ZSCAN. */
export interface PagedOperations extends NamedRuns {
  /** A number that changes when another collection replaces the key's collection. */
  readonly lineage: number;
  /** An element that exists during the whole iteration is in one of the pages. */
  page(request: PageRequest): RunPage;
  /** A page of about `count` names, the oldest first, as in the first release. */
  scan(cursor: number, count: number): ElementPage;
}

/** A member of a set or sorted set. In a set the score is 1. */
export interface CombinedElement {
  readonly name: Bytes;
  readonly insertion: number;
  readonly score: number;
}

/** Looks up members, fastest in hash order. A lookup invalidates any run that is not detached. */
export interface MemberFinder {
  /** The score of the member in the bytes [start, end) of `source`, or NaN if it is missing. */
  score(hash: number, source: Buffer, start: number, end: number): number;
}

/** A set or sorted set as an input of `combine`. */
export interface CombinedInput extends NamedRuns {
  readonly size: number;
  /** The last insertion number that was assigned. 0 for an empty input. */
  readonly lastInsertion: number;
  /** Counts the work of the combination. */
  readonly work?: WorkMeter;
  /** The size of all elements as the memory meter counts it. */
  readonly countedBytes?: number;
  /** Do not change the collection while the finder is in use. */
  finder(): MemberFinder;
  score(name: Bytes): number | undefined;
}

/** A hash. A field keeps its position when it is set again. */
export interface HashOperations extends PagedOperations {
  /** The number of stored fields, including expired ones that are not removed yet. */
  readonly size: number;
  /** The earliest expiry of a field, or NO_EXPIRY. */
  readonly nextExpiryMs: number;
  get(field: Bytes): HashField | undefined;
  /** The expiry of a field, or NO_EXPIRY. */
  expiryOf(field: Bytes): number;
  /** Returns true when the field is new. */
  set(field: Bytes, value: Bytes, expireAtMs: number): boolean;
  /** Sets fields that have distinct names. */
  setAll(fields: readonly NamedField[]): void;
  remove(field: Bytes): boolean;
  /** All fields. Do not change the hash during the iteration. */
  entries(): Iterable<readonly [Bytes, HashField]>;
  /** Like `entries`, with only the values. */
  pairs(): Iterable<readonly [Bytes, Bytes]>;
  /**
   * A random field, all with the same probability. `random` gives one number in [0, 1), which must
   * be the same on every node.
   */
  random(random: () => number): Bytes;
  /** Up to `limit` fields with expireAtMs <= `timeMs`, earliest first. */
  expired(timeMs: number, limit: number): readonly Bytes[];
  /** The number of fields with expireAtMs < `timeMs`, in logarithmic time. */
  countExpiringBefore(timeMs: number): number;
  /** The latest expiry of a field that is less than `timeMs`; -Infinity if there is none. */
  expiryBefore(timeMs: number): number;
}

export interface SetOperations extends PagedOperations, CombinedInput {
  has(member: Bytes): boolean;
  /** Returns true when the member is new. */
  add(member: Bytes): boolean;
  /** Adds distinct members. */
  addAll(members: readonly Bytes[]): void;
  /** Adds the result of `combine`, whose insertion numbers must be unused. */
  assign(result: MemberBatch): void;
  remove(member: Bytes): boolean;
  /** All members. Do not change the set during the iteration. */
  members(): Iterable<Bytes>;
  /** Like HashOperations.random. */
  random(random: () => number): Bytes;
}

export type ListEnd = "head" | "tail";

/** A list. Indexes are 0 … length - 1. */
export interface ListOperations {
  readonly length: number;
  at(index: number): Bytes;
  /** Replaces the element at an index. */
  replace(index: number, value: Bytes): void;
  push(end: ListEnd, value: Bytes): void;
  /** Appends many elements. */
  append(values: readonly Bytes[]): void;
  pop(end: ListEnd): Bytes;
  /** Pops `count` elements, at most all, and returns them in that order. */
  take(end: ListEnd, count: number): Bytes[];
  /** Pops `count` elements without returning them. `count` must be less than the length. */
  drop(end: ListEnd, count: number): void;
  /**
   * The offsets of the elements equal to `value`, from the head or (`reverse`) from the tail.
   * Compares at most `countMax` elements. Do not change the list during the iteration.
   */
  offsetsOf(value: Bytes, reverse: boolean, countMax?: number): Iterable<number>;
  /** Inserts before the element at `index`. An index of `length` appends. */
  insert(index: number, value: Bytes): void;
  /**
   * Removes up to `limit` elements equal to `value`, from the head or (`reverse`) the tail. Returns
   * the number of removed elements.
   */
  removeEqual(value: Bytes, limit: number, reverse: boolean): number;
  /** The elements from index `start` to `stop`, inclusive. */
  range(start: number, stop: number): Bytes[];
  /** Like `range`, as runs. The whole range is charged as memory before it is read. */
  rangeRuns(start: number, stop: number): Iterable<Run>;
  /** `count` elements from index `start` on. The consumer counts their memory. */
  runs(start: number, count: number): Iterable<Run>;
  /** The elements from index `start` on, towards the tail or (`reverse`) the head. */
  values(start: number, reverse?: boolean): Iterable<Bytes>;
}

/** A sorted set. Its members are sorted by score, then by bytes. Ranks begin at 0, ascending. */
export interface SortedSetOperations extends PagedOperations, CombinedInput {
  /** Returns true when the member is new. The score must not be NaN. -0 is stored as 0. */
  set(member: Bytes, score: number): boolean;
  /** Sets distinct members. */
  setAll(members: readonly ScoredMember[]): void;
  /** Sets the members of a result of `combine`, whose insertion numbers must be unused. */
  assign(result: MemberBatch): void;
  remove(member: Bytes): boolean;
  /** Removes `count` members, from rank `start` on. */
  removeRanks(start: number, count: number): void;
  rank(member: Bytes): number | undefined;
  /** The number of members with a score below `score`, or (`inclusive`) at most `score`. */
  countBelow(score: number, inclusive: boolean): number;
  /** Like `countBelow`, but by bytes, for a set whose members all have the same score. */
  countBefore(member: Bytes, inclusive: boolean): number;
  /**
   * The members from rank `start` (0 or more) to `stop`, inclusive, or in reverse from `stop`. Do
   * not change the set during the iteration.
   */
  range(start: number, stop: number, reverse?: boolean): Iterable<ScoredMember>;
  /** Like `range`, as runs. */
  rangeRuns(start: number, stop: number, reverse?: boolean): Iterable<Run>;
}

/** The operations of each collection type, by its name. */
export interface Collections extends ModuleValues {
  readonly hash: HashOperations;
  readonly set: SetOperations;
  readonly list: ListOperations;
  readonly zset: SortedSetOperations;
  readonly stream: StreamOperations;
}

export type CollectionType = Exclude<KeyType, "string">;
