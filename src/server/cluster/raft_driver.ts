import { assert } from "../../base/assert.ts";
import type { Clock } from "../../base/clock.ts";
import type {
  Entry,
  Forgotten,
  HardState,
  Message,
  NodeId,
  PersistToken,
  RaftCore,
  Ready,
  RoleChange,
  SnapshotMeta,
} from "../../raft/types.ts";
import { crashPoint } from "../../storage/crash_point.ts";
import type { RaftLog } from "../../storage/log/raft_log.ts";
import type { AppendOutcome } from "../../storage/log/types.ts";
import { SqliteError } from "../../storage/sqlite/types.ts";
import type { LocalDisk } from "../disk/disk_guard.ts";
import type { LoopTime } from "./loop_time.ts";
import { pushAll } from "../../base/arrays.ts";

/** Receives the output of the Raft core from the driver. See `RaftGroup.#raftEvents`. */
export interface RaftEvents {
  /**
   * These entries are committed: apply them, in order. To pause until `raft.resumeApplying`, return
   * the index of the last applied one.
   */
  committed(entries: readonly Entry[]): number | void;
  /** These messages may be sent now. */
  send(messages: readonly Message[]): void;
  /** Reads with this id may run once `index` is applied. */
  readable(id: number, index: number): void;
  /** Reads with this id failed: leadership was lost. */
  unreadable(id: number): void;
  roleChanged(change: RoleChange): void;
  /** These peers need a snapshot. */
  snapshotsNeeded(peers: readonly NodeId[]): void;
  /**
   * Installs a received snapshot. Must wait until all pending writes are durable, which a full disk
   * delays, then replace the log and the state, and call `snapshotInstalled`.
   */
  install(snapshot: SnapshotMeta): void;
  /** A majority has lost entries that were committed in memory, so this node must restart. */
  forgotten(entries: Forgotten): void;
}

/** An append of up to this size may use the disk's reserve, as its deletions may free space. */
export const SMALL_ENTRY_BYTES = 64 * 1024;
/** Pause before the next attempt to write to a full disk. */
const DISK_FULL_RETRY_MS = 250;
/** `memory` entries are batched for this long, so that they share one fsync. */
const SYNC_DELAY_MS = 8;
/** Batched `memory` entries are written without further delay once they reach this size. */
const DELAYED_BYTES_MAX = 1024 * 1024;

/** The part of one `Ready` that must be written to the log, and what waits for that write. */
interface PersistWork {
  readonly entries: readonly Entry[];
  readonly hardState: HardState | undefined;
  /** The commit index to write with these entries. */
  readonly commit: number;
  readonly token: PersistToken | undefined;
  /** Messages to send once the entries are durable. */
  readonly messages: readonly Message[];
  /** When the core returned this work, on the monotonic clock. */
  readonly sinceMs: number;
}

type MergedWork = Pick<PersistWork, "entries" | "hardState" | "commit">;

/**
 * Drives the Raft core: takes each `Ready`, persists its entries and vote, sends its messages,
 * applies its committed entries, and reports its read indexes.
 *
 * Invariants:
 * - Work is persisted in the order in which the core returned it, with one log write in progress at
 *   a time. Work that arrives meanwhile shares the next write.
 * - Messages that depend on a write (`messagesAfterPersist`) are sent only after that write and all
 *   earlier ones are durable. Other messages are sent first, so that the fsyncs of leader and
 *   followers overlap.
 * - A full disk loses nothing: the work stays queued, and is retried. Any other I/O error is
 *   thrown, and stops the node.
 */
