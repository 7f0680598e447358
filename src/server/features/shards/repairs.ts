import { maxOf } from "../../../base/arrays.ts";
import { countSlots, difference, intersection } from "../../../base/slots.ts";
import { allSlots, shortShardId } from "../../../base/placement.ts";
import { err, ErrorReply, OK, type Reply } from "../../../resp/reply.ts";
import {
  hasEnded,
  isInRoster,
  type ShardId,
  type ShardState,
  slotsOf,
} from "../../../storage/metadata/shard_state.ts";
import { rangesOfRuns } from "./claim_steps.ts";
import type { ReportExchange } from "./exchange.ts";
import { highestClaims, laterClaims } from "./holdings.ts";
import { ANSWERING_MS_MAX } from "./lost_shard.ts";
import { DETACHED, REMOVED } from "./membership.ts";
import type { ShardOptions } from "./options.ts";
import { unownedSlots } from "./problems.ts";
import { Refused, replyOfRefusal, throwIfError, VERSION_GAP } from "./replacement.ts";
import { fromJson, step, toJson } from "./shard_command.ts";

const MOVING = new ErrorReply("TRYAGAIN Slots are moving: nothing was changed");

/** Changes that need the states of all live shards, but no new cluster. */
export class ShardRepairs {
  readonly #options: ShardOptions;
  readonly #exchange: ReportExchange;

  constructor(options: ShardOptions, exchange: ReportExchange) {
    this.#options = options;
    this.#exchange = exchange;
  }

