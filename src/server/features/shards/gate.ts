import type { Bytes } from "../../../base/bytes.ts";
import { hasSlot, keySlot, SLOTS } from "../../../base/slots.ts";
import { endpointsOf } from "../../../commands/discovery/endpoints.ts";
import { endpointsOfShard, movedReply } from "../../../commands/discovery/topology.ts";
import { Moved, type Route, routeRefusal, TAKING_OVER } from "../../../commands/sharding/rules.ts";
import { PROMPT_CHECK_MS } from "../../../constants.ts";
import { ErrorReply } from "../../../resp/reply.ts";
import { runIndexOf, type ShardState } from "../../../storage/metadata/shard_state.ts";
import type { Session } from "../../clients/session.ts";
import type { SlotClaims } from "./claims.ts";
import type { Mover } from "./mover.ts";
import type { ShardOptions } from "./options.ts";
import { RedirectTargets } from "./redirects.ts";
import { GRACE_MS } from "./report.ts";
import { routeOfQueue, routeOfRequest } from "./request_route.ts";
import type { ClientRequest } from "../../clients/request.ts";
import { Wait } from "../../clients/wait_queue.ts";
import type { Rule, Verdict } from "../../admission/rule.ts";

/** Throttled writers run in the last fifth of each period. */
const THROTTLE_PERIOD_MS = 50;
const THROTTLED_MS = 40;
const HELD_TOO_LONG = new ErrorReply(
  "CLUSTERDOWN The slot is moving, or its owner is not certain: the command was not carried out",
);
const NOT_SERVED = new ErrorReply("CLUSTERDOWN Hash slot not served");
const NOT_A_SHARD_YET = new ErrorReply(
  "CLUSTERDOWN This cluster serves no keys until balsa shard add makes it a shard",
);

/**
 * Redirects and delays this node's clients according to the applied state. The authoritative check
 * is `shardRefusal`, which depends only on the log. The gate adds what only this node knows: its
 * flags, and what other shards have reported.
 */
export class ShardGate implements Rule {
  readonly wait: Wait = new Wait("the slot is moving, or its owner is not certain");
  readonly targets: RedirectTargets;
  /** Whether requests need a check although the cluster is not sharded. */
  #mayBeFutureShard: boolean;
  readonly #options: ShardOptions;
  readonly #mover: Pick<Mover, "attempt">;
  readonly #claims: Pick<SlotClaims, "isAsking" | "doubts">;
  /** When a shard last treated this cluster as a shard, while its own state did not. */
  #listedAtMs = -Infinity;

  constructor(
    options: ShardOptions,
    mover: Pick<Mover, "attempt">,
    claims: Pick<SlotClaims, "isAsking" | "doubts">,
  ) {
    this.#options = options;
    this.#mover = mover;
    this.#claims = claims;
    this.#mayBeFutureShard = options.flags.futureShard === true;
    this.targets = new RedirectTargets(options, () => this.resume());
  }

  get isActive(): boolean {
    return this.#options.ops.shards.isSharded || this.#mayBeFutureShard;
  }

  /** Whether other shards list this cluster, although its data are from before it was added. */
  get isListed(): boolean {
    const { ops: { shards }, clock } = this.#options;
    return this.#mayBeFutureShard && shards.state.self === "" &&
      clock.monotonicMs() - this.#listedAtMs < GRACE_MS;
  }

  /** Whether this cluster serves no keys, as it waits to be added as a shard. */
  get waitsToBeAdded(): boolean {
    const { ops: { shards }, flags, calls } = this.#options;
    return this.isListed ||
      (flags.futureShard === true && (shards.state.self === "" || calls.isDetached));
  }

  onListed(): void {
    this.#mayBeFutureShard = true;
    this.#listedAtMs = this.#options.clock.monotonicMs();
    this.#options.rulesChanged();
  }

