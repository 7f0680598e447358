import { assert } from "../../../base/assert.ts";
import type { Bytes } from "../../../base/bytes.ts";
import { overlap } from "../../../base/slots.ts";
import type { DataContext } from "../../../commands/data_context.ts";
import { err, type ErrorReply, OK, type Reply } from "../../../resp/reply.ts";
import { SINCE } from "../../../state_versions.ts";
import { expiredThroughMs } from "../../../storage/expiry_rule.ts";
import { DATABASES_IN_EFFECT } from "../../../storage/metadata/settings.ts";
import {
  hasEnded,
  type HiddenSlots,
  isInRoster,
  type Move,
  type ShardId,
  type ShardState,
  slotsOf,
  withClaims,
} from "../../../storage/metadata/shard_state.ts";
import { tenantOf } from "../../../storage/databases.ts";
import { addCount, type ShardTable } from "../../../storage/metadata/shards.ts";
import { continueStays } from "../../../storage/metadata/stays.ts";
import { NO_EXPIRY } from "../../../storage/redis_operations.ts";
import { ChunkLoader } from "./chunks.ts";
import {
  addMoves,
  ATTEMPT_ENDED,
  changeMove,
  claimsOf,
  type OpenAttempts,
} from "./source_steps.ts";
import { dropForeignDefinitions } from "./tenant_definitions.ts";

/** The reply to `begin` while the target has old keys of the slots. */
export const STILL_PURGING = 0;
/** The reply to `load` if earlier chunks are lost. */
export const TARGET_FLUSHED: ErrorReply = err("a database was flushed on the target");
/** The fields of a hidden hash are checked this often, until it is owned or purged. */
const FIELD_CHECK_MS = 100;

export type AttemptId = Pick<Move, "source" | "attempt">;

function findHidden({ ops }: DataContext, { source, attempt }: AttemptId): HiddenSlots | undefined {
  return ops.shards.state.hidden.find((each) => each.source === source && each.attempt === attempt);
}

/** The moves from a source to this shard whose attempt has ended without a release. */
export function abandonedMoves(
  { moves }: ShardState,
  source: ShardId,
  { last, open }: OpenAttempts,
): Move[] {
  return moves.filter((move) =>
    move.source === source && !hasEnded(move) && move.attempt <= last &&
    !open.includes(move.attempt)
  );
}

/** Marks the keys of `abandonedMoves` for the purge, and the moves as failed. */
export function discardAbandoned(
  context: DataContext,
  source: ShardId,
  attempts: OpenAttempts,
): void {
  const { shards } = context.ops;
  for (const move of abandonedMoves(shards.state, source, attempts)) {
    const hidden = findHidden(context, move);
    if (hidden !== undefined) shards.updateHidden(hidden, { phase: "discarded" });
    changeMove(context, move, { phase: "failed", message: "the source has ended this attempt" });
  }
}

function removeHidden({ ops: { raw, shards }, search }: DataContext, db: number, key: Bytes): void {
  const found = raw.find(db, key);
  if (found === undefined) return;
  raw.remove(db, key);
  search!.onKeyChanged(db, key);
  shards.onHiddenKeyDeleted(db, key, found.expireAtMs !== NO_EXPIRY);
}

function isArrivingWhole(shards: ShardTable, db: number): boolean {
  const tenant = tenantOf(db);
  return !shards.isSpread(tenant) &&
    shards.state.hidden.some(({ phase, slots }) =>
      phase !== "discarded" && shards.hasSlotsAmong(tenant, slots)
    );
}

/**
 * Handles a hidden key that is due. Expired fields are not deleted yet, because later chunks may
 * still change parts of them. A whole tenant's key stays until its source deletes it, or its owner
 * is this shard, because exactly one of the two must send the keyspace event.
 */
export function expireHidden(context: DataContext, db: number, key: Bytes): void {
  const { ops, logTimeMs } = context;
  const { expireAtMs } = ops.raw.find(db, key)!;
  const isKeyDue = expireAtMs <= expiredThroughMs(context.version, logTimeMs);
  if (!isKeyDue) ops.raw.setNextExpiry(db, key, logTimeMs + FIELD_CHECK_MS);
  else if (isArrivingWhole(ops.shards, db)) ops.setExpiry(db, key, logTimeMs + 1);
  else if (context.hasExpired(expireAtMs)) removeHidden(context, db, key);
  else ops.setExpiry(db, key, context.rebaseExpiry(expireAtMs));
}