  get #shardIds(): ShardId[] {
    return this.#options.ops.shards.state.roster.shards.map(({ id }) => id);
  }

  /** Removes a shard that does not answer, if the others own all slots. */
  removeLost(id: ShardId): Promise<Reply> {
    return this.#removeLost(id).catch(replyOfRefusal);
  }

  /**
   * Gives this shard the slots without an owner, and the slots that another shard claims at the
   * same epoch. Resolves to the JSON of a `Fix`.
   */
  fix(): Promise<Reply> {
    return this.#fix().catch(replyOfRefusal);
  }

  async #removeLost(lost: ShardId): Promise<Reply> {
    const { calls, requestTimeoutMs: timeoutMs } = this.#options;
    const live = await this.#refreshRoster(lost);
    const rosterCopy = this.#exchange.rosterCopy();
    const { roster } = rosterCopy;
    if (!isInRoster(rosterCopy, lost)) return OK;
    const shards = roster.shards.filter(({ id }) => id !== lost);
    const [first] = shards;
    // Only the first shard changes the roster, so it must answer unless it is the lost one.
    if (!live.includes(first.id) && roster.shards[0].id !== lost) return noAnswer(first.id);
    // Check locally first, so that the shards make no needless `exclude` promise.
    throwUnlessCovered([this.#options.ops.shards.state], live, lost);
    const states = await Promise.all(live.map(async (id) => {
      throwIfError(await calls.call(id, step("adopt", rosterCopy), { timeoutMs }));
      for (const silent of this.#shardIds.filter((each) => !live.includes(each))) {
        const exclusion = step("exclude", { id: silent, version: roster.version });
        throwIfError(await calls.call(id, exclusion, { timeoutMs }));
      }
      return this.#stateOf(id, [lost]);
    }));
    throwUnlessCovered(states, live, lost);
    const version = roster.version + (roster.shards[0].id === lost ? VERSION_GAP : 1);
    const next = { ...rosterCopy, roster: { ...roster, version, shards } };
    const decision = step("supersede", { version: roster.version, next });
    throwIfError(await calls.call(shards.find(({ id }) => live.includes(id))!.id, decision));
    // A shard that misses this call fetches the roster after its next exchange of reports.
    await Promise.all(live.map((id) => calls.call(id, step("adopt", next))));
    return OK;
  }

  async #fix(): Promise<Reply> {
    const { ops: { shards }, calls, run, logger } = this.#options;
    if (!shards.isSharded) return toJson({ emptied: [], kept: [] });
    await this.#refreshRoster();
    const survey = () => Promise.all(this.#shardIds.map((id) => this.#stateOf(id)));
    const ownedRuns = ({ self, runs }: ShardState) => runs.filter(([, , owner]) => owner === self);
    // Two identical surveys without an open move are a consistent snapshot of all shards.
    const firstSurvey = await survey();
    const states = await survey();
    const isMoving = states.some(({ moves }) => !moves.every(hasEnded));
    if (isMoving || `${firstSurvey.map(ownedRuns)}` !== `${states.map(ownedRuns)}`) return MOVING;
    const known = highestClaims(states.flatMap(({ runs }) => runs));
    const holders = states.map(({ self, runs }) => ({ id: self, slots: slotsOf(runs, self) }));
    const own = states.find(({ self }) => self === shards.state.self)!;
    const slotsOfOthers = holders.filter(({ id }) => id !== own.self).flatMap(({ slots }) => slots);
    const outranked = rangesOfRuns(laterClaims(own.runs, known));
    // `kept`: own slots that another shard owns too, but at no higher epoch. `emptied`: no owner.
    const kept = difference(intersection(slotsOf(own.runs, own.self), slotsOfOthers), outranked);
    const emptied = unownedSlots(holders, allSlots(own.roster.placement));
    // Skip one epoch, as `reassign` does.
    const epoch = maxOf(known.map(([, , , epoch]) => epoch)) + 2;
    if (emptied.length + kept.length > 0) {
      throwIfError(await run(step("claim", { slots: [...emptied, ...kept], epoch })));
      logger.warn("slots were claimed", {
        empty: countSlots(emptied),
        contested: countSlots(kept),
      });
    }
    for (const { self } of states.filter(({ lostWrites }) => lostWrites)) {
      throwIfError(await calls.call(self, step("claim", { slots: [], epoch })));
    }
    return toJson({ emptied, kept });
  }

  /** Gets the latest roster. Resolves to the shards that have answered. */
  async #refreshRoster(except?: ShardId): Promise<ShardId[]> {
    const { ops: { shards }, calls } = this.#options;
    if (calls.isDetached) throw new Refused(DETACHED);
    const ids = this.#shardIds.filter((id) => id !== except);
    const replies = await Promise.all(ids.map((id) => this.#exchange.fetchRoster(id)));
    if (!isInRoster(shards.state, shards.state.self)) throw new Refused(REMOVED);
    return ids.filter((id, at) =>
      isInRoster(shards.state, id) && !(replies[at] instanceof ErrorReply)
    );
  }

  async #stateOf(id: ShardId, lost: readonly ShardId[] = []): Promise<ShardState> {
    const { calls, requestTimeoutMs } = this.#options;
    const timeoutMs = requestTimeoutMs + (lost.length > 0 ? ANSWERING_MS_MAX : 0);
    const reply = await calls.call(id, ["survey", ...lost], { timeoutMs });
    if (reply instanceof ErrorReply && !reply.text.startsWith("ERR ")) {
      throw new Refused(noAnswer(id));
    }
    const state = fromJson<ShardState>(throwIfError(reply));
    if (state.self === id) return state;
    throw new Refused(
      err(`Shard ${shortShardId(id)} has data from before it was added: see balsa status`),
    );
  }
}

/** Throws unless the live shards own all slots. */
function throwUnlessCovered(
  states: readonly ShardState[],
  live: readonly ShardId[],
  lost: ShardId,
): void {
  const owners = highestClaims(states.flatMap(({ runs }) => runs)).map(([, , owner]) => owner);
  if (owners.includes(lost)) {
    throw new Refused(
      new ErrorReply(
        `CLUSTERDOWN Shard ${shortShardId(lost)} has slots, and does not answer: start it, or ` +
          "replace it with balsa shard add --replace",
      ),
    );
  }
  // The lost shard may have received slots from another shard that is down.
  const silent = owners.find((owner) => !live.includes(owner));
  if (silent !== undefined) throw new Refused(noAnswer(silent));
}

function noAnswer(id: ShardId): ErrorReply {
  return new ErrorReply(
    `CLUSTERDOWN Shard ${shortShardId(id)} does not answer: start, replace or remove it first`,
  );
}
