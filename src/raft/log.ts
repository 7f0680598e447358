import { assert } from "../base/assert.ts";
import { PersistQueue } from "./persist.ts";
import type { Entry, LogReader, NodeId, PersistToken, RaftOptions, SnapshotMeta } from "./types.ts";

const NO_ENTRIES: readonly Entry[] = Object.freeze([]);
/** Replaces entries that left the tail, so that their memory can be freed. */
const FREED: Entry = { index: 0, term: 0, kind: "noop", data: new Uint8Array(0) };
/** Compact the tail's array when at least this many slots, and at least half of all, are free. */
const COMPACT_SLOTS = 1024;
/** The estimated memory overhead of an entry, excluding its data. */
const ENTRY_BYTES = 256;

/**
 * The log as the core sees it: the durable part, read through LogReader, and a tail in memory.
 *
 * The tail holds each entry until it is both durable and applied. So the core never asks the log
 * reader for an entry that may be missing, and an entry keeps `local`, the proposer's own data,
 * which is never stored. Durable entries leave the tail earlier only if applying falls behind by
 * `unappliedBytesMax`.
 *
 * There are two commit indexes. `commit` is Raft's usual one. `memoryCommit` also covers entries of
 * `memory` durability that all voters have received but not yet synced (memory_commit.ts). An entry
 * is "handed out" when a Ready has given it to the caller.
 *
 * Invariants:
 *
 *     firstIndex - 1 <= applied <= handedOut <= max(min(commit, persisted), memoryCommit)
 *     visible <= lastIndex, persisted <= written <= lastIndex, tailFirst <= persisted + 1
 */
export class RaftLog {
  readonly #reader: LogReader;
  /** The tail's entries are `#tail[#head..]`. The first of them has the index `#tailFirst`. */
  readonly #tail: Entry[] = [];
  #head = 0;
  #tailFirst: number;
  /** Set while a snapshot waits to be installed. The reader's entries are invalid until then. */
  #pendingSnapshot: { readonly index: number; readonly term: number } | undefined;
  readonly #persists: PersistQueue;
  readonly #unappliedBytesMax: number;
  /** The estimated memory of the tail's entries up to the index `durable`. */
  #durableBytes = 0;
  /** The number of the tail's entries up to the index `durable`. */
  #durableCount = 0;

  lastIndex: number;
  lastTerm: number;
  /** The last entry that is committed on the disks of a majority. */
  commit: number;
  /** The last entry that was committed in the memory of all voters. It may be below `commit`. */
  memoryCommit = 0;
  /** The last index that is durable on this node. */
  persisted: number;
  /** The last index handed out to be made durable. */
  written: number;
  /** The last index handed out to be applied. */
  handedOut: number;
  applied: number;
  /** While set, no entries are handed out to be applied. */
  isPaused = false;
  /** Entries with `local` that other committed entries have replaced since the last Ready. */
  dropped: Entry[] = [];
  /**
   * Truncated entries with `local`, whose outcome is still unknown. A later leader that has such an
   * entry may replicate it again, until another entry is committed at its index (figure 8 of the
   * Raft paper).
   */
  #orphans: Entry[] = [];
  /**
   * Entries that were read from the store and are not applied yet. After a pause the same objects
   * are handed out again, because the state machine tracks its progress by entry object.
   */
  #readToApply: readonly Entry[] = NO_ENTRIES;

  constructor(options: RaftOptions) {
    const reader = options.log;
    this.#reader = reader;
    this.#unappliedBytesMax = options.unappliedBytesMax ?? Infinity;
    this.lastIndex = reader.lastIndex;
    this.#tailFirst = reader.lastIndex + 1;
    this.lastTerm = this.#readTerm(reader.lastIndex);
    this.persisted = reader.lastIndex;
    this.written = reader.lastIndex;
    const { applied } = options;
    assert(applied >= reader.firstIndex - 1, `applied ${applied} is below the log's first index`);
    assert(applied <= reader.lastIndex, `applied ${applied} is beyond the log's end`);
    this.commit = Math.min(Math.max(options.hardState.commit, applied), reader.lastIndex);
    this.handedOut = applied;
    this.applied = applied;
    this.#persists = new PersistQueue(options.hardState.term, options.hardState.votedFor);
  }