/** The steps of a move in the log of its target, and the purge, which sources run too. */
export const TARGET_STEPS = {
  /** Returns the log time and the wall clock offsets, as JSON. */
  begin(
    context: DataContext,
    { move, attempts, databases }: { move: Move; attempts: OpenAttempts; databases: number },
  ): Reply {
    const { ops: { shards }, logTimeMs, wall } = context;
    const { source, attempt, slots } = move;
    discardAbandoned(context, source, attempts);
    const { state } = shards;
    const times = JSON.stringify({ logTimeMs, wall });
    if (findHidden(context, move) !== undefined) return times;
    if (attempt <= (state.lastAttempts[source] ?? 0)) return ATTEMPT_ENDED;
    const isLeaving = state.roster.version <= state.leavingAt || !isInRoster(state, state.self);
    if (isLeaving) return err("the target is being removed: repeat balsa shard remove");
    if (!isInRoster(state, source) || overlap(slots, slotsOf(state.runs, state.self))) {
      return ATTEMPT_ENDED;
    }
    if (state.hidden.some((each) => overlap(each.slots, slots))) return STILL_PURGING;
    if (databases > context.databaseCount) {
      context.settings!.set(DATABASES_IN_EFFECT, `${databases}`);
    }
    const loading = {
      source,
      attempt,
      slots,
      phase: "loading",
      counts: {},
      chunks: 0,
      missing: [],
    } as const;
    shards.update({
      hidden: [...state.hidden, loading],
      lastAttempts: { ...state.lastAttempts, [source]: attempt },
    });
    addMoves(context, [{ ...move, phase: "copying", message: "" }]);
    return times;
  },

  /** Applies the chunk with this number, once. Returns `ChunkLoader.missing`. */
  load(
    context: DataContext,
    step: AttemptId & { number: number; isLast: boolean },
    chunk: readonly Bytes[],
  ): Reply {
    const hidden = findHidden(context, step);
    if (hidden === undefined || hidden.phase === "discarded") return TARGET_FLUSHED;
    if (step.number === hidden.chunks) return hidden.missing;
    if (step.number !== hidden.chunks + 1) return ATTEMPT_ENDED;
    const loader = new ChunkLoader(context, hidden.counts);
    loader.load(chunk);
    const { counts, missing } = loader;
    const phase = step.isLast && missing.length === 0 ? "complete" : "loading";
    context.ops.shards.updateHidden(hidden, { phase, counts, missing, chunks: step.number });
    return missing;
  },

  /** Takes ownership of the slots, after the source has committed the release of this move. */
  own(context: DataContext, move: Move): Reply {
    const { shards } = context.ops;
    const hidden = findHidden(context, move);
    // The step was already applied.
    if (hidden === undefined) return OK;
    // This shard has restarted from data older than the release, so the slots have no owner.
    if (hidden.phase !== "complete" && context.version >= SINCE.laterClaims) {
      discardAbandoned(context, move.source, { last: move.attempt, open: [] });
      return OK;
    }
    assert(hidden.phase === "complete", "a source releases only what its target has");
    // Without changes, this removes the entry, so the keys become visible.
    shards.updateHidden(hidden);
    shards.update({ runs: withClaims(shards.state.runs, claimsOf(move)) });
    continueStays(context, move);
    addMoves(context, [{ ...move, phase: "success", updatedMs: context.wallMs }]);
    return OK;
  },

  /** Deletes keys of discarded slots. */
  purge(context: DataContext, step: AttemptId & { db: number }, keys: readonly Bytes[]): Reply {
    const { raw, shards } = context.ops;
    const hidden = findHidden(context, step);
    if (hidden?.phase !== "discarded") return ATTEMPT_ENDED;
    const counts = { ...hidden.counts };
    for (const key of keys) {
      const found = raw.find(step.db, key);
      if (found === undefined) continue;
      raw.remove(step.db, key);
      addCount(counts, step.db, -1, found.expireAtMs !== NO_EXPIRY);
    }
    if (!hidden.isUncounted) shards.updateHidden(hidden, { counts });
    return OK;
  },

  /** Records that all keys of the discarded slots are deleted. */
  purged(context: DataContext, step: AttemptId): Reply {
    const hidden = findHidden(context, step);
    if (hidden?.phase === "discarded") context.ops.shards.updateHidden(hidden);
    dropForeignDefinitions(context);
    return OK;
  },
};
