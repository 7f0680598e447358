import { maxOf } from "../../../base/arrays.ts";
import { assert } from "../../../base/assert.ts";
import type { MessageCursor } from "../../../base/log_place.ts";
import { hasSlot, overlap, type SlotRange } from "../../../base/slots.ts";
import type { DataContext } from "../../../commands/data_context.ts";
import type { MoveRequest } from "../../../commands/shards_view.ts";
import { err, type ErrorReply, OK, type Reply } from "../../../resp/reply.ts";
import { dividesWholeBlock } from "../../../base/placement.ts";
import {
  hasEnded,
  isInRoster,
  type KeyCounts,
  type Move,
  type ShardId,
  type ShardState,
  type SlotRun,
  withClaims,
} from "../../../storage/metadata/shard_state.ts";
import { endStays } from "../../../storage/metadata/stays.ts";

const OPEN_MOVES_MAX = 256;
const ENDED_MOVES_MAX = 128;

/** The reply to a step of an attempt that has ended. */
export const ATTEMPT_ENDED: ErrorReply = err("the attempt has ended");
/** The reply to `release` if the target is missing a change. */
export const CHANGED_SINCE = 0;

const FOLLOWS_SOURCE = err(
  "A tenant that follows another server cannot move: run REPLICAOF NO ONE first",
);

/** The attempts of a source that may yet give slots to their targets, and its last attempt. */
export interface OpenAttempts {
  readonly last: number;
  readonly open: readonly number[];
}

export function openAttempts({ self, moves, lastAttempts }: ShardState): OpenAttempts {
  const open = moves.filter((move) =>
    move.source === self && !hasEnded(move) && move.phase !== "queued"
  );
  return { last: lastAttempts[self] ?? 0, open: open.map(({ attempt }) => attempt) };
}

/** Adds moves, and forgets the oldest that have ended. */
export function addMoves({ ops: { shards } }: DataContext, added: readonly Move[]): void {
  const others = shards.state.moves.filter((move) => !added.some(({ name }) => name === move.name));
  const forgotten = others.filter(hasEnded).slice(0, -ENDED_MOVES_MAX);
  shards.update({ moves: [...others.filter((move) => !forgotten.includes(move)), ...added] });
}

export function changeMove(context: DataContext, move: Move, changes: Partial<Move>): Reply {
  context.ops.shards.updateMove(move, { ...changes, updatedMs: context.wallMs });
  return OK;
}

function outgoingMoves({ ops: { shards: { state } } }: DataContext): Move[] {
  return state.moves.filter((move) => move.source === state.self && !hasEnded(move));
}

function findAttempt(
  context: DataContext,
  attempt: number,
  ...phases: Move["phase"][]
): Move | undefined {
  const moves = outgoingMoves(context);
  return moves.find((move) => move.attempt === attempt && phases.includes(move.phase));
}

/** Whether one of the tenants with these slots replicates from another server. */
function hasFollower(
  { ops: { shards }, sources }: DataContext,
  slots: readonly SlotRange[],
): boolean {
  return sources!.active.values().some((tenant) => shards.hasSlotsAmong(tenant, slots));
}

/** The arguments of the step `release`. */
interface Release extends Pick<Move, "attempt"> {
  readonly readAt: number;
  readonly counts: KeyCounts;
  readonly cursor?: MessageCursor;
}