  check({ session, command, argv }: ClientRequest): Verdict {
    const { ops: { shards }, connections: { waiting } } = this.#options;
    const { transaction } = session;
    const isExec = command.name === "exec" && transaction !== undefined;
    const route = isExec
      ? routeOfQueue(shards, transaction.isBroken ? [] : transaction.commands)
      : routeOfRequest(shards, argv);
    const isWrite = isExec || command.path === "write";
    if (this.waitsToBeAdded && (isWrite || route !== undefined)) return NOT_A_SHARD_YET;
    if (!shards.isSharded) return "run";
    const awaitsClaims = this.#claims.isAsking && (command.path !== "local" || isExec);
    if (awaitsClaims || this.#mustWait(route, isWrite)) return this.#hold(session);
    waiting.remove(this.wait, session);
    if (isExec && typeof route === "number") transaction.slot = route;
    const refusal = routeRefusal(shards, route);
    return refusal instanceof Moved ? this.redirect(session, refusal) : refusal ?? "run";
  }

  /** Makes a session wait. After a timeout, its requests fail immediately for one more timeout. */
  #hold(session: Session): Verdict {
    const { connections: { waiting }, deadlines, requestTimeoutMs } = this.#options;
    const waitedMs = waiting.waitedMs(this.wait, session);
    if (waitedMs > 2 * requestTimeoutMs) waiting.remove(this.wait, session);
    else if (waitedMs > requestTimeoutMs) return HELD_TOO_LONG;
    return waiting.add(this.wait, session, deadlines.nowMs + PROMPT_CHECK_MS);
  }

  /** Whether a request must wait. It may start a connection to the slot's owner, for a redirect. */
  #mustWait(route: Route, isWrite: boolean): boolean {
    if (typeof route !== "number") return route === TAKING_OVER;
    const { ops: { shards }, deadlines: { nowMs } } = this.#options;
    if (shards.pausedMove !== undefined && hasSlot(shards.pausedMove.slots, route)) return true;
    const isThrottled = isWrite && this.#mover.attempt?.throttles(route, nowMs);
    if (isThrottled) return nowMs % THROTTLE_PERIOD_MS < THROTTLED_MS;
    if (shards.owns(route)) return hasSlot(this.#claims.doubts.lostSlots, route);
    const isArriving = shards.hasHidden &&
      shards.state.hidden.some(({ phase, slots }) => phase === "complete" && hasSlot(slots, route));
    return isArriving || this.targets.dialIfDue(shards.ownerOf(route));
  }

  /** Makes the waiting sessions try again. */
  resume(): void {
    this.#options.connections.waiting.retry(this.wait);
  }

  /** Adds the address of the slot's master, as this client reaches it. */
  redirect(session: Session, moved: Moved): ErrorReply {
    const { slot } = moved;
    const { ops: { shards }, config, status } = this.#options;
    // Do not redirect to the former owner, which would redirect the client back here.
    if (!shards.owns(slot) && hasSlot(this.#claims.doubts.forgottenSlots, slot)) return NOT_SERVED;
    if (session.redirected !== undefined) return session.redirected(moved);
    const type = config.text("cluster-preferred-endpoint-type");
    if (shards.owns(slot)) {
      return movedReply(slot, endpointsOf(status(), "cluster", session)[0], type);
    }
    const owner = shards.ownerOf(slot);
    const endpoints = endpointsOfShard(shards.state, owner, session);
    return movedReply(slot, this.targets.choose(owner, endpoints), type);
  }

  /**
   * Ends the blocked reads, watches, tracking and shard subscriptions on slots that have moved away
   * since `before`, even if the slots have since come back.
   */
  onSlotsChanged(before: ShardState): void {
    const { ops: { shards: { state } }, connections } = this.#options;
    const lostMask = new Uint8Array(SLOTS);
    // Compare the runs piecewise. A never-sharded cluster had no runs, but owned all slots.
    for (let slot = 0; slot < SLOTS;) {
      const [, lastBefore, owner, epoch] = before.runs[runIndexOf(before.runs, slot)] ??
        [0, SLOTS, "", 1];
      const [, lastNow, ownerNow, epochNow] = state.runs[runIndexOf(state.runs, slot)];
      const hasMoved = owner === before.self && (ownerNow !== state.self || epochNow !== epoch);
      const nextSlot = Math.min(lastBefore, lastNow) + 1;
      lostMask.fill(Number(hasMoved), slot, nextSlot);
      slot = nextSlot;
    }
    if (!lostMask.includes(1)) return;
    const isLost = (name: Bytes) => lostMask[keySlot(name)] === 1;
    connections.blocking.endReads((keys) => {
      const key = keys.find(isLost);
      return key === undefined ? undefined : new Moved(keySlot(key));
    });
    connections.transactions.watchers.markAllDirty(isLost);
    connections.tracking.invalidateWhere(isLost);
    for (const { subscription } of connections.sessions.values()) {
      subscription?.endShardChannels(isLost);
    }
  }
}
