import { sleep } from "../../../base/clock.ts";
import { formatRanges } from "../../../base/slots.ts";
import { errQuoting, quotedStart } from "../../../commands/help.ts";
import type { Replacement } from "../../../commands/shards_view.ts";
import { shortShardId } from "../../../base/placement.ts";
import { err, ErrorReply, type Reply, unknownOutcome } from "../../../resp/reply.ts";
import {
  isInRoster,
  type ShardId,
  type ShardState,
  slotsOf,
  withClaims,
} from "../../../storage/metadata/shard_state.ts";
import { STOPPING } from "../../errors.ts";
import { foreignKeys, type Place } from "./copy_steps.ts";
import { sharedDefinitions } from "./definitions.ts";
import type { ReportExchange } from "./exchange.ts";
import { highestClaims, reassign, type Successor } from "./holdings.ts";
import { ANSWERING_MS_MAX, isAnswering } from "./lost_shard.ts";
import { DETACHED, memberOf, REMOVED, type ShardMembership } from "./membership.ts";
import { MOVE_RETRY_MS } from "./move_attempt.ts";
import type { ShardOptions } from "./options.ts";
import type { ShardReport } from "./report.ts";
import type { RosterCopy } from "./roster_steps.ts";
import { fromJson, step, toJson } from "./shard_command.ts";

/** Added to the roster version, to exceed all versions that a lost first shard may have made. */
export const VERSION_GAP: number = 2 ** 20;
/** The timeout of `attach`. It is long, because a copy first scans all its keys. */
const ATTACH_MS = 600_000;

interface Candidate extends Successor {
  readonly address: string;
  readonly report: ShardReport;
}

/** Ends a replacement or a repair with its reply. */
export class Refused extends Error {
  readonly reply: ErrorReply;

  constructor(reply: ErrorReply) {
    super(reply.text);
    this.reply = reply;
  }
}

/**
 * Replaces lost shards. Each successor is an empty cluster, or a _copy_: a cluster restored from
 * the lost shard's data. README.md has the steps.
 */
export class ShardReplacement {
  readonly #options: ShardOptions;
  readonly #exchange: ReportExchange;
  readonly #membership: ShardMembership;

