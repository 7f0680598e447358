import type { Bytes } from "../../../base/bytes.ts";
import type { DataCommand } from "../../../commands/command.ts";
import { readCommand } from "../../../commands/define.ts";
import { errQuoting, quotedStart } from "../../../commands/help.ts";
import { err, ErrorReply, OK, type Reply, unknownOutcome } from "../../../resp/reply.ts";
import {
  isInRoster,
  type Roster,
  type ShardId,
  type ShardState,
} from "../../../storage/metadata/shard_state.ts";
import { ANY_SHARD } from "./calls.ts";
import { inheritedDefaults, sharedDefinitions } from "./definitions.ts";
import type { ReportExchange } from "./exchange.ts";
import type { ShardOptions } from "./options.ts";
import { isForked } from "./problems.ts";
import { knowsPlacement, type ShardReport } from "./report.ts";
import { SHARDS_MAX } from "../../../constants.ts";
import { differingNames } from "./settings.ts";
import { fromJson, SHARD_NAME, step } from "./shard_command.ts";

/** A read without effect: after it, this node has applied all that its shard has committed. */
export const CATCH_UP: DataCommand = readCommand("raft.shard", 1, () => OK, { isStep: true });
export const DETACHED: ErrorReply = err(
  "That cluster is a copy of a shard: run balsa shard add --replace on a live shard first",
);
export const REMOVED: ErrorReply = err(
  "This shard was removed from its cluster: use a node of another shard",
);

/** Adds and removes shards, and changes the definitions that they share. Runs on any node. */
export class ShardMembership {
  readonly #options: ShardOptions;
  readonly #exchange: ReportExchange;

  constructor(options: ShardOptions, exchange: ReportExchange) {
    this.#options = options;
    this.#exchange = exchange;
    options.calls.on("change", ([, ...args]) => this.#changeHere(args));
  }

  get #state(): ShardState {
    return this.#options.ops.shards.state;
  }

  /** Adds an empty cluster, or reconnects a shard of the roster. Resolves to its id. */
  async add(address: string): Promise<Reply> {
    const { calls, run } = this.#options;
    if (calls.isDetached) return DETACHED;
    const newShard = await this.probe(address);
    if (newShard instanceof ErrorReply) return newShard;
    const own = this.#exchange.report();
    if (newShard.id === own.id) {
      return err("That node belongs to this shard: name a node of a new, empty cluster");
    }
    const isKnown = () => this.#state.self === own.id && isInRoster(this.#state, newShard.id);
    const refusal = errorOf(await run(step("found", memberOf(own)))) ?? await this.#refreshRoster();
    // Reconnect even if the refresh failed, because the shard whose address has changed may be the
    // first shard, from which the roster is fetched.
    if (refusal !== REMOVED && isKnown()) return this.#reconnect(newShard, address);
    if (refusal !== undefined) return refusal;
    const { roster } = this.#state;
    if (roster.shards.length >= SHARDS_MAX) {
      return err(`A cluster has at most ${SHARDS_MAX} shards`);
    }
    const joinReply = await this.invite(newShard, address, roster);
    if (joinReply instanceof ErrorReply) return joinReply;
    const next = {
      ...roster,
      version: roster.version + 1,
      shards: [...roster.shards, memberOf(newShard)],
    };
    const nodes = { [newShard.id]: newShard.nodes };
    return errorOf(await this.change(step("changeRoster", { roster: next, nodes }))) ?? newShard.id;
  }

