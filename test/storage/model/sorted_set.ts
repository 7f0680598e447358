import type { Page } from "../../../src/storage/types.ts";
import type { Bytes } from "../../../src/base/bytes.ts";
import type { ElementPage, SortedSetOperations } from "../../../src/storage/collections/types.ts";
import type { ScoredMember } from "../../../src/storage/collections/compare_scored.ts";
import type { AllRows } from "../../../src/storage/collections/all_rows.ts";
import { NameStream } from "../../../src/storage/collections/name_stream.ts";
import { ModelCollection } from "./collection.ts";

/** A sorted set as a plain Map, which is sorted for each read. */
export class ModelSortedSet extends ModelCollection implements SortedSetOperations {
  readonly type = "zset";
  #scores = new Map<Bytes, number>();

  get count(): number {
    return this.#scores.size;
  }

  get size(): number {
    return this.#scores.size;
  }

  score(member: Bytes): number | undefined {
    return this.#scores.get(member);
  }

  set(member: Bytes, score: number): boolean {
    const before = this.#scores.get(member);
    if (before === score) return false;
    this.#scores.set(member, score === 0 ? 0 : score);
    this.changed();
    return before === undefined;
  }

  remove(member: Bytes): boolean {
    if (!this.#scores.delete(member)) return false;
    this.changed();
    return true;
  }

  removeAll(members: readonly ScoredMember[]): void {
    for (const { name } of members) this.remove(name);
  }

  rank(member: Bytes): number | undefined {
    const rank = this.#sorted().findIndex(({ name }) => name === member);
    return rank < 0 ? undefined : rank;
  }

  countBelow(limit: number, inclusive: boolean): number {
    return this.#sorted().filter(({ score }) => inclusive ? score <= limit : score < limit).length;
  }

  countBefore(limit: Bytes, inclusive: boolean): number {
    return this.#sorted().filter(({ name }) => inclusive ? name <= limit : name < limit).length;
  }

  range(start: number, stop: number, reverse?: boolean): Iterable<ScoredMember> {
    const part = start > stop ? [] : this.#sorted().slice(start, stop + 1);
    return reverse ? part.reverse() : part;
  }

  get lastPlace(): number {
    return this.size;
  }

  readonly isSparse = false;

  elements(): Iterable<{ readonly name: Bytes; readonly n: number; readonly score: number }> {
    return [...this.#scores].map(([name, score], at) => ({ name, n: at + 1, score }));
  }

  element(name: Bytes): { readonly n: number; readonly score: number } | undefined {
    return [...this.elements()].find((element) => element.name === name);
  }

  streams(): readonly NameStream[] {
    return [NameStream.of(0, this.elements())];
  }

  assign({ length, row }: AllRows): void {
    for (let at = 0; at < length; at++) {
      const [name, , score] = row(at);
      this.set(name as Bytes, Number(score));
    }
  }

  takeNew(elements: AllRows): void {
    this.assign(elements);
  }

  scan(): ElementPage {
    return { cursor: 0, elements: [...this.#scores.keys()] };
  }

  /** Returns all members as one page. */
  page(): Page<Bytes> {
    return { next: 0, found: this.scan().elements.toReversed() };
  }

  clone(): ModelSortedSet {
    const clone = new ModelSortedSet();
    clone.#scores = new Map(this.#scores);
    return clone;
  }

  #sorted(): ScoredMember[] {
    const members = [...this.#scores].map(([name, score]) => ({ name, score }));
    return members.sort((a, b) =>
      a.score === b.score ? (a.name < b.name ? -1 : 1) : (a.score < b.score ? -1 : 1)
    );
  }
}
