import { moveBehindProxy, PROXIED_TENANT } from "./proxied_tenant.ts";
import { hashPassword } from "../../storage/metadata/users.ts";
import { ALL_WHOLE, blockOf, BLOCKS, isSpreadBlock, slotsOfBlock } from "../../base/placement.ts";
import { countSlots, hasSlot, keySlot, type SlotRange, SLOTS } from "../../base/slots.ts";
import type { NodeCore } from "../../node/core.ts";
import { ErrorReply, type Reply } from "../../resp/reply.ts";
import { databaseId, DEFAULT_TENANT } from "../../storage/databases.ts";
import {
  isInRoster,
  NO_SHARDS,
  type ShardState,
  slotsOf,
} from "../../storage/metadata/shard_state.ts";
import { drainLater, loadDrain } from "../drain.ts";
import { PEER_PORT } from "../nodes/node.ts";
import type { SimulationOptions, SimulationResult } from "../options.ts";
import { ShardInvariants } from "./invariants.ts";
import { Recoveries } from "./recoveries.ts";
import { ShardClient, TAGS } from "./shard_client.ts";
import { ShardMachine } from "./shard_machine.ts";
import { ShardWorld } from "./shard_world.ts";

const SETTLE_MS = 120_000;
const IDLE_MS = 5000;
const FAULTS = [
  "kill",
  "power loss",
  "power loss of a shard",
  "pause",
  "isolation",
  "shard cut off",
];
const CRASH = /kill|power/;
/** The tenant of a direct client. It is never spread. */
const WHOLE_TENANT = 1;

/** Runs one seed of a sharded cluster to its end. */
export async function simulateShards(
  options: SimulationOptions,
  shards: number,
): Promise<SimulationResult> {
  const drain = await loadDrain();
  const world = new ShardWorld(options);
  const simulation = new ShardSimulation(world, shards, options.nodes);
  let isDone = false;
  const running = simulation.run(options.ticks).finally(() => isDone = true);
  const { scheduler, trace, coverage } = world;
  while (!isDone && world.violation === undefined) {
    scheduler.take()!();
    if (drain !== undefined) drain();
    else await drainLater();
    for (const machine of world.touched) {
      simulation.invariants.check(machine);
      machine.process?.settle();
    }
    world.touched.clear();
  }
  simulation.close();
  if (isDone) await running;
  const { violation } = world;
  return {
    seed: options.seed,
    violation,
    ticks: Math.round(scheduler.nowMs),
    hash: trace.hash,
    trace,
    counts: {},
    coverage,
  };
}

/** Clients, an operator and faults, and then the checks of a cluster at rest. */
class ShardSimulation {
  readonly invariants: ShardInvariants;
  readonly #world: ShardWorld;
  /** The groups that are shards, or were. */
  readonly #joinedGroups: ShardMachine[][] = [];
  readonly #clients: ShardClient[];

