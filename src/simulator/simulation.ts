import { Prng } from "../base/prng.ts";
import { loadCatalog } from "../commands/acl/catalog.ts";
import { commands } from "../commands/table.ts";
import { nextMetadataExpiryMs } from "../server/metadata.ts";
import { STATE_VERSION_NEWEST } from "../state_versions.ts";
import { Acceptance, type AcceptanceOptions } from "./acceptance.ts";
import { awaitAnswers } from "./answers.ts";
import { SimBackups } from "./backups.ts";
import { type Drain, drainLater, loadDrain } from "./drain.ts";
import { FREE_DBS } from "./oracle/free_databases.ts";
import { Nemesis } from "./nemesis.ts";
import { type NodeRules, nodeRules } from "./invariants/node_rules.ts";
import type { Waiter } from "./oracle/reference_waiters.ts";
import { DRIFT_MAX } from "./process.ts";
import { reclaimAndCountPurgedRows, unfinishedWork } from "./idle_checks.ts";
import type { SimulationOptions, SimulationResult } from "./options.ts";
import { Operator } from "./operator.ts";
import { canRecover, findActiveFault, survivingLogs } from "./premises.ts";
import { Scheduler } from "./scheduler.ts";
import { type ClientRules, SimClient } from "./clients/client.ts";
import { Sequences } from "./clients/sequences.ts";
import { drawNetRules, SimNetwork } from "./nodes/net.ts";
import { chooseJoinAddresses } from "./nodes/names.ts";
import { PEER_PORT, SimNode } from "./nodes/node.ts";
import { simulateShards } from "./shards/shard_simulation.ts";
import { Trace } from "./trace.ts";
import { Oracle } from "./oracle/oracle.ts";
import { Workload } from "./clients/workload.ts";
import { verifyUntilSound } from "./verification.ts";
import { brokenPremise, LIVENESS } from "./violation.ts";
import { type OpenSession, World } from "./world.ts";
import {
  crashMajority,
  type LossOptions,
  recoverFromLoss,
  rollBackLog,
  rollBackMajority,
} from "./losses.ts";
import { hasSlowReads } from "./nodes/page_loader.ts";
import { hasScarceMemory } from "./nodes/memory.ts";

export type { SimulationOptions, SimulationResult };

/** The number of founders: most often three. Other nodes join a single founder. */
const FOUNDERS = [1, 2, 3, 3, 3, 3, 3, 4, 5, 5, 5, 6, 7];
/** Every 25th seed runs on real files. */
const ON_FILES_EVERY = 25;
/** The share of the seeds whose cluster founds itself. Other founders are given their identity. */
const FOUNDING_SHARE = 0.2;
/** The share of the seeds without tenants that begin with the previous release. */
const MIXED_SHARE = 0.4;
/** Leases hold while the rates of clocks differ by less than a tenth, as they do in most seeds. */
const FAIR_CLOCKS_SHARE = 0.8;
const FAIR_DRIFT_MAX = 0.045;
/** Every third seed ends with fixed sequences of requests, and the one after it evicts keys. */
const SEQUENCES_EVERY = 3;
/** Every fourth seed has tenants. Its faults begin after a share of its ticks. */
const TENANTS_EVERY = 4;
const CALM_SHARE = 0.15;
/** The share of connections with `memory` durability, by the remainder of the seed. */
const MEMORY_SHARES = [0, 1, 0, 0.8, 0, 0, 0.5];
/** Four of this many seeds start with `--pop-delivery at-least-once`. */
const AT_LEAST_ONCE_EVERY = 11;
const AFTER_LOSS_MS = 3000;
/** Every other seed has publishers. Clients return with a position in a share of the steps. */
const PUBLISHING_EVERY = 2;
const VISITS_SHARE = 0.2;
const OBSERVE_MS_MAX = 30;
const SELECTION_MS = 5000;
const CLIENTS_AT_LOSS = 6;
/** The last fault, by the remainder of the seed. It resolves to true if writes may be lost. */
const ENDINGS = [rollBackMajority, rollBackLog, crashMajority, undefined, undefined];
/** Time for a node to stop. */
const UPGRADE_MS = 200;
/** Share of the seeds with clients of the databases that get arbitrary commands. */
const FREE_SHARE = 0.6;
const FREE_DEPTH = 24;
/** After all faults have healed, a leader, equal data and answers must come within these limits. */
const LEADER_TIMEOUTS = 20;
const CONVERGE_MS = 60_000;
/** The TTL of a key that must expire, and the time for a node's background work. */
const TTL_MS = 50;
const SETTLE_MS = 20_000;
/** The check for idle nodes queries their databases, which is too slow to do after each event. */
const IDLE_CHECK_INTERVAL_MS = 25;

