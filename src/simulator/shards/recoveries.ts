import type { Bytes } from "../../base/bytes.ts";
import { hasSlot, keySlot } from "../../base/slots.ts";
import { endpointsOfShard } from "../../commands/discovery/topology.ts";
import type { ShardsStatus } from "../../commands/shards_view.ts";
import { ErrorReply, type Reply } from "../../resp/reply.ts";
import { hasEnded, type ShardState, slotsOf } from "../../storage/metadata/shard_state.ts";
import type { ShardInvariants } from "./invariants.ts";
import type { ShardMachine } from "./shard_machine.ts";
import type { ShardWorld } from "./shard_world.ts";

type Group = readonly ShardMachine[];

/** The keys whose slots a shard gives away, gets, and gets back, after its directories are copied. */
const GIVEN_KEY = "given";
const RECEIVED_KEY = "received";
const RETURNED_KEY = "returned";
/** A leader must report a problem by itself once it has lasted this long. */
const NOTICE_MS = 5000;
const SHARD_PROBLEM_CODE = /^(shards?|slots)_|^no_leader$/;

/**
 * Tests an operator's recoveries, on an idle cluster. They lose writes, so they cannot run together
 * with the clients of the other faults.
 */
export class Recoveries {
  readonly #world: ShardWorld;
  readonly #invariants: ShardInvariants;
  readonly #groups: readonly Group[];
  readonly #settle: () => Promise<void>;

  /** `settle` waits until the cluster is at rest. */
  constructor(world: ShardWorld, invariants: ShardInvariants, settle: () => Promise<void>) {
    this.#world = world;
    this.#invariants = invariants;
    this.#groups = world.groups;
    this.#settle = settle;
  }

  /** A new cluster starts at the address of a shard's leader. */
  async foreignCluster(): Promise<void> {
    const world = this.#world;
    const owner = this.#ownerOf(GIVEN_KEY);
    const lost = world.leaderOf(owner);
    const down = world.random.next() < 0.5 ? owner : [lost];
    const others = this.#groups.filter((group) => group !== owner).flat();
    for (const machine of down) machine.crash(/* isPowerLost */ false);
    await world.sleep(50 + world.random.below(500));
    const foreign = lost.successor();
    foreign.start();
    world.count("foreign cluster");
    for (const untilMs = world.scheduler.nowMs + NOTICE_MS; world.scheduler.nowMs < untilMs;) {
      const reply = await world.random.pick(others).send(0, ["GET", GIVEN_KEY]);
      if (reply instanceof ErrorReply && reply.text.includes(` ${lost.name}:`)) {
        world.violate("clients are sent only to the owner of a slot", reply.text);
      }
      await world.sleep(world.random.below(200));
    }
    if (down === owner) {
      for (const { name, core } of others) {
        const [{ host }] = endpointsOfShard(core!.shards!.table.state, lost.shardId, {});
        if (host === lost.name) world.violate("no other cluster is listed as a shard", name);
      }
    }
    foreign.crash(/* isPowerLost */ false);
    foreign.close();
    for (const machine of down) machine.start();
    await this.#settle();
  }

  /** A shard that restarts while another is down cannot know whether its slots are still its own. */
  async restartAlone(): Promise<void> {
    const world = this.#world;
    const source = this.#ownerOf(GIVEN_KEY);
    const [silent, target] = this.#groups.filter((group) => group !== source);
    if (target === undefined) return;
    for (const machine of [...silent, ...source]) machine.crash(/* isPowerLost */ false);
    for (const machine of source) machine.start();
    const moving = this.#move(GIVEN_KEY, target);
    await world.sleep(NOTICE_MS);
    if (this.#ownerOf(GIVEN_KEY) !== source) {
      world.violate("a shard moves no slots before all others have answered", source[0].shardId);
    }
    for (const machine of silent) machine.start();
    await moving;
  }