  #readTerm(index: number): number {
    const term = index === 0 ? 0 : this.#reader.term(index);
    assert(term !== undefined, `the log does not know the term of its entry ${index}`);
    return term;
  }

  /** The last entry that is committed, either on disk or in memory. */
  get visible(): number {
    return Math.max(this.commit, this.memoryCommit);
  }

  /** The last entry that is committed on the disks of a majority, and durable on this node. */
  get durable(): number {
    return Math.min(this.commit, this.persisted);
  }

  /** The first index that is not compacted. */
  get firstIndex(): number {
    const snapshot = this.#pendingSnapshot;
    return snapshot === undefined ? this.#reader.firstIndex : snapshot.index + 1;
  }

  /** The term of an entry, also of the one at firstIndex - 1. Undefined when unknown. */
  term(index: number): number | undefined {
    if (index === this.lastIndex) return this.lastTerm;
    if (index > this.lastIndex || index < 0) return undefined;
    if (index >= this.#tailFirst) return this.#tail[this.#head + index - this.#tailFirst].term;
    if (index === 0) return 0;
    if (this.#pendingSnapshot !== undefined) {
      if (index === this.#pendingSnapshot.index) return this.#pendingSnapshot.term;
      if (index < this.#pendingSnapshot.index) return undefined;
    }
    return this.#reader.term(index);
  }

  matches(index: number, term: number): boolean {
    return this.term(index) === term;
  }

  /** Whether a log with this last entry is at least as complete as this one (section 5.4.1). */
  isUpToDate(lastIndex: number, lastTerm: number): boolean {
    return lastTerm > this.lastTerm || (lastTerm === this.lastTerm && lastIndex >= this.lastIndex);
  }

  /** The entry if it is still in memory. */
  inMemory(index: number): Entry | undefined {
    if (index < this.#tailFirst || index > this.lastIndex) return undefined;
    return this.#tail[this.#head + index - this.#tailFirst];
  }

  /**
   * The entries [from, to), or as many of them as fit in `bytesMax`, but at least one. Undefined
   * when `from` is compacted.
   */
  slice(from: number, to: number, bytesMax: number): readonly Entry[] | undefined {
    if (from >= to) return NO_ENTRIES;
    if (from < this.firstIndex) return undefined;
    if (from < this.#tailFirst) {
      return this.#reader.entries(from, Math.min(to, this.#tailFirst), bytesMax);
    }
    const start = this.#head + from - this.#tailFirst;
    const limit = start + to - from;
    let bytes = this.#tail[start].data.length;
    let end = start + 1;
    while (end < limit) {
      bytes += this.#tail[end].data.length;
      if (bytes > bytesMax) break;
      end++;
    }
    return this.#tail.slice(start, end);
  }

  append(entry: Entry): void {
    this.#tail.push(this.#orphans.length === 0 ? entry : this.#withOrphanLocal(entry));
    this.lastIndex = entry.index;
    this.lastTerm = entry.term;
  }

  /** Removes all entries from `index` on. */
  truncateFrom(index: number): void {
    assert(index > this.visible, `entry ${index} is committed and cannot be truncated`);
    const term = this.term(index - 1);
    assert(term !== undefined, `nothing is known below the truncation at ${index}`);
    const keep = Math.max(0, index - this.#tailFirst);
    this.#cutTail(this.#head + keep);
    if (index < this.#tailFirst) this.#tailFirst = index;
    this.lastIndex = index - 1;
    this.lastTerm = term;
    this.persisted = Math.min(this.persisted, index - 1);
    this.written = Math.min(this.written, index - 1);
    this.#persists.onTruncated(index);
  }

  #cutTail(fromSlot: number): void {
    for (let slot = fromSlot; slot < this.#tail.length; slot++) {
      const entry = this.#tail[slot];
      if (entry.local !== undefined && entry.index > this.handedOut) this.#orphans.push(entry);
    }
    this.#tail.length = fromSlot;
    this.#readToApply = NO_ENTRIES;
  }

  /** Returns the entry, with its original `local` if the same entry was truncated earlier. */
  #withOrphanLocal(entry: Entry): Entry {
    const { index, term, kind, data } = entry;
    const at = this.#orphans.findIndex((orphan) => orphan.index === index && orphan.term === term);
    if (at === -1) return entry;
    const [{ local }] = this.#orphans.splice(at, 1);
    return { index, term, kind, data, local };
  }

  /** Truncated entries at or below the commit index can never return, so they are dropped. */
  #settleOrphans(): void {
    const undecided: Entry[] = [];
    for (const orphan of this.#orphans) {
      (orphan.index <= this.commit ? this.dropped : undecided).push(orphan);
    }
    this.#orphans = undecided;
  }

  /**
   * Resets the log in memory to a snapshot. The caller then installs the snapshot in the store, and
   * calls `onSnapshotInstalled`.
   */
  restore(meta: SnapshotMeta): void {
    this.#cutTail(this.#head);
    this.#tail.length = 0;
    this.#head = 0;
    this.#durableBytes = this.#durableCount = 0;
    this.#tailFirst = meta.index + 1;
    this.#pendingSnapshot = { index: meta.index, term: meta.term };
    this.lastIndex = meta.index;
    this.lastTerm = meta.term;
    this.commit = meta.index;
    this.memoryCommit = 0;
    this.persisted = meta.index;
    this.written = meta.index;
    this.handedOut = meta.index;
    this.#persists.onTruncated(0);
    this.#settleOrphans();
  }

  /** Called when the store and the state machine have installed the snapshot. */
  onSnapshotInstalled(index: number): void {
    assert(this.#pendingSnapshot?.index === index, `no snapshot at ${index} was to be installed`);
    assert(this.#reader.firstIndex === index + 1, `the log does not begin after ${index}`);
    this.#pendingSnapshot = undefined;
    this.applied = index;
  }

  /** Raises the commit index to `index`. Returns false if it was already that high. */
  commitTo(index: number): boolean {
    if (index <= this.commit) return false;
    assert(index <= this.lastIndex, `commit ${index} is beyond the log's end`);
    this.commit = index;
    if (this.#orphans.length > 0) this.#settleOrphans();
    return true;
  }

  appliedTo(index: number): void {
    assert(index <= this.handedOut, `entry ${index} was applied before it was handed out`);
    if (index <= this.applied) return;
    this.applied = index;
    const read = this.#readToApply;
    if (read.length > 0 && read[0].index <= index) {
      this.#readToApply = read.slice(index + 1 - read[0].index);
    }
    this.#release();
  }

  /** Takes the entries that must be made durable, and marks them as being written. */
  takeUnwritten(): readonly Entry[] {
    if (this.written === this.lastIndex) return NO_ENTRIES;
    const start = this.#head + this.written + 1 - this.#tailFirst;
    this.written = this.lastIndex;
    return start === 0 ? this.#tail.slice() : this.#tail.slice(start);
  }

  get hasUnwritten(): boolean {
    return this.written < this.lastIndex;
  }

  /** Records the start of the write of `entries`, the latest result of `takeUnwritten`. */
  beginPersist(
    { term, votedFor, nowMs }: { term: number; votedFor: NodeId; nowMs: number },
    entries: readonly Entry[] = NO_ENTRIES,
  ): PersistToken {
    let bytes = 0;
    for (let at = 0; at < entries.length; at++) bytes += entries[at].data.length;
    return this.#persists.begin({ term, votedFor, lastIndex: this.written, bytes, beganMs: nowMs });
  }

  /** Whether a pending write began before `sinceMs`, or pending writes total over `bytesMax`. */
  isBehind(sinceMs: number, bytesMax: number): boolean {
    return this.#persists.oldestMs < sinceMs || this.#persists.bytes > bytesMax;
  }

  get persistsInProgress(): boolean {
    return !this.#persists.isEmpty;
  }

  /** The term that is durable on this node. */
  get durableTerm(): number {
    return this.#persists.term;
  }

  /** The vote that is durable on this node. */
  get durableVote(): NodeId {
    return this.#persists.votedFor;
  }

  /** Handles a completed persist. Returns whether the durable part of the log grew. */
  completePersist(token: PersistToken): boolean {
    const lastIndex = this.#persists.complete(token);
    if (lastIndex <= this.persisted) return false;
    this.persisted = lastIndex;
    this.#release();
    return true;
  }

  /** Whether `takeCommitted` has entries to return. */
  get hasCommitted(): boolean {
    return !this.isPaused && (this.handedOut < this.durable || this.handedOut < this.memoryCommit);
  }

  /**
   * Takes the entries to apply. An entry must be durable on this node, unless it was committed in
   * memory. So with only `disk` durability, the applied state is never ahead of the local log, and
   * can always be flushed.
   */
  takeCommitted(bytesMax: number): readonly Entry[] {
    const to = Math.max(this.durable, this.memoryCommit);
    if (this.handedOut >= to || this.isPaused) return NO_ENTRIES;
    const read = this.#readToApply;
    const from = this.handedOut + 1;
    const isCached = read.length > 0 && read[0].index === from;
    const entries = isCached ? read : this.slice(from, to + 1, bytesMax);
    assert(entries !== undefined && entries.length > 0, `entry ${from} is not stored`);
    assert(entries[0].index === from, `the log returned entry ${entries[0].index}`);
    if (entries[0].index < this.#tailFirst) this.#readToApply = entries;
    this.handedOut += entries.length;
    return entries;
  }

  /**
   * Frees the tail's committed, durable entries if they are applied, or exceed `unappliedBytesMax`.
   */
  #release(): void {
    while (this.#tailFirst + this.#durableCount <= this.durable) {
      this.#durableBytes += ENTRY_BYTES + this.#tail[this.#head + this.#durableCount++].data.length;
    }
    const bytesMax = this.#pendingSnapshot === undefined ? this.#unappliedBytesMax : Infinity;
    while (
      this.#durableCount > 0 && (this.#tailFirst <= this.applied || this.#durableBytes > bytesMax)
    ) {
      this.#durableBytes -= ENTRY_BYTES + this.#tail[this.#head].data.length;
      this.#durableCount--;
      this.#tail[this.#head++] = FREED;
      this.#tailFirst++;
    }
    if (this.#head === this.#tail.length) {
      this.#tail.length = 0;
      this.#head = 0;
    } else if (this.#head >= COMPACT_SLOTS && this.#head * 2 >= this.#tail.length) {
      this.#tail.copyWithin(0, this.#head);
      this.#tail.length -= this.#head;
      this.#head = 0;
    }
  }

  /**
   * The largest index up to `index` whose term is at most `term`. Terms never decrease, so no later
   * entry can match a log that has `term` at `index` (fast backtracking, section 5.3).
   */
  lastIndexOfTerm(index: number, term: number): number {
    let high = Math.min(index, this.lastIndex);
    let low = this.firstIndex - 1;
    if (high < low) return high;
    const lowTerm = this.term(low);
    if (lowTerm === undefined || lowTerm > term) return Math.max(0, low - 1);
    while (low < high) {
      const middle = high - Math.floor((high - low) / 2);
      const middleTerm = this.term(middle);
      if (middleTerm !== undefined && middleTerm <= term) low = middle;
      else high = middle - 1;
    }
    return low;
  }
}
