import type { Prng } from "../base/prng.ts";
import type { Session } from "../server/clients/session.ts";
import { SimClient } from "./clients/client.ts";
import type { SimNode } from "./nodes/node.ts";
import type { TargetedKind, Workload } from "./clients/workload.ts";
import { RECOVERY_TIMEOUTS } from "./invariants/node_rules.ts";
import type { World } from "./world.ts";

export interface ScenariosOptions {
  readonly world: World;
  readonly workload: Workload;
  readonly random: Prng;
  /** Runs a step of a scenario later, unless faults are over. */
  readonly later: (delayMs: number, run: () => void) => void;
  readonly crash: (node: SimNode, isPowerLost: boolean) => void;
  readonly snapshot: (node: SimNode) => void;
}

/**
 * Ways in which a leader loses its followers: see `#loseFollowers`. A "deaf" leader receives
 * nothing, and a "mute" one sends nothing. With "usurped" and "forgotten", a rival campaigns.
 */
const FOLLOWER_LOSSES = [
  "alone",
  "deaf",
  "mute",
  "stopped",
  "stopped",
  "suspended",
  "disconnected",
  "disconnected",
  "late answers",
  "hands over",
  "hands over",
  "hands over late",
  "usurped",
  "usurped",
  "forgotten",
  "forgotten",
] as const;

/**
 * Targeted fault scenarios, with clients that probe where a bug would show. A scenario returns
 * false if the cluster is not suited for it. Delays and probabilities are drawn widely, so that
 * seeds differ: their exact values have no meaning.
 */
export class Scenarios {
  readonly #options: ScenariosOptions;
  #isChangingLeaders = false;

  constructor(options: ScenariosOptions) {
    this.#options = options;
  }

  /**
   * A leader is cut off, stopped or handed over. Clients read from it all the time, while others
   * write elsewhere: it must never answer with old data.
   */
  oldLeader(): boolean {
    const { world, random } = this.#options;
    const { electionTimeoutMs, areClocksFair } = world;
    const leader = this.#anyLeader();
    if (leader === undefined || world.nodes.length < 3) return false;
    const way = random.pick(FOLLOWER_LOSSES);
    world.note(`scenario: ${leader.name} leads, then ${way}`);
    const hasRival = way === "usurped" || way === "forgotten";
    const isLong = hasRival ||
      ["late answers", "hands over late", "stopped", "suspended"].includes(way);
    const forMs = electionTimeoutMs * ((isLong ? 4 : 1.5) + random.next() * 2);
    // Pause the writes. A rival would be missing them, and could not win.
    const quietMs = hasRival ? electionTimeoutMs * 3 : 0;
    world.quietUntilMs = world.scheduler.nowMs + quietMs;
    this.#loseFollowers(leader, way, forMs);
    const isLease = areClocksFair && random.next() < 0.7;
    const everyMs = 2 + random.next() * 10;
    // `everyMs` also serves as the random number for this choice.
    const levelWithoutLease = everyMs < 7 ? "stale 20ms" : "linearizable";
    const level = isLease ? "lease" : levelWithoutLease;
    for (let atMs = 0; atMs < forMs; atMs += everyMs) {
      this.#options.later(atMs, () => this.#send(leader, "read", level));
      if (atMs < quietMs) continue;
      this.#options.later(atMs + random.next() * everyMs, () => this.#writeElsewhere(leader));
    }
    return true;
  }

