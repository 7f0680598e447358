import type { Bytes } from "../../base/bytes.ts";
import { packNumbers, unpackNumbers } from "../pages/numbers.ts";
import { NO_EXPIRY } from "../redis_operations.ts";
import { encodingLimits } from "./encoding_limits.ts";
import { BY_NAME, keyOfName } from "./layout.ts";
import { NamedCollection, type NamedElement } from "./named_collection.ts";
import type { HashField, HashOperations, NamedField } from "./types.ts";
import { byteLimitAt, GROUP_BYTES } from "../groups.ts";

/** The section of the fields' expiries. It has the same keys and names as the section BY_NAME. */
export const FIELD_EXPIRIES = 1;
/** The same fields by expiry. The name of an entry is the insertion number and the field. */
export const BY_EXPIRY = 2;

/** A hash. */
export class PagedHash extends NamedCollection implements HashOperations {
  get type(): "hash" {
    return "hash";
  }

  protected override get firstEncoding(): Bytes {
    return "listpack";
  }

  get nextExpiryMs(): number {
    return this.record?.nextExpiryMs ?? NO_EXPIRY;
  }

  get(name: Bytes): HashField | undefined {
    const value = this.valueAt(BY_NAME, keyOfName(name), name);
    return value === undefined ? undefined : { value, expireAtMs: this.expiryOf(name) };
  }

  expiryOf(name: Bytes): number {
    if (this.nextExpiryMs === NO_EXPIRY) return NO_EXPIRY;
    if (!this.seek(FIELD_EXPIRIES, keyOfName(name), name)) return NO_EXPIRY;
    return this.cursor.leaf.number(this.cursor.index);
  }

  set(name: Bytes, value: Bytes, expireAtMs: number): boolean {
    const { cursor } = this;
    const isNew = !this.seekToEdit(BY_NAME, keyOfName(name), name);
    const { root } = cursor;
    const oldBytes = isNew ? 0 : name.length + cursor.leaf.valueLength(cursor.index);
    if (exceedsListpack(root.size + Number(isNew), name, value)) root.encoding = "hashtable";
    const insertion = isNew ? this.putNew(name, value) : cursor.leaf.tag(cursor.index);
    if (!isNew) cursor.put(insertion, value);
    this.#setExpiry(name, insertion, expireAtMs);
    this.recordElementChange(Number(isNew), name.length + value.length - oldBytes);
    return isNew;
  }

  setAll(fields: readonly NamedField[]): void {
    const batch = this.bulkLoadBatch(fields, ({ name }) => name);
    if (batch === undefined) {
      return fields.forEach(({ name, value, expireAtMs }) => this.set(name, value, expireAtMs));
    }
    const values = fields.map(({ value }) => value);
    const totalBytes = values.reduce((bytes, { length }) => bytes + length, batch.nameBytes);
    this.chargeBulkLoad(batch, totalBytes);
    this.buildByName(batch, undefined, values);
    if (fields.some(({ name, value }) => exceedsListpack(fields.length, name, value))) {
      this.upgradeEncoding("hashtable");
    }
    for (const [at, { name, expireAtMs }] of fields.entries()) {
      if (expireAtMs === NO_EXPIRY) continue;
      this.#setExpiry(name, batch.insertions[at], expireAtMs);
      this.work.step();
    }
  }

  remove(name: Bytes): boolean {
    if (!this.seekName(name)) return false;
    const { leaf, index } = this.cursor;
    const insertion = leaf.tag(index);
    const bytes = name.length + leaf.valueLength(index);
    this.removeName(name);
    this.#setExpiry(name, insertion, NO_EXPIRY);
    this.recordElementChange(-1, -bytes);
    return true;
  }

  #setExpiry(name: Bytes, insertion: number, expireAtMs: number): void {
    const oldExpiryMs = this.expiryOf(name);
    if (oldExpiryMs === expireAtMs) return;
    const entryName = packNumbers([insertion]) + name;
    if (oldExpiryMs !== NO_EXPIRY) this.delete(BY_EXPIRY, oldExpiryMs, entryName);
    if (expireAtMs === NO_EXPIRY) this.delete(FIELD_EXPIRIES, keyOfName(name), name);
    else {
      this.put(FIELD_EXPIRIES, keyOfName(name), name, /* tag */ 0, expireAtMs);
      this.put(BY_EXPIRY, expireAtMs, entryName, /* tag */ 0, "");
    }
    const first = this.walkFrom(BY_EXPIRY);
    const nextExpiryMs = first.next() ? first.key : NO_EXPIRY;
    this.host.setNextExpiry(this.edit(), nextExpiryMs);
  }

  entries(): Iterable<readonly [Bytes, HashField]> {
    const hasExpiries = this.nextExpiryMs !== NO_EXPIRY;
    return this.mapElements(({ name, value }) => {
      return [name, { value, expireAtMs: hasExpiries ? this.expiryOf(name) : NO_EXPIRY }];
    }, /* units */ 1);
  }

  pairs(): Iterable<readonly [Bytes, Bytes]> {
    return this.mapElements(({ name, value }) => [name, value], /* units */ 1);
  }

  expired(timeMs: number, limit: number): readonly Bytes[] {
    const names: Bytes[] = [];
    const walk = this.walkFrom(BY_EXPIRY);
    let bytesLeft = byteLimitAt(this.context.stateVersion, GROUP_BYTES);
    while (names.length < limit && bytesLeft > 0 && walk.next() && walk.key <= timeMs) {
      names.push(unpackNumbers(walk.name, 1).rest);
      bytesLeft -= walk.name.length;
    }
    return names;
  }

  countExpiringBefore(timeMs: number): number {
    return this.rankOf(BY_EXPIRY, timeMs) - this.rankOf(BY_EXPIRY);
  }

  expiryBefore(timeMs: number): number {
    const walk = this.walkBefore(BY_EXPIRY, timeMs);
    return walk.next() ? walk.key : -Infinity;
  }

  protected addCopy({ name, value }: NamedElement, source: this): void {
    this.set(name, value, source.expiryOf(name));
  }
}

/**
 * Whether a hash of `size` fields with this field exceeds the limits of Redis's listpack encoding.
 */
function exceedsListpack(size: number, name: Bytes, value: Bytes): boolean {
  const { hashEntries, hashValueBytes } = encodingLimits;
  return size > hashEntries || name.length > hashValueBytes || value.length > hashValueBytes;
}
