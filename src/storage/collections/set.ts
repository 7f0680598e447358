import type { Bytes } from "../../base/bytes.ts";
import { parseInt64 } from "../../base/int64.ts";
import { encodingLimits } from "./encoding_limits.ts";
import { BY_NAME, keyOfName } from "./layout.ts";
import type { MemberBatch } from "./member_batch.ts";
import { LeafFinder } from "./member_finder.ts";
import { NamedCollection, type NamedElement } from "./named_collection.ts";
import type { MemberFinder, SetOperations } from "./types.ts";

/** A set. */
export class PagedSet extends NamedCollection implements SetOperations {
  get type(): "set" {
    return "set";
  }

  protected override get firstEncoding(): Bytes {
    return "intset";
  }

  has(name: Bytes): boolean {
    return this.seekName(name);
  }

  add(name: Bytes, insertion?: number): boolean {
    // Adding an existing member must not make the key dirty.
    if (this.seekName(name)) return false;
    // Create a missing key. In an existing one, the failed seek has already placed the cursor.
    if (this.record === undefined) this.seekToEdit(BY_NAME, keyOfName(name), name);
    this.putNew(name, "", insertion);
    const { encoding, size } = this.edit();
    const outgrowsIntset = encoding === "intset" &&
      (size >= encodingLimits.setIntegers || parseInt64(name) === undefined);
    if (outgrowsIntset) this.upgradeEncoding("hashtable");
    this.recordElementChange(1, name.length);
    return true;
  }

  addAll(members: readonly Bytes[]): void {
    const batch = this.bulkLoadBatch(members, (name) => name);
    if (batch === undefined) return members.forEach((name) => this.add(name));
    this.chargeBulkLoad(batch, batch.nameBytes);
    this.#build(batch);
  }

  assign(result: MemberBatch): void {
    const add = (at: number, insertion?: number) => this.add(result.name(at), insertion);
    this.assignWith(result, add, () => this.#build(result));
  }

  #build(members: MemberBatch): void {
    this.buildByName(members);
    const areFewIntegers = members.length <= encodingLimits.setIntegers &&
      areIntegers(members);
    if (!areFewIntegers) this.upgradeEncoding("hashtable");
  }

  remove(name: Bytes): boolean {
    if (!this.seekName(name)) return false;
    this.removeName(name);
    this.recordElementChange(-1, -name.length);
    return true;
  }

  members(): Iterable<Bytes> {
    return this.mapElements(({ name }) => name, /* units */ 1);
  }

  finder(): MemberFinder {
    return new LeafFinder(this);
  }

  score(name: Bytes): number | undefined {
    return this.has(name) ? 1 : undefined;
  }

  protected addCopy({ name }: NamedElement): void {
    this.add(name);
  }
}

function areIntegers(members: MemberBatch): boolean {
  for (let at = 0; at < members.length; at++) {
    if (parseInt64(members.name(at)) === undefined) return false;
  }
  return true;
}
