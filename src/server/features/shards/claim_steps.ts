import { maxOf } from "../../../base/arrays.ts";
import { merged, overlap, type SlotRange } from "../../../base/slots.ts";
import { CHANGE_SETTINGS, SETTINGS_NAME } from "../../../commands/config/change.ts";
import type { DataContext } from "../../../commands/data_context.ts";
import { ErrorReply, OK, type Reply } from "../../../resp/reply.ts";
import {
  hasEnded,
  isInRoster,
  type ShardId,
  type ShardState,
  type SlotRun,
  withClaims,
} from "../../../storage/metadata/shard_state.ts";
import { laterClaims } from "./holdings.ts";
import { type Inheritance, ROSTER_CHANGED } from "./roster_steps.ts";
import { changeMove, openAttempts, SOURCE_STEPS } from "./source_steps.ts";

/**
 * What a node has learnt about its own shard from other shards. A _claim_ says that a shard owns
 * slots at an epoch, and the highest epoch wins. If this shard has restarted from older data, other
 * shards may know later claims to its slots (README.md, "Later claims").
 */
export interface Findings {
  /** Claims with higher epochs than the node knows. */
  readonly claims: readonly SlotRun[];
  /** The highest number of this shard's move attempts that a target shard has seen. */
  readonly attempt: number;
  /** Whether the node served clients before it knew the claims, so that writes may be lost. */
  readonly hasServed: boolean;
  /** The shards that have not answered since the node's start, and those that now have. */
  readonly silent: readonly ShardId[];
  readonly answered: readonly ShardId[];
}

/** The shards that may have claims which this one does not know. */
export function unconfirmedShards(state: ShardState): ShardId[] {
  return (state.unconfirmed ?? []).filter((id) => isInRoster(state, id));
}

/** The claims with a higher epoch to slots that this shard owns according to its own state. */
export function supersedingClaims(state: ShardState, claims: readonly SlotRun[]): SlotRun[] {
  return laterClaims(state.runs, claims, state.self);
}

export function rangesOfRuns(runs: readonly SlotRun[]): SlotRange[] {
  return runs.map(([first, last]) => [first, last]);
}

/**
 * Applies claims that do not result from a move of this shard. Fails this shard's unreleased moves
 * of the same slots, because those moves would release the slots at too low an epoch.
 */
function applyClaims(context: DataContext, claims: readonly SlotRun[]): void {
  const { shards } = context.ops;
  shards.update({ runs: withClaims(shards.state.runs, claims) });
  for (const move of shards.state.moves) {
    if (move.source !== shards.state.self || hasEnded(move) || move.phase === "released") continue;
    if (!overlap(move.slots, rangesOfRuns(claims))) continue;
    changeMove(context, move, { phase: "failed", message: "the slots have a later claim" });
  }
}

/**
 * Aborts the open move attempts, and advances the attempt counter to `attempt`, because a target
 * must never see an attempt number twice.
 */
function skipAttempts(context: DataContext, attempt: number): void {
  const { shards } = context.ops;
  const { self, lastAttempts } = shards.state;
  for (const open of openAttempts(shards.state).open) {
    SOURCE_STEPS.abort(context, { attempt: open, message: "its number was used", isFinal: false });
  }
  shards.update({ lastAttempts: { ...lastAttempts, [self]: attempt } });
}

/** Hides the keys of slots that another shard owns, until they are purged. */
function discardKeys(context: DataContext, slots: readonly SlotRange[]): void {
  const { shards } = context.ops;
  const { self, hidden, lastAttempts } = shards.state;
  const attempt = openAttempts(shards.state).last + 1;
  const discarded = {
    source: self,
    attempt,
    slots,
    phase: "discarded",
    counts: {},
    isUncounted: true,
    chunks: 0,
    missing: [],
  } as const;
  shards.update({
    hidden: [...hidden, discarded],
    lastAttempts: { ...lastAttempts, [self]: attempt },
  });
}

/**
 * The logged steps that repair the ownership of slots, available from `SINCE.laterClaims` on. Every
 * node of the shard applies them: see shard_command.ts.
 */
export const CLAIM_STEPS = {
  /** Gives up the slots that other shards now own. Returns these slots as JSON. */
  reconcile(context: DataContext, findings: Findings): Reply {
    const { shards } = context.ops;
    const { state } = shards;
    if (findings.attempt > openAttempts(state).last) skipAttempts(context, findings.attempt);
    const superseding = supersedingClaims(state, findings.claims);
    const ceded = rangesOfRuns(superseding.filter(([, , owner]) => owner !== state.self));
    const unconfirmed = unconfirmedShards(state);
    if (superseding.length > 0) applyClaims(context, superseding);
    if (ceded.length > 0) discardKeys(context, ceded);
    if (ceded.length > 0 && (findings.hasServed || unconfirmed.length > 0)) {
      const slots = merged([...state.lostWrites?.slots ?? [], ...ceded]);
      shards.update({
        lostWrites: { slots, untilMs: state.lostWrites?.untilMs ?? context.wallMs },
      });
    }
    const remaining = [...new Set([...unconfirmed, ...findings.silent])]
      .filter((id) => !findings.answered.includes(id));
    if (`${remaining}` !== `${state.unconfirmed ?? []}`) shards.update({ unconfirmed: remaining });
    return JSON.stringify(ceded);
  },

  /** Claims slots at an epoch above all known epochs, and clears `lostWrites`. */
  claim(
    context: DataContext,
    { slots, epoch }: { slots: readonly SlotRange[]; epoch: number },
  ): Reply {
    const { shards } = context.ops;
    const { self, runs, hidden, lostWrites, roster, leavingAt } = shards.state;
    if (slots.length > 0) {
      if (!isInRoster(shards.state, self) || roster.version <= leavingAt) return ROSTER_CHANGED;
      const isChanging = hidden.some((each) => overlap(each.slots, slots)) ||
        maxOf(runs.map(([, , , knownEpoch]) => knownEpoch)) >= epoch;
      if (isChanging) return new ErrorReply("TRYAGAIN Slots are moving: nothing was changed");
      applyClaims(context, slots.map((range) => [...range, self, epoch]));
    }
    if (lostWrites) shards.update({ lostWrites: null });
    return OK;
  },

  /**
   * Promises to release no slots to shard `id` under this roster version, so that the next version
   * can safely omit that shard.
   */
  exclude(context: DataContext, { id, version }: { id: ShardId; version: number }): Reply {
    const { shards } = context.ops;
    const { roster, excluded } = shards.state;
    if (roster.version !== version) return ROSTER_CHANGED;
    const alreadyExcluded = excluded?.version === version ? excluded.shards : [];
    shards.update({ excluded: { version, shards: [...new Set([...alreadyExcluded, id])] } });
    return SOURCE_STEPS.withhold(context, [id]);
  },

  /** Stores the settings that a joining shard inherits from the cluster. */
  configure(context: DataContext, settings: Inheritance["settings"]): Reply {
    return CHANGE_SETTINGS.run(context, [SETTINGS_NAME, ...settings.flat()]);
  },
};
