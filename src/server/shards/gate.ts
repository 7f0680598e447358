import type { Bytes } from "../../base/bytes.ts";
import type { Task } from "../../base/deadlines.ts";
import { hasSlot, keySlot, SLOTS } from "../../base/slots.ts";
import type { RunnableCommand } from "../../commands/command.ts";
import { endpointsOf } from "../../commands/discovery/endpoints.ts";
import { endpointsOfShard, movedReply } from "../../commands/discovery/topology.ts";
import { Moved, type Route, routeRefusal, TAKING_OVER } from "../../commands/sharding/rules.ts";
import { PROMPT_CHECK_MS } from "../../constants.ts";
import { ErrorReply } from "../../resp/reply.ts";
import { runIndexOf, type ShardState } from "../../storage/metadata/shard_state.ts";
import type { Session } from "../clients/session.ts";
import type { Mover } from "./mover.ts";
import type { ShardOptions } from "./options.ts";
import { routeOfQueue, routeOfRequest } from "./request_route.ts";

/** Throttled writers run in the last fifth of each period. */
const THROTTLE_PERIOD_MS = 50;
const THROTTLED_MS = 40;
const HELD_TOO_LONG = new ErrorReply(
  "CLUSTERDOWN The slot is moving between shards: the command was not carried out",
);

/**
 * Redirects and delays this node's clients by what it has applied. That only saves them time and
 * errors: `shardRefusal` decides what runs.
 */
export class ShardGate {
  readonly #options: ShardOptions;
  readonly #mover: Pick<Mover, "attempt">;
  /** Since when each session waits. */
  readonly #held = new Map<Session, number>();
  readonly #retrying: Task;

  constructor(options: ShardOptions, mover: Pick<Mover, "attempt">) {
    this.#options = options;
    this.#mover = mover;
    this.#retrying = options.deadlines.add((nowMs) => {
      this.resume();
      return this.#held.size > 0 ? nowMs + PROMPT_CHECK_MS : Infinity;
    });
  }

  /** Returns the refusal of a request, or whether it may run now. */
  check(session: Session, command: RunnableCommand, argv: readonly Bytes[]): ErrorReply | boolean {
    const { ops: { shards }, deadlines, requestTimeoutMs } = this.#options;
    const { transaction } = session;
    const isExec = command.name === "exec" && transaction !== undefined;
    const route = isExec
      ? routeOfQueue(shards, transaction.isBroken ? [] : transaction.commands)
      : routeOfRequest(shards, argv);
    if (this.#mustWait(route, isExec || command.path === "write")) {
      const sinceMs = this.#held.get(session) ?? deadlines.nowMs;
      if (deadlines.nowMs - sinceMs > requestTimeoutMs) return HELD_TOO_LONG;
      if (this.#held.size === 0) deadlines.move(this.#retrying, deadlines.nowMs + PROMPT_CHECK_MS);
      this.#held.set(session, sinceMs);
      return false;
    }
    if (this.#held.size > 0) this.#held.delete(session);
    if (isExec && typeof route === "number") transaction.slot = route;
    const refusal = routeRefusal(shards, route);
    return refusal instanceof Moved ? this.redirect(session, refusal) : refusal ?? true;
  }

  #mustWait(route: Route, isWrite: boolean): boolean {
    if (typeof route !== "number") return route === TAKING_OVER;
    const { ops: { shards }, deadlines: { nowMs } } = this.#options;
    if (shards.paused !== undefined && hasSlot(shards.paused.slots, route)) return true;
    const isThrottled = isWrite && this.#mover.attempt?.throttles(route, nowMs);
    if (isThrottled) return nowMs % THROTTLE_PERIOD_MS < THROTTLED_MS;
    return shards.hasHidden &&
      shards.state.hidden.some(({ phase, slots }) => phase === "complete" && hasSlot(slots, route));
  }

  /** Makes the waiting sessions try again. */
  resume(): void {
    const { connections: { answers }, ops: { shards }, deadlines, requestTimeoutMs } =
      this.#options;
    for (const [session, sinceMs] of this.#held) {
      const isOver = session.closed || !shards.isSharded ||
        deadlines.nowMs - sinceMs > 2 * requestTimeoutMs;
      if (isOver) this.#held.delete(session);
      if (!session.closed) answers.touch(session);
    }
  }

  /** Adds the address of the slot's master, as this client reaches it. */
  redirect(session: Session, moved: Moved): ErrorReply {
    if (session.redirected !== undefined) return session.redirected(moved);
    const { slot } = moved;
    const { ops: { shards }, config, status } = this.#options;
    const [master] = shards.owns(slot)
      ? endpointsOf(status(), "cluster", session)
      : endpointsOfShard(shards.state, shards.ownerOf(slot), session);
    return movedReply(slot, master, config.text("cluster-preferred-endpoint-type"));
  }

  /** Ends what clients have on the slots that have left since `before`, even if they are back. */
  slotsChanged(before: ShardState): void {
    const { ops: { shards: { state } }, connections } = this.#options;
    const lost = new Uint8Array(SLOTS);
    for (let slot = 0; slot < SLOTS;) {
      const [, end, owner, epoch] = before.runs[runIndexOf(before.runs, slot)] ?? [0, SLOTS, "", 1];
      const [, last, ownerNow, epochNow] = state.runs[runIndexOf(state.runs, slot)];
      const isLost = owner === before.self && (ownerNow !== state.self || epochNow !== epoch);
      lost.fill(Number(isLost), slot, slot = Math.min(end, last) + 1);
    }
    if (!lost.includes(1)) return;
    const isLost = (name: Bytes) => lost[keySlot(name)] === 1;
    connections.blocking.endReads((keys) => {
      const key = keys.find(isLost);
      return key === undefined ? undefined : new Moved(keySlot(key));
    });
    connections.transactions.watchers.allTouched(isLost);
    connections.tracking.invalidateWhere(isLost);
    for (const { subscription } of connections.sessions.values()) {
      subscription?.endShardChannels(isLost);
    }
  }
}