export class RaftDriver {
  readonly raft: RaftCore;
  /** Whether the last append that clients awaited went to the worker thread, as on a slow disk. */
  isLogSlow = false;
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #loopTime: Pick<LoopTime, "lag" | "listenedMs">;
  readonly #log: RaftLog;
  readonly #events: RaftEvents;
  readonly #localDisk: Pick<LocalDisk, "canWriteEntry">;
  /** The work that is not durable yet, in order. */
  readonly #unwritten: PersistWork[] = [];
  /** The number of items at the start of `#unwritten` that the log is writing. */
  #writingCount = 0;
  /** When the current write began. */
  #writingSinceMs = 0;
  /** When the next write must begin: -Infinity for immediately, Infinity if no entries wait. */
  #writeAtMs = Infinity;
  /** The size of the `memory` entries that are delayed until `#writeAtMs`. */
  #delayedBytes = 0;
  /** Whether clients wait for one of the queued entries to be durable. */
  #isAwaited = false;
  #lastTickMs = 0;
  #isDiskFull = false;
  /** Whether entries may take all free disk space, as in the last write before a stop. */
  #mayFillDisk = false;
  /** When to try again to write to a full disk. */
  #retryAtMs = 0;
  #durableTerm: number;
  #durableVote: number;
  /** Whether `advance` is running. A nested call from an event handler does nothing. */
  #advancing = false;

  constructor(
    raft: RaftCore,
    log: RaftLog,
    events: RaftEvents,
    clock: Pick<Clock, "monotonicMs">,
    loopTime: Pick<LoopTime, "lag" | "listenedMs">,
    localDisk: Pick<LocalDisk, "canWriteEntry"> = { canWriteEntry: () => true },
  ) {
    this.#clock = clock;
    this.#loopTime = loopTime;
    this.#localDisk = localDisk;
    this.raft = raft;
    this.#log = log;
    this.#events = events;
    this.#durableTerm = log.hardState.term;
    this.#durableVote = log.hardState.votedFor;
  }

  /** Whether the last write failed for lack of space. If so, nothing new may be proposed. */
  get diskFull(): boolean {
    return this.#isDiskFull;
  }

  /** Whether any work of the core is not durable yet. */
  get hasUnwritten(): boolean {
    return this.#unwritten.length > 0;
  }

  /** Whether another thread is writing the log. */
  get isWriting(): boolean {
    return this.#writingCount > 0;
  }

