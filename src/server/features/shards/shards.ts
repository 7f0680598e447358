import { pushAll } from "../../../base/arrays.ts";
import { type Bytes, utf8Decode } from "../../../base/bytes.ts";
import { sleep } from "../../../base/clock.ts";
import type { Task } from "../../../base/deadlines.ts";
import { SLOTS } from "../../../base/slots.ts";
import { allSlots, blockOf, hashSlotsIn } from "../../../base/placement.ts";
import type { Problem } from "../../../commands/server/cluster_view.ts";
import type {
  MoveRequest,
  Replacement,
  ShardsStatus,
  ShardStatus,
  ShardsView,
} from "../../../commands/shards_view.ts";
import { PROMPT_CHECK_MS } from "../../../constants.ts";
import { err, ErrorReply, type Reply } from "../../../resp/reply.ts";
import { DEFAULT_TENANT, type TenantId } from "../../../storage/databases.ts";
import {
  hasEnded,
  isInRoster,
  type ShardId,
  type ShardState,
  slotsOf,
} from "../../../storage/metadata/shard_state.ts";
import type { ShardTable } from "../../../storage/metadata/shards.ts";
import { OVERLOADED, STOPPING } from "../../errors.ts";
import { ShardCalls } from "./calls.ts";
import { SlotClaims } from "./claims.ts";
import { definitionDigests } from "./definitions.ts";
import { ReportExchange } from "./exchange.ts";
import { ShardGate } from "./gate.ts";
import { CATCH_UP, DETACHED, ShardMembership } from "./membership.ts";
import { Mover } from "./mover.ts";
import type { ShardOptions } from "./options.ts";
import {
  NOT_ADDED,
  OLDER_THAN_SHARDS,
  ownershipProblems,
  proxyClientsUnserved,
  shardDetached,
  shardDown,
  shardsDiffer,
  type SlotHolder,
  writesDiscarded,
} from "./problems.ts";
import { ShardRepairs } from "./repairs.ts";
import { ShardReplacement } from "./replacement.ts";
import { ANSWER_TIMEOUT_MS, RETRY_MS, type ShardReport } from "./report.ts";
import { fromJson, isStepName, SHARD_NAME, SHARD_STEP, step, toJson } from "./shard_command.ts";
import { slotSizes } from "./slot_sizes.ts";
import { ShardPublisher } from "./publisher.ts";
import { Spreading } from "./spreading.ts";
import { SubscriberHandover } from "./subscriber_handover.ts";
import { tenantIds } from "./tenant_definitions.ts";

/** How long a chunk waits for state.db before its source is asked to send it again. */
const LOAD_WAIT_MS = 2000;
/** For how long health reports a proxy's client that has met the rules of Redis Cluster. */
const UNSERVED_MS = 60_000;
const WAITS_TO_BE_ADDED = err("This cluster waits to be added: send the command to a live shard");

export type ShardsOptions = Omit<ShardOptions, "calls" | "run" | "leadingTerm" | "isStopped">;

/** This node's part in a sharded cluster. With one shard it does nothing. See README.md. */
export class Shards implements ShardsView {
  readonly table: ShardTable;
  readonly calls: ShardCalls;
  readonly gate: ShardGate;
  /** Called after each change of the table. */
  readonly listeners: Set<() => void> = new Set();
  readonly #options: ShardOptions;
  readonly #exchange: ReportExchange;
  readonly #membership: ShardMembership;
  readonly #replacement: ShardReplacement;
  readonly #repairs: ShardRepairs;
  readonly #mover: Mover;
  readonly #publisher: ShardPublisher;
  readonly #spreading: Spreading;
  readonly #task: Task;
  /** The last state that `onApplied` has processed. */
  #lastState: ShardState;
  #isStopped = false;
  #isAddingBlocks = false;

