import { DEFAULT_TENANT } from "../../../storage/databases.ts";
import { type Bytes, utf8Decode } from "../../../base/bytes.ts";
import { sleep } from "../../../base/clock.ts";
import type { MessageCursor } from "../../../base/log_place.ts";
import { countSlots, hasSlot } from "../../../base/slots.ts";
import { ErrorReply, OK, type Reply } from "../../../resp/reply.ts";
import { TimeShift } from "../../../storage/keys/time_shift.ts";
import type { Move, ShardId } from "../../../storage/metadata/shard_state.ts";
import type { AppliedState } from "../../../storage/redis_operations.ts";
import { isTransient } from "./calls.ts";
import type { ShardOptions } from "./options.ts";
import type { RosterCopy } from "./roster_steps.ts";
import { fromJson, step } from "./shard_command.ts";
import { SlotCopy } from "./slot_copy.ts";
import { ATTEMPT_ENDED, CHANGED_SINCE, openAttempts } from "./source_steps.ts";
import type { SubscriberHandover } from "./subscriber_handover.ts";
import { STILL_PURGING, TARGET_FLUSHED } from "./target_steps.ts";

const ATTEMPTS_MAX = 10;
/** A move fails if its target accepts nothing for this long. */
const UNREACHABLE_MS = 15_000;
/** An attempt ends if requests have waited this long for it. */
const PAUSE_MS_MAX = 1500;
/** How long the paused slots wait for the delivery of popped elements. */
const DELIVERY_MS_MAX = 750;
const DELIVERY_CHECK_MS = 10;
/** After this many chunks of changes, the slots are paused although more changes are left. */
const CATCH_UP_CHUNKS_MAX = 400;
/** Writers are throttled only while chunks are sent at least this often. */
const PROGRESS_MS = 500;
export const MOVE_RETRY_MS = 50;

/** Ends an attempt. Unless `isFinal`, the move starts again. */
class AttemptFailed extends Error {
  readonly isFinal: boolean;

  constructor(message: string, isFinal = false) {
    super(message);
    this.isFinal = isFinal;
  }
}

/** What an attempt needs to know of its own shard. */
export interface MoveSource {
  rosterCopy(): RosterCopy;
  /** Why another shard may own the slots by now; undefined if that is ruled out. */
  whyUnsure(): string | undefined;
  /** Gives another shard the users and settings of this one. */
  syncTo(id: ShardId): Promise<ErrorReply | undefined>;
  readonly subscribers: SubscriberHandover;
}

/**
 * One attempt of the source's leader to move slots: it copies the keys, pauses the slots, sends the
 * last changes and logs `release`. The release succeeds only if no entry has changed the slots
 * since the last chunk. Until then, any failure leaves the slots with the source.
 */
export class MoveAttempt {
  readonly move: Move;
  copy: SlotCopy | undefined;
  readonly #options: ShardOptions;
  readonly #source: MoveSource;
  readonly #term: number;
  #chunkCount = 0;
  #lastChunkAtMs = 0;
  /** The version of the roster that the target has. */
  #rosterVersion = 0;
  #pausedUntilMs = Infinity;

  constructor(options: ShardOptions, move: Move, source: MoveSource) {
    this.#options = options;
    this.move = move;
    this.#source = source;
    this.#term = options.leadingTerm();
  }

  /** Whether writers of a slot must be throttled, so that the copy can catch up. */
  throttles(slot: number, nowMs: number): boolean {
    return nowMs - this.#lastChunkAtMs < PROGRESS_MS && this.copy?.isBehindOn(slot) === true;
  }

  async run(): Promise<void> {
    const { ops, run, logger, leadingTerm } = this.#options;
    const { name, attempt, attempts, target, slots } = this.move;
    try {
      const copy = this.copy = await this.#begin();
      while (!copy.isDrained && copy.catchUpChunks < CATCH_UP_CHUNKS_MAX) {
        await this.#sendChunk(copy);
      }
      await this.#sendUsers();
      await this.#handOver(copy);
      logger.info("slots released", { name, target, slots: countSlots(slots) });
    } catch (error) {
      if (!(error instanceof AttemptFailed)) throw error;
      if (leadingTerm() === 0) return;
      const message = error.message.replace(/^ERR /, "");
      const isFinal = error.isFinal || attempts >= ATTEMPTS_MAX;
      if (await run(step("abort", { attempt, message, isFinal })) !== OK) return;
      logger.warn(`a slot move ${isFinal ? "has failed" : "starts again"}`, {
        name,
        reason: utf8Decode(message),
      });
    } finally {
      ops.raw.observe(undefined);
    }
  }