  /** When the next tick is due. */
  get dueMs(): number {
    const dueMs = this.raft.nextTickMs();
    if (this.#writingCount > 0) return dueMs;
    return Math.min(dueMs, this.#isDiskFull ? this.#retryAtMs : this.#writeAtMs);
  }

  /** How long the oldest entry that this node has not synced has waited, in milliseconds. */
  get unsyncedMs(): number {
    const oldest = this.#unwritten.find(({ entries }) => entries.length > 0);
    return oldest === undefined ? 0 : this.#clock.monotonicMs() - oldest.sinceMs;
  }

  /**
   * Blocks until all work of the core is durable, or the disk is full. `isBeforeStop`: no flush has
   * to follow, so the entries may take all free space.
   */
  syncAll(isBeforeStop = false): void {
    this.#mayFillDisk = isBeforeStop;
    // Drain the core first. An entry left there would make a clean stop count as a crash.
    if (isBeforeStop) this.advance();
    for (let isRetry = isBeforeStop; this.#unwritten.length > 0; isRetry = false) {
      if (this.#isDiskFull && !isRetry) break;
      this.#writeAtMs = -Infinity;
      this.#isAwaited = true;
      this.#write(isRetry);
      this.#log.settle();
      this.poll();
    }
    this.#mayFillDisk = false;
  }

  /** Starts a write that is due, in the middle of a long command. `nowMs`: as for `tick`. */
  keepWriting(nowMs: number): void {
    this.poll();
    if (nowMs < this.#writeAtMs) return;
    this.#writeAtMs = -Infinity;
    this.#write();
  }

  /** Runs the timers; `nowMs` on a monotonic clock. Call `advance` after it. */
  tick(nowMs: number): void {
    this.raft.tick(nowMs);
    this.#lastTickMs = nowMs;
    if (nowMs >= this.#writeAtMs) this.#write();
    if (this.#isDiskFull && nowMs >= this.#retryAtMs) {
      this.#retryAtMs = nowMs + DISK_FULL_RETRY_MS;
      this.#write(/* isRetry */ true);
    }
  }

  /** Collects the result of the worker thread's write, if it has ended. Call `advance` after it. */
  poll(): void {
    if (this.#writingCount > 0) this.#log.poll();
  }

  /** Processes the core's output until there is none left. */
  advance(): void {
    if (this.#advancing) return;
    this.#advancing = true;
    try {
      for (let ready = this.raft.ready(); ready !== undefined; ready = this.raft.ready()) {
        this.#handle(ready);
      }
    } finally {
      this.#advancing = false;
    }
  }

  /** The transfer of a snapshot to a peer has ended. With `snapshot`, the peer must install it. */
  snapshotSent(to: NodeId, snapshot: SnapshotMeta | undefined): void {
    const { id: from, role, term } = this.raft.status();
    // Check the core's own role, because it may have stepped down without reporting that yet.
    if (snapshot !== undefined && role === "leader") {
      this.#events.send([{ type: "install_snapshot", from, to, term, snapshot }]);
    }
    this.raft.reportSnapshot(to, snapshot !== undefined);
  }

  /** Log and state are now at the position of the installed snapshot. */
  snapshotInstalled(index: number): void {
    const { term, votedFor } = this.#log.hardState;
    this.#durableTerm = term;
    this.#durableVote = votedFor;
    this.raft.snapshotInstalled(index);
    this.advance();
  }

  #handle(ready: Ready): void {
    if (ready.forgotten !== undefined) return this.#events.forgotten(ready.forgotten);
    if (ready.messages.length > 0) this.#events.send(ready.messages);
    if (ready.persistToken !== undefined || ready.messagesAfterPersist.length > 0) {
      this.#persist({
        entries: ready.entries,
        hardState: ready.hardState,
        commit: ready.commit,
        token: ready.persistToken,
        messages: ready.messagesAfterPersist,
        sinceMs: this.#lastTickMs,
      }, ready.mayDelay);
    }
    if (ready.committed.length > 0) {
      crashPoint("apply_before");
      const pausedAt = this.#events.committed(ready.committed);
      const index = pausedAt ?? ready.committed[ready.committed.length - 1].index;
      this.raft.applied(index);
      if (pausedAt !== undefined) this.raft.pauseApplying();
      this.#log.onApplied(index);
      crashPoint("apply_after");
    }
    const { readStates, readsFailed } = ready;
    for (let i = 0; i < readStates.length; i++) {
      this.#events.readable(readStates[i].id, readStates[i].index);
    }
    for (let i = 0; i < readsFailed.length; i++) this.#events.unreadable(readsFailed[i]);
    if (ready.roleChange !== undefined) this.#events.roleChanged(ready.roleChange);
    if (ready.snapshotsNeeded.length > 0) this.#events.snapshotsNeeded(ready.snapshotsNeeded);
    if (ready.installSnapshot !== undefined) this.#events.install(ready.installSnapshot);
  }

  #persist(persist: PersistWork, mayDelay: boolean): void {
    const { entries, sinceMs } = persist;
    this.#unwritten.push(persist);
    this.#isAwaited ||= !mayDelay;
    if (mayDelay) {
      for (let i = 0; i < entries.length; i++) this.#delayedBytes += entries[i].data.length;
    }
    if (!mayDelay || this.#delayedBytes >= DELAYED_BYTES_MAX) this.#writeAtMs = -Infinity;
    else if (entries.length > 0) {
      this.#writeAtMs = Math.min(this.#writeAtMs, sinceMs + SYNC_DELAY_MS);
    }
    this.#write();
  }

  /**
   * Once any queued work is due, persists all of it, in as few transactions as possible. `isRetry`:
   * the disk was full, so items are written one by one, because a small one may fit.
   */
  #write(isRetry = false): void {
    while (
      this.#unwritten.length > 0 && this.#writingCount === 0 && (!this.#isDiskFull || isRetry)
    ) {
      // Infinity means that no entries are delayed: the queue has only messages that waited for
      // earlier writes.
      if (this.#writeAtMs > this.#lastTickMs && this.#writeAtMs !== Infinity) return;
      const gathered = this.#gather(this.#isDiskFull ? 1 : Infinity);
      this.#writingCount = gathered.count;
      const isAwaited = this.#isAwaited;
      if (gathered.count === this.#unwritten.length) {
        this.#writeAtMs = Infinity;
        this.#delayedBytes = 0;
        this.#isAwaited = false;
      }
      this.#writingSinceMs = this.#clock.monotonicMs();
      if (!this.#append(gathered, isAwaited)) return;
      const nowMs = this.#clock.monotonicMs();
      this.#onWritten(nowMs - this.#writingSinceMs, nowMs);
    }
  }

  /** Merges what one transaction can write: consecutive entries, and the latest vote. */
  #gather(countMax: number): MergedWork & { count: number } {
    let { hardState, commit } = this.#unwritten[0];
    const entries = this.#unwritten[0].entries.slice();
    let count = 1;
    for (; count < Math.min(countMax, this.#unwritten.length); count++) {
      const next = this.#unwritten[count];
      if (next.entries.length > 0 && entries.length > 0) {
        if (next.entries[0].index !== entries[entries.length - 1].index + 1) break;
      }
      pushAll(entries, next.entries);
      hardState = next.hardState ?? hardState;
      commit = Math.max(commit, next.commit);
    }
    return { count, entries, hardState, commit };
  }

  /**
   * Returns true if the write is already durable, and false if it is in progress or the disk is
   * full. Throws on any other failure.
   */
  #append({ entries, hardState, commit }: MergedWork, isAwaited: boolean): boolean {
    // The commit index is only a hint, so it waits for the next append and costs no fsync.
    const voteChanged = hardState !== undefined &&
      (hardState.term !== this.#durableTerm || hardState.votedFor !== this.#durableVote);
    if (entries.length === 0 && !voteChanged) return true;
    // Refuse an entry that would fill the disk. It would leave no space for a flush, without which
    // the log cannot be compacted.
    let bytes = 0;
    for (let i = 0; i < entries.length; i++) bytes += entries[i].data.length;
    if (bytes > SMALL_ENTRY_BYTES && !this.#mayFillDisk && !this.#localDisk.canWriteEntry(bytes)) {
      this.#markDiskFull();
      return false;
    }
    const term = voteChanged ? hardState.term : this.#durableTerm;
    const votedFor = voteChanged ? hardState.votedFor : this.#durableVote;
    try {
      const state = { term, votedFor, commit };
      const isDurable = this.#log.append(entries, state, this.#onWorkerWriteEnded, !isAwaited);
      this.isLogSlow = !isDurable && isAwaited;
      if (voteChanged) {
        assert(isDurable, "a vote is durable at once");
        this.#durableTerm = term;
        this.#durableVote = votedFor;
      }
      return isDurable;
    } catch (error) {
      if (!(error instanceof SqliteError) || error.code !== "SQLITE_FULL") throw error;
      this.#markDiskFull();
      return false;
    }
  }

  /** Called when the log's worker thread has finished a write. */
  readonly #onWorkerWriteEnded = (outcome: AppendOutcome): void => {
    if (outcome === "full") return this.#markDiskFull();
    const nowMs = this.#clock.monotonicMs();
    // Exclude pauses of the event loop, which are not the disk's fault.
    this.#onWritten(this.#loopTime.listenedMs(this.#writingSinceMs, nowMs), nowMs);
    this.#write();
  };

  /** Call when a write did not fit on the disk. Its work stays queued for a retry. */
  #markDiskFull(): void {
    this.#writingCount = 0;
    this.#isDiskFull = true;
  }

  /** Call when the current write is durable. Tells the core, and sends the waiting messages. */
  #onWritten(durationMs: number, nowMs: number): void {
    this.#loopTime.lag.recordWrite(durationMs, this.#writingSinceMs, nowMs);
    const written = this.#unwritten.splice(0, this.#writingCount);
    this.#writingCount = 0;
    this.#isDiskFull = false;
    for (const [at, { token, messages }] of written.entries()) {
      if (token !== undefined) this.raft.persisted(token);
      if (messages.length === 0 || isSuperseded(messages, written[at + 1]?.messages)) continue;
      this.#events.send(messages);
    }
  }
}

/** Whether `messages` is a single acknowledgement that the first of `next` makes redundant. */
function isSuperseded(messages: readonly Message[], next: readonly Message[] | undefined): boolean {
  const ack = messages[0];
  const nextAck = next?.[0];
  return messages.length === 1 && ack.type === "append_response" &&
    nextAck?.type === "append_response" && ack.success && nextAck.success &&
    ack.to === nextAck.to && ack.term === nextAck.term && ack.index <= nextAck.index;
}
