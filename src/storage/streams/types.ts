import type { Buffer, Bytes } from "../../base/bytes.ts";
import type { Int64, Uint64 } from "../../base/int64.ts";
import type { StreamId } from "./id.ts";
import type { NodeLimits, StreamNode } from "./nodes.ts";
import type { ProducedContents, ProducedIds } from "./produced.ts";

/** An entry. `words` are its fields and values, alternating. */
export interface StreamEntry extends StreamId {
  readonly words: readonly Bytes[];
}

/** An entry whose fields and values are ranges of a buffer. Valid until the next data access. */
export interface EntryInPlace extends StreamId {
  readonly bytes: Buffer;
  readonly wordCount: number;
  /** The total length of the fields and values. */
  readonly wordBytes: number;
  /** The start and end offset of each field and value. */
  readonly bounds: Int32Array;
}

/** The data of a stream besides its entries. */
export interface StreamCounters {
  /** The greatest id of any entry so far, or the one set by XSETID. */
  readonly lastId: StreamId;
  /** The greatest id that XDEL has deleted. */
  readonly maxDeletedId: StreamId;
  /** The number of entries ever added. */
  readonly entriesAdded: Uint64;
}

/** The value of a group's `entriesRead` when the number is unknown. */
export const READ_UNKNOWN = -1;

/** An entry that was delivered to a consumer but not acknowledged. */
export interface PendingEntry extends StreamId {
  /** Undefined when XNACK has released the entry. */
  readonly consumer: Bytes | undefined;
  /**
   * The time of the last delivery in Unix milliseconds. For a released entry, its number in release
   * order, counted from RELEASED_FIRST.
   */
  readonly deliveredAtMs: number;
  readonly deliveries: Uint64;
}

/** Below all times, so that released entries count as those that are idle for longest. */
export const RELEASED_FIRST = -(2 ** 52);

/** The value of `activeAtMs` for a consumer that never received an entry. */
export const NEVER_ACTIVE = -1;

export interface StreamConsumer {
  readonly name: Bytes;
  /** When the consumer was last used, in Unix milliseconds. */
  readonly seenAtMs: number;
  /** When the consumer last received an entry, in Unix milliseconds. */
  readonly activeAtMs: number | typeof NEVER_ACTIVE;
  readonly pendingCount: number;
}

/** A consumer group. Its pending entries may be deleted from the stream already. */
export interface StreamGroup {
  readonly name: Bytes;
  /** The id of the last delivered entry. */
  readonly lastId: StreamId;
  /** The number of entries read up to `lastId`, or READ_UNKNOWN. */
  readonly entriesRead: Int64;
  setPosition(lastId: StreamId, entriesRead: Int64): void;

  /** All consumers, sorted by name. */
  consumers(): readonly StreamConsumer[];
  /** The same, one at a time. */
  eachConsumer(): Iterable<StreamConsumer>;
  consumer(name: Bytes): StreamConsumer | undefined;
  /**
   * Sets the time of the consumer's last use, and with `activeAtMs` the time when it last received
   * an entry. Creates a missing consumer, and returns true then.
   */
  touchConsumer(consumer: Bytes, seenAtMs: number, activeAtMs?: number): boolean;
  /** Removes a consumer and its pending entries. Returns their number. */
  removeConsumer(name: Bytes): number;

  readonly pendingCount: number;
  readonly firstPending: StreamId | undefined;
  readonly lastPending: StreamId | undefined;
  pending(id: StreamId): PendingEntry | undefined;
  /**
   * The pending entries from `id` on, ascending, of all consumers or the given one. Do not change
   * the group during the iteration.
   */
  pendingFrom(id: StreamId, consumer?: Bytes): Iterable<PendingEntry>;
  /** Adds or changes a pending entry. Its consumer must exist. */
  setPending(entry: PendingEntry): void;
  /** Removes a pending entry. Returns false when it was not pending. */
  acknowledge(id: StreamId): boolean;

