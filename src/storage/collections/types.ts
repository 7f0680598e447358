import type { ScoredMember } from "../sorted_sets/compare_scored.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { BlockPart } from "../blocks/block_reader.ts";
import type { AllRows } from "./all_rows.ts";
import type { CombinedInput } from "./combine.ts";
import type { ElementTableName } from "./element_tables.ts";
import type { KeyType, Page, PageRequest } from "../types.ts";
import type { JsonOperations } from "../json/document.ts";
import type { StreamOperations } from "../streams/types.ts";

/** A field of a hash. */
export interface HashField {
  readonly value: Bytes;
  /** Unix time in milliseconds, or NO_EXPIRY. */
  readonly expireAtMs: number;
}

/** One page of HSCAN, SSCAN or ZSCAN. */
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
 * The order of elements depends only on the calls, so it is the same on every node.
 */

/** A collection whose elements have names. */
export interface NewCollection {
  /**
   * Gives an empty collection its elements, whose names all differ. One by one, many would take
   * several times as long. Do not use this object afterwards.
   */
  takeNew(elements: AllRows): void;
}

/** The operations for HSCAN, SSCAN and ZSCAN. */
export interface PagedOperations {
  /** A number that changes when another collection replaces the key's collection. */
  readonly lineage: number;
  /** A page of names, the newest first. */
  page(request: PageRequest): Page<Bytes>;
  /** A page of about `count` names, the oldest first, as in the first release. */
  scan(cursor: number, count: number): ElementPage;
}

/** A hash. Its fields keep the order of their creation, also when they are set again. */
export interface HashOperations extends PagedOperations, NewCollection {
  /** The number of stored fields, including expired ones that are not removed yet. */
  readonly size: number;
  /** The earliest expiry of a field, or NO_EXPIRY. */
  readonly nextExpiryMs: number;
  get(field: Bytes): HashField | undefined;
  /** Returns true when the field is new. */
  set(field: Bytes, value: Bytes, expireAtMs: number): boolean;
  remove(field: Bytes): boolean;
  /** All fields. Do not change the hash during the iteration. `all`: see the members of a set. */
  entries(all?: boolean): Iterable<readonly [Bytes, HashField]>;
  /**
   * A random field, all with the same probability. `random` gives one number in [0, 1), which must
   * be the same on every node.
   */
  random(random: () => number): Bytes;
  /**
   * The fields that so many calls of `random` would give, with their values, where that is faster.
   * None of them expires. Otherwise undefined, and no number is drawn.
   */
  draw?(random: () => number, count: number): (readonly [Bytes, Bytes])[] | undefined;
  /** Call this before a command uses a large share of the fields, one by one. */
  willDraw?(): void;
  /** Up to `limit` fields with expireAtMs <= `timeMs`, earliest first. */
  expired(timeMs: number, limit: number): readonly Bytes[];
}

/** A set. Its members keep the order in which they were added. */
export interface SetOperations extends PagedOperations, CombinedInput, NewCollection {
  readonly size: number;
  has(member: Bytes): boolean;
  /** Returns true when the member is new. */
  add(member: Bytes): boolean;
  /** Adds many members. Returns the number of new ones. */
  addAll(members: Iterable<Bytes>): number;
  /** Gives an empty set the result of `combine`. This object must not be used afterwards. */
  assign(result: AllRows): void;
  remove(member: Bytes): boolean;
  /**
   * All members. Do not change the set during the iteration. `all` means that all will be read,
   * which is faster but needs memory for all names.
   */
  members(all?: boolean): Iterable<Bytes>;
  /**
   * A random member, all with the same probability. `random` gives one number in [0, 1), which must
   * be the same on every node.
   */
  random(random: () => number): Bytes;
  /** Like HashOperations.draw. */
  draw?(random: () => number, count: number): Bytes[] | undefined;
  /** Like `draw`, but removes each member before the next is drawn. At least one must be left. */
  pop?(random: () => number, count: number): Bytes[] | undefined;
}

export type ListEnd = "head" | "tail";

/** Consecutive elements of a list: as strings, or as a block of state.db has them. */
export type ListPart = readonly Bytes[] | BlockPart;