  constructor(world: ShardWorld, shards: number, nodes: number | undefined) {
    this.#world = world;
    this.invariants = new ShardInvariants(world);
    for (let shard = 0; shard < shards; shard++) {
      const nodeCount = nodes ?? world.random.pick([1, 3, 3]);
      const options = { shard, nodeCount, wallOffsetMs: world.random.below(600_000) };
      const machineAt = (at: number) => new ShardMachine(world, { ...options, nodeId: at + 1 });
      world.groups.push(Array.from({ length: nodeCount }, (_, at) => machineAt(at)));
    }
    const counters = new Map(
      TAGS.map((tag) => [tag, { sent: 0, seen: 0, results: new Set<number>() }]),
    );
    this.#clients = [0, 1, 2, databaseId(WHOLE_TENANT, 0)].map((db) =>
      new ShardClient(world, {
        name: `c${db}`,
        db,
        flushes: db === 2,
        counters,
        groups: this.#joinedGroups,
      })
    );
  }

  close(): void {
    for (const machine of this.#world.groups.flat()) machine.close();
    for (const client of this.#clients) client.close();
  }

  async run(ticks: number): Promise<void> {
    const world = this.#world;
    for (const machine of world.groups.flat()) machine.start();
    this.#joinedGroups.push(world.groups[0]);
    await this.#inTime("shards are added", () => this.#grow());
    if (world.isHealed) {
      world.voidRun("the shards are set up before the faults end", "they are not");
    }
    // The mean time between random faults. The shorter it is, the more steps of moves meet one too.
    const faultMs = world.random.pick([400, 1500, 6000]);
    world.onStep = (machine) => {
      if (world.random.next() < 100 / faultMs) this.#injectFault(machine);
    };
    const loops = [
      ...this.#clients.map((client) => this.#repeat(30, () => client.step())),
      this.#repeat(400, () => this.#operate()),
      this.#repeat(2 * faultMs, () => this.#injectFault(world.random.pick(world.groups.flat()))),
    ];
    await world.sleep(ticks);
    world.heal();
    await this.#inTime("every request is answered", () => Promise.all(loops));
    await this.#inTime("moves end, and all shards learn of it", () => this.#settle());
    await this.#inTime("a move succeeds without faults", () => this.#moveAll());
    await this.#inTime(
      "all keys are served",
      () => Promise.all(this.#clients.map((client) => client.readAll())),
    );
    for (const group of world.groups) this.invariants.checkKeys(world.leaderOf(group));
    await this.#inTime("clients of a proxy follow their tenant", () => this.#moveBehindProxy());
    // The recoveries crash whole shards right after a write.
    world.usesMemoryDurability = false;
    await this.#inTime("a tenant is spread", () => this.#spreadDefault());
    await this.#measureIdleAndPublish();
    const recoveries = new Recoveries(world, this.invariants, () => this.#settle());
    await this.#inTime("a shard returns to its address", () => recoveries.foreignCluster());
    await this.#inTime("a move waits for all shards", () => recoveries.restartAlone());
    await this.#inTime("a shard recovers from older data", () => recoveries.olderDirectories());
    for (const group of world.groups) this.invariants.checkKeys(world.leaderOf(group));
  }

  /**
   * Runs some work, and reports `invariant` as broken if that takes longer than SETTLE_MS without
   * faults. Work that is overdue during faults gets that time again after they are healed.
   */
  async #inTime(invariant: string, work: () => Promise<unknown>): Promise<void> {
    const world = this.#world;
    const onOverdue = () => {
      if (world.isHealed) return world.violate(invariant, `${this.invariants.unfinishedWork}`);
      world.heal();
      timeout = world.scheduler.after(SETTLE_MS, onOverdue);
    };
    let timeout = world.scheduler.after(SETTLE_MS, onOverdue);
    await work();
    timeout.run = undefined;
  }

  /** Repeats some work, with random pauses, for as long as there are faults. */
  async #repeat(pauseMsMax: number, work: () => unknown): Promise<void> {
    const world = this.#world;
    while (!world.isHealed) {
      await work();
      await world.sleep(1 + world.random.below(pauseMsMax));
    }
  }

  async #settle(): Promise<void> {
    const world = this.#world;
    const isSettled = () =>
      this.invariants.unfinishedWork === undefined && world.groups.flat().every(({ core }) => core);
    do await world.sleep(200); while (!isSettled());
  }

  #stateOf([{ shardId }]: readonly ShardMachine[]): ShardState {
    return this.invariants.latest.get(shardId)?.state ?? NO_SHARDS;
  }

  get #members(): ShardMachine[][] {
    return this.#joinedGroups.filter((group) => isInRoster(this.#stateOf(group), group[0].shardId));
  }

  /** Runs an operator's request on any node of a group. */
  async #ask(
    group: readonly ShardMachine[],
    what: string,
    request: (core: NodeCore) => Promise<Reply>,
  ): Promise<Reply> {
    const reply = await this.#world.random.pick(group).ask(request);
    this.#world.note(`${what}: ${reply instanceof ErrorReply ? reply.text : "done"}`);
    if (!(reply instanceof ErrorReply)) this.#world.count(what);
    return reply;
  }

  #addShard(group: readonly ShardMachine[]): Promise<Reply> {
    const address = `${this.#world.random.pick(group).name}:${PEER_PORT}`;
    return this.#ask(
      this.#world.random.pick(this.#joinedGroups),
      "shard added",
      ({ shards }) => shards!.add(address),
    );
  }

  /** Gives the first group a tenant and data, and then adds all others. */
  async #grow(): Promise<void> {
    const world = this.#world;
    const [first] = world.groups;
    for (const [at, name] of ["app", PROXIED_TENANT.name].entries()) {
      const hash = at === 0 ? "0" : hashPassword(PROXIED_TENANT.password);
      while (!first.some(({ core }) => core?.tenants?.table.find(name))) {
        await world.sleep(100);
        await this.#ask(
          first,
          "tenant changed",
          ({ tenants }) => tenants!.change(["add", name, hash]),
        );
      }
    }
    for (let left = 40; left > 0; left--) {
      await Promise.all(this.#clients.map((client) => client.step()));
    }
    await this.#addAllShards();
    // In the other seeds, the operator spreads it later, while its clients work.
    if (world.random.next() < 0.7) await this.#spreadDefault();
  }

  async #spreadDefault(): Promise<void> {
    const isWhole = (group: ShardMachine[]): boolean =>
      !isSpreadBlock(this.#stateOf(group).roster.placement, 0);
    for (; this.#members.some(isWhole); await this.#world.sleep(100)) await this.#askToSpread();
  }

  #askToSpread(): Promise<Reply> {
    return this.#ask(
      this.#world.random.pick(this.#members),
      "tenant spread",
      ({ shards }) => shards!.spread(DEFAULT_TENANT, /* isForced */ true),
    );
  }

  async #addAllShards(): Promise<void> {
    // At first, the first group is the cluster to which the others are added.
    const skippedGroups = this.#joinedGroups.length === 1 ? 1 : 0;
    for (const group of this.#world.groups.slice(skippedGroups)) {
      while (!isInRoster(this.#stateOf(group), group[0].shardId)) {
        if (await this.#addShard(group) instanceof ErrorReply) await this.#world.sleep(100);
      }
      if (!this.#joinedGroups.includes(group)) this.#joinedGroups.push(group);
    }
  }

  /** Moves some or all slots of a shard, or changes the shards or the tenants. */
  async #operate(): Promise<void> {
    const world = this.#world;
    const source = world.random.pick(this.#joinedGroups);
    const target = world.random.pick(this.#joinedGroups);
    const draw = world.random.next();
    if (!this.#members.includes(target)) await this.#addShard(target);
    else if (draw < 0.08) {
      await this.#ask(source, "cancelled", ({ shards }) => shards!.cancelMigrations());
    } else if (draw < 0.16) await this.#changeTenant();
    else {
      const { placement } = this.#stateOf(target).roster;
      const block = world.random.next() < 0.3 ? blockOf(placement, WHOLE_TENANT) : 0;
      const isSpread = isSpreadBlock(placement, block);
      if (block === 0 && !isSpread && world.random.next() < 0.3) await this.#askToSpread();
      const slot = block * SLOTS + keySlot(world.random.pick(TAGS));
      const owner = this.#ownerOf(slot);
      const slots = isSpread ? [slot, slot] as const : slotsOfBlock(block);
      const moving = owner &&
        this.#move(owner, target, draw < 0.4 ? this.#slotsOf(owner) : [slots]);
      // Sometimes remove the target at the same time. The removal must not overtake the move.
      if (draw > 0.8) {
        await this.#ask(source, "shard removed", ({ shards }) => shards!.remove(target[0].shardId));
      }
      await moving;
    }
  }

  #changeTenant(): Promise<Reply> {
    const args = ["set", "app", "maxclients", `${this.#world.random.below(100)}`];
    return this.#ask(
      this.#world.random.pick(this.#joinedGroups),
      "tenant changed",
      ({ tenants }) => tenants!.change(args),
    );
  }

  #ownerOf(slot: number): ShardMachine[] | undefined {
    return this.#joinedGroups.find((group) => hasSlot(this.#slotsOf(group), slot));
  }

  #slotsOf(group: readonly ShardMachine[]): SlotRange[] {
    return slotsOf(this.#stateOf(group).runs, group[0].shardId);
  }

  async #move(
    source: ShardMachine[],
    target: ShardMachine[],
    slots: readonly SlotRange[],
  ): Promise<void> {
    if (
      source === target || slots.length === 0 ||
      !isInRoster(this.#stateOf(source), target[0].shardId)
    ) return;
    await this.#ask(
      source,
      "move queued",
      ({ shards }) => shards!.migrate([{ target: target[0].shardId, slots }]),
    );
  }

  /** Without faults, a move of all slots to one shard must succeed. */
  async #moveAll(): Promise<void> {
    const world = this.#world;
    await world.sleep(IDLE_MS);
    await this.#addAllShards();
    // The next version of the roster ends a removal that was interrupted.
    await this.#changeTenant();
    await this.#settle();
    const target = world.random.pick(this.#members);
    for (const source of this.#members) await this.#move(source, target, this.#slotsOf(source));
    await this.#settle();
    if (countSlots(this.#slotsOf(target)) === SLOTS * BLOCKS) return;
    const messages = this.#members.map((group) => this.#stateOf(group).moves.at(-1)?.message);
    world.violate("a move succeeds without faults", messages.join("; "));
  }

  #moveBehindProxy(): Promise<void> {
    const world = this.#world;
    const slots = slotsOfBlock(blockOf(ALL_WHOLE, PROXIED_TENANT.id));
    return moveBehindProxy(world, {
      move: async () => {
        const source = this.#ownerOf(slots[0])!;
        const target = world.random.pick(this.#members.filter((group) => group !== source));
        await this.#move(source, target, [slots]);
        await this.#settle();
      },
      setFaulty: (isFaulty) => {
        world.isHealed = !isFaulty;
        // Soon after `memory` writes, a crash may leave the outcome of a request unknown.
        const kinds = FAULTS.filter((kind) => !(world.usesMemoryDurability && CRASH.test(kind)));
        world.onStep = (machine) => world.random.next() < 0.1 && this.#injectFault(machine, kinds);
      },
    });
  }

  /** Injects a random fault at a machine or its shard, and schedules the end of that fault. */
  #injectFault(machine: ShardMachine, kinds: readonly string[] = FAULTS): void {
    if (this.#world.isHealed) return;
    const world = this.#world;
    const { scheduler, network, random } = world;
    const kind = world.random.pick(kinds);
    const durationMs = random.below(world.random.pick([300, 300, 2500]));
    const group = world.groups.find((each) => each.includes(machine))!;
    const victims = kind.includes("shard") ? group : [machine];
    if (CRASH.test(kind) && wouldLoseWrites(group, victims)) return;
    world.count(kind);
    world.note(`${kind}: ${machine.name} for ${durationMs} ms`);
    for (const each of victims) {
      if (kind === "pause") each.process?.block(scheduler.nowMs + durationMs);
      else if (CRASH.test(kind)) {
        each.crash(/* isPowerLost */ kind !== "kill");
        scheduler.after(durationMs, () => each.start());
      } else {
        network.partition([each], world.groups.flat().filter((other) => !victims.includes(other)));
        scheduler.after(durationMs, () => network.heal());
      }
    }
  }

  /** Counts the traffic between idle shards, and checks that a message reaches each node once. */
  async #measureIdleAndPublish(): Promise<void> {
    const world = this.#world;
    const machines = world.groups.flat();
    const traffic = () =>
      ["requests", "bytes"].map((kind) => world.coverage.get(`${kind} between shards`)!);
    const received = machines.map(() => 0);
    for (const [at, { core }] of machines.entries()) {
      const subscription = core!.connections!.channels.of(DEFAULT_TENANT).open({
        receive: () => received[at]++,
      });
      subscription.add("channel", "news");
      void subscription.whenAnnounced()?.then(() => subscription.confirmed());
    }
    await world.sleep(2000);
    const before = traffic();
    await world.sleep(IDLE_MS);
    const [requests, bytes] = traffic().map((sum, at) =>
      Math.round((sum - before[at]) * 1000 / IDLE_MS)
    );
    world.count("idle: requests a second between all shards", requests);
    world.count("idle: bytes a second between all shards", bytes);
    const sender = world.leaderOf(world.random.pick(world.groups));
    await sender.ask(({ shards, connections }) => {
      shards!.publish(DEFAULT_TENANT, "news", "m");
      return Promise.resolve(
        connections!.channels.of(DEFAULT_TENANT).publish("channel", "news", "m"),
      );
    });
    await world.sleep(500);
    if (received.some((count) => count !== 1)) {
      world.violate("a message reaches all shards", received.join());
    }
  }
}

/** Whether the victims may have the only copies of a `memory` write. */
function wouldLoseWrites(
  group: readonly ShardMachine[],
  victims: readonly ShardMachine[],
): boolean {
  const hasAllEntries = ({ core }: ShardMachine) => core?.group?.raft.mayHaveForgotten === false;
  if (group.some((machine) => !victims.includes(machine) && hasAllEntries(machine))) return false;
  return victims.some(({ core }) => {
    const { persistedIndex = 0, lastIndex = 0 } = core?.group?.raft.status() ?? {};
    return core?.group?.raft.countsUnsynced && persistedIndex < lastIndex;
  });
}