  async #begin(): Promise<SlotCopy> {
    const { ops, metadata: { settings }, group, clock } = this.#options;
    const { move } = this;
    await this.#awaitConfirmedOwnership();
    await this.#sendRoster();
    for (;; await sleep(clock, MOVE_RETRY_MS)) {
      let sentAtMs = 0;
      const reply = await this.#runOnTarget(() => {
        sentAtMs = Math.floor(group.time.nowMs());
        const attempts = openAttempts(ops.shards.state);
        return step("begin", { move, attempts, databases: settings.databaseCount });
      });
      if (reply === STILL_PURGING) continue;
      const { logTimeMs, wall } = fromJson<Pick<AppliedState, "logTimeMs" | "wall">>(reply);
      // The target read its time after `sentAtMs`, and rounds it down, so no TTL can end early.
      const shift = new TimeShift(logTimeMs + 1 - sentAtMs, () => ops.applied.wall, wall);
      this.#throwIfEnded();
      const copy = new SlotCopy(this.#options, move.slots, shift);
      ops.raw.observe(copy);
      return copy;
    }
  }

  /**
   * Waits until this shard's ownership is confirmed. Releasing outdated slots would give them a
   * higher epoch than their real owner has.
   */
  async #awaitConfirmedOwnership(): Promise<void> {
    const { clock } = this.#options;
    const untilMs = clock.monotonicMs() + UNREACHABLE_MS;
    for (;; await sleep(clock, MOVE_RETRY_MS)) {
      this.#throwIfEnded();
      const reason = this.#source.whyUnsure();
      if (reason === undefined) return;
      if (clock.monotonicMs() > untilMs) throw new AttemptFailed(reason, /* isFinal */ true);
    }
  }

  /** The clients of a whole default tenant have changed users and settings only at its home. */
  async #sendUsers(): Promise<void> {
    const { shards } = this.#options.ops;
    const { target, slots } = this.move;
    if (shards.isSpread(DEFAULT_TENANT) || !shards.hasSlotsAmong(DEFAULT_TENANT, slots)) return;
    const error = await this.#source.syncTo(target);
    if (error !== undefined) throw new AttemptFailed(error.text);
  }

  async #handOver(copy: SlotCopy): Promise<void> {
    const { attempt } = this.move;
    await this.#runOnSource(step("pause", attempt));
    this.#pausedUntilMs = this.#options.clock.monotonicMs() + PAUSE_MS_MAX;
    const cursor = await this.#prepareSubscribers();
    for (;;) {
      await this.#awaitDeliveries();
      const chunkIndex = this.#options.ops.applied.index;
      await this.#sendChunk(copy);
      if (!copy.isDrained) continue;
      const release = step("release", { attempt, readAt: chunkIndex, counts: copy.counts, cursor });
      const reply = await this.#runOnSource(release);
      if (reply !== CHANGED_SINCE) return;
    }
  }

  /** Returns the cursor from which the moving tenants' subscribers continue, if there are any. */
  async #prepareSubscribers(): Promise<MessageCursor | undefined> {
    const { subscribers } = this.#source;
    const call = subscribers.callFor(this.move.slots);
    if (call === undefined) return undefined;
    const [json] = await Promise.all([this.#runOnTarget(() => call), subscribers.awaitPause()]);
    return fromJson(json);
  }

  /**
   * Waits until all elements that were popped from the slots have reached their clients. If that
   * takes too long, it drops the nodes that hold them, once, so that the elements are put back.
   */
  async #awaitDeliveries(): Promise<void> {
    const { clock, ops: { shards }, group: { held, waiterDrops } } = this.#options;
    let untilMs = clock.monotonicMs() + DELIVERY_MS_MAX;
    for (;; await sleep(clock, DELIVERY_CHECK_MS)) {
      const holds = held.where(({ db, putBackArgv: [, key] }) =>
        hasSlot(this.move.slots, shards.slotOf(db, key))
      );
      if (holds.length === 0) return;
      this.#throwIfEnded();
      if (clock.monotonicMs() < untilMs) continue;
      for (const { node } of holds) waiterDrops.drop(node);
      untilMs = Infinity;
    }
  }

  /** Sends the next chunk, and waits until the target has committed it. */
  async #sendChunk(copy: SlotCopy): Promise<void> {
    const { clock } = this.#options;
    const { source, attempt } = this.move;
    this.#throwIfEnded();
    const chunk = copy.takeChunk();
    this.#lastChunkAtMs = clock.monotonicMs();
    const isLast = copy.isDrained && this.#pausedUntilMs !== Infinity;
    if (chunk.length === 0 && !isLast) return sleep(clock, 0);
    // The chunk may have keys of a new tenant.
    await this.#sendRoster();
    const args = step("load", { source, attempt, number: ++this.#chunkCount, isLast }, chunk);
    const missing = await this.#runOnTarget(() => args);
    this.#throwIfEnded();
    copy.resend(missing as Bytes[]);
  }

  async #sendRoster(): Promise<void> {
    const { version } = this.#options.ops.shards.state.roster;
    if (version !== this.#rosterVersion) {
      await this.#runOnTarget(() => step("adopt", this.#source.rosterCopy()));
    }
    this.#rosterVersion = version;
  }

  /** Runs a step in the target's log, and repeats it after a transient error. */
  async #runOnTarget(args: () => readonly Bytes[]): Promise<Reply> {
    const { calls, clock } = this.#options;
    const untilMs = clock.monotonicMs() + UNREACHABLE_MS;
    for (;; await sleep(clock, MOVE_RETRY_MS)) {
      this.#throwIfEnded();
      const reply = await this.#withinPause(calls.call(this.move.target, args()));
      if (!(reply instanceof ErrorReply)) return reply;
      const { text } = reply;
      const isFinal = text !== TARGET_FLUSHED.text;
      if (!isTransient(reply)) throw new AttemptFailed(text, isFinal);
      if (clock.monotonicMs() > untilMs) throw new AttemptFailed(text, /* isFinal */ true);
    }
  }

  /** Rejects if the slots have been paused for too long before `reply` arrives. */
  #withinPause(reply: Promise<Reply>): Promise<Reply> {
    if (this.#pausedUntilMs === Infinity) return reply;
    const { clock } = this.#options;
    return new Promise((resolve, reject) => {
      const timer = clock.after(
        this.#pausedUntilMs - clock.monotonicMs(),
        () => reject(pausedTooLong()),
      );
      reply.then(resolve, reject).finally(() => timer.cancel());
    });
  }

  async #runOnSource(args: readonly Bytes[]): Promise<Reply> {
    this.#throwIfEnded();
    const reply = await this.#options.run(args);
    if (reply instanceof ErrorReply) throw new AttemptFailed(reply.text);
    return reply;
  }

  /**
   * Throws if the attempt must end. It ends with the leadership, because a follower may install a
   * snapshot, whose changes the copy would not see.
   */
  #throwIfEnded(): void {
    const { ops, clock, leadingTerm } = this.#options;
    if (this.#term === 0 || leadingTerm() !== this.#term) {
      throw new AttemptFailed("the leader has changed");
    }
    if (!openAttempts(ops.shards.state).open.includes(this.move.attempt)) {
      throw new AttemptFailed(ATTEMPT_ENDED.text);
    }
    if (this.copy?.failure !== undefined) throw new AttemptFailed(this.copy.failure);
    if (clock.monotonicMs() > this.#pausedUntilMs) throw pausedTooLong();
  }
}

function pausedTooLong(): AttemptFailed {
  return new AttemptFailed(`the target did not get the last changes within ${PAUSE_MS_MAX} ms`);
}
