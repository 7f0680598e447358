import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { Int64 } from "../../base/int64.ts";
import type { AsideKind } from "../beside_keys/change_recorder.ts";
import { NO_SLOT } from "../collections/element_changes.ts";
import type { ElementRow } from "../collections/element_tables.ts";
import { IdMap } from "../collections/id_map.ts";
import type { Uint64 } from "../../base/uint64.ts";
import { compareIds, ID_ZERO, idOf, type StreamId } from "./id.ts";
import { consumerRow, groupRow, pendingKey, pendingRow } from "./rows.ts";
import {
  NEVER_ACTIVE,
  type PendingEntry,
  RELEASED_FIRST,
  type StreamConsumer,
  type StreamGroup,
} from "./types.ts";

/** The approximate memory of each without its name, in bytes. */
export const GROUP_OVERHEAD_BYTES = 400;
const CONSUMER_OVERHEAD_BYTES = 300;
const PENDING_OVERHEAD_BYTES = 150;

/** The tables with the rows of groups and consumers. */
export type GroupTable = "stream_group" | "stream_consumer";

/** Receives each changed row of a group, and a call after the last of them. */
export interface GroupHost {
  noteGroup(table: GroupTable, id: string, row: ElementRow, heldBytes: number): void;
  /** Like `noteGroup`, for a pending entry. Takes and returns its slot: see ElementChanges. */
  notePending(slot: number, row: ElementRow, heldBytes: number): number;
  /** "wake": clients that wait for the group may be served. */
  tellGroup(kind?: AsideKind): void;
}

/** A pending entry in memory, which knows where its changed row is. */
class Pending implements PendingEntry {
  readonly ms: Uint64;
  readonly seq: Uint64;
  readonly consumer: Bytes | undefined;
  readonly deliveredAtMs: number;
  readonly deliveries: Uint64;
  /** Private, as it differs between nodes: copies of the entry must not have it. */
  #slot = NO_SLOT;

  constructor({ ms, seq, consumer, deliveredAtMs, deliveries }: PendingEntry) {
    this.ms = ms;
    this.seq = seq;
    this.consumer = consumer;
    this.deliveredAtMs = deliveredAtMs;
    this.deliveries = deliveries;
  }

  get slot(): number {
    return this.#slot;
  }

  set slot(slot: number) {
    this.#slot = slot;
  }
}

/** A released entry under its place among these, or another under its delivery, as an id. */
interface Placed extends StreamId {
  readonly entry: PendingEntry;
}

function placeOf({ deliveredAtMs }: PendingEntry): StreamId {
  return { ms: deliveredAtMs - RELEASED_FIRST, seq: 0 };
}

/** Before all deliveries: XCLAIM takes any time. */
const FIRST_DELIVERY: StreamId = { ms: -Infinity, seq: 0 };

/** The time comes first, then the id. */
function deliveryOf({ ms, seq, deliveredAtMs }: PendingEntry): StreamId {
  return { ms: deliveredAtMs, seq: (BigInt(ms) << 64n) | BigInt(seq) };
}

class Consumer implements StreamConsumer {
  readonly name: Bytes;
  seenAtMs: number;
  activeAtMs: number;
  readonly pending = new IdMap<Pending>();

  constructor(name: Bytes, seenAtMs: number, activeAtMs: number) {
    this.name = name;
    this.seenAtMs = seenAtMs;
    this.activeAtMs = activeAtMs;
  }

  get pendingCount(): number {
    return this.pending.size;
  }
}

/** A consumer group in memory. */
export class CachedGroup implements StreamGroup {
  readonly name: Bytes;
  lastId: StreamId;
  entriesRead: Int64;
  readonly #host: GroupHost;
  readonly #pending = new IdMap<Pending>();
  readonly #released = new IdMap<Placed>();
  /** The entries with a consumer by delivery; undefined until somebody asks for them. */
  #byDelivery: IdMap<Placed> | undefined;
  readonly #consumers = new Map<Bytes, Consumer>();

  constructor(host: GroupHost, name: Bytes, lastId: StreamId, entriesRead: Int64) {
    this.#host = host;
    this.name = name;
    this.lastId = lastId;
    this.entriesRead = entriesRead;
  }

  setPosition(lastId: StreamId, entriesRead: Int64): void {
    this.lastId = lastId;
    this.entriesRead = entriesRead;
    this.noteAll(0);
    this.#host.tellGroup();
  }

  /** Notes a change of the group's own row. */
  noteAll(heldBytes: number): void {
    const row = groupRow(this.name, this.lastId, this.entriesRead);
    this.#host.noteGroup("stream_group", this.name, row, heldBytes);
  }