  constructor(options: ShardOptions, exchange: ReportExchange, membership: ShardMembership) {
    this.#options = options;
    this.#exchange = exchange;
    this.#membership = membership;
    options.calls.on("survey", ([, ...lost]) => this.#survey(lost).catch(replyOfRefusal));
    options.calls.on("attach", ([, place]) => this.#attach(fromJson(place)).catch(replyOfRefusal));
  }

  get #state(): ShardState {
    return this.#options.ops.shards.state;
  }

  /** Resolves to the id of the first new shard. */
  replace(replacements: readonly Replacement[]): Promise<Reply> {
    return this.#replace(replacements).catch(replyOfRefusal);
  }

  async #replace(replacements: readonly Replacement[]): Promise<Reply> {
    if (!this.#options.ops.shards.isSharded) return err("The cluster has only one shard");
    const candidates = await Promise.all(replacements.map((each) => this.#examine(each)));
    const namedIds = new Set(candidates.flatMap(({ id, lost }) => [id, lost]));
    if (namedIds.size < 2 * candidates.length) {
      return err("Each lost shard needs a new cluster of its own");
    }
    const others = () =>
      this.#state.roster.shards.map(({ id }) => id).filter((id) => !namedIds.has(id));
    await Promise.all(others().map((id) => this.#exchange.fetchRoster(id)));
    if (!isInRoster(this.#state, this.#state.self)) return REMOVED;
    const isRepeated = candidates.every(({ id, lost }) =>
      isInRoster(this.#state, id) && !isInRoster(this.#state, lost)
    );
    const rosterCopy = isRepeated
      ? this.#exchange.rosterCopy()
      : await this.#decide(candidates, others());
    // If all shards are replaced, install this one first, so that a retry finds the decision here.
    const { clusterId } = this.#options.group.identity;
    const ordered = candidates.toSorted((a, b) => +(b.id === clusterId) - +(a.id === clusterId));
    for (const candidate of ordered) {
      const reply = await this.#install(candidate, rosterCopy).catch(replyOfRefusal);
      if (reply instanceof ErrorReply) {
        return unknownOutcome(`The replacement is not finished: repeat it (${reply.text})`);
      }
    }
    // A shard that misses this call fetches the roster after its next exchange of reports.
    const adopt = step("adopt", rosterCopy);
    await Promise.all(others().map((id) => this.#options.calls.call(id, adopt)));
    return candidates[0].id;
  }

  async #examine({ address, lost }: Replacement): Promise<Candidate> {
    const report = throwIfError(await this.#membership.probe(address));
    const { id } = report;
    const reply = await this.#options.calls.call(id, ["survey"], { addresses: [address] });
    const state = fromJson<ShardState>(throwIfError(reply));
    return { id, lost, address, report, copy: state.self === lost ? state : undefined };
  }

  /**
   * Builds the next roster, and commits it on the first live shard. No data is lost before that.
   */
  async #decide(candidates: readonly Candidate[], live: readonly ShardId[]): Promise<RosterCopy> {
    const { calls, group: { identity: { clusterId } }, logger } = this.#options;
    const before = this.#exchange.rosterCopy();
    for (const { id, lost } of candidates) {
      if (!isInRoster(before, lost)) {
        throw new Refused(errQuoting(`Unknown shard ${quotedStart(lost)}: balsa status lists all`));
      }
      if (isInRoster(before, id)) {
        throw new Refused(err(`That node belongs to shard ${shortShardId(id)} already`));
      }
      if (lost === clusterId) throw new Refused(stillAnswers(lost));
    }
    // A copy may decide only if no shard is live, and the copy is itself one of the successors.
    if (calls.isDetached && (live.length > 0 || !candidates.some(({ id }) => id === clusterId))) {
      throw new Refused(DETACHED);
    }
    const states = await Promise.all(live.map((id) => this.#stateOf(id, candidates)));
    // If all shards are copies, they form a new sharded cluster with its own id.
    const base = { ...before.roster, id: calls.isDetached ? clusterId : before.roster.id };
    for (const { copy, report, address } of candidates) {
      if (copy === undefined) throwIfError(await this.#membership.invite(report, address, base));
    }
    const { claims, emptied } = reassign(states, candidates);
    const newest = calls.isDetached ? await this.#newestRoster(candidates) : before;
    const roster = {
      id: base.id,
      placement: newest.roster.placement,
      version: base.version + VERSION_GAP,
      shards: base.shards.map((shard) => {
        const successor = candidates.find(({ lost }) => lost === shard.id);
        return successor === undefined ? shard : memberOf(successor.report);
      }),
      reassigned: highestClaims([...base.reassigned ?? [], ...claims]),
    };
    const addedNodes = Object.fromEntries(candidates.map(({ id, report }) => [id, report.nodes]));
    const next = { ...newest, roster, nodes: { ...before.nodes, ...addedNodes } };
    if (live.length > 0) {
      throwIfError(await calls.call(live[0], step("supersede", { version: base.version, next })));
    }
    if (emptied.length > 0) {
      logger.warn("the keys of slots are lost with their shard", { slots: formatRanges(emptied) });
    }
    return next;
  }

  /** The roster of the copy with the latest tenants. It must list no shard unknown to this one. */
  async #newestRoster(candidates: readonly Candidate[]): Promise<RosterCopy> {
    const [{ id, address }] = candidates.filter(({ copy }) => copy !== undefined)
      .sort((a, b) => b.copy!.roster.version - a.copy!.roster.version);
    const reply = await this.#options.calls.call(id, ["roster"], { addresses: [address] });
    const newest = fromJson<RosterCopy>(throwIfError(reply));
    if (newest.roster.shards.every(({ id }) => isInRoster(this.#state, id))) return newest;
    throw new Refused(
      err(`The copy ${shortShardId(id)} knows more shards: send the command there`),
    );
  }

  async #stateOf(id: ShardId, candidates: readonly Candidate[]): Promise<ShardState> {
    const { calls, requestTimeoutMs } = this.#options;
    const reply = await calls.call(id, ["survey", ...candidates.map(({ lost }) => lost)], {
      timeoutMs: requestTimeoutMs + ANSWERING_MS_MAX,
    });
    const shard = shortShardId(id);
    if (reply instanceof ErrorReply && !reply.text.startsWith("ERR ")) {
      throw new Refused(
        err(`Shard ${shard} does not answer: start it, or replace it in the same command`),
      );
    }
    const state = fromJson<ShardState>(throwIfError(reply));
    if (state.self === id) return state;
    throw new Refused(err(`The replacement by shard ${shard} is not finished: repeat that first`));
  }

  async #install({ id, address, report }: Candidate, rosterCopy: RosterCopy): Promise<Reply> {
    const { calls } = this.#options;
    const callOptions = { addresses: [address], timeoutMs: ATTACH_MS };
    const runs = withClaims(this.#state.runs, rosterCopy.roster.reassigned ?? []);
    const place: Place = { ...rosterCopy, self: id, runs };
    throwIfError(await calls.call(id, ["attach", toJson(place)], callOptions));
    const definitions = sharedDefinitions(this.#options, report.digests);
    return calls.call(id, step("define", definitions), callOptions);
  }

  /** Returns this shard's state, once no more slots can pass between it and the lost shards. */
  async #survey(lost: readonly ShardId[]): Promise<Reply> {
    const { calls, clock, run } = this.#options;
    await Promise.all(lost.map(async (id) => {
      if (await isAnswering(calls, clock, id)) throw new Refused(stillAnswers(id));
    }));
    throwIfError(await run(step("withhold", lost)));
    return toJson(this.#state);
  }

  async #attach(place: Place): Promise<Reply> {
    const { ops, calls, run, clock, unwritten } = this.#options;
    const { self, runs } = place;
    if (calls.isDetached) {
      throwIfError(await run(step("narrow", { self, slots: slotsOf(runs, self) })));
      for (const [db, keys] of foreignKeys(ops)) {
        if (keys.length > 0) throwIfError(await run(step("drop", { self, db }, keys)));
        await sleep(clock, unwritten().needsThrottling ? MOVE_RETRY_MS : 0);
        // A stopping node has closed its storage, so the scan must not continue.
        if (this.#options.isStopped()) return STOPPING;
      }
    }
    return run(step("attach", place));
  }
}

function stillAnswers(id: ShardId): ErrorReply {
  return err(`Shard ${shortShardId(id)} still answers: stop all its nodes first`);
}

export function throwIfError<Value>(reply: Value | ErrorReply): Value {
  if (reply instanceof ErrorReply) throw new Refused(reply);
  return reply;
}

export function replyOfRefusal(error: unknown): ErrorReply {
  if (error instanceof Refused) return error.reply;
  throw error;
}