/** A list. Indexes are 0 … length - 1. */
export interface ListOperations {
  readonly length: number;
  at(index: number): Bytes;
  /** Replaces the element at an index. */
  replace(index: number, value: Bytes): void;
  push(end: ListEnd, value: Bytes): void;
  /** Appends many elements. The caller must not change the array afterwards. */
  append(values: readonly Bytes[]): void;
  pop(end: ListEnd): Bytes;
  /** Pops `count` elements, at most all, and returns them in that order. */
  take(end: ListEnd, count: number): Bytes[];
  /** Pops `count` elements that nobody needs: fewer than the list has. */
  drop(end: ListEnd, count: number): void;
  /**
   * For each element equal to `value`, how many come before it from the head or (`reverse`) the
   * tail. Do not change the list during the iteration.
   */
  offsetsOf(value: Bytes, reverse: boolean): Iterable<number>;
  /** Inserts before the element at `index`. An index of `length` appends. */
  insert(index: number, value: Bytes): void;
  /**
   * Removes up to `limit` elements equal to `value`, from the head or (`reverse`) the tail. Returns
   * the number of removed elements.
   */
  removeEqual(value: Bytes, limit: number, reverse: boolean): number;
  /** The elements from index `start` to `stop`, inclusive. */
  range(start: number, stop: number): Bytes[];
  /** All elements. It counts as much work as `values`. */
  all(): Bytes[];
  /** Like `all`, a few at a time. Do not change the list during the iteration. */
  parts(): Iterable<ListPart>;
  /** The elements from index `start` on, towards the tail or (`reverse`) the head. */
  values(start: number, reverse?: boolean): Iterable<Bytes>;
}

/** A sorted set. Its members are sorted by score, then by bytes. Ranks begin at 0, ascending. */
export interface SortedSetOperations extends PagedOperations, CombinedInput, NewCollection {
  readonly size: number;
  score(member: Bytes): number | undefined;
  /** Returns true when the member is new. The score must not be NaN. -0 is stored as 0. */
  set(member: Bytes, score: number): boolean;
  /** Gives an empty sorted set the result of `combine`. Do not use this object afterwards. */
  assign(result: AllRows): void;
  remove(member: Bytes): boolean;
  /** Removes all members that one `range` has returned. Nothing may have changed since. */
  removeAll(members: readonly ScoredMember[]): void;
  rank(member: Bytes): number | undefined;
  /** The number of members with a score below `score`, or (`inclusive`) at most `score`. */
  countBelow(score: number, inclusive: boolean): number;
  /** Like `countBelow`, but by bytes, for a set whose members all have the same score. */
  countBefore(member: Bytes, inclusive: boolean): number;
  /**
   * The members from rank `start` (0 or more) to `stop`, inclusive, or in reverse from `stop`. A
   * returned member is valid until it changes. Do not change the set during the iteration.
   */
  range(start: number, stop: number, reverse?: boolean): Iterable<ScoredMember>;
  /**
   * Another member for each number below `size`, in the order that is the fastest on this node.
   * Undefined where that is the order of ranks.
   */
  numbered?(numbers: readonly number[]): ScoredMember[] | undefined;
}

/** The operations of each collection type, by its name. */
export interface Collections {
  readonly hash: HashOperations;
  readonly set: SetOperations;
  readonly list: ListOperations;
  readonly zset: SortedSetOperations;
  readonly stream: StreamOperations;
  readonly "ReJSON-RL": JsonOperations;
}
export type CollectionType = Exclude<KeyType, "string">;

/** The tables with the rows of each collection type, and of long strings. */
export const TABLES_OF: Readonly<Record<KeyType, readonly ElementTableName[]>> = {
  string: ["string_part"],
  hash: ["hash"],
  set: ["set"],
  list: ["list"],
  zset: ["zset"],
  stream: [
    "stream",
    "stream_entry",
    "stream_node",
    "stream_group",
    "stream_consumer",
    "stream_pending",
    "stream_producer",
  ],
  "ReJSON-RL": ["json"],
};
