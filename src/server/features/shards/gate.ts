import type { Bytes } from "../../../base/bytes.ts";
import { difference, hasSlot, keySlot, type SlotRange, slotTest } from "../../../base/slots.ts";
import { endpointsOf } from "../../../commands/discovery/endpoints.ts";
import {
  endpointsOfShard,
  movedReply,
  proxyEndpoints,
} from "../../../commands/discovery/topology.ts";
import {
  CROSS_SLOT,
  Moved,
  type Route,
  routeRefusal,
  TAKING_OVER,
} from "../../../commands/sharding/rules.ts";
import { TOOLS_LIBRARY_NAME } from "../../../commands/shards_view.ts";
import { PROMPT_CHECK_MS } from "../../../constants.ts";
import { ErrorReply } from "../../../resp/reply.ts";
import { DEFAULT_TENANT, type TenantId } from "../../../storage/databases.ts";
import { firstRuns, type ShardState, slotsOf } from "../../../storage/metadata/shard_state.ts";
import type { Session } from "../../clients/session.ts";
import { addressesShard } from "../proxy_sessions/destination.ts";
import type { SlotClaims } from "./claims.ts";
import type { Mover } from "./mover.ts";
import type { ShardOptions } from "./options.ts";
import { RedirectTargets } from "./redirects.ts";
import { GRACE_MS } from "./report.ts";
import { laterClaims } from "./holdings.ts";
import { rangesOfRuns } from "./claim_steps.ts";
import { concernsOnlyShard, routeOfQueue, routeOfRequest } from "./request_route.ts";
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
  /** By tenant: when a proxy's client without Cluster mode last got MOVED or CROSSSLOT. */
  readonly unservedAtMs: Map<TenantId, number> = new Map();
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

  check(request: ClientRequest): Verdict {
    const { session, command, argv } = request;
    const { ops: { shards }, connections: { waiting } } = this.#options;
    const { transaction, tenantId } = session;
    // A proxy's client gets its state back on any shard, and then follows its tenant.
    if (session.attempt?.isReplaying || this.#isSettledHere(tenantId)) {
      waiting.remove(this.wait, session);
      return "run";
    }
    const isExec = command.name === "exec" && transaction !== undefined;
    const route = isExec
      ? routeOfQueue(shards, tenantId, transaction.isBroken ? [] : transaction.commands)
      : concernsOnlyShard(request)
      ? undefined
      : routeOfRequest(shards, tenantId, argv);
    const isWrite = isExec || command.path === "write";
    if (this.waitsToBeAdded && (isWrite || route !== undefined)) return NOT_A_SHARD_YET;
    if (!shards.isSharded) return "run";
    const awaitsClaims = this.#claims.isAsking && (command.path !== "local" || isExec);
    if (awaitsClaims || this.#mustWait(route, isWrite)) return this.#hold(session);
    waiting.remove(this.wait, session);
    if (isExec && typeof route === "number") transaction.slot = route;
    const refusal = routeRefusal(shards, route);
    if (refusal === CROSS_SLOT) this.#noteUnserved(session);
    return refusal instanceof Moved ? this.redirect(session, refusal) : refusal ?? "run";
  }

  /** Whether this shard is the undisputed home of a tenant, and no move can delay its requests. */
  #isSettledHere(tenant: TenantId): boolean {
    const { shards } = this.#options.ops;
    return shards.isSharded && shards.isHomeOf(tenant) && !shards.isMoving &&
      !this.#claims.isAsking && this.#claims.doubts.lostSlots.length === 0 && !this.waitsToBeAdded;
  }

  /** Records an error that a proxy's client without Cluster mode cannot recover from. */
  #noteUnserved(session: Session): void {
    const { isProxied, proxyFront, tenantId } = session;
    if (!isProxied || proxyFront?.isShardPort || session.redirected !== undefined) return;
    this.unservedAtMs.set(tenantId, this.#options.clock.monotonicMs());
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
    if (shards.isPaused(route)) return true;
    const isThrottled = isWrite && this.#mover.attempt?.throttles(route, nowMs);
    if (isThrottled) return nowMs % THROTTLE_PERIOD_MS < THROTTLED_MS;
    if (shards.owns(route)) return hasSlot(this.#claims.doubts.lostSlots, route);
    return shards.isArriving(route) || this.targets.dialIfDue(shards.ownerOf(route));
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
    const { attempt, proxyFront, tenantId } = session;
    if (proxyFront !== undefined && !shards.isSpread(tenantId) && !addressesShard(session)) {
      // The next attempt finds out which requests have run here, and then leaves for the new home.
      attempt!.endIfUnavailable(NOT_SERVED);
      return NOT_SERVED;
    }
    this.#noteUnserved(session);
    if (proxyFront !== undefined) {
      const [endpoint] = proxyEndpoints(proxyFront, shards.ownerOf(slot));
      return movedReply(slot, endpoint, "ip");
    }
    if (shards.owns(slot)) {
      return movedReply(slot, endpointsOf(status(), "cluster", session)[0], type);
    }
    const owner = shards.ownerOf(slot);
    const endpoints = endpointsOfShard(shards.state, owner, session);
    return movedReply(slot, this.targets.choose(owner, endpoints), type);
  }

  /**
   * Ends the blocked reads, watches, tracking and subscriptions that depend on slots which have
   * moved away since `before`, even if the slots have since come back.
   */
  onSlotsChanged(before: ShardState): void {
    const { ops: { shards }, connections } = this.#options;
    const lostSlots = movedSlots(before, shards.state);
    if (lostSlots.length === 0) return;
    const isLostSlot = slotTest(lostSlots);
    const isLost = (tenant: TenantId, name: Bytes) =>
      isLostSlot(shards.baseOf(tenant) + keySlot(name));
    connections.blocking.endReads((db, keys) => {
      const slot = keys.map((key) => shards.slotOf(db, key)).find(isLostSlot);
      return slot === undefined ? undefined : new Moved(slot);
    });
    connections.transactions.watchers.markAllDirty((db, key) => isLostSlot(shards.slotOf(db, key)));
    connections.tracking.invalidateWhere(isLost);
    for (const session of connections.sessions.values()) {
      const { tenantId, subscription } = session;
      if (shards.isSpread(tenantId)) {
        subscription?.endShardChannels((name) => isLost(tenantId, name));
      } else if (isLostSlot(shards.baseOf(tenantId))) this.#sendAfterTenant(session);
    }
  }

  /** Makes a client leave whose tenant has moved. Administrators and the command line stay. */
  #sendAfterTenant(session: Session): void {
    const { ops: { shards }, connections: { answers } } = this.#options;
    const { tenantId, proxyFront } = session;
    const isListening = session.type !== "normal" || session.monitor !== undefined;
    const stays = proxyFront !== undefined || tenantId === DEFAULT_TENANT ||
      session.libName === TOOLS_LIBRARY_NAME;
    if (proxyFront !== undefined && !shards.isHomeOf(tenantId)) answers.touch(session);
    else if (isListening || !stays) session.close();
  }
}

/** The slots that a shard owned in one state, and that have moved since. */
function movedSlots(before: ShardState, now: ShardState): SlotRange[] {
  // A cluster that was never sharded has no runs, but owns all slots.
  const runs = before.self === "" ? firstRuns("", now.roster.placement) : before.runs;
  const taken = difference(slotsOf(runs, before.self), slotsOf(now.runs, now.self));
  const wasAlone = before.roster.shards.length === 1 && now.roster.shards.length === 1;
  const movedBack = wasAlone ? [] : rangesOfRuns(laterClaims(runs, now.runs, before.self));
  return [...taken, ...movedBack];
}
