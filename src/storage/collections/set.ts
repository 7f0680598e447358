import type { Bytes } from "../../base/bytes.ts";
import { parseInt64 } from "../../base/int64.ts";
import { encodingLimits } from "./encoding_limits.ts";
import { BY_NAME, keyOfName, NamedCollection, type NamedElement } from "./named_collection.ts";
import type { CombinedElement, SetOperations } from "./types.ts";

/** A set. */
export class PagedSet extends NamedCollection implements SetOperations {
  get type(): "set" {
    return "set";
  }

  protected get firstEncoding(): Bytes {
    return "intset";
  }

  has(name: Bytes): boolean {
    return this.seekName(name);
  }

  add(name: Bytes, insertion?: number): boolean {
    // Adding a member that is there must not make the key dirty.
    if (this.seekName(name)) return false;
    if (this.record === undefined) this.seekToEdit(BY_NAME, keyOfName(name), name);
    this.putNew(name, "", insertion);
    const { encoding, size } = this.edit();
    if (
      encoding === "intset" &&
      (size >= encodingLimits.setIntegers || parseInt64(name) === undefined)
    ) {
      this.outgrow("hashtable");
    }
    this.elementChanged(1, name.length);
    return true;
  }

  assign(result: readonly CombinedElement[]): void {
    this.assignWith(result, ({ name }, insertion) => this.add(name, insertion));
  }

  remove(name: Bytes): boolean {
    if (!this.seekName(name)) return false;
    this.removeName(name);
    this.elementChanged(-1, -name.length);
    return true;
  }

  members(): Iterable<Bytes> {
    return this.listed(({ name }) => name, 1);
  }

  elements(): Iterable<CombinedElement> {
    return this.listed(({ name, insertion }) => ({ name, insertion, score: 1 }));
  }

  score(name: Bytes): number | undefined {
    return this.has(name) ? 1 : undefined;
  }

  protected addCopy({ name }: NamedElement): void {
    this.add(name);
  }
}