  constructor(given: ShardsOptions) {
    const { group, deadlines } = given;
    this.table = given.ops.shards;
    this.#lastState = this.table.state;
    const calls = new ShardCalls(given.shardLinks, this.table, group.identity.clusterId);
    this.calls = calls;
    const options = this.#options = {
      ...given,
      calls,
      run: (args: readonly Bytes[]) => this.#run(args),
      leadingTerm: () => group.leadership.isLeader && !this.#isStopped ? group.leadership.term : 0,
      isStopped: () => this.#isStopped,
    };
    const wake = () => deadlines.runSoon(this.#task);
    const claims = new SlotClaims(options, (id) => exchange.fetchRoster(id), wake);
    const exchange: ReportExchange = this.#exchange = new ReportExchange(options, {
      claims,
      wake,
      onListed: () => {
        this.gate.onListed();
        claims.recordServedAlone();
      },
      onUnshardedPeer: (report) => this.#membership.readmit(report),
      onAllUpgraded: () => void this.#addBlocks().catch(options.fatal),
    });
    this.#membership = new ShardMembership(options, exchange);
    this.#replacement = new ShardReplacement(options, exchange, this.#membership);
    this.#repairs = new ShardRepairs(options, exchange);
    this.#mover = new Mover(options, {
      rosterCopy: () => exchange.rosterCopy(),
      whyUnsure: () => claims.whyUnsure,
      syncTo: (id) => this.#membership.syncTo(id),
      subscribers: new SubscriberHandover(options),
    });
    this.#spreading = new Spreading(options, this.#membership);
    this.gate = new ShardGate(options, this.#mover, claims);
    this.#task = deadlines.add((nowMs) => {
      if (!this.table.isSharded) return Infinity;
      this.#mover.review();
      if (calls.isDetached) return Infinity;
      claims.review();
      this.gate.targets.review();
      return exchange.tick(nowMs);
    });
    calls.on(SHARD_NAME, async (args) => await this.#refusal(args) ?? this.#run(args));
    calls.on("status", async () => {
      exchange.noteCallFromRoster();
      await this.#catchUp();
      return this.#isStopped ? STOPPING : toJson([exchange.report(), this.#ownStatus()]);
    });
    this.#publisher = new ShardPublisher(options);
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Entries or a snapshot were applied. */
  onApplied(): void {
    const before = this.#lastState;
    const { state } = this.table;
    if (state === before) return;
    this.#lastState = state;
    if (state.runs !== before.runs && state.self !== "") this.gate.onSlotsChanged(before);
    this.gate.resume();
    for (const listener of this.listeners) listener();
    // Wake the readers of the change feed, whose tenant may have been spread or moved.
    if (state.roster !== before.roster || state.runs !== before.runs) {
      this.#options.metadata.changes.onEntry?.();
    }
    // The other tasks report a new roster to the proxies.
    if (state.roster !== before.roster || state.nodes !== before.nodes) {
      this.#options.deadlines.runAllSoon();
    } else this.#options.deadlines.runSoon(this.#task);
  }

  async #addBlocks(): Promise<void> {
    if (this.#isAddingBlocks) return;
    this.#isAddingBlocks = true;
    await this.#membership.change(step("addBlocks", null));
    this.#isAddingBlocks = false;
  }

  /** Equal on shards with the same users. */
  get usersDigest(): string {
    const { password, users } = definitionDigests(this.#options);
    return `${password} ${users}`;
  }

  get waitsToBeAdded(): boolean {
    return this.gate.waitsToBeAdded;
  }

  problems(): readonly Problem[] {
    const { state, isSharded } = this.table;
    if (this.calls.isDetached) return [shardDetached(state)];
    if (this.gate.waitsToBeAdded) return [this.gate.isListed ? OLDER_THAN_SHARDS : NOT_ADDED];
    if (!isSharded) return [];
    const nowMs = this.#options.clock.monotonicMs();
    const unserved = [...this.gate.unservedAtMs].filter(([, atMs]) => nowMs - atMs < UNSERVED_MS);
    return [
      ...writesDiscarded(state),
      ...this.#exchange.problems((id) => this.#tenantsOn(id)),
      ...proxyClientsUnserved(unserved.map(([id]) => this.#nameOf(id))),
    ];
  }

  #nameOf(tenant: TenantId): string {
    return this.#options.metadata.tenants.of(tenant).name || "default";
  }

  /** The names of the whole tenants that live on a shard, without the default one. */
  #tenantsOn(shard: ShardId): string[] {
    const { all } = this.#options.metadata.tenants;
    return [...all].filter(({ id }) => this.table.homeOf(id) === shard).map(({ name }) => name)
      .sort();
  }

  async #run(args: readonly Bytes[]): Promise<Reply> {
    return this.#isStopped ? STOPPING : await this.#options.group.runStep(SHARD_STEP, args);
  }

  /** The admission checks for a step from another shard. */
  async #refusal([, name, json]: readonly Bytes[]): Promise<ErrorReply | undefined> {
    if (!isStepName(name)) return err("the shard runs an earlier release: upgrade it first");
    if (this.calls.isDetached) return DETACHED;
    if (name !== "load" || fromJson<{ isLast: boolean }>(json).isLast) return undefined;
    const { group: { disk, dataLimits }, unwritten, clock } = this.#options;
    if (!disk.acceptsData) return err("the disk of the target is full");
    if (dataLimits.of(DEFAULT_TENANT).some((limit) => dataLimits.refusesWrites(limit))) {
      return err("the target has reached maxmemory");
    }
    for (const untilMs = clock.monotonicMs() + LOAD_WAIT_MS; unwritten().needsThrottling;) {
      if (clock.monotonicMs() > untilMs) return OVERLOADED;
      await sleep(clock, PROMPT_CHECK_MS);
    }
    return undefined;
  }

  async status(): Promise<ShardsStatus> {
    const { clusterId } = this.#options.group.identity;
    if (!this.table.isSharded) {
      return { self: clusterId, shards: [this.#ownStatus()], problems: [] };
    }
    const first = await this.#survey();
    if (first.slotProblems.length === 0) return first.status;
    // Survey again, because shards answer at different times, so moving slots may seem to have no
    // owner, or two.
    await sleep(this.#options.clock, RETRY_MS);
    const { status, slotProblems } = await this.#survey();
    const firstCodes = first.slotProblems.map(({ code }) => code);
    const lasting = slotProblems.filter(({ code }) => firstCodes.includes(code));
    return { ...status, problems: [...lasting, ...status.problems] };
  }

  /** Asks all shards. `slotProblems` has the problems of ownership, and `status` all others. */
  async #survey(): Promise<{ status: ShardsStatus; slotProblems: Problem[] }> {
    const { state } = this.table;
    const problems: Problem[] = [];
    const holders: SlotHolder[] = [];
    const own = this.#exchange.report();
    const shards = await Promise.all(
      state.roster.shards.map(async ({ id }): Promise<ShardStatus> => {
        const reply = await this.calls.call(id, ["status"]);
        if (reply instanceof ErrorReply) {
          if (!this.calls.isDetached) problems.push(shardDown(state, id, this.#tenantsOn(id)));
          const members = state.nodes[id]?.members ?? [];
          const owned = slotsOf(state.runs, id);
          const error = utf8Decode(reply.text);
          return { id, slots: hashSlotsIn(owned, 0), allSlots: owned, members, error };
        }
        const [report, status] = fromJson<[ShardReport, ShardStatus]>(reply);
        pushAll(problems, shardsDiffer(own, report));
        const released = status.moves?.flatMap(({ phase, slots }) =>
          phase === "released" ? slots : []
        );
        holders.push({ id, slots: slotsOf(report.claims, id), released });
        return status;
      }),
    );
    const isComplete = holders.length === shards.length && isInRoster(state, state.self) &&
      shards.every(({ status }) => status?.leader);
    const { placement } = state.roster;
    const slotProblems = ownershipProblems(holders, isComplete ? allSlots(placement) : undefined);
    const tenants = tenantIds(this.#options.metadata.tenants)
      .map((id) => ({ name: this.#nameOf(id), block: blockOf(placement, id) }));
    return { status: { self: state.self, shards, problems, placement, tenants }, slotProblems };
  }

  /** Catches up with the shard's log, but only briefly, because a status must not need a leader. */
  async #catchUp(): Promise<void> {
    const { group: { leadership, runStep }, clock } = this.#options;
    if (leadership.isLeader || leadership.leader === 0 || this.#isStopped) return;
    await new Promise<unknown>((resolve, reject) => {
      const timer = clock.after(RETRY_MS, () => resolve(undefined));
      runStep(CATCH_UP, [SHARD_NAME]).then(resolve, reject).finally(() => timer.cancel());
    });
  }

  #ownStatus(): ShardStatus {
    const { usage } = this.#options.ops;
    const { state: { self, runs, moves, hidden }, isSharded } = this.table;
    const { attempt } = this.#mover;
    const status = this.#options.status();
    return {
      id: isSharded ? self : status.clusterId,
      slots: isSharded ? hashSlotsIn(slotsOf(runs, self), 0) : [[0, SLOTS - 1]],
      allSlots: isSharded ? slotsOf(runs, self) : undefined,
      members: status.members,
      status,
      keys: usage.totalKeys,
      bytes: usage.totalBytes,
      followingTenants: Array.from(this.#options.metadata.sources.active, (id) => this.#nameOf(id)),
      isPurging: hidden.some(({ phase }) => phase === "discarded"),
      moves: moves.filter((move) => move.source === self && !hasEnded(move)).map((move) => {
        const copy = attempt?.move.name === move.name ? attempt.copy : undefined;
        const sentKeys = Object.values(copy?.counts ?? {}).reduce((sum, [keys]) => sum + keys, 0);
        return { ...move, sentKeys, sentBytes: copy?.sentBytes ?? 0 };
      }),
    };
  }

  add(address: string): Promise<Reply> {
    return this.waitsToBeAdded ? Promise.resolve(WAITS_TO_BE_ADDED) : this.#membership.add(address);
  }

  replace(replacements: readonly Replacement[]): Promise<Reply> {
    return this.#replacement.replace(replacements);
  }

  async remove(id: ShardId): Promise<Reply> {
    const isLost = this.table.isSharded && isInRoster(this.table.state, id) &&
      await this.calls.call(id, ["report"], { timeoutMs: ANSWER_TIMEOUT_MS }) instanceof ErrorReply;
    return isLost ? this.#repairs.removeLost(id) : this.#membership.remove(id);
  }

  fix(): Promise<Reply> {
    return this.#repairs.fix();
  }

  sync(): Promise<Reply> {
    return this.#membership.sync();
  }

  /** Runs a step of CHANGE_TENANT for all shards. */
  changeTenant(args: readonly Bytes[]): Promise<Reply> {
    return this.#membership.change(step("changeTenant", args));
  }

  spread(tenant: TenantId, isForced: boolean): Promise<Reply> {
    return this.#spreading.spread(tenant, isForced);
  }

  keepDefaultWhole(): Promise<Reply> {
    return this.#spreading.keepDefaultWhole();
  }

  dependents(tenant: TenantId): Promise<Reply> {
    return this.#spreading.dependents(tenant);
  }

  sizes(cursor: Bytes): Reply {
    return slotSizes(this.#options.ops, cursor);
  }

  migrate(requests: readonly MoveRequest[]): Promise<Reply> {
    return this.#run(step("queue", requests));
  }

  cancelMigrations(): Promise<Reply> {
    return this.#run(step("cancel", null));
  }

  publish(tenant: TenantId, channel: Bytes, payload: Bytes): void {
    if (this.table.isSharded) this.#publisher.publish(tenant, channel, payload);
  }
}
