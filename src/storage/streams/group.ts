import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { Int64, Uint64 } from "../../base/int64.ts";
import type { SignalKind } from "../metadata/change_recorder.ts";
import { packNumbers, unpackNumbers } from "../pages/numbers.ts";
import type { PagedValue } from "../pages/paged_value.ts";
import type { Walk } from "../pages/walk.ts";
import { ELEMENT_BYTES } from "../types.ts";
import { ID_ZERO, idOf, type StreamId } from "./id.ts";
import {
  CONSUMER_PENDING,
  CONSUMERS,
  DELIVERED,
  DELIVERIES,
  DELIVERY_BYTES,
  deliveryName,
  GROUPS,
  idName,
  idOfName,
  packPending,
  PENDING,
  RELEASED,
  unpackPending,
} from "./layout.ts";
import {
  NEVER_ACTIVE,
  type PendingEntry,
  RELEASED_FIRST,
  type StreamConsumer,
  type StreamGroup,
} from "./types.ts";

/** The units of work charged to a tenant for visiting a consumer. */
const CONSUMER_UNITS = 15;
/** The units of work charged to a tenant for visiting a pending entry. */
const PENDING_UNITS = 10;

/** What maxmemory counts for a group, a consumer or a pending entry, in addition to its name. */
export const GROUP_ITEM_BYTES = 2 * ELEMENT_BYTES;

/**
 * A consumer group. Like its stream, it is a handle without data of its own. Each group and each
 * consumer has a number, drawn from the key's `lastInsertion` and stored as its entry's tag. That
 * number is the key of the entries that belong to it: see layout.ts.
 */
export class PagedGroup implements StreamGroup {
  readonly name: Bytes;
  readonly #stream: PagedValue;
  readonly #groupNumber: number;

  constructor(stream: PagedValue, name: Bytes, number: number) {
    this.#stream = stream;
    this.name = name;
    this.#groupNumber = number;
  }

  get lastId(): StreamId {
    const [ms, seq] = this.#position;
    return { ms, seq };
  }

  get entriesRead(): Int64 {
    return this.#position[2];
  }

  get #position(): Uint64[] {
    return unpackNumbers(this.#stream.valueAt(GROUPS, 0, this.name) as Bytes, 3).numbers;
  }

  setPosition({ ms, seq }: StreamId, entriesRead: Int64): void {
    const value = packNumbers([ms, seq, entriesRead]);
    const isNew = this.#stream.put(GROUPS, 0, this.name, this.#groupNumber, value);
    this.#reportChange(isNew ? GROUP_ITEM_BYTES + this.name.length : 0);
  }

