import { pushAll } from "../../../base/arrays.ts";
import { sleep } from "../../../base/clock.ts";
import { formatRanges, type SlotRange } from "../../../base/slots.ts";
import { shortShardId } from "../../../base/placement.ts";
import { ErrorReply } from "../../../resp/reply.ts";
import {
  type ShardId,
  type ShardState,
  type SlotRun,
  slotsOf,
} from "../../../storage/metadata/shard_state.ts";
import { rangesOfRuns, supersedingClaims, unconfirmedShards } from "./claim_steps.ts";
import { highestClaims, laterClaims } from "./holdings.ts";
import type { ShardOptions } from "./options.ts";
import { ANSWER_TIMEOUT_MS, REFRESH_MS, RETRY_MS, type ShardReport } from "./report.ts";
import { fromJson, step } from "./shard_command.ts";
import { openAttempts } from "./source_steps.ts";

/** How long a node that starts waits for a shard that neither answers nor refuses connections. */
const ASK_MS = 6000;

/** Where other shards contradict the state of this one. */
interface Doubts {
  readonly state: ShardState;
  /** The claims with higher epochs to slots that this shard owns according to its state. */
  readonly supersedingClaims: readonly SlotRun[];
  /** The slots of `supersedingClaims` that another shard now owns. */
  readonly lostSlots: readonly SlotRange[];
  /** The slots that other shards say this shard owns, but that its own state does not list. */
  readonly forgottenSlots: readonly SlotRange[];
}

/**
 * Tracks the claims that this node has learnt from other shards and that are missing from its own
 * state, as after a start from an older data directory.
 *
 * The node queries all shards before it serves. Any claim with a higher epoch wins, and is logged
 * with `reconcile`. No move may start while a shard has not answered. README.md has the reasons.
 */
export class SlotClaims {
  readonly #options: ShardOptions;
  readonly #fetchRoster: (from: ShardId) => Promise<unknown>;
  readonly #wake: () => void;
  #phase: "new" | "asking" | "serving" = "new";
  /** The claims whose epochs were higher than the state's when they arrived. */
  #claims: readonly SlotRun[] = [];
  #doubts: Doubts | undefined;
  /** The highest number of this shard's move attempts that another shard has seen. */
  #highestAttempt = 0;
  #highestRosterVersion = 0;
  /** Whether clients may have been served from slots that this shard no longer owns. */
  #hasServed = false;
  /** The shards whose leaders have answered this process. */
  readonly #answered = new Set<ShardId>();
  /** The shards that have not answered, until the log records them as unconfirmed. */
  readonly #silentShards = new Set<ShardId>();
  #isBusy = false;

  /** `wake` requests a review. */
  constructor(
    options: ShardOptions,
    fetchRoster: (from: ShardId) => Promise<unknown>,
    wake: () => void,
  ) {
    this.#options = options;
    this.#fetchRoster = fetchRoster;
    this.#wake = wake;
  }

  /** Whether clients must wait, as the other shards have not been asked yet. */
  get isAsking(): boolean {
    return this.#phase !== "serving" && !this.#options.calls.isDetached;
  }