/** Runs one seed to its end. */
export async function simulate(options: SimulationOptions): Promise<SimulationResult> {
  await loadCatalog(commands);
  if (options.shards !== undefined) return simulateShards(options, options.shards);
  const simulation = new Simulation(options);
  try {
    return await simulation.run();
  } finally {
    simulation.close();
  }
}

/** One run of a single Raft group: faults, then the checks of a healed cluster, then a loss. */
class Simulation {
  readonly #options: SimulationOptions;
  readonly #random: Prng;
  readonly #scheduler = new Scheduler();
  readonly #oracle = new Oracle();
  readonly #world: World;
  readonly #workload: Workload;
  readonly #operator: Operator;
  readonly #rules: NodeRules;
  readonly #clients: SimClient[] = [];
  readonly #isOnFiles: boolean;
  readonly #hasTenants: boolean;
  /** Whether some nodes begin with the previous release, and are upgraded one by one. */
  readonly #isMixed: boolean;
  readonly #upgrades: Prng;
  #nemesis: Nemesis | undefined;
  #drain: Drain | undefined;
  /** While this is false, `#runUntil` stops as soon as writes may have been lost. */
  #expectsLoss = false;

  constructor(options: SimulationOptions) {
    const { seed } = options;
    this.#options = options;
    const random = new Prng(Math.imul(seed, 0x9e3779b1) ^ 0x85ebca6b);
    this.#random = random;
    this.#isOnFiles = seed % ON_FILES_EVERY === 0;
    const areClocksFair = random.next() < FAIR_CLOCKS_SHARE;
    this.#upgrades = new Prng(seed ^ 0x2f6e2b1);
    this.#hasTenants = seed % TENANTS_EVERY === 0;
    this.#isMixed = this.#upgrades.next() < MIXED_SHARE && !this.#hasTenants;
    const electionTimeoutMs = 100 + random.below(300);
    this.#rules = nodeRules(this.#random, electionTimeoutMs);
    const trace = new Trace(options.isTraced === true);
    const network = new SimNetwork(
      this.#scheduler,
      new Prng(random.nextUint32()),
      drawNetRules(random, this.#rules.regionMs),
    );
    this.#world = new World(this.#scheduler, network, this.#oracle, trace);
    this.#operator = new Operator(this.#world);
    // The expensive checks of the data run only on a sample.
    const sampling = new Prng(random.nextUint32());
    this.#world.memoryShare = MEMORY_SHARES[seed % MEMORY_SHARES.length];
    this.#world.popDelivery = seed % AT_LEAST_ONCE_EVERY < 4 ? "at-least-once" : "at-most-once";
    this.#oracle.reference.pops.lastActiveMs = (run) =>
      this.#world.runs.get(run)?.lastActiveMs ?? Infinity;
    this.#world.selection = options.selection;
    this.#world.evicts = seed % SEQUENCES_EVERY === 1;
    this.#world.hasSlowReads = hasSlowReads(seed);
    this.#world.hasScarceMemory = hasScarceMemory(seed);
    this.#world.areClocksFair = areClocksFair;
    this.#world.time.distanceMs = this.#rules.regionMs;
    this.#world.time.drift = areClocksFair ? FAIR_DRIFT_MAX : DRIFT_MAX;
    this.#world.electionTimeoutMs = electionTimeoutMs;
    this.#world.isInspected = (isFlushing) => sampling.next() < (isFlushing ? 0.02 : 0.0005);
    this.#world.isStateChecked = () => sampling.next() < 0.6;
    this.#world.backups = SimBackups.draw(this.#world, seed, this.#isOnFiles);
    this.#oracle.free.isSampled = () => sampling.next() < 0.25;
    this.#workload = new Workload(
      this.#oracle,
      new Prng(random.nextUint32()),
      40 + random.below(3000),
    );
  }

