import type { Prng } from "../base/prng.ts";
import type { ClusterRequest } from "../commands/server/cluster_view.ts";
import { STATE_VERSION_PREVIOUS } from "../state_versions.ts";
import { MEMBERSHIP } from "../storage/repair_records.ts";
import { damageLog, damageRecord, damageState } from "./nodes/damage.ts";
import { Scenarios } from "./scenarios.ts";
import { copyFiles, type FileCopies, restoreFiles } from "./nodes/file_copies.ts";
import { type MemoryMachine, RealMachine } from "./nodes/machine.ts";
import { FIRST_IDENTITY_EVENT, type SimNode } from "./nodes/node.ts";
import { isAddressKnown, moveToNewAddresses, otherAddresses } from "./addresses.ts";
import { simulateReplicas } from "./replica_stream.ts";
import { ExpendableNodes } from "./expendable_nodes.ts";
import type { Workload } from "./clients/workload.ts";
import type { World } from "./world.ts";

const NODES_MAX = 7;
const YEAR_MS = 365 * 86_400_000;
/** The average time between two faults of one kind is in this range. */
const INTERVAL_MS_MIN = 150;
const INTERVAL_MS_MAX = 4000;
/** A fault of a fixed selection first comes after about this time, and is tried until it applies. */
const SELECTED_INTERVAL_MS = 700;
const RETRY_MS = 30;
const LEADER_SCENARIOS_SHARE = 0.3;
/** Share of the member changes whose leader is lost before they end. */
const AMID_CHANGE_SHARE = 0.3;
/** Share of the joining nodes with which another node lags until they vote. */
const LAGGING_SHARE = 0.4;
/** Share of the joining nodes that learn only later that they have joined. */
const UNHEARD_SHARE = 0.25;
/** Share of the seeds in which members may leave until one is left. */
const SHRINKING_SHARE = 0.2;
/** Share of the seeds with few kinds of faults. */
const CALM_SHARE = 0.25;

/** Share of the seeds with much damage. */
const DAMAGE_SHARE = 0.25;
const DAMAGE_INTERVAL_MS = 300;

/** Events of a node that begin a short phase, at which crashes are aimed. */
const CRASH_EVENTS: ReadonlySet<string> = new Set([
  "snapshot received",
  "snapshot sent",
  "snapshot made",
  "snapshot installed",
  "log purged",
  FIRST_IDENTITY_EVENT,
]);

/** The faults that continue after a majority has lost an entry. */
const FAULTS_AFTER_LOSS =
  /^(kill|stop|power loss|crash|forgotten|partition|isolation|slow|snapshot)/;
/** Share of the seeds with `memory` durability in which whole majorities crash on purpose. */
const MAJORITY_SHARE = 0.4;

/** How often a received snapshot fills the disk. */
const FILLING_SHARE = 0.4;
/** How often the power fails soon after a start. */
const SECOND_CRASH_SHARE = 0.1;
const SECOND_CRASH_AIMED_SHARE = 0.6;
const SECOND_CRASH_MS_MAX = 200;

export interface NemesisOptions {
  readonly world: World;
  readonly random: Prng;
  readonly addNode: (replica: boolean) => SimNode;
  readonly workload: Workload;
}

/** Injects the faults of a run. Each seed has its own selection. */
export class Nemesis {
  readonly #world: World;
  readonly #random: Prng;
  readonly #options: NemesisOptions;
  readonly #scenarios: Scenarios;
  /** How often an event of `CRASH_EVENTS` is followed by a crash. */
  readonly #aimedShare: number;
  readonly #expendable: ExpendableNodes;
  readonly #aimedAtNodes = new Set<SimNode>();
  /** By node id: its files at an earlier time. */
  readonly #olderFilesById = new Map<number, FileCopies>();