  /** Takes an entry from its consumer. It stays pending, after the entries released earlier. */
  release(id: StreamId, deliveries: Uint64): void;
  /** The released entries, in the order of their release. */
  released(): Iterable<PendingEntry>;
  readonly releasedCount: number;
  /** The other pending entries, by the time of their last delivery and then by id. */
  byDelivery(): Iterable<PendingEntry>;
}

/** What remains after trimming: at most `lengthMax` entries, or those from `minId` on. */
export type TrimRequest =
  & { readonly isApproximate: boolean; readonly limit: number }
  & ({ readonly lengthMax: number } | { readonly minId: StreamId });

/** The whole content of a stream, without its key. */
export interface StreamContents extends StreamCounters {
  /** In ascending order. */
  readonly entries: readonly StreamEntry[];
  readonly nodes: readonly StreamNode[];
  readonly groups: readonly {
    readonly name: Bytes;
    readonly lastId: StreamId;
    readonly entriesRead: Int64;
    readonly consumers: readonly Omit<StreamConsumer, "pendingCount">[];
    readonly pending: readonly PendingEntry[];
  }[];
  /** Undefined if IDMP was never used. */
  readonly produced?: ProducedContents;
}

/**
 * A stream: entries sorted by id. The first change creates its key, which stays when the last entry
 * is removed.
 */
export interface StreamOperations extends StreamCounters {
  /** The size of all entries as the memory meter counts it. */
  readonly countedBytes?: number;
  readonly length: number;
  readonly first: StreamEntry | undefined;
  readonly last: StreamEntry | undefined;
  /** The ids of those entries, without a copy of their fields. */
  readonly firstEntryId: StreamId | undefined;
  readonly lastEntryId: StreamId | undefined;
  has(id: StreamId): boolean;
  /** The node in which Redis would store this entry. */
  nodeOf(id: StreamId): StreamNode | undefined;
  /** The entries from `from` to `to`, inclusive, or (`reverse`) in descending order. */
  range(from: StreamId, to: StreamId, reverse?: boolean): Iterable<StreamEntry>;
  /** Like `range`, but creates no strings for a short entry. It stops when `visit` returns false. */
  visitRange(
    from: StreamId,
    to: StreamId,
    reverse: boolean,
    visit: (entry: StreamEntry | EntryInPlace) => boolean,
  ): void;
  /** Adds an entry after all others. Its id must be greater than `lastId`. */
  append(entry: StreamEntry, limits: NodeLimits): void;
  /** Deletes an entry. Returns false when it does not exist. */
  remove(id: StreamId): boolean;
  /**
   * Deletes the oldest entries in the same way as Redis. An approximate trim deletes only whole
   * nodes, and at most `limit` entries (0: no limit). Returns the number of deleted entries.
   */
  trim(request: TrimRequest): number;
  /** Sets counters. Creates an empty stream if the key does not exist. */
  setCounters(counters: Partial<StreamCounters>): void;

  /** The numbers of nodes and of radix tree nodes that Redis would use for the stream. */
  readonly nodeCount: number;
  readonly radixNodeCount: number;

  /** All groups, sorted by name. */
  groups(): readonly StreamGroup[];
  /** The same, one at a time. */
  eachGroup(): Iterable<StreamGroup>;
  group(name: Bytes): StreamGroup | undefined;
  /** Creates a group that does not exist yet. */
  addGroup(name: Bytes, lastId: StreamId, entriesRead: Int64): void;
  /** Returns false when the group does not exist. */
  removeGroup(name: Bytes): boolean;

  /** The ids that producers gave XADD. */
  readonly produced: ProducedIds;

  /** The whole content of the stream. */
  contents(): StreamContents;
  /** Like `contents`, but with no entries: `range` gives them without holding all at once. */
  outline(withGroups?: boolean): StreamContents;
  /** Fills an empty stream. */
  assign(contents: StreamContents): void;
}