  async run(): Promise<SimulationResult> {
    const { ticks } = this.#options;
    this.#drain = await loadDrain();
    this.#startCluster();
    await this.#runUntil(() => this.#scheduler.nowMs >= ticks, ticks);
    if (this.#options.selection !== undefined) await this.#completeSelection();
    if (this.#invariantsHold) await this.#recover();
    if (this.#oracle.violation === undefined && this.#oracle.hasLost) await this.#recoverFromLoss();
    else if (this.#invariantsHold) await this.#endWithLoss();
    // Nobody pushes any more for the clients that are blocked.
    if (this.#oracle.violation === undefined) {
      await this.#awaitAnswers(({ isLive, blocked }) => isLive && blocked === undefined);
    }
    return this.#result();
  }

  /** Most faults need a running cluster, and some a rare moment. They get more time for that. */
  async #completeSelection(): Promise<void> {
    const isFounded = () => this.#oracle.commit > 0;
    if (!isFounded()) await this.#runUntil(isFounded, CONVERGE_MS);
    const isComplete = () => this.#nemesis!.hasInjectedSelection;
    if (!isComplete()) await this.#within(SELECTION_MS, isComplete);
  }

  /** Whether all invariants hold, and still apply: they do not once writes may have been lost. */
  get #invariantsHold(): boolean {
    return this.#oracle.violation === undefined && !this.#oracle.hasLost;
  }

  /** A leader is missing entries that may be committed. Crashes and partitions continue briefly. */
  async #recoverFromLoss(): Promise<void> {
    this.#expectsLoss = true;
    this.#world.count("a majority forgot");
    await this.#within(AFTER_LOSS_MS, () => false);
    this.#nemesis?.heal();
    for (const client of this.#clients) client.stop();
    this.#world.memoryShare = 0;
    await this.#expectRecovery(() => recoverFromLoss(this.#lossOptions()));
  }

  async #endWithLoss(): Promise<void> {
    this.#expectsLoss = true;
    this.#world.memoryShare = 0;
    const options = this.#lossOptions();
    const ending = ENDINGS[this.#options.seed % ENDINGS.length];
    if (await ending?.(options)) await recoverFromLoss(options);
  }

  #lossOptions(): LossOptions {
    const addClients = () => {
      const first = this.#clients.length;
      for (let left = CLIENTS_AT_LOSS; left > 0; left--) this.#addClient([0]);
      return () => this.#clients.slice(first).forEach((client) => client.stop());
    };
    return { ...this.#acceptanceOptions(), addClients };
  }

  close(): void {
    for (const node of this.#world.nodes) {
      node.process?.die(/* isSilent */ true);
      node.machine.wipe();
    }
  }

  /** Starts the founders, the faults and the clients. */
  #startCluster(): void {
    const random = this.#random;
    const count = this.#options.nodes ?? random.pick(FOUNDERS);
    const isFounding = random.next() < FOUNDING_SHARE;
    const all = Array.from({ length: count }, (_, i) => `n${i + 1}:${PEER_PORT}`);
    // A single founder gets no join settings, or it would found another cluster when its disk is
    // lost.
    const join = chooseJoinAddresses(all, this.#options, this.#world);
    const [addresses, expected] = count === 1 ? [[], 0] : [join, count];
    for (let i = 0; i < count; i++) this.#addNode(isFounding ? addresses : [], expected);
    if (!isFounding) this.#world.founders = this.#world.nodes.slice();
    for (const node of this.#world.nodes) {
      // A node's first writes come only once, at the beginning.
      if (isFounding && random.next() < 0.4) node.machine.rules.crashIn = 1 + random.below(60);
      node.start();
    }
    const beginFaults = () =>
      this.#nemesis = new Nemesis({
        world: this.#world,
        random: new Prng(random.nextUint32()),
        workload: this.#workload,
        addNode: (isReplica) => this.#addJoiner(isReplica),
      });
    // Amid dense faults, few clusters would get as far as their first tenant.
    if (this.#hasTenants) this.#scheduler.after(this.#options.ticks * CALM_SHARE, beginFaults);
    else beginFaults();
    this.#runObservers(new Prng(random.nextUint32()));
    this.#startClients();
  }

  #startClients(): void {
    const random = this.#random;
    // Every fourth client uses database 1, which is flushed now and then.
    const clients = 2 + random.below(5);
    for (let i = 0; i < clients; i++) this.#addClient([i % 4 === 3 ? 1 : 0]);
    if (this.#hasTenants) {
      this.#administerTenants(new Prng(random.nextUint32()));
      for (let left = 4; left > 0; left--) {
        this.#addClient(FREE_DBS, FREE_DEPTH / 4, /* isOfTenants */ true);
      }
    }
    if (random.next() >= FREE_SHARE && !this.#world.evicts) return;
    // While one client is blocked, the others continue.
    for (let left = 1 + random.below(3); left > 0; left--) this.#addClient(FREE_DBS, FREE_DEPTH);
  }

  /** Clients publish, and return with positions, for as long as there are faults. */
  #runObservers(random: Prng): void {
    const { nodes, positions, subscribers } = this.#world;
    if (this.#scheduler.nowMs >= this.#options.ticks) return;
    if (this.#options.seed % PUBLISHING_EVERY === 0) subscribers.step(random);
    if (random.next() < VISITS_SHARE) positions.visit(random.pick(nodes), random);
    this.#scheduler.after(1 + random.below(OBSERVE_MS_MAX), () => this.#runObservers(random));
  }

  /** Adds, changes and removes tenants through the leader, for as long as there are faults. */
  #administerTenants(random: Prng): void {
    const { nowMs } = this.#scheduler;
    if (nowMs >= this.#options.ticks) return;
    const leader = this.#world.leader;
    if (leader !== undefined && nowMs >= this.#world.quietUntilMs) {
      SimClient.sendOnce(this.#world, this.#workload, leader, this.#workload.administration());
    }
    const hasSeveral = (leader?.storage?.metadata.tenants.size ?? 0) > 1;
    const delayMs = 10 + random.below(hasSeveral ? 500 : 20);
    this.#scheduler.after(delayMs, () => this.#administerTenants(random));
  }

  #addJoiner(replica = false): SimNode {
    const addresses = this.#world.nodes.map(({ address }) => address);
    return this.#addNode(addresses, /* bootstrapExpect */ 0, replica);
  }

  #addNode(join: readonly string[], bootstrapExpect: number, replica = false): SimNode {
    const random = this.#random;
    const node = new SimNode({
      number: this.#world.nodes.length + 1,
      seed: random.nextUint32(),
      world: this.#world,
      realDriver: this.#options.real,
      isOnFiles: this.#isOnFiles,
      rules: this.#rules,
      join,
      bootstrapExpect,
      replica,
    });

    const { drift } = this.#world.time;
    node.clockRules.rate = 1 + (random.next() * 2 - 1) * drift;
    node.clockRules.wallOffsetMs = (random.next() * 2 - 1) * 500;
    if (this.#isMixed) this.#upgradeLater(node);
    return node;
  }

  /** The machine begins with the previous release, and is upgraded some time later. */
  #upgradeLater(node: SimNode): void {
    const scheduler = this.#scheduler;
    node.upgradedAtMs = this.#upgrades.next() * this.#options.ticks * 0.8;
    const upgrade = (isFirst: boolean) => {
      if (node.newestVersion === STATE_VERSION_NEWEST) return;
      if (isFirst && node.group !== undefined) node.process!.enter(() => node.stop());
      else node.crash(/* isPowerLost */ false, "to be upgraded");
      scheduler.after(UPGRADE_MS, () => upgrade(/* isFirst */ false));
    };
    scheduler.after(node.upgradedAtMs - scheduler.nowMs, () => upgrade(/* isFirst */ true));
  }

  /** `dbs`: each of the client's connections uses one of these. */
  #addClient(dbs: readonly number[], depthMin = 1, usesTenants = false): void {
    const random = new Prng(this.#random.nextUint32());
    const consistencies: ClientRules["consistencies"] = this.#world.areClocksFair
      ? ["linearizable", "lease", "lease", "stale"]
      : ["linearizable", "linearizable", "stale"];
    this.#clients.push(
      new SimClient(this.#world, this.#workload, random, {
        thinkMsMax: 20 + random.below(150),
        pipelineDepthMax: random.next() < 0.6 ? depthMin : depthMin + random.below(6),
        consistencies,
        dbs,
        usesTenants,
      }),
    );
  }

  /** Lets time pass until a condition or a violation; false if `limitMs` comes first. */
  async #runUntil(isReached: () => boolean, limitMs: number): Promise<boolean> {
    const scheduler = this.#scheduler;
    const drainNow = this.#drain;
    while (this.#expectsLoss ? this.#oracle.violation === undefined : this.#invariantsHold) {
      if (scheduler.nextMs > limitMs) {
        scheduler.nowMs = Math.max(scheduler.nowMs, limitMs);
        return isReached();
      }
      scheduler.take()!();
      this.#operator.step();
      if (drainNow !== undefined) drainNow();
      else await drainLater();
      this.#world.check();
      if (isReached()) return true;
    }
    return false;
  }

  #within(ms: number, isReached: () => boolean): Promise<boolean> {
    return this.#runUntil(isReached, this.#scheduler.nowMs + ms);
  }

  /**
   * Runs the checks that a cluster returns from the random faults. If it is stuck, the run is void
   * unless the true state allows a recovery. That is judged last, because a damaged node may give
   * up its log long after the faults have healed.
   */
  async #expectRecovery<T>(check: () => Promise<T>): Promise<T> {
    const result = await check();
    const { violation, commit } = this.#oracle;
    const isStuck = violation?.invariant.startsWith(LIVENESS) === true;
    if (violation !== undefined && !isStuck) return result;
    const fault = findActiveFault(this.#world);
    if (fault !== undefined) this.#oracle.violation = brokenPremise("all faults are healed", fault);
    else if (isStuck && commit > 0 && !canRecover(survivingLogs(this.#world))) {
      this.#oracle.violation = brokenPremise("a majority keeps its data", this.#describeNodes());
    }
    return result;
  }

  /** Heals all faults: then there must be progress. */
  async #recover(): Promise<void> {
    this.#nemesis!.heal();
    for (const client of this.#clients) client.stop();
    const options = await this.#expectRecovery(() => this.#awaitHealth());
    if (options === undefined || !this.#invariantsHold) return;
    await this.#serveAll();
    if (this.#invariantsHold) await new Acceptance(options).run();
    if (this.#invariantsHold && await this.#checkExpiry()) await this.#checkIdle(options);
    const leader = this.#world.leader;
    if (!this.#invariantsHold || leader === undefined) return;
    if (this.#options.seed % SEQUENCES_EVERY === 0) await new Sequences(options, leader).run();
  }

  /**
   * Waits for a leader, equal data and the end of all repairs. Returns the options for the further
   * checks, or undefined after a violation.
   */
  async #awaitHealth(): Promise<AcceptanceOptions | undefined> {
    const { nowMs } = this.#scheduler;
    // A cluster that is not founded yet needs time for its requests, which may wait for long.
    const foundedByMs = nowMs + (this.#oracle.commit === 0 ? CONVERGE_MS : 0);
    // A randomized election timeout is up to twice the base timeout.
    const leaderByMs = foundedByMs + LEADER_TIMEOUTS * 2 * this.#world.baseTimeoutMs;
    const hasLeader = await this.#runUntil(() => this.#world.leader !== undefined, leaderByMs);
    if (!hasLeader) {
      return void this.#reportStuck("a leader within 20 election timeouts", "there is none");
    }
    if (!await this.#within(CONVERGE_MS, () => this.#isConverged())) {
      return void this.#reportStuck("all nodes converge", this.#describeNodes());
    }
    const options = this.#acceptanceOptions();
    const missing = () => this.#world.subscribers.describeMissing((node) => this.#isMember(node));
    if (missing() !== undefined && !await options.within(CONVERGE_MS, () => !missing())) {
      return void this.#oracle.violate("no message is lost silently", missing() ?? "");
    }
    return await verifyUntilSound(options) ? options : undefined;
  }

  /** Expired keys must be deleted, even if nobody reads or writes; false if they are not. */
  async #checkExpiry(): Promise<boolean> {
    for (let left = 2; left > 0; left--) {
      const scheduler = this.#scheduler;
      const limitMs = scheduler.nowMs + CONVERGE_MS;
      let dueMs = Infinity;
      const onKeySet = () => dueMs = scheduler.nowMs + 2 * TTL_MS;
      const leader = this.#world.leader;
      if (leader !== undefined) {
        SimClient.probe(this.#world, this.#workload, leader, onKeySet, TTL_MS);
      }
      if (!await this.#runUntil(() => dueMs < Infinity, limitMs)) break;
      if (await this.#runUntil(() => scheduler.nowMs > dueMs && this.#isExpiryDone, limitMs)) {
        this.#oracle.metadata.expiries.checkAllReported();
        continue;
      }
      this.#reportStuck("what has expired is deleted", this.#describeNodes());
    }
    return this.#invariantsHold;
  }

  /** All nodes must finish their background work, and their data must match the reference. */
  async #checkIdle(options: AcceptanceOptions): Promise<void> {
    const members = () => this.#world.nodes.filter((node) => this.#isMember(node));
    const isIdle = () => members().every((node) => unfinishedWork(node) === undefined);
    // The log is not purged while the backup lacks its entries.
    const settleMs = SETTLE_MS + (this.#world.backups?.heal() ?? 0);
    const limitMs = this.#scheduler.nowMs + settleMs;
    while (this.#invariantsHold && !isIdle() && this.#scheduler.nowMs < limitMs) {
      await this.#within(IDLE_CHECK_INTERVAL_MS, () => false);
    }
    const isReached = isIdle();
    this.#checkPurged(members());
    this.#world.isStateChecked = () => true;
    for (const node of members()) {
      const problem = unfinishedWork(node);
      if (!isReached && problem !== undefined) {
        this.#reportStuck("nodes become idle", `${node.name}: ${problem}`);
      }
      this.#world.checkState(node, "at the end");
      node.process?.enter(() => this.#checkReload(node));
    }
    await this.#world.backups?.verify(this.#options.real, options);
  }

  /** A node that needs the space must be able to delete all that was purged. */
  #checkPurged(members: readonly SimNode[]): void {
    for (const node of members) {
      const rows = reclaimAndCountPurgedRows(node);
      if (rows === 0) continue;
      return this.#reportStuck("what is purged is deleted", `${node.name} has ${rows} rows of it`);
    }
  }

  /** Clears a node's memory: everything must be on its disk, and is read from there. */
  #checkReload(node: SimNode): void {
    const { ops } = node.storage!;
    // The first reload leaves large collections to SQL. After the second, they are not in memory.
    ops.reload();
    ops.reload();
    const { heldBytes } = ops.memory;
    if (heldBytes !== 0) {
      this.#oracle.violate(
        "memory is counted",
        `${node.name} holds ${heldBytes} bytes without data`,
      );
    }
    this.#world.checkState(node, "read again at the end");
  }

  #acceptanceOptions(): AcceptanceOptions {
    return {
      world: this.#world,
      workload: this.#workload,
      random: new Prng(this.#random.nextUint32()),
      requestTimeoutMs: this.#rules.requestTimeoutMs,
      addNode: () => this.#addJoiner(),
      within: (ms, isReached) => this.#within(ms, isReached),
      pass: (ms) => this.#within(ms, () => false),
      isConverged: () => this.#isConverged(),
      reportStuck: (invariant, detail) => {
        this.#reportStuck(invariant, detail);
        return false;
      },
    };
  }

  /** Each member must accept a write, and answer it. */
  async #serveAll(): Promise<void> {
    if (!await this.#serveWaiters()) return;
    await this.#within(1, () => false);
    if (!await this.#answerAll()) return;
    const limitMs = this.#scheduler.nowMs + CONVERGE_MS;
    const pendingNodes = new Set(this.#world.nodes.filter((node) => this.#isMember(node)));
    for (const node of pendingNodes) {
      const probe = () => {
        // The node may be removed at the last moment.
        if (!this.#isMember(node)) pendingNodes.delete(node);
        if (!pendingNodes.has(node)) return;
        SimClient.probe(this.#world, this.#workload, node, () => pendingNodes.delete(node));
        this.#scheduler.after(200 + 6 * this.#rules.regionMs, probe);
      };
      probe();
    }
    if (!await this.#runUntil(() => pendingNodes.size === 0, limitMs)) {
      this.#reportStuck("writes are served", [...pendingNodes].map(({ name }) => name).join());
    }
    if (await this.#runUntil(() => this.#isConverged(), limitMs)) return;
    this.#reportStuck("all nodes converge", this.#describeNodes());
  }

  /** Waits until all requests are answered; false if one is not. */
  async #answerAll(): Promise<boolean> {
    return this.#invariantsHold && await this.#awaitAnswers((session) => this.#isOpen(session));
  }

  #awaitAnswers(isOwed: (session: OpenSession) => boolean): Promise<boolean> {
    const within = (ms: number, isReached: () => boolean) => this.#within(ms, isReached);
    return awaitAnswers({ world: this.#world, within }, isOwed);
  }

  /** No client that is gone may stay blocked, and all others must be served; else false. */
  async #serveWaiters(): Promise<boolean> {
    const { reference } = this.#oracle;
    const limitMs = this.#scheduler.nowMs + CONVERGE_MS;
    const isConnected = ({ node, incarnation, name }: Waiter) =>
      this.#world.nodes.some((each) =>
        each.id === node && this.#isMember(each) &&
        each.storage?.log.identity?.incarnation === incarnation
      ) && [...this.#world.unanswered].some((each) => each.isLive && each.waitName === name);
    if (!await this.#runUntil(() => reference.waiting.every(isConnected), limitMs)) {
      this.#reportStuck("no disconnected client stays blocked", JSON.stringify(reference.waiting));
      return false;
    }
    const mayBeServed = (client: SimClient) =>
      client.blockedAt !== undefined && !this.#isOutOfReach(client);
    const isServed = () =>
      reference.waiting.length === 0 && this.#world.unloggedWaits === 0 &&
      !this.#clients.some(mayBeServed);
    const push = () => {
      // More blocked commands may follow on the same connection.
      if (isServed() && !this.#hasOpenSession) return;
      const leader = this.#world.leader;
      // Push only for a blocked client. A slow cluster would never catch up with constant pushes.
      if (leader !== undefined && !isServed()) {
        SimClient.sendOnce(this.#world, this.#workload, leader, this.#workload.waitOrPush("push"));
      }
      this.#scheduler.after(100 + 6 * this.#rules.regionMs, push);
    };
    push();
    if (await this.#runUntil(isServed, limitMs)) return true;
    this.#reportStuck("blocked clients are served", JSON.stringify(reference.waiting));
    return false;
  }

  /** Whether a connection waits for an answer that may still come. */
  #isOpen({ isLive, node, blocked }: OpenSession): boolean {
    return isLive && (blocked === undefined || this.#isMember(node));
  }

  /** Stops at the first, because it is asked after each event, and there may be thousands. */
  get #hasOpenSession(): boolean {
    for (const session of this.#world.unanswered) if (this.#isOpen(session)) return true;
    return false;
  }

  /** Whether the client is blocked on a node that is no longer a member: no data comes there. */
  #isOutOfReach({ blockedAt }: SimClient): boolean {
    return blockedAt !== undefined && !this.#isMember(blockedAt);
  }

  #reportStuck(invariant: string, detail: string): void {
    this.#oracle.violate(`${LIVENESS}${invariant}`, detail);
  }

  /** Whether no expired key is left, and no remembered reply whose time is over. */
  get #isExpiryDone(): boolean {
    const { storage, group } = this.#world.leader ?? {};
    if (storage === undefined || group === undefined) return false;
    const nowMs = group.time.nowMs();
    return storage.ops.nextExpiryMs() > nowMs && nextMetadataExpiryMs(storage.metadata) > nowMs;
  }

  #isMember(node: SimNode): boolean {
    return this.#oracle.configuration?.addresses[node.id] !== undefined && node.id !== 0;
  }

  #isConverged(): boolean {
    const { commit, configuration } = this.#oracle;
    if (configuration === undefined || configuration.votersOutgoing.length > 0) return false;
    return this.#world.nodes.filter((each) => this.#isMember(each)).every(({ group, process }) =>
      group?.raft.status().applied === commit && process?.isBehind === false &&
      group.ops.applied.version === STATE_VERSION_NEWEST
    );
  }

  #describeNodes(): string {
    const nodes = this.#world.nodes.map((node) => {
      const status = node.group?.raft.status();
      const where = status === undefined
        ? "does not run"
        : `${status.role} ${status.term}, ${status.applied} of ${status.commit}`;
      return `${node.name}/${node.id}: ${where}`;
    });
    const { voters = [], learners = [] } = this.#oracle.configuration ?? {};
    return `commit ${this.#oracle.commit}, voters ${voters}, learners ${learners}; ` +
      nodes.join("; ");
  }

  #result(): SimulationResult {
    const { trace, coverage } = this.#world;
    return {
      seed: this.#options.seed,
      violation: this.#oracle.violation,
      ticks: Math.floor(this.#scheduler.nowMs),
      hash: trace.hash,
      trace,
      counts: {
        ...this.#workload.counts,
        ...this.#oracle.counts,
        popsHeld: this.#oracle.reference.pops.counts.held,
        popsPutBack: this.#oracle.reference.pops.counts.putBack,
        commits: this.#oracle.commit,
        frames: this.#world.network.frames,
      },
      coverage,
      kinds: this.#world.kinds,
    };
  }
}