  constructor(options: NemesisOptions) {
    this.#options = options;
    this.#scenarios = new Scenarios({
      ...options,
      later: (delayMs, run) => {
        options.world.scheduler.after(delayMs, () => {
          if (!this.#world.isHealed) run();
        });
      },
      crash: (node, isPowerLost) => this.#crash(node, isPowerLost),
      snapshot: (node) => this.#snapshot(node),
    });
    this.#world = options.world;
    this.#random = options.random;
    this.#world.onCrash = (node) => this.#scheduleRestart(node);
    this.#world.mayRemove = (id) => {
      const node = this.#world.nodes.find(({ lastId }) => lastId === id);
      return node === undefined || node.isRetired || node.isDamaged ||
        this.#expendable.mayLeave(node);
    };
    simulateReplicas(this.#world);
    this.#world.onEvent = (node, event) => this.#aimFaultsAt(node, event);
    this.#aimedShare = this.#random.next() < 0.6 ? this.#random.next() * 0.5 : 0;
    this.#expendable = new ExpendableNodes(
      this.#world,
      /* votersMin */ this.#random.next() < SHRINKING_SHARE ? 1 : 3,
    );
    if (options.world.nodes.length < 3) {
      this.#scheduleFault("join", 200 + this.#random.next() * 1000);
    }
    if (this.#world.selection === undefined) this.#drawFaults();
    else {
      const selected = Object.keys(this.#faults).filter((kind) => this.#world.selects(kind));
      for (const kind of selected) this.#scheduleFault(kind, SELECTED_INTERVAL_MS);
    }
  }

  /** Draws the kinds of faults of this seed, and the frequency of each. */
  #drawFaults(): void {
    const random = this.#random;
    const { electionTimeoutMs, memoryShare } = this.#world;
    const kinds = Object.keys(this.#faults);
    // A few kinds of faults need time for their effects, while little else goes wrong.
    const share = random.next() < CALM_SHARE ? 0.1 : 0.2 + random.next() * 0.6;
    // Some seeds concentrate on leaders that lose their followers.
    if (random.next() < LEADER_SCENARIOS_SHARE) {
      this.#scheduleFault("stale leader", electionTimeoutMs * (5 + random.next() * 8));
    }
    // Damage needs a moment at which all voters run, so it is tried often.
    if (random.next() < DAMAGE_SHARE) this.#scheduleFault("damage", DAMAGE_INTERVAL_MS);
    const hasMemory = memoryShare > 0;
    const sparesMajority = hasMemory && random.next() >= MAJORITY_SHARE;
    if (hasMemory) this.#scheduleFault("forgotten by a minority", electionTimeoutMs * 6);
    if (hasMemory) this.#scheduleFault("forgotten one after the other", INTERVAL_MS_MAX / 2);
    if (hasMemory && !sparesMajority) {
      this.#scheduleFault("forgotten by a majority", INTERVAL_MS_MAX / 3);
    }
    for (const kind of kinds) {
      if (kind.startsWith("forgotten") || (sparesMajority && kind === "power loss of all")) {
        continue;
      }
      if (random.next() >= share) continue;
      const span = INTERVAL_MS_MAX - INTERVAL_MS_MIN;
      this.#scheduleFault(kind, INTERVAL_MS_MIN + random.next() ** 2 * span);
    }
  }

  /** Whether each fault of a fixed selection has been injected. */
  get hasInjectedSelection(): boolean {
    const world = this.#world;
    return Object.keys(this.#faults).every((kind) =>
      !world.selects(kind) || world.coverage.has(kind)
    );
  }

  /** Ends and undoes all faults. */
  heal(): void {
    const { world } = this.#options;
    world.isHealed = true;
    world.hasScarceMemory = false;
    const { rules } = world.network;
    Object.assign(rules, {
      latencyMsMax: 2,
      spikeShare: 0,
      loseShare: 0,
      duplicateShare: 0,
      reorderShare: 0,
      breakShare: 0,
    });
    world.network.heal();
    world.note("all heals");
    for (const node of world.nodes) {
      Object.assign(node.machine.rules, {
        fullShare: 0,
        slowMsMax: 0,
        stallMs: 0,
        failIn: Infinity,
        readFailsIn: Infinity,
        crashIn: Infinity,
      });
      node.process?.unblock();
      if (!node.isUp) this.#revive(node);
    }
  }

  /** Injects a kind of fault repeatedly, on average once in `intervalMs`. */
  #scheduleFault(kind: string, intervalMs: number): void {
    this.#world.scheduler.after(intervalMs * (0.2 + this.#random.next() * 1.6), () => {
      if (this.#world.isHealed) return;
      if (this.#world.oracle.hasLost && !FAULTS_AFTER_LOSS.test(kind)) return;
      const isEarly = this.#world.selection !== undefined && this.#world.oracle.commit === 0;
      const isInjected = !isEarly && this.#faults[kind]();
      if (isInjected) this.#world.count(kind);
      if (this.#world.selection === undefined) return this.#scheduleFault(kind, intervalMs);
      this.#scheduleFault(kind, isInjected ? 5 * SELECTED_INTERVAL_MS : RETRY_MS);
    });
  }

  /** Runs something within `maxMs`, more often early than late, unless faults are over. */
  #after(maxMs: number, run: () => void): void {
    this.#world.scheduler.after(this.#random.next() ** 2 * maxMs, () => {
      if (!this.#world.isHealed) run();
    });
  }

  #anyNode(): SimNode {
    return this.#random.pick(this.#world.nodes);
  }

  /** The leader in half of the cases, as faults do most harm there. */
  #victim(): SimNode {
    return (this.#random.next() < 0.5 ? this.#world.leader : undefined) ?? this.#anyNode();
  }

  /**
   * The faults. Each returns whether it has done something. In the "forgotten" ones, nodes crash
   * before they have synced an acknowledged write.
   */
  readonly #faults: Readonly<Record<string, () => boolean>> = {
    "kill": () => this.#crash(this.#victim(), /* isPowerLost */ false),
    "stop": () => this.#stop(this.#victim()),
    "reload": () => this.#reload(this.#anyNode()),
    "power loss": () => this.#crash(this.#victim(), /* isPowerLost */ true),
    "power loss of all": () => {
      const isPowerLost = this.#random.next() < 0.7;
      for (const node of [...this.#world.nodes]) this.#crash(node, isPowerLost);
      return true;
    },
    "crash amid a write": () => this.#armCrash(this.#victim()),
    "I/O error": () => {
      this.#victim().machine.rules.failIn = 1 + this.#random.below(20);
      return true;
    },
    "disk full": () => this.#fillDisk(this.#victim()),
    "slow disk": () => this.#slowDisk(this.#victim()),
    "pause": () => this.#pause(this.#victim()),
    "suspension": () =>
      this.#suspend(this.#random.next() < 0.3 ? this.#world.nodes : [this.#victim()]),
    "partition": () => this.#partition(),
    "one-way partition": () => this.#cutOneWay(this.#victim()),
    "isolation": () => this.#isolate(this.#victim()),
    "reset connections": () => this.#resetConnections(this.#victim()),
    "slow link": () => this.#slowLink(this.#victim()),
    "clock jump": () => this.#jumpClock(this.#victim()),
    "transfer": () => this.#request({ kind: "transfer", id: this.#anyNode().id }),
    "snapshot": () => this.#snapshot(this.#anyNode()),
    "join": () => this.#join(),
    "removal": () => this.#remove(this.#victim()),
    "wipe": () => this.#wipe(this.#anyNode()),
    "wipe unseen": () => this.#wipeUnseen(),
    "stale leader": () => this.#scenarios.oldLeader(),
    "short terms": () => this.#scenarios.shortTerms(),
    "emptied": () => this.#scenarios.repeatedFlushes(),
    "cut off": () => this.#scenarios.cutOff(),
    "left behind": () => this.#scenarios.leftBehind(),
    "come and gone": () => this.#scenarios.createAndDeleteWatchedKey(),
    "repeated": () => this.#scenarios.repeatIdempotentRequest(),
    "waiters": () => this.#scenarios.waiters(),
    "new leader": () => this.#scenarios.newLeader(),
    "tracked": () => this.#scenarios.changeTrackedKeys(),
    "lagging": () => this.#scenarios.lagging(this.#world.leader ?? this.#anyNode()),
    "forgotten by a minority": () => this.#scenarios.crashBeforeSync("minority"),
    "forgotten one after the other": () => this.#scenarios.successiveCrashes(),
    "forgotten by a majority": () => this.#scenarios.crashBeforeSync("majority"),
    "damage": () => this.#damage(this.#victim()),
    "verify": () => this.#request({ kind: "verify" }),
    "move": () => {
      const movers = this.#random.next() < 0.5 ? this.#world.nodes : [this.#anyNode()];
      const crash = (node: SimNode) => this.#crash(node, /* isPowerLost */ false);
      return moveToNewAddresses(this.#world, movers, crash);
    },
  };

  #crash(node: SimNode, isPowerLost: boolean): boolean {
    if (!node.isUp) return false;
    node.crash(isPowerLost && !node.machine.isReal, "by fate");
    return true;
  }

  #stop(node: SimNode): boolean {
    if (node.group === undefined) return false;
    node.process!.enter(() => node.stop());
    return true;
  }

  /** Like DEBUG RELOAD: flushes everything, and drops the cache. */
  #reload({ group, storage, process }: SimNode): boolean {
    if (group === undefined || storage === undefined) return false;
    process!.enter(() => storage.ops.reload());
    return true;
  }

  /** Schedules the restart of a node: usually soon, sometimes after seconds. */
  #scheduleRestart(node: SimNode): void {
    if (this.#world.isHealed) {
      this.#world.scheduler.after(100, () => this.#revive(node));
      return;
    }
    const delayMs = this.#random.next() < 0.7 ? 100 : 3000;
    this.#after(delayMs, () => this.#revive(node));
  }

  /** Restarts a node that is down. A retired node is wiped, and joins again. */
  #revive(node: SimNode): void {
    if (node.isUp) return;
    if (node.isRetired) {
      node.isRetired = false;
      this.#rejoin(node);
    } else {
      if (node.hasIdentity) node.join = otherAddresses(this.#world, node);
      node.start();
    }
    // Data that the last process did not sync may still be lost.
    const share = this.#aimedAtNodes.delete(node) ? SECOND_CRASH_AIMED_SHARE : SECOND_CRASH_SHARE;
    if (this.#random.next() < share) {
      this.#after(SECOND_CRASH_MS_MAX, () => this.#crash(node, /* isPowerLost */ true));
    }
  }

  /** Sometimes kills a machine right after a short-lived event. */
  #aimFaultsAt(node: SimNode, event: string): void {
    const isPromotion = event === "learner has caught up and becomes a voter";
    if (isPromotion && !this.#world.isHealed && this.#random.next() < AMID_CHANGE_SHARE) {
      this.#scenarios.amidChange(node);
    }
    if (
      event === "joined as a learner" && !this.#world.isHealed &&
      this.#random.next() < LAGGING_SHARE
    ) {
      this.#after(300, () => this.#scenarios.lagging(this.#world.leader ?? this.#anyNode(), node));
    }
    if (this.#world.isHealed || !CRASH_EVENTS.has(event) || node.machine.isReal) return;
    if (event === "snapshot received" && this.#random.next() < FILLING_SHARE) {
      this.#fillDisk(node);
      this.#world.count("disk full by a snapshot");
    }
    // The steps that install a received snapshot are few and rare, so crash there more often.
    const isRare = event === "snapshot received" || event === FIRST_IDENTITY_EVENT;
    const share = isRare ? 0.15 + this.#aimedShare : this.#aimedShare;
    if (this.#random.next() >= share) return;
    this.#aimedAtNodes.add(node);
    node.machine.rules.crashLosesPower = this.#random.next() < 0.5;
    node.machine.rules.crashIn = 1 + this.#random.below(8);
    this.#world.count("crash aimed at an event");
  }

  /** Makes a node crash at one of its next disk operations. */
  #armCrash(node: SimNode): boolean {
    const { rules } = node.machine;
    rules.crashLosesPower = this.#random.next() < 0.5;
    rules.crashIn = 1 + this.#random.below(this.#random.next() < 0.5 ? 5 : 60);
    return !node.machine.isReal;
  }

  #fillDisk(node: SimNode): boolean {
    // Sometimes a file is deleted, and a write finds space.
    node.machine.rules.fullShare = this.#random.next() < 0.5 ? 1 : 0.6;
    this.#world.note(`${node.name}: disk full`);
    this.#after(3000, () => {
      node.machine.rules.fullShare = 0;
      this.#world.note(`${node.name}: disk has room`);
    });
    return !node.machine.isReal;
  }

  #slowDisk(node: SimNode): boolean {
    const { rules } = node.machine;
    if (this.#random.next() < 0.5) rules.slowMsMax = this.#random.next() * 60;
    else rules.stallMs = this.#random.next() * 1000;
    this.#after(2000, () => rules.slowMsMax = rules.stallMs = 0);
    return !node.machine.isReal;
  }

  #pause(node: SimNode): boolean {
    if (!node.isUp) return false;
    const forMs = this.#random.next() ** 2 * 3000;
    this.#world.note(`${node.name} is stopped for ${forMs.toFixed(0)} ms`);
    node.process!.block(this.#world.scheduler.nowMs + forMs);
    return true;
  }

  #suspend(nodes: readonly SimNode[]): boolean {
    const forMs = 50 + this.#random.next() * 3000;
    this.#world.note(`${nodes.map(({ name }) => name)}: suspended for ${forMs.toFixed(0)} ms`);
    for (const { process } of nodes) process?.suspend(forMs);
    return nodes.some(({ isUp }) => isUp);
  }

  #partition(): boolean {
    const { nodes, network } = this.#world;
    const sides = nodes.map(() => this.#random.next() < 0.5);
    const some = nodes.filter((_, i) => sides[i]);
    network.partition(some, nodes.filter((_, i) => !sides[i]));
    this.#world.note(`partition: ${some.map(({ name }) => name)}`);
    this.#healLater();
    return sides.includes(true) && sides.includes(false);
  }

  #cutOneWay(node: SimNode): boolean {
    const isDeaf = this.#random.next() < 0.5;
    for (const other of this.#world.nodes) {
      if (other === node || this.#random.next() < 0.3) continue;
      if (isDeaf) this.#world.network.cut(other.name, node.name);
      else this.#world.network.cut(node.name, other.name);
    }
    this.#world.note(`${node.name} is ${isDeaf ? "deaf" : "mute"}`);
    this.#healLater();
    return true;
  }

  #isolate(node: SimNode): boolean {
    this.#world.isolate(node);
    this.#world.note(`${node.name} is alone`);
    this.#healLater();
    return true;
  }

  #resetConnections({ process }: SimNode): boolean {
    for (const socket of process?.sockets ?? []) if (this.#random.next() < 0.7) socket.reset();
    return process !== undefined;
  }

  #healLater(): void {
    this.#after(4000, () => this.#healNetwork());
  }

  /** Cuts made after the faults have ended belong to the acceptance steps, and stay. */
  #healNetwork(): void {
    if (this.#world.isHealed) return;
    if (this.#world.network.hasCuts) this.#world.note("the network heals");
    this.#world.network.heal();
  }

  #slowLink(node: SimNode): boolean {
    const other = this.#anyNode();
    const addedMs = this.#random.next() * 150;
    this.#world.network.addLatency(node.name, other.name, addedMs);
    if (this.#random.next() < 0.5) this.#world.network.addLatency(other.name, node.name, addedMs);
    return node !== other;
  }

  #jumpClock(node: SimNode): boolean {
    const span = this.#random.next() < 0.4 ? 1000 : 600_000;
    // Log time starts from a wall clock, so jumps of years come only once there is a leader, and
    // only while that leader runs the previous release.
    const isBeforeUpgrade =
      this.#world.leader?.group?.ops.applied.version === STATE_VERSION_PREVIOUS &&
      this.#world.leader.newestVersion === STATE_VERSION_PREVIOUS;
    const years = isBeforeUpgrade ? this.#random.pick([-6, -3, 0, 0, 0, 3, 6]) : 0;
    node.clockRules.wallOffsetMs = (this.#random.next() * 2 - 1) * span + years * YEAR_MS;
    this.#world.note(`${node.name}: the clock jumps`);
    return true;
  }

  /** Sends a cluster request through a node. */
  #request(request: ClusterRequest, node = this.#anyNode()): boolean {
    if (node.group === undefined) return false;
    this.#world.request(node, request);
    return true;
  }

  #snapshot(node: SimNode): boolean {
    const { group, core, process } = node;
    if (group === undefined || core === undefined) return false;
    process!.enter(() => {
      core.cluster.view(group).snapshot().then(({ ok }) => {
        if (ok) this.#world.count("snapshot taken");
      }, () => {});
    });
    return true;
  }

  #join(): boolean {
    if (this.#world.nodes.length >= NODES_MAX) return false;
    // Draw no random number, so that the rest of the seed is the same as without replicas.
    const isReplica = (this.#world.electionTimeoutMs + this.#world.nodes.length) % 3 === 0;
    this.#startNew(this.#options.addNode(isReplica));
    return true;
  }

  /** Starts a new node. Some crash at their first writes, which come only once in a node's life. */
  #startNew(node: SimNode): void {
    if (this.#random.next() < UNHEARD_SHARE) {
      this.#scenarios.unheardJoiner(node, (id) => {
        this.#request({ kind: "remove", id });
        this.#retireOnceRemoved(node, id);
      });
    }
    if (this.#random.next() < 0.2) this.#armCrash(node);
    node.start();
  }

  /** Removes a voter, often while the leader is lost, and retires its machine later. */
  #remove(node: SimNode): boolean {
    const id = node.id;
    if (id === 0 || !this.#expendable.voters()?.includes(id) || !this.#expendable.mayLeave(node)) {
      return false;
    }
    const leader = this.#world.leader ?? this.#anyNode();
    const chance = this.#random.next();
    // The leader is lost before any node hears of the change, or when some have.
    if (chance < AMID_CHANGE_SHARE) this.#scenarios.isolateLeader(leader);
    else if (chance < 2 * AMID_CHANGE_SHARE) this.#scenarios.amidChange(leader);
    if (!this.#request({ kind: "remove", id }, leader)) return false;
    this.#after(6000, () => {
      // The node may have come back under another id in the meantime.
      if (node.id !== id || this.#world.oracle.configuration?.addresses[id] !== undefined) return;
      this.#retire(node);
    });
    return true;
  }

  #wipe(node: SimNode): boolean {
    if (!this.#expendable.isExpendable(node) || !isAddressKnown(this.#world, node)) return false;
    node.crash(/* isPowerLost */ true, "to be wiped");
    node.isRetired = true;
    return true;
  }

  /** Wipes a node while it is partitioned, so that its leader mistakes it for the old node. */
  #wipeUnseen(): boolean {
    const leader = this.#world.leader;
    const spare = this.#world.nodes.filter((each) =>
      each !== leader && each.id !== 0 && this.#expendable.isExpendable(each)
    );
    if (leader === undefined || spare.length === 0) return false;
    const node = this.#random.pick(spare);
    this.#world.network.partition([leader], [node]);
    const { scheduler } = this.#world;
    scheduler.after(20 + this.#random.next() * 100, () => this.#revive(node));
    scheduler.after(2000 + this.#random.next() * 3000, () => this.#healNetwork());
    return this.#wipe(node);
  }

  /** A node that hears of its admission only after its removal must join again. */
  #retireOnceRemoved(node: SimNode, id: number, checksLeft = 400): void {
    this.#world.scheduler.after(50, () => {
      const isMember = this.#world.oracle.configuration?.addresses[id] !== undefined;
      if (checksLeft > 0 && (isMember || node.id === 0)) {
        return this.#retireOnceRemoved(node, id, checksLeft - 1);
      }
      if (node.id !== id || isMember) return;
      this.#retire(node);
    });
  }

  /** Stops the machine of a removed node. It is wiped before its next start. */
  #retire(node: SimNode): void {
    node.crash(/* isPowerLost */ false, "removed");
    node.isRetired = true;
  }

  #rejoin(node: SimNode): void {
    node.wipe();
    node.join = otherAddresses(this.#world, node);
    if (this.#world.isHealed) node.start();
    else this.#startNew(node);
  }

  /** Damages the disk of one node, which must notice that and repair itself, or be unaffected. */
  #damage(node: SimNode): boolean {
    const { machine, storage } = node;
    const world = this.#world;
    const random = this.#random;
    if (machine instanceof RealMachine || node.isDamaged || storage === undefined) return false;
    if (!this.#expendable.isExpendable(node) || !isAddressKnown(world, node)) return false;
    // After a full disk, a node may not have recorded the present members yet.
    const { others = [] } = MEMBERSHIP.read(machine.disk, storage.directory.path) ?? {};
    const members = Object.values(world.oracle.configuration!.addresses);
    if (members.some((each) => each !== node.address && !others.includes(each))) return false;
    const chance = random.next();
    let what: string | undefined = "read error";
    if (this.#olderFilesById.has(node.id) || chance > 0.75) what = this.#damageFiles(node, machine);
    else if (chance < 0.15) machine.rules.readFailsIn = 1 + random.below(20);
    else if (chance < 0.3) what = damageState(machine, random);
    else {
      node.crash(/* isPowerLost */ true, "its disk is damaged");
      if (chance < 0.5) what = damageState(machine, random);
      else if (chance < 0.7) what = damageLog(machine, random);
      else what = damageRecord(machine, random);
    }
    if (what === undefined) return false;
    world.note(`${node.name}: ${what}`);
    world.count(what);
    node.isDamaged = true;
    return true;
  }

  /**
   * Zeroes a database, or rolls it back to the copy from the last call. Other files are unchanged.
   * Returns the kind of damage, or undefined if it has only taken that copy.
   */
  #damageFiles(node: SimNode, machine: MemoryMachine): string | undefined {
    const { id } = node;
    node.crash(/* isPowerLost */ false, "a file is damaged");
    const currentFiles = copyFiles(machine);
    const olderFiles = this.#olderFilesById.get(id);
    const [name, paths] = this.#random.next() < 0.6
      ? ["log", /\/log[^/]*\.db$/]
      : ["state.db", /\/state\.db$/];
    const isOlder = olderFiles !== undefined;
    this.#olderFilesById.delete(id);
    if (!isOlder && this.#random.next() < 0.6) {
      this.#olderFilesById.set(id, currentFiles);
      return undefined;
    }
    const size = this.#random.next() < 0.5 ? 0 : 4096;
    const zeroed = new Map([...currentFiles.keys()].map((path) => [path, new Uint8Array(size)]));
    restoreFiles(machine, isOlder ? olderFiles : zeroed, paths);
    return `${isOlder ? "older" : "zeroed"} ${name}`;
  }
}