  /**
   * Several leaders follow one another, each for a moment and with few followers. So entries of
   * many terms are on some disks and not on others (figure 8 of the paper).
   */
  shortTerms(): boolean {
    const { world, random } = this.#options;
    if (this.#isChangingLeaders || world.nodes.length < 3) return false;
    this.#isChangingLeaders = true;
    let left = 3 + random.below(8);
    let lastTerm = 0;
    const poll = () => {
      const leader = this.#anyLeader();
      const term = leader?.group?.raft.status().term ?? 0;
      if (leader !== undefined && term !== lastTerm) {
        lastTerm = term;
        left--;
        this.#options.later(random.next() ** 2 * 40, () => this.#deposeLeader(leader));
      }
      if (left === 0) this.#isChangingLeaders = false;
      else this.#options.later(5, poll);
    };
    poll();
    return true;
  }

  /**
   * A leader's entries reach no follower in time, and it is still writing them when the next leader
   * truncates them. No connection is closed in the meantime.
   */
  cutOff(): boolean {
    const leader = this.#anyLeader();
    if (leader === undefined || this.#options.world.nodes.length < 3) return false;
    this.#cutOff(leader);
    return true;
  }

  /**
   * The leader crashes right after a write, and another voter when the first is back. All disks are
   * slow, so only the remaining voters have the write, and only in memory.
   */
  successiveCrashes(): boolean {
    const { world, workload, random, later, crash } = this.#options;
    const { electionTimeoutMs } = world;
    const leader = this.#anyLeader();
    const { voters = [] } = world.oracle.configuration ?? {};
    const others = world.nodes.filter((node) => node !== leader && voters.includes(node.id));
    if (leader === undefined || others.length < 2) return false;
    const victims = [leader, ...others.slice(0, Math.floor(others.length / 2))];
    const strike = () => {
      const victim = victims.shift()!;
      crash(victim, /* isPowerLost */ true);
      victim.machine.rules.stallMs = 0;
      victim.start();
      if (victims.length > 0) later(random.next() * electionTimeoutMs, strike);
    };
    const stall = (ms: number) => {
      for (const { machine } of [leader, ...others]) machine.rules.stallMs = ms;
    };
    stall(4 * electionTimeoutMs);
    later(4 * electionTimeoutMs, () => stall(0));
    SimClient.sendOnce(world, workload, leader, workload.probe(), () => later(0, strike));
    return true;
  }

  /**
   * Nodes crash right after a write was acknowledged, before they have synced it. The other nodes
   * are partitioned, or have slow disks, so that the nodes without the write may elect a leader.
   */
  crashBeforeSync(by: "minority" | "majority"): boolean {
    const byMajority = by === "majority";
    const { world, workload, random, later, crash } = this.#options;
    const { electionTimeoutMs } = world;
    const leader = this.#anyLeader();
    const { voters = [] } = world.oracle.configuration ?? {};
    const nodes = world.nodes.filter(({ id }) => voters.includes(id));
    const minority = Math.floor((nodes.length - 1) / 2);
    const count = byMajority ? nodes.length - (random.next() < 0.7 ? minority : 0) : minority;
    if (leader === undefined || count === 0) return false;
    const isLeaderLast = random.next() < 0.7;
    const victims = nodes.toSorted((a, b) => isLeaderLast ? +(a === leader) - +(b === leader) : 0)
      .slice(0, count);
    const slow = random.next() < 0.5 ? nodes : [];
    for (const { machine } of slow) machine.rules.stallMs = 3 * electionTimeoutMs;
    later(3 * electionTimeoutMs, () => slow.forEach(({ machine }) => machine.rules.stallMs = 0));
    const strike = () => {
      world.note(`scenario: ${victims.map(({ name }) => name)} forget`);
      for (const node of victims) crash(node, random.next() < 0.5);
      const isolated = byMajority ? nodes.filter((node) => !victims.includes(node)) : [leader];
      for (const node of isolated) world.isolate(node);
      // Some survivors return while the majority still waits for them.
      const timeouts = byMajority ? RECOVERY_TIMEOUTS * (0.5 + 4 * random.next()) : 6;
      later(timeouts * electionTimeoutMs, () => world.network.heal());
    };
    SimClient.sendOnce(
      world,
      workload,
      leader,
      workload.probe(),
      () => later(random.next() * 3, strike),
    );
    return true;
  }

  #cutOff(leader: SimNode): void {
    const { world, random, later } = this.#options;
    const { electionTimeoutMs } = world;
    world.note(`scenario: ${leader.name} is to be cut off`);
    for (const { name } of world.nodesExcept(leader)) {
      world.network.addLatency(leader.name, name, 4 * electionTimeoutMs);
    }
    leader.machine.rules.stallMs = 20 * electionTimeoutMs;
    for (let left = 1 + random.below(4); left > 0; left--) {
      later(random.next() * 60, () => this.#send(leader, "write", "linearizable"));
    }
    for (let atMs = electionTimeoutMs; atMs < 4 * electionTimeoutMs; atMs += 40) {
      later(atMs, () => this.#writeElsewhere(leader));
    }
    later(5 * electionTimeoutMs, () => {
      leader.machine.rules.stallMs = 0;
      world.network.heal();
    });
  }

  /**
   * A node is partitioned until the entries that it is missing are compacted, so that it needs a
   * snapshot. If it is the leader, it meanwhile accepts writes that are never committed, and that
   * extend beyond the snapshot.
   */
  leftBehind(): boolean {
    const { world, workload, random } = this.#options;
    const leader = this.#anyLeader();
    if (leader === undefined) return false;
    const awayNode = random.next() < 0.4 ? leader : random.pick(world.nodes);
    world.note(`scenario: ${awayNode.name} is left behind`);
    const cut = () => world.isolate(awayNode);
    if (awayNode !== leader && random.next() < 0.9) {
      // Block clients there on data that other clients take, or that arrive during the partition.
      for (let left = 4; left > 0; left--) this.#popOrPush(awayNode, "wait");
      this.#options.later(60, cut);
      for (let left = 4; left > 0; left--) {
        this.#options.later(100 + random.next() * 200, () => this.#popOrPush(leader, "push"));
      }
    } else cut();
    if (awayNode === leader) {
      // Some writes may still be in progress when the snapshot comes.
      if (random.next() < 0.5) awayNode.machine.rules.stallMs = 3000;
      // The entries are in one row of its log, or in several.
      for (let left = 5 + random.below(20), atMs = 0; left > 0; left--) {
        if (random.next() < 0.4) atMs += random.next() * 10;
        this.#options.later(atMs, () => this.#send(awayNode, "write", "linearizable"));
      }
    }
    const other = random.pick(world.nodes);
    if (other !== awayNode) {
      const send = SimClient.openPipeline(world, workload, other, "linearizable");
      this.#options.later(100, () => {
        send(workload.targeted("write", "linearizable"));
        send(workload.targeted("replicas", "linearizable"));
      });
    }
    const electionMs = awayNode === leader ? world.electionTimeoutMs * 3 : 0;
    const forMs = electionMs + 300 + random.next() * 1200;
    // Other nodes write only a few entries, so that their snapshot ends amid the leader's entries.
    if (awayNode === leader) world.quietUntilMs = world.scheduler.nowMs + forMs + 100;
    const writes = awayNode === leader ? random.below(3) : 4;
    for (let i = 0; i < writes; i++) {
      this.#options.later(forMs * (i + 1) / 5, () => this.#writeElsewhere(awayNode));
    }
    this.#options.later(forMs, () => {
      for (const node of world.nodes) if (node !== awayNode) this.#options.snapshot(node);
    });
    const healMs = forMs + 200 + random.next() * 200;
    this.#options.later(healMs, () => world.network.heal());
    this.#options.later(healMs + 300, () => awayNode.machine.rules.stallMs = 0);
    return true;
  }

  /** A database is emptied repeatedly, while its former data are still being written. */
  repeatedFlushes(): boolean {
    const { world, random } = this.#options;
    const node = random.pick(world.nodes);
    const forMs = 100 + random.next() * 400;
    for (let atMs = 0; atMs < forMs; atMs += 2 + random.next() * 30) {
      const kind = random.next() < 0.4 ? "empty" : "fill";
      this.#options.later(atMs, () => this.#send(node, kind, "linearizable"));
    }
    return true;
  }

  /** A watched key is created and deleted again before the transaction begins. */
  createAndDeleteWatchedKey(): boolean {
    const { world, workload, random, later } = this.#options;
    const { watch, changes, transaction } = workload.watchWithUndoneChange();
    const anyNode = () => random.pick(world.nodes);
    const send = SimClient.openPipeline(world, workload, anyNode(), "linearizable");
    const change = SimClient.openPipeline(world, workload, anyNode(), "linearizable");
    send(watch);
    later(20 + random.next() * 50, () => changes.forEach(change));
    later(100 + random.next() * 100, () => transaction.forEach(send));
    return true;
  }

  /** A request with an idempotency key is repeated continually, until its stored reply expires. */
  repeatIdempotentRequest(): boolean {
    const { world, workload, random, later } = this.#options;
    const operation = workload.expiringIdempotent(30 + random.below(200));
    for (let atMs = 0; atMs < 500; atMs += 3 + random.next() * 20) {
      later(
        atMs,
        () => SimClient.sendOnce(world, workload, random.pick(world.nodes), { ...operation }),
      );
    }
    return true;
  }

  /**
   * Many clients are blocked on one list while nodes are lost, and some elements come. Each must go
   * to the first client that is still there.
   */
  waiters(): boolean {
    const { world, random, later, crash } = this.#options;
    const { nodes } = world;
    const anyNode = () => random.pick(nodes);
    const lost = anyNode();
    if (random.next() < 0.3) this.#fillLeaderPipeline(lost);
    for (let left = 3 + random.below(4); left > 0; left--) {
      const pop = () => this.#popOrPush(random.next() < 0.5 ? anyNode() : lost, "wait");
      later(random.next() * 60, pop);
    }
    later(80 + random.next() * 100, () => {
      if (random.next() < 0.4) return crash(lost, random.next() < 0.5);
      if (random.next() < 0.3) {
        return lost.process?.block(world.scheduler.nowMs + random.next() * 3000);
      }
      // When the node is back, its requests come late: by then, a timeout may have passed.
      const slowMs = random.next() < 0.4 ? random.next() * 400 : 0;
      for (const { name } of world.nodesExcept(lost)) {
        world.network.addLatency(lost.name, name, slowMs);
      }
      // The other end notices a broken connection at once, and a cut only after seconds.
      if (random.next() < 0.7) lost.resetConnections();
      else world.isolate(lost);
      later(random.next() ** 2 * 3000, () => world.network.heal());
    });
    for (let left = 1 + random.below(3); left > 0; left--) {
      later(100 + random.next() * 400, () => this.#popOrPush(anyNode(), "push"));
    }
    return true;
  }

  /** A new leader is read from on one connection, and must answer in order. */
  newLeader(): boolean {
    const { world, workload, random, later } = this.#options;
    const { electionTimeoutMs, areClocksFair } = world;
    const leader = this.#anyLeader();
    const successor = random.pick(world.nodes);
    if (leader === undefined || successor === leader || successor.id === 0) return false;
    const level = areClocksFair ? "lease" : "linearizable";
    const send = SimClient.openPipeline(world, workload, successor, level);
    later(random.next() * 20, () => {
      leader.process?.enter(() => leader.group?.transferLeader(successor.id));
    });
    const everyMs = 0.5 + random.next() * 4;
    for (let atMs = 0; atMs < electionTimeoutMs; atMs += everyMs) {
      later(atMs, () => send(workload.targeted("read", level)));
      if (random.next() < 0.2) later(atMs, () => this.#writeElsewhere(successor));
    }
    return true;
  }

  /** One or two nodes lag behind, while others are asked how many nodes have a write. */
  lagging(leader: SimNode, learner?: SimNode): boolean {
    const { world, workload, random, later } = this.#options;
    const { nodes, network } = world;
    const others = world.nodesExcept(leader);
    if (others.length < 2) return false;
    const lagging = [random.pick(others)];
    if (learner !== undefined) lagging.push(learner);
    for (const { name } of lagging) {
      world.note(`scenario: ${name} lags`);
      for (const other of nodes) if (other.name !== name) network.cut(other.name, name);
    }
    for (const node of nodes) {
      if (lagging.includes(node)) continue;
      for (let left = 3; left > 0; left--) {
        const send = SimClient.openPipeline(world, workload, node, "linearizable");
        later(random.next() * 200, () => {
          send(workload.targeted("write", "linearizable"));
          send(workload.targeted("replicas", "linearizable"));
        });
      }
    }
    later(300 + random.next() * 1000, () => network.heal());
    return true;
  }

  /** Clients of one node cache the same keys, which change: each client must be notified. */
  changeTrackedKeys(): boolean {
    const { world, workload, random, later } = this.#options;
    const { areClocksFair } = world;
    const node = random.pick(world.nodes);
    const level = areClocksFair ? "lease" : "linearizable";
    for (let left = 2 + random.below(2); left > 0; left--) {
      const send = SimClient.openPipeline(world, workload, node, level, /* isTracking */ true);
      for (let atMs = 0; atMs < 500; atMs += 5 + random.next() * 50) {
        later(atMs, () => send(workload.targeted("read", level)));
        if (random.next() < 0.5) later(atMs, () => this.#writeElsewhere(node));
      }
    }
    return true;
  }

  /** A leader is lost while the members change: its successor needs both halves. */
  amidChange(leader: SimNode): void {
    const { world, random, later } = this.#options;
    if (world.nodes.length < 3) return;
    world.note(`scenario: ${leader.name} changes the members`);
    later(random.next() * 15, () => this.#deposeLeader(leader));
    // These nodes count quorums by a configuration that may not be in effect yet.
    for (const node of world.nodes) {
      if (node !== leader) later(random.next() * 60, () => this.#send(node, "replicas", "stale"));
    }
  }

  /** Partitions the leader, so that nothing that it accepts from now on is committed. */
  isolateLeader(leader: SimNode): void {
    const { world, random, later } = this.#options;
    const { electionTimeoutMs } = world;
    world.note(`scenario: ${leader.name} is unheard`);
    world.isolate(leader);
    const forMs = electionTimeoutMs * (2 + random.next() * 3);
    later(forMs, () => world.network.heal());
    if (random.next() < 0.5) return;
    // Pause the leader, so that it learns of its successor and the successor's entries together.
    const { process } = leader;
    const untilMs = world.scheduler.nowMs + forMs + random.next() * 300;
    later(1 + random.next() * 10, () => process?.block(untilMs));
  }

  /** Fills the leader's limit of entries in flight, so that other commands must wait. */
  #fillLeaderPipeline(lost: SimNode): void {
    const { world, random, later } = this.#options;
    const leader = this.#anyLeader();
    if (leader === undefined || leader === lost) return;
    const addedMs = 150 + random.next() * 300;
    for (const { name } of world.nodes) world.network.addLatency(leader.name, name, addedMs);
    for (let atMs = 0; atMs < 50; atMs += 8) {
      later(atMs, () => this.#send(leader, "write", "linearizable"));
    }
  }

  /** A joining node does not hear the answer. It is removed, or asks again. */
  unheardJoiner(node: SimNode, remove: (id: number) => void): void {
    const { world, random, later } = this.#options;
    const { electionTimeoutMs } = world;
    const isRemoved = random.next() < 0.6;
    let left = 1000;
    const poll = () => {
      const leader = this.#anyLeader();
      const configuration = leader?.group?.raft.status().configuration;
      const id = configuration?.learners.find((each) =>
        configuration.addresses[each] === node.address && !node.ids.includes(each)
      );
      if (id === undefined) {
        if (left-- > 0) later(2, poll);
        return;
      }
      world.note(`scenario: ${node.name} does not hear that it has joined`);
      world.isolate(node);
      if (isRemoved) later(random.next() * 100, () => remove(id));
      later(random.next() * 3 * electionTimeoutMs, () => world.network.heal());
    };
    poll();
  }

  #popOrPush(node: SimNode, kind: "wait" | "push"): void {
    const { world, workload } = this.#options;
    SimClient.sendOnce(world, workload, node, workload.waitOrPush(kind));
  }

  #anyLeader(): SimNode | undefined {
    const leaders = this.#options.world.nodes.filter(({ group }) => group?.leadership.isLeader);
    return this.#options.random.pick(leaders);
  }

  #loseFollowers(leader: SimNode, way: (typeof FOLLOWER_LOSSES)[number], forMs: number): void {
    const { world, random, later } = this.#options;
    const { network } = world;
    const others = world.nodesExcept(leader);
    if (way === "stopped" || way === "suspended") {
      // When it resumes, clients make it check its lease before it hears of its successor.
      if (random.next() < 0.7) { for (const other of others) network.cut(other.name, leader.name); }
      if (way === "suspended") leader.process?.suspend(forMs * 0.8);
      else leader.process?.block(world.scheduler.nowMs + forMs * 0.8);
    } else if (way === "hands over") {
      const to = random.pick(others).id;
      // News of its successor comes late, or not at all.
      if (random.next() < 0.3) this.#delayAnswers(leader, 20 + random.next() * 150);
      else {
        later(random.next() * 5, () => {
          for (const other of others) network.cut(other.name, leader.name);
        });
      }
      leader.process?.enter(() => {
        if (to !== 0) leader.group?.transferLeader(to);
      });
    } else if (way === "hands over late") {
      // The successor hears of the transfer after it has been aborted.
      const to = random.pick(others);
      network.addLatency(leader.name, to.name, world.electionTimeoutMs * (1 + random.next()));
      leader.process?.enter(() => {
        if (to.id !== 0) leader.group?.transferLeader(to.id);
      });
    } else if (way === "late answers") {
      const { electionTimeoutMs } = world;
      const steps = 1 + random.below(5);
      // The delay grows step by step: a sudden one would make the leader step down.
      for (let step = 1; step <= steps; step++) {
        const addedMs = step * electionTimeoutMs * 0.45;
        later(addedMs, () => this.#delayAnswers(leader, addedMs));
      }
      later(electionTimeoutMs * (1 + random.next() * 2), () => {
        for (const other of others) network.cut(leader.name, other.name);
      });
    } else if (way === "usurped" || way === "forgotten") {
      this.#campaignAgainst(leader, others, /* areForgetful */ way === "forgotten");
    } else {
      for (const other of others) {
        if (way !== "deaf") network.cut(leader.name, other.name);
        if (way !== "mute") network.cut(other.name, leader.name);
      }
      // To its followers, this looks like its death.
      if (way === "disconnected") leader.resetConnections();
    }
    later(forMs * (0.8 + random.next()), () => network.heal());
  }

  /**
   * A node that does not hear the leader starts elections repeatedly. With `areForgetful`, the
   * other nodes are restarted, so that they forget the leader whose lease they confirmed.
   */
  #campaignAgainst(leader: SimNode, others: readonly SimNode[], areForgetful: boolean): void {
    const { world, random, later, crash } = this.#options;
    const { network, electionTimeoutMs } = world;
    const usurper = random.pick(others);
    // By then, everything that was sent before has arrived.
    later(30 + random.next() * 100, () => network.cut(leader.name, usurper.name));
    if (!areForgetful) return this.#delayAnswers(leader, electionTimeoutMs * random.next() * 0.6);
    later(electionTimeoutMs * (1.2 + random.next()), () => {
      for (const other of others) {
        network.partition([leader], [other]);
        if (other !== usurper) crash(other, /* isPowerLost */ false);
      }
    });
  }

  #delayAnswers(leader: SimNode, addedMs: number): void {
    const { world } = this.#options;
    for (const { name } of world.nodesExcept(leader)) {
      world.network.addLatency(name, leader.name, addedMs);
    }
  }

  #deposeLeader(leader: SimNode): void {
    const { world, random, later } = this.#options;
    if (!leader.isUp) return;
    const chance = random.next();
    if (chance < 0.2) {
      this.#cutOff(leader);
    } else if (chance < 0.5) this.#options.crash(leader, random.next() < 0.5);
    else {
      // Some of the nodes that the leader has reached are cut off too.
      world.network.heal();
      const lost = world.nodes.filter((node) => node === leader || random.next() < 0.3);
      for (const node of lost) world.isolate(node);
      later(random.next() * 600, () => world.network.heal());
    }
    this.#send(leader, "write", "linearizable");
    this.#writeElsewhere(leader);
  }

  #writeElsewhere(leader: SimNode): void {
    const { world, random } = this.#options;
    const node = random.pick(world.nodes);
    if (node !== leader) this.#send(node, "write", "linearizable");
  }

  #send(node: SimNode, kind: TargetedKind, level: Session["consistency"]): void {
    const { world, workload } = this.#options;
    SimClient.sendOnce(world, workload, node, workload.targeted(kind, level, /* mayPoll */ true));
  }
}
