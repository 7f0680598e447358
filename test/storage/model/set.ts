import type { CombinedElement } from "../../../src/storage/collections/types.ts";
import type { Page } from "../../../src/storage/types.ts";
import type { Bytes } from "../../../src/base/bytes.ts";
import type { ElementPage, SetOperations } from "../../../src/storage/collections/types.ts";
import { ModelCollection } from "./collection.ts";

/** A set as an array of members. */
export class ModelSet extends ModelCollection implements SetOperations {
  readonly type = "set";
  #members: Bytes[] = [];

  get count(): number {
    return this.#members.length;
  }

  get size(): number {
    return this.#members.length;
  }

  has(member: Bytes): boolean {
    return this.#members.includes(member);
  }

  add(member: Bytes): boolean {
    if (this.has(member)) return false;
    this.#members.push(member);
    this.changed();
    return true;
  }

  remove(member: Bytes): boolean {
    const at = this.#members.indexOf(member);
    if (at < 0) return false;
    this.#members.splice(at, 1);
    this.changed();
    return true;
  }

  members(): Iterable<Bytes> {
    return [...this.#members];
  }

  get lastInsertion(): number {
    return this.size;
  }

  elements(): Iterable<CombinedElement> {
    return this.#members.map((name, at) => ({ name, insertion: at + 1, score: 1 }));
  }

  score(name: Bytes): number | undefined {
    return this.has(name) ? 1 : undefined;
  }

  assign(result: readonly CombinedElement[]): void {
    for (const { name } of result.toSorted((a, b) => a.insertion - b.insertion)) this.add(name);
  }

  scan(): ElementPage {
    return { cursor: 0, elements: [...this.#members] };
  }

  /** Returns all members as one page. */
  page(): Page<Bytes> {
    return { next: 0, found: this.scan().elements.toReversed() };
  }

  random(random: () => number): Bytes {
    return this.#members[Math.floor(random() * this.#members.length)];
  }

  clone(): ModelSet {
    const clone = new ModelSet();
    clone.#members = [...this.#members];
    return clone;
  }
}