  /** A shard starts from copies of its directories that were made before some moves. */
  async olderDirectories(): Promise<void> {
    const world = this.#world;
    const shard = this.#ownerOf(GIVEN_KEY);
    const other = world.random.pick(this.#groups.filter((group) => group !== shard));
    await this.#move(RECEIVED_KEY, other);
    await this.#write(GIVEN_KEY, "old");
    const copies = shard.map((machine) => machine.stopAndCopy());
    for (const machine of shard) machine.start();
    await this.#move(GIVEN_KEY, other);
    await this.#write(GIVEN_KEY, "new");
    if (world.random.next() < 0.6) await this.#move(RECEIVED_KEY, shard);
    for (let trips = world.random.below(4); trips > 0; trips--) {
      for (const target of [other, shard]) await this.#move(RETURNED_KEY, target);
    }
    for (const [at, machine] of shard.entries()) machine.stopAndRestore(copies[at]);
    this.#invariants.onRollback(shard[0].shardId);
    const isCutOff = world.random.next() < 0.5;
    this.#separate(shard, isCutOff);
    for (const machine of shard) machine.start();
    world.count("older directories");
    const reading = this.#readOutdated(shard, isCutOff);
    while (this.#invariants.latest.get(shard[0].shardId)!.index === 0) await world.sleep(1);
    await Promise.all([reading, this.#watchHealth()]);
    // Two operators may fix the same slots at once, which gives them equal claims.
    await Promise.all([shard, other].map((group) => this.#fix(group)));
    await this.#watchHealth();
    while ((await this.#problemCodes()).length > 0) {
      await this.#fix(other);
      await world.sleep(500);
    }
    await this.#settle();
    for (const key of [RECEIVED_KEY, RETURNED_KEY]) {
      for (const target of [shard, other]) await this.#move(key, target);
    }
    const value = await this.#send(GIVEN_KEY, ["GET", GIVEN_KEY]);
    if (value !== "new") world.violate("the later claim keeps its keys", `${value}`);
  }

  /** Cuts a shard off from the others, or delays their answers beyond its election. */
  #separate(shard: Group, isCutOff: boolean): void {
    const { network, scheduler, random } = this.#world;
    for (const machine of shard) {
      for (const other of this.#groups.filter((group) => group !== shard).flat()) {
        if (isCutOff) network.partition([machine], [other]);
        else network.addLatency(other.name, machine.name, random.below(150));
      }
    }
    scheduler.after(4000 + random.below(2000), () => network.heal());
  }

  /** Asks the shard for a key that it has given away, until it redirects. */
  async #readOutdated(shard: Group, isCutOff: boolean): Promise<void> {
    const world = this.#world;
    const target = world.random.pick(this.#groups.filter((group) => group !== shard))[0].shardId;
    const slots = [[keySlot(GIVEN_KEY), keySlot(GIVEN_KEY)]] as const;
    let hasServed = false;
    for (;; await world.sleep(world.random.below(50))) {
      const reply = await world.random.pick(shard).send(0, ["GET", GIVEN_KEY]);
      if (reply instanceof ErrorReply && reply.text.startsWith("MOVED ")) break;
      if (reply instanceof ErrorReply || hasServed) continue;
      hasServed = true;
      if (!isCutOff) world.violate("a shard asks the others before it serves", `${reply}`);
      await world.random.pick(shard).ask(({ shards }) => shards!.migrate([{ target, slots }]));
    }
    if (hasServed && !this.#stateOf(shard).lostWrites) {
      world.violate("a shard reports that it has served outdated slots", shard[0].shardId);
    }
  }

  /** While a slot has two owners or none, health must not be ok. */
  async #watchHealth(): Promise<void> {
    const world = this.#world;
    let lastFault = this.#invariants.ownershipFault;
    let sinceMs = world.scheduler.nowMs;
    for (const untilMs = sinceMs + NOTICE_MS + 1000; world.scheduler.nowMs < untilMs;) {
      const fault = this.#invariants.ownershipFault;
      if (fault === undefined) return;
      if (fault !== lastFault) sinceMs = world.scheduler.nowMs;
      lastFault = fault;
      world.count(fault);
      const { core } = world.leaderOf(world.random.pick(this.#groups));
      const leaderMissesFault = world.scheduler.nowMs - sinceMs > NOTICE_MS &&
        core?.shards?.problems().length === 0;
      const reportsOk = leaderMissesFault || (await this.#problemCodes()).length === 0;
      if (reportsOk && this.#invariants.ownershipFault === fault) {
        world.violate("health is ok only if each slot has one owner", fault);
      }
      await world.sleep(world.random.below(600));
    }
  }

  /** The codes that `balsa status` would show about shards, at any node. */
  async #problemCodes(): Promise<string[]> {
    const machine = this.#world.random.pick(this.#world.random.pick(this.#groups));
    const reply = await machine.ask(async ({ shards }) => JSON.stringify(await shards!.status()));
    if (reply instanceof ErrorReply) return ["no answer"];
    const { problems, shards }: ShardsStatus = JSON.parse(reply as string);
    return [...problems, ...shards.flatMap(({ status }) => status?.problems ?? [])]
      .map(({ code }) => code).filter((code) => SHARD_PROBLEM_CODE.test(code));
  }

  async #fix(group: Group): Promise<void> {
    const reply = await this.#world.leaderOf(group).ask(({ shards }) => shards!.fix());
    this.#world.note(`fix: ${reply instanceof ErrorReply ? reply.text : reply}`);
  }

  #stateOf([{ shardId }]: Group): ShardState {
    return this.#invariants.latest.get(shardId)!.state;
  }

  #ownerOf(key: Bytes): Group {
    return this.#groups.find((group) =>
      hasSlot(slotsOf(this.#stateOf(group).runs, group[0].shardId), keySlot(key))
    )!;
  }

  /** Sends a command to the owner of a key, until it succeeds. */
  async #send(key: Bytes, argv: readonly Bytes[]): Promise<Reply> {
    for (;; await this.#world.sleep(50)) {
      const reply = await this.#world.random.pick(this.#ownerOf(key)).send(0, argv);
      if (!(reply instanceof ErrorReply)) return reply;
    }
  }

  #write(key: Bytes, value: Bytes): Promise<Reply> {
    return this.#send(key, ["SET", key, value]);
  }

  /** Moves the slot of a key to a shard, and waits for the end of the move. */
  async #move(key: Bytes, target: Group): Promise<void> {
    const world = this.#world;
    const source = this.#ownerOf(key);
    if (source === target) return;
    const request = { target: target[0].shardId, slots: [[keySlot(key), keySlot(key)]] as const };
    await this.#send(key, ["GET", key]);
    await world.leaderOf(source).ask(({ shards }) => shards!.migrate([request]));
    do await world.sleep(50); while (!this.#stateOf(source).moves.every(hasEnded));
    await this.#settle();
    if (this.#ownerOf(key) === target) return;
    world.violate(
      "a move succeeds without faults",
      `${this.#stateOf(source).moves.at(-1)?.message}`,
    );
  }
}