  /** Group changes do not change the key's version, because they do not break a WATCH. */
  #reportChange(bytes: number, kind: SignalKind = "aside"): void {
    this.#stream.signal(kind, bytes);
  }

  // --- consumers -----------------------------------------------------------------------------

  consumers(): readonly StreamConsumer[] {
    return this.#stream.collectWithinLimit(this.eachConsumer());
  }

  *eachConsumer(): Iterable<StreamConsumer> {
    for (const { name, tag, value } of this.#entries(CONSUMERS, this.#groupNumber)) {
      this.#stream.work.charge(CONSUMER_UNITS);
      yield this.#consumerOf(name, tag, value);
    }
  }

  consumer(name: Bytes): StreamConsumer | undefined {
    const number = this.#seekConsumer(name);
    if (number === undefined) return undefined;
    const { leaf, index } = this.#stream.cursor;
    return this.#consumerOf(name, number, leaf.value(index));
  }

  #consumerOf(name: Bytes, number: number, value: Bytes): StreamConsumer {
    const [seenAtMs, activeAtMs] = unpackNumbers(value, 2).numbers as number[];
    return { name, seenAtMs, activeAtMs, pendingCount: this.#count(CONSUMER_PENDING, number) };
  }

  /** Moves the cursor to a consumer, and returns its number. */
  #seekConsumer(consumer: Bytes): number | undefined {
    const { cursor } = this.#stream;
    return this.#stream.seek(CONSUMERS, this.#groupNumber, consumer)
      ? cursor.leaf.tag(cursor.index)
      : undefined;
  }

  touchConsumer(name: Bytes, seenAtMs: number, activeAtMs?: number): boolean {
    const stream = this.#stream;
    const number = this.#seekConsumer(name);
    const { cursor } = stream;
    const oldValue = number === undefined ? undefined : cursor.leaf.value(cursor.index);
    activeAtMs ??= oldValue === undefined
      ? NEVER_ACTIVE
      : unpackNumbers(oldValue, 2).numbers[1] as number;
    const value = packNumbers([seenAtMs, activeAtMs]);
    if (value === oldValue) return false;
    stream.put(CONSUMERS, this.#groupNumber, name, number ?? ++stream.edit().lastInsertion, value);
    this.#reportChange(number === undefined ? GROUP_ITEM_BYTES + name.length : 0);
    return number === undefined;
  }

  removeConsumer(name: Bytes): number {
    if (this.#seekConsumer(name) === undefined) return 0;
    let count = 0;
    for (const entry of this.pendingFrom(ID_ZERO, name)) {
      this.#removePending(entry);
      this.#stream.work.step();
      count++;
    }
    this.#stream.delete(CONSUMERS, this.#groupNumber, name);
    this.#reportChange(-(count + 1) * GROUP_ITEM_BYTES - name.length);
    return count;
  }

  /** Removes the group with its consumers and pending entries. */
  destroy(): void {
    let bytes = (this.pendingCount + 1) * GROUP_ITEM_BYTES + this.name.length;
    for (const { name, tag } of this.#entries(CONSUMERS, this.#groupNumber)) {
      this.#deleteAll(CONSUMER_PENDING, tag);
      bytes += GROUP_ITEM_BYTES + name.length;
    }
    for (const section of [CONSUMERS, PENDING, DELIVERIES]) {
      this.#deleteAll(section, this.#groupNumber);
    }
    this.#stream.delete(GROUPS, 0, this.name);
    this.#reportChange(-bytes, "wake");
  }

  // --- pending entries -----------------------------------------------------------------------

  get pendingCount(): number {
    return this.#count(PENDING, this.#groupNumber);
  }

  get firstPending(): StreamId | undefined {
    return this.#nextId(this.#stream.walkFrom(PENDING, this.#groupNumber));
  }

  get lastPending(): StreamId | undefined {
    return this.#nextId(this.#stream.walkBefore(PENDING, this.#groupNumber + 1));
  }

  #nextId(walk: Walk): StreamId | undefined {
    return walk.next() && walk.key === this.#groupNumber ? idOfName(walk.name) : undefined;
  }

  pending(id: StreamId): PendingEntry | undefined {
    const value = this.#stream.valueAt(PENDING, this.#groupNumber, idName(id));
    return value === undefined ? undefined : unpackPending(id, value);
  }

  *pendingFrom(id: StreamId, consumer?: Bytes): Iterable<PendingEntry> {
    if (consumer === undefined) {
      for (const { name, value } of this.#entries(PENDING, this.#groupNumber, idName(id))) {
        this.#stream.work.charge(PENDING_UNITS);
        yield unpackPending(idOfName(name), value);
      }
      return;
    }
    const number = this.#seekConsumer(consumer);
    if (number === undefined) return;
    for (const { name } of this.#entries(CONSUMER_PENDING, number, idName(id))) {
      // Twice, because the entry is then looked up in PENDING.
      this.#stream.work.charge(2 * PENDING_UNITS);
      yield this.pending(idOfName(name)) as PendingEntry;
    }
  }

  setPending(entry: PendingEntry): void {
    this.#reportChange(this.#putPending(entry));
  }

  acknowledge(id: StreamId): boolean {
    const entry = this.pending(id);
    if (entry === undefined) return false;
    this.#removePending(entry);
    this.#reportChange(-GROUP_ITEM_BYTES);
    return true;
  }

  release(id: StreamId, deliveries: Uint64): void {
    // Released entries sort after delivered ones, so the group's last entry is the latest release.
    const walk = this.#stream.walkBefore(DELIVERIES, this.#groupNumber + 1);
    const hasReleased = walk.next() && walk.key === this.#groupNumber && walk.name[0] === RELEASED;
    const deliveredAtMs = hasReleased
      ? this.#entryOfDelivery(walk.name).deliveredAtMs + 1
      : RELEASED_FIRST;
    const entry = { ...idOf(id), consumer: undefined, deliveredAtMs, deliveries };
    this.#reportChange(this.#putPending(entry), "wake");
  }

  released(): Iterable<PendingEntry> {
    return this.#deliveries(RELEASED);
  }

  get releasedCount(): number {
    return this.#count(DELIVERIES, this.#groupNumber, RELEASED);
  }

  byDelivery(): Iterable<PendingEntry> {
    return this.#deliveries(DELIVERED);
  }

  *#deliveries(kind: Bytes): Iterable<PendingEntry> {
    for (const { name } of this.#entries(DELIVERIES, this.#groupNumber, kind)) {
      if (name[0] !== kind) return;
      yield this.#entryOfDelivery(name);
    }
  }

  #entryOfDelivery(deliveryName: Bytes): PendingEntry {
    return this.pending(idOfName(deliveryName.slice(DELIVERY_BYTES))) as PendingEntry;
  }

  /** Adds or replaces a pending entry in all its sections. Returns the growth for maxmemory. */
  #putPending(entry: PendingEntry): number {
    const stream = this.#stream;
    const oldEntry = this.pending(entry);
    if (oldEntry !== undefined) this.#removePending(oldEntry);
    const name = idName(entry);
    stream.put(PENDING, this.#groupNumber, name, 0, packPending(entry));
    stream.put(DELIVERIES, this.#groupNumber, deliveryName(entry), 0, "");
    if (entry.consumer !== undefined) {
      const number = this.#seekConsumer(entry.consumer);
      assert(number !== undefined, "an entry is pending for a consumer that exists");
      stream.put(CONSUMER_PENDING, number, name, 0, "");
    }
    return oldEntry === undefined ? GROUP_ITEM_BYTES : 0;
  }

  #removePending(entry: PendingEntry): void {
    const stream = this.#stream;
    const name = idName(entry);
    stream.delete(PENDING, this.#groupNumber, name);
    stream.delete(DELIVERIES, this.#groupNumber, deliveryName(entry));
    if (entry.consumer === undefined) return;
    stream.delete(CONSUMER_PENDING, this.#seekConsumer(entry.consumer) as number, name);
  }

  // --- the entries of a section that have one key --------------------------------------------

  *#entries(section: number, key: number, from: Bytes = ""): Iterable<Walk> {
    for (const walk = this.#stream.walkFrom(section, key, from); walk.next() && walk.key === key;) {
      yield walk;
    }
  }

  #count(section: number, key: number, from: Bytes = ""): number {
    return this.#stream.rankOf(section, key + 1) - this.#stream.rankOf(section, key, from);
  }

  #deleteAll(section: number, key: number): void {
    this.#stream.deleteRanks(this.#stream.rankOf(section, key), this.#count(section, key));
  }
}