/** The steps of a move in the log of its source. README.md has their order. */
export const SOURCE_STEPS = {
  queue(context: DataContext, requests: readonly MoveRequest[]): Reply {
    const { state } = context.ops.shards;
    const open = outgoingMoves(context);
    if (open.length + requests.length > OPEN_MOVES_MAX) {
      return err(`A shard has at most ${OPEN_MOVES_MAX} migrations: wait for some to end`);
    }
    const added: Move[] = [];
    for (const { target, slots } of requests) {
      if (!isInRoster(state, target)) return err("The target shard was removed");
      const { excluded, roster } = state;
      if (excluded?.version === roster.version && excluded.shards.includes(target)) {
        return err("The target is being removed: repeat balsa shard remove");
      }
      const runs = state.runs.filter(([first, last]) => overlap(slots, [[first, last]]));
      if (runs.length === 0 || runs.some(([, , owner]) => owner !== state.self)) {
        return err("Slots are not served by this node: send the command to their owner");
      }
      if (dividesWholeBlock(roster.placement, slots)) {
        return err("The slots of a whole tenant move together: run balsa tenant spread first");
      }
      if (hasFollower(context, slots)) return FOLLOWS_SOURCE;
      const unreleased = [...open, ...added].filter(({ phase }) => phase !== "released");
      if (unreleased.some((move) => overlap(move.slots, slots))) {
        return err("Some of the slots are already migrating: see CLUSTER GETSLOTMIGRATIONS");
      }
      const randomHex = () => context.prng.nextUint32().toString(16).padStart(8, "0");
      added.push({
        name: Array.from({ length: 5 }, randomHex).join(""),
        source: state.self,
        target,
        slots,
        phase: "queued",
        attempt: 0,
        attempts: 0,
        epoch: 1 + maxOf(runs.map(([, , , epoch]) => epoch)),
        changedAt: 0,
        createdMs: context.wallMs,
        updatedMs: context.wallMs,
        message: "",
      });
    }
    addMoves(context, added);
    return OK;
  },

  /** Ends the last attempt of the next move, and begins another. Returns its number. */
  start(context: DataContext, last: Pick<Move, "name" | "attempt">): Reply {
    const { shards } = context.ops;
    const move = outgoingMoves(context).find(({ phase }) => phase !== "released");
    if (move?.name !== last.name || move.attempt !== last.attempt) return ATTEMPT_ENDED;
    const isRunning = ({ phase }: Move): boolean => phase === "copying" || phase === "paused";
    const running = outgoingMoves(context).filter(isRunning);
    assert(running.every((each) => each === move), "moves run in turn");
    const attempt = openAttempts(shards.state).last + 1;
    shards.update({ lastAttempts: { ...shards.state.lastAttempts, [move.source]: attempt } });
    changeMove(context, move, { phase: "copying", attempt, attempts: move.attempts + 1 });
    return attempt;
  },

  pause(context: DataContext, attempt: number): Reply {
    const move = findAttempt(context, attempt, "copying");
    const changedAt = context.ops.applied.index + 1;
    return move ? changeMove(context, move, { phase: "paused", changedAt }) : ATTEMPT_ENDED;
  },

  /**
   * Gives the slots to the target, which has their keys as of the log index `readAt`. Fails if an
   * entry has changed the slots since then. This step is the commit point of a move.
   */
  release(context: DataContext, { attempt, readAt, counts, cursor }: Release): Reply {
    const move = findAttempt(context, attempt, "paused");
    if (move === undefined) return ATTEMPT_ENDED;
    if (hasFollower(context, move.slots)) return FOLLOWS_SOURCE;
    const { shards } = context.ops;
    // Held elements may return to their keys.
    const isHeld = context.held?.some((db, key) => hasSlot(move.slots, shards.slotOf(db, key)));
    if (move.changedAt > readAt || isHeld) return CHANGED_SINCE;
    const { source, slots } = move;
    const discarded = {
      source,
      attempt,
      slots,
      phase: "discarded",
      counts,
      chunks: 0,
      missing: [],
    } as const;
    shards.update({
      runs: withClaims(shards.state.runs, claimsOf(move)),
      hidden: [...shards.state.hidden, discarded],
    });
    // A Redis replica would miss all later writes.
    const streams = context.streams!;
    for (const tenant of [...streams.active]) {
      if (shards.hasSlotsAmong(tenant, slots)) streams.of(tenant).end();
    }
    const changedAt = context.ops.applied.index;
    const position = endStays(context, move);
    return changeMove(context, move, {
      phase: "released",
      message: "",
      changedAt,
      cursor,
      position,
    });
  },

  /** Ends an attempt, and keeps the slots. Unless `isFinal`, another attempt follows. */
  abort(
    context: DataContext,
    { attempt, message, isFinal }: { attempt: number; message: string; isFinal: boolean },
  ): Reply {
    const move = findAttempt(context, attempt, "copying", "paused");
    const phase = isFinal ? "failed" : "queued";
    return move ? changeMove(context, move, { phase, message }) : ATTEMPT_ENDED;
  },

  cancel(context: DataContext, _: null): Reply {
    const moves = outgoingMoves(context).filter(({ phase }) => phase !== "released");
    for (const move of moves) changeMove(context, move, { phase: "cancelled" });
    return moves.length > 0 ? OK : err("No migrations ongoing");
  },

  /** Ends the moves to lost shards, unless they are released. */
  withhold(context: DataContext, lost: readonly ShardId[]): Reply {
    for (const move of outgoingMoves(context)) {
      if (move.phase === "released" || !lost.includes(move.target)) continue;
      changeMove(context, move, { phase: "failed", message: "the target is lost" });
    }
    return OK;
  },

  /** Records that the target has taken ownership of the slots. */
  finish(context: DataContext, attempt: number): Reply {
    const move = findAttempt(context, attempt, "released");
    return move ? changeMove(context, move, { phase: "success" }) : ATTEMPT_ENDED;
  },
};

/** The slots of a move, as they are after it. */
export function claimsOf({ slots, target, epoch }: Move): SlotRun[] {
  return slots.map((range) => [...range, target, epoch]);
}
