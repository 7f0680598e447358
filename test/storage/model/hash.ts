import type { Bytes } from "../../../src/base/bytes.ts";
import type {
  HashField,
  HashOperations,
  NamedField,
} from "../../../src/storage/collections/types.ts";
import { NO_EXPIRY } from "../../../src/storage/redis_operations.ts";
import { ModelNamedCollection } from "./collection.ts";

/** A hash as an array of fields. */
export class ModelHash extends ModelNamedCollection implements HashOperations {
  readonly type = "hash";
  #rows: NamedField[] = [];

  get count(): number {
    return this.#rows.length;
  }

  get size(): number {
    return this.#rows.length;
  }

  override get nextExpiryMs(): number {
    return Math.min(NO_EXPIRY, ...this.#rows.map(({ expireAtMs }) => expireAtMs));
  }

  get(name: Bytes): HashField | undefined {
    return this.#rows.find((row) => row.name === name);
  }

  set(name: Bytes, value: Bytes, expireAtMs: number): boolean {
    const at = this.#rows.findIndex((row) => row.name === name);
    if (at < 0) this.#rows.push({ name, value, expireAtMs });
    else this.#rows[at] = { name, value, expireAtMs };
    this.changed();
    return at < 0;
  }

  setAll(fields: readonly NamedField[]): void {
    for (const { name, value, expireAtMs } of fields) this.set(name, value, expireAtMs);
  }

  expiryOf(name: Bytes): number {
    return this.get(name)?.expireAtMs ?? NO_EXPIRY;
  }

  protected named() {
    return this.#rows;
  }

  remove(name: Bytes): boolean {
    const at = this.#rows.findIndex((row) => row.name === name);
    if (at < 0) return false;
    this.#rows.splice(at, 1);
    this.changed();
    return true;
  }

  entries(): Iterable<readonly [Bytes, HashField]> {
    return this.#rows.map((row) => [row.name, row]);
  }

  random(random: () => number): Bytes {
    return this.#rows[Math.floor(random() * this.#rows.length)].name;
  }

  pairs(): Iterable<readonly [Bytes, Bytes]> {
    return Array.from(this.entries(), ([name, { value }]) => [name, value] as const);
  }

  expired(timeMs: number, limit: number): readonly Bytes[] {
    const order = this.#rows.filter(({ expireAtMs }) => expireAtMs <= timeMs);
    order.sort((a, b) => a.expireAtMs - b.expireAtMs);
    return order.slice(0, limit).map(({ name }) => name);
  }

  countExpiringBefore(timeMs: number): number {
    return this.#rows.filter(({ expireAtMs }) => expireAtMs < timeMs).length;
  }

  expiryBefore(timeMs: number): number {
    return Math.max(...this.#rows.map(({ expireAtMs }) => expireAtMs).filter((ms) => ms < timeMs));
  }

  clone(): ModelHash {
    const clone = new ModelHash();
    clone.#rows = [...this.#rows];
    return clone;
  }
}