  get doubts(): Doubts {
    const { state } = this.#options.ops.shards;
    if (this.#doubts?.state === state) return this.#doubts;
    this.#claims = laterClaims(state.runs, this.#claims);
    const superseding = supersedingClaims(state, this.#claims);
    const lostSlots = rangesOfRuns(superseding.filter(([, , owner]) => owner !== state.self));
    const forgottenSlots = slotsOf(this.#claims, state.self);
    this.#doubts = { state, supersedingClaims: superseding, lostSlots, forgottenSlots };
    return this.#doubts;
  }

  /** Why this shard must not give slots away now; undefined if it may. */
  get whyUnsure(): string | undefined {
    const [id] = [...this.#silentInRoster, ...unconfirmedShards(this.#options.ops.shards.state)];
    if (id !== undefined) {
      return `shard ${shortShardId(id)} has not answered since this shard's start, ` +
        "and may own the slots: start, replace or remove it";
    }
    return this.isAsking || this.#isStateOutdated ? "other shards have later claims" : undefined;
  }

  /** Records that this cluster has served all slots although it is a shard. */
  recordServedAlone(): void {
    this.#hasServed = true;
  }

  /** Processes a report from any node of the same sharded cluster. */
  onReport(report: ShardReport): void {
    const { state, isSharded } = this.#options.ops.shards;
    const { id, claims, runs, lastAttempts, roster } = report;
    const hints = runs.filter(([, , owner]) => owner !== "");
    const later = laterClaims(state.runs, [...claims, ...hints]);
    this.#highestRosterVersion = Math.max(this.#highestRosterVersion, roster.version);
    this.#highestAttempt = Math.max(this.#highestAttempt, lastAttempts[state.self] ?? 0);
    if (later.length > 0) {
      const wasUndisputed = this.doubts.lostSlots.length === 0;
      this.#claims = highestClaims([...this.#claims, ...later]);
      this.#doubts = undefined;
      const isDisputed = this.doubts.lostSlots.length > 0;
      const isServing = !this.isAsking || !isSharded;
      if (wasUndisputed && isDisputed && isServing) this.#hasServed = true;
    }
    if (isCurrent(report)) {
      this.#answered.add(id);
      this.#silentShards.delete(id);
    }
    if (this.#needsReconcile) this.#wake();
  }

  /** Starts the work that is due. */
  review(): void {
    if (this.#isBusy) return;
    if (this.#phase === "new") this.#start(this.#askBeforeServing());
    else if (this.#needsReconcile) this.#start(this.#reconcile());
    else if (this.doubts.forgottenSlots.length > 0 && this.#options.leadingTerm() === 0) {
      // Only a leader gets reports, and would learn that the slots have an owner again.
      this.#start(this.#askAll(/* untilMs */ 0).then(() => sleep(this.#options.clock, REFRESH_MS)));
    }
  }

  #start(work: Promise<void>): void {
    this.#isBusy = true;
    work.then(() => {
      this.#isBusy = false;
      this.#wake();
    }).catch(this.#options.fatal);
  }

  get #otherShards(): ShardId[] {
    const { self, roster } = this.#options.ops.shards.state;
    return roster.shards.map(({ id }) => id).filter((id) => id !== self);
  }

  get #silentInRoster(): ShardId[] {
    const silent = this.#silentShards;
    return silent.size === 0 ? [] : this.#otherShards.filter((id) => silent.has(id));
  }

  get #isStateOutdated(): boolean {
    const { state, supersedingClaims } = this.doubts;
    return supersedingClaims.length > 0 || this.#highestAttempt > openAttempts(state).last;
  }

  /** Whether `reconcile` has work, and can run. */
  get #needsReconcile(): boolean {
    const { ops: { shards: { state } }, leadingTerm } = this.#options;
    // Wait for the latest roster. It takes a replaced shard's slots away without deleting the keys,
    // whereas `reconcile` would delete them.
    if (this.#isStateOutdated) return state.roster.version >= this.#highestRosterVersion;
    return this.#silentInRoster.length > 0 ||
      (leadingTerm() !== 0 && unconfirmedShards(state).some((id) => this.#answered.has(id)));
  }

  async #askBeforeServing(): Promise<void> {
    const { clock } = this.#options;
    this.#phase = "asking";
    await new Promise<void>((resolve, reject) => {
      const timer = clock.after(ASK_MS, resolve);
      this.#askAll(clock.monotonicMs() + ASK_MS).then(resolve, reject)
        .finally(() => timer.cancel());
    });
    for (const id of this.#otherShards) if (!this.#answered.has(id)) this.#silentShards.add(id);
    this.#phase = "serving";
    // Submit the step before waking clients, so that it precedes their writes in the log.
    const logged = this.#needsReconcile ? this.#reconcile() : undefined;
    this.#wake();
    await logged;
  }

  /** Queries all shards, including those that the answers add to the roster. */
  async #askAll(untilMs: number): Promise<void> {
    const asked: ShardId[] = [];
    for (;;) {
      const ids = this.#otherShards.filter((id) => !asked.includes(id));
      if (ids.length === 0) return;
      pushAll(asked, ids);
      await Promise.all(ids.map((id) => this.#ask(id, untilMs)));
    }
  }

  /** Waits for the leader of a shard until `untilMs`, unless all attempts to connect have failed. */
  async #ask(id: ShardId, untilMs: number): Promise<void> {
    const { calls, clock, ops: { shards }, isStopped } = this.#options;
    for (let round = 0; !isStopped(); round++) {
      const reply = await calls.call(id, ["report"], { timeoutMs: ANSWER_TIMEOUT_MS });
      if (!(reply instanceof ErrorReply)) {
        const report = fromJson<ShardReport>(reply);
        if (report.roster.id !== shards.state.roster.id) return;
        this.onReport(report);
        calls.preferLeader(id, report.nodes);
        if (report.roster.version > shards.state.roster.version) await this.#fetchRoster(id);
        if (isCurrent(report)) return;
      } else if (reply.text.startsWith("CLUSTERDOWN ") && !calls.isConnecting(id)) return;
      if (clock.monotonicMs() > untilMs) return;
      if (round > 0) await sleep(clock, RETRY_MS);
    }
  }

  async #reconcile(): Promise<void> {
    const { ops: { shards }, run, logger, clock } = this.#options;
    const silent = this.#silentInRoster;
    const hasLatestRoster = shards.state.roster.version >= this.#highestRosterVersion;
    const reply = await run(step("reconcile", {
      claims: hasLatestRoster ? this.#claims : [],
      attempt: this.#highestAttempt,
      hasServed: this.#hasServed,
      silent,
      answered: hasLatestRoster ? this.#otherShards.filter((id) => this.#answered.has(id)) : [],
    }));
    if (reply instanceof ErrorReply) return sleep(clock, RETRY_MS);
    for (const id of silent) this.#silentShards.delete(id);
    const ceded = fromJson<SlotRange[]>(reply);
    if (ceded.length === 0) return;
    logger.warn("other shards have later claims to slots: deleting the outdated local keys", {
      slots: formatRanges(ceded),
    });
  }
}

/** Whether a report reflects everything that its shard has committed. */
export function isCurrent({ isLeader, isCurrent }: ShardReport): boolean {
  return isLeader && isCurrent;
}