  consumers(): readonly StreamConsumer[] {
    return [...this.#consumers.values()].sort((a, b) => a.name < b.name ? -1 : 1);
  }

  consumer(name: Bytes): StreamConsumer | undefined {
    return this.#consumers.get(name);
  }

  see(name: Bytes, seenAtMs: number, activeAtMs?: number): boolean {
    let consumer = this.#consumers.get(name);
    const isNew = consumer === undefined;
    const activeMs = activeAtMs ?? consumer?.activeAtMs ?? NEVER_ACTIVE;
    if (consumer === undefined) consumer = this.fillConsumer(name, seenAtMs, activeMs);
    else if (consumer.seenAtMs === seenAtMs && consumer.activeAtMs === activeMs) return false;
    consumer.seenAtMs = seenAtMs;
    consumer.activeAtMs = activeMs;
    const row = consumerRow(this.name, consumer);
    this.#noteConsumer(name, row, isNew ? consumerBytes(name) : 0);
    this.#host.tellGroup();
    return isNew;
  }

  removeConsumer(name: Bytes): number {
    const consumer = this.#consumers.get(name);
    if (consumer === undefined) return 0;
    for (const entry of consumer.pending.values()) {
      this.#pending.remove(entry);
      this.#noteGone(entry);
    }
    this.#consumers.delete(name);
    this.#noteConsumer(name, [this.name, name], -consumerBytes(name));
    for (const entry of consumer.pending.values()) this.#byDelivery?.remove(deliveryOf(entry));
    this.#host.tellGroup();
    return consumer.pending.size;
  }

  get pendingCount(): number {
    return this.#pending.size;
  }

  get firstPending(): StreamId | undefined {
    return this.#pending.first;
  }

  get lastPending(): StreamId | undefined {
    return this.#pending.last;
  }

  pending(id: StreamId): PendingEntry | undefined {
    return this.#pending.get(id);
  }

  pendingFrom(id: StreamId, consumer?: Bytes): Iterable<PendingEntry> {
    if (consumer === undefined) return this.#pending.from(id);
    return this.#consumers.get(consumer)?.pending.from(id) ?? [];
  }

  setPending(entry: PendingEntry): void {
    this.#put(entry);
    this.#host.tellGroup();
  }

  release(id: StreamId, deliveries: Uint64): void {
    const last = this.#released.last?.entry.deliveredAtMs;
    const deliveredAtMs = last === undefined ? RELEASED_FIRST : last + 1;
    this.#put({ ...idOf(id), consumer: undefined, deliveredAtMs, deliveries });
    this.#host.tellGroup("wake");
  }

  *released(): Iterable<PendingEntry> {
    for (const { entry } of this.#released.from(ID_ZERO)) yield entry;
  }

  get releasedCount(): number {
    return this.#released.size;
  }

  *byDelivery(): Iterable<PendingEntry> {
    if (this.#byDelivery === undefined) {
      const all: Placed[] = [];
      for (const entry of this.#pending.from(ID_ZERO)) {
        if (entry.consumer !== undefined) all.push({ ...deliveryOf(entry), entry });
      }
      this.#byDelivery = new IdMap();
      for (const placed of all.sort(compareIds)) this.#byDelivery.set(placed);
    }
    for (const { entry } of this.#byDelivery.from(FIRST_DELIVERY)) yield entry;
  }

  #put(entry: PendingEntry): void {
    const pending = new Pending(entry);
    const before = this.#enter(pending);
    const heldBytes = before === undefined ? PENDING_OVERHEAD_BYTES : 0;
    const row = pendingRow(this.name, pending);
    pending.slot = this.#host.notePending(before?.slot ?? NO_SLOT, row, heldBytes);
  }

  acknowledge(id: StreamId): boolean {
    const entry = this.#pending.remove(id);
    if (entry === undefined) return false;
    this.#disown(entry);
    this.#noteGone(entry);
    this.#host.tellGroup();
    return true;
  }

  /** Notes that all rows of the group except its own are deleted. */
  noteRemoval(): void {
    for (const name of this.#consumers.keys()) {
      this.#noteConsumer(name, [this.name, name], -consumerBytes(name));
    }
    for (const entry of this.#pending.values()) this.#noteGone(entry);
  }

  /** Creates a consumer without reporting the change. */
  fillConsumer(name: Bytes, seenAtMs: number, activeAtMs: number): Consumer {
    const consumer = new Consumer(name, seenAtMs, activeAtMs);
    this.#consumers.set(name, consumer);
    return consumer;
  }

  /** Like `setPending`, but does not report the change. */
  fillPending(entry: PendingEntry): void {
    this.#enter(new Pending(entry));
  }

  /** Returns the entry that this one replaces. */
  #enter(entry: Pending): Pending | undefined {
    const before = this.#pending.get(entry);
    if (before !== undefined) this.#disown(before);
    if (entry.consumer === undefined) {
      this.#released.set({ ...placeOf(entry), entry });
    } else {
      const consumer = this.#consumers.get(entry.consumer);
      assert(consumer !== undefined, "an entry is pending for a consumer that is there");
      consumer.pending.set(entry);
      this.#byDelivery?.set({ ...deliveryOf(entry), entry });
    }
    this.#pending.set(entry);
    return before;
  }

  /** Takes an entry from its consumer, or from the released ones. */
  #disown(entry: PendingEntry): void {
    if (entry.consumer === undefined) {
      this.#released.remove(placeOf(entry));
      return;
    }
    this.#consumers.get(entry.consumer)?.pending.remove(entry);
    this.#byDelivery?.remove(deliveryOf(entry));
  }

  /** The approximate memory of the group, in bytes. */
  get heldBytes(): number {
    let bytes = GROUP_OVERHEAD_BYTES + this.name.length;
    for (const name of this.#consumers.keys()) bytes += consumerBytes(name);
    return bytes + this.#pending.size * PENDING_OVERHEAD_BYTES;
  }

  /** All pending entries, in ascending order. */
  allPending(): Iterable<PendingEntry> {
    return this.#pending.from(ID_ZERO);
  }

  #noteConsumer(name: Bytes, row: ElementRow, heldBytes: number): void {
    const id = `${this.name.length}:${this.name}${name}`;
    this.#host.noteGroup("stream_consumer", id, row, heldBytes);
  }

  #noteGone(entry: Pending): void {
    this.#host.notePending(entry.slot, pendingKey(this.name, entry), -PENDING_OVERHEAD_BYTES);
  }
}

function consumerBytes(name: Bytes): number {
  return CONSUMER_OVERHEAD_BYTES + name.length;
}