  /** The report of the cluster with a node at this peer address. */
  async probe(address: string): Promise<ShardReport | ErrorReply> {
    const reply = await this.#callAt(ANY_SHARD, address, ["report"]);
    if (!(reply instanceof ErrorReply)) return fromJson<ShardReport>(reply);
    // The errors of `ShardCalls.call` end with their reason in parentheses.
    const reason = reply.text.replace(/^[^(]*\((.*)\)$/, "$1");
    return err(`Cannot add the shard: ${reason}. Check that this is a running node's peer port`);
  }

  /** Asks an empty cluster to join as a shard, before the roster is updated. */
  async invite(report: ShardReport, address: string, roster: Roster): Promise<Reply> {
    const { id, digests } = report;
    if (roster.placement !== undefined && !knowsPlacement(report)) {
      return err("Cannot add the shard. It has not finished its upgrade to this release");
    }
    const inherited = {
      ...this.#exchange.rosterCopy(),
      ...sharedDefinitions(this.#options, digests),
      ...inheritedDefaults(this.#options.metadata),
      roster,
      self: id,
      runs: this.#state.runs,
    };
    const reply = await this.#callAt(id, address, step("join", inherited));
    if (!(reply instanceof ErrorReply)) return reply;
    // Insert the context after the error code.
    return new ErrorReply(reply.text.replace(" ", " Cannot add the shard. "));
  }

  /**
   * Adds a shard of the roster again, after it has started from data that predates its addition.
   */
  async readmit(report: ShardReport): Promise<void> {
    const { calls, logger } = this.#options;
    const { id, nodes: { members } } = report;
    const { address } = members.find(({ isLeader }) => isLeader)!;
    const { roster } = this.#state;
    // The founding shard owned all slots in that data, and keeps those without a later claim.
    const reply = id === roster.id
      ? await calls.call(id, step("found", memberOf(report)))
      : await this.invite(report, address, roster);
    if (reply instanceof ErrorReply) return;
    await calls.call(id, step("adopt", this.#exchange.rosterCopy()));
    logger.warn("adding a shard again whose data predate its addition", { shard: id });
  }

  /** Gives a shard the addresses of the other shards, and gives them its address. */
  async #reconnect({ id, nodes }: ShardReport, address: string): Promise<Reply> {
    const { calls, run } = this.#options;
    const rosterCopy = this.#exchange.rosterCopy();
    const locate = step("locate", { ...rosterCopy.nodes, [id]: nodes });
    const refusal = errorOf(await this.#callAt(id, address, step("adopt", rosterCopy))) ??
      errorOf(await this.#callAt(id, address, locate)) ?? errorOf(await run(locate));
    if (refusal !== undefined) return refusal;
    calls.prefer(id, address);
    // A shard that misses this call learns the address from the next report.
    const others = Object.entries(this.#state.nodes).filter(([each, { isDown }]) =>
      each !== id && !isDown
    );
    await Promise.all(others.map(([each]) => calls.call(each, locate)));
    return id;
  }

  #callAt(id: ShardId, address: string, args: readonly Bytes[]): Promise<Reply> {
    const { calls, requestTimeoutMs: timeoutMs } = this.#options;
    return calls.call(id, args, { addresses: [address], timeoutMs });
  }

  async remove(id: ShardId): Promise<Reply> {
    const { calls, ops } = this.#options;
    const refusal = ops.shards.isSharded ? await this.#refreshRoster() : undefined;
    if (refusal !== undefined) return refusal;
    if (!ops.shards.isSharded) return err("The cluster has only one shard");
    const rosterCopy = this.#exchange.rosterCopy();
    const { roster } = rosterCopy;
    if (!isInRoster(rosterCopy, id)) {
      return errQuoting(`Unknown shard ${quotedStart(id)}: balsa status lists all`);
    }
    const shards = roster.shards.filter((each) => each.id !== id);
    const next = { ...roster, version: roster.version + 1, shards };
    return errorOf(await calls.call(id, step("adopt", rosterCopy))) ??
      errorOf(await calls.call(id, step("leave", roster.version))) ??
      this.change(step("changeRoster", { roster: next, nodes: {} }));
  }

  /** Copies this shard's roster, users, functions and settings to all shards that answer. */
  async sync(): Promise<Reply> {
    if (!this.#options.ops.shards.isSharded) return OK;
    const refusal = await this.#refreshRoster();
    if (refusal === DETACHED || refusal === REMOVED) return refusal;
    const others = this.#state.roster.shards.filter(({ id }) => id !== this.#state.self);
    const errors = await Promise.all(others.map(({ id }) => this.syncTo(id)));
    const error = errors.find((each) => each !== undefined);
    return error === undefined ? OK : unknownOutcome(`Not all shards were changed: ${error.text}`);
  }

  /** As `sync`, for one shard. */
  async syncTo(id: ShardId): Promise<ErrorReply | undefined> {
    const { calls } = this.#options;
    const reply = errorOf(await calls.call(id, step("adopt", this.#exchange.rosterCopy()))) ??
      await calls.call(id, ["report"]);
    return errorOf(reply) ?? this.#syncShard(fromJson(reply));
  }

  async #syncShard(other: ShardReport): Promise<ErrorReply | undefined> {
    const { calls } = this.#options;
    const own = this.#exchange.report();
    // Of two different rosters with the same version, this shard's wins by getting the next one.
    if (isForked(own, other)) {
      const rosterCopy = this.#exchange.rosterCopy();
      const { version } = own.roster;
      const next = { ...rosterCopy, roster: { ...rosterCopy.roster, version: version + 1 } };
      const error = errorOf(await this.change(step("supersede", { version, next })));
      if (error !== undefined) return error;
    }
    const { parameters } = own.settings;
    const settings = differingNames(parameters, other.settings.parameters)
      .map((name) => [name, parameters[name]] as const);
    const definitions = sharedDefinitions(this.#options, other.digests);
    const error = errorOf(await calls.call(other.id, step("define", definitions)));
    if (error !== undefined || settings.length === 0) return error;
    return errorOf(await calls.call(other.id, step("configure", settings)));
  }

  /** Runs a step on the first shard. Resolves when all reachable shards have its result. */
  async change(args: readonly Bytes[]): Promise<Reply> {
    const { calls, group, requestTimeoutMs: timeoutMs } = this.#options;
    if (calls.isDetached) return DETACHED;
    if (!isInRoster(this.#state, this.#state.self)) return REMOVED;
    const reply = await calls.call(this.#state.roster.shards[0].id, ["change", ...args], {
      timeoutMs,
    });
    await group.runStep(CATCH_UP, [SHARD_NAME]);
    return reply;
  }

  async #changeHere(args: readonly Bytes[]): Promise<Reply> {
    const { calls, run } = this.#options;
    if (calls.isDetached) return DETACHED;
    const reachable = () => {
      const { self, roster, nodes } = this.#state;
      return roster.shards.filter(({ id }) => id !== self && !nodes[id]?.isDown)
        .map(({ id }) => [id, calls.addressesOf(id)] as const);
    };
    const reachableBefore = reachable();
    const reply = await run(args);
    if (reply instanceof ErrorReply) return reply;
    const adopt = step("adopt", this.#exchange.rosterCopy());
    // A shard that misses this call fetches the roster after its next exchange of reports.
    const receivers = [...new Map([...reachableBefore, ...reachable()])];
    await Promise.all(receivers.map(([id, addresses]) => calls.call(id, adopt, { addresses })));
    return reply;
  }

  /** Gets the latest roster. */
  async #refreshRoster(): Promise<ErrorReply | undefined> {
    if (this.#options.calls.isDetached) return DETACHED;
    const reply = await this.#exchange.fetchRoster(this.#state.roster.shards[0].id);
    return errorOf(reply) ?? (isInRoster(this.#state, this.#state.self) ? undefined : REMOVED);
  }
}

export function memberOf({ id, nodes }: ShardReport): Roster["shards"][number] {
  return { id, addresses: nodes.members.map(({ address }) => address) };
}

function errorOf(reply: Reply): ErrorReply | undefined {
  return reply instanceof ErrorReply ? reply : undefined;
}
