import type { Prng } from "../base/prng.ts";
import type { ClusterAnswer, ClusterRequest } from "../commands/server/cluster_view.ts";
import { isReplica } from "../raft/membership.ts";
import { Elections } from "./elections.ts";
import { fillDisks } from "./full_disks.ts";
import { SimClient } from "./clients/client.ts";
import type { SimNode } from "./nodes/node.ts";
import type { Workload } from "./clients/workload.ts";
import { outvoteLostWrite } from "./verification.ts";
import type { World } from "./world.ts";
import { type AbsenceKind, ABSENCES, failOverFromNode } from "./absences.ts";
import { failAmidJobs } from "./workers.ts";
import { failBehindProxy } from "./proxy_faults.ts";

/** What the checks at the end of a run need of the simulation. */
export interface AcceptanceOptions {
  readonly world: World;
  readonly workload: Workload;
  readonly random: Prng;
  readonly requestTimeoutMs: number;
  readonly addNode: () => SimNode;
  /** Lets time pass until a condition holds. Returns false if it does not hold within `ms`. */
  readonly within: (ms: number, isReached: () => boolean) => Promise<boolean>;
  /** Lets this much time pass. */
  readonly pass: (ms: number) => Promise<unknown>;
  /** Whether all members run the newest version, and have applied all committed entries. */
  readonly isConverged: () => boolean;
  /** Reports a violation of liveness. Returns false, the result of a failed step. */
  readonly reportStuck: (invariant: string, detail: string) => false;
}

const ELECTION_STEPS = [
  "failOverFast",
  "electOnSlowDisks",
  "keepLeaderWhileStarved",
  "keepLeaderWhileBusy",
] as const;
const LIMIT_MS = 60_000;
/** The entries that the target of a transfer may lack. Each may take a round trip. */
const TRANSFER_LAG_MAX = 20;
/** A change is retried, because it may conflict with another change or a recent election. */
const ATTEMPTS_MAX = 4;
const READS_PER_NODE = 8;
const READS_SPREAD_MS = 40;
/** The maximum message loss while a node joins. Lost messages must be resent until they arrive. */
const LOSE_SHARE_MAX = 0.1;
const DISK_FULL_MS_MAX = 1000;
/**
 * Blocked commands begin within WAITS_MS, and end within WAITS_OVER_MS. Messages about them are
 * delayed by up to SLOW_MS_MAX.
 */
const WAITS_MS = 60;
const WAITS_OVER_MS = 4000;
const SLOW_MS_MAX = 400;
/** After this many election timeouts, messages over slow links have arrived. */
const SLOW_TIMEOUTS = 5;
/** How long a lost machine goes unnoticed by the leader: less than the timeout for silence. */
const UNSEEN_MS = 4000;
/** After this many election timeouts, an election is over. */
const ELECTION_TIMEOUTS = 8;

/**
 * What a cluster without faults must do on request. Each step returns false after a violation, and
 * true if it has passed or does not apply to this cluster.
 */
export class Acceptance {
  readonly #options: AcceptanceOptions;

  constructor(options: AcceptanceOptions) {
    this.#options = options;
  }

  /** Runs the steps, until one fails. */
  async run(): Promise<void> {
    const { world, within, isConverged, reportStuck } = this.#options;
    // First let the messages arrive that are still delayed on slow links.
    const quietMs = world.scheduler.nowMs + SLOW_TIMEOUTS * world.electionTimeoutMs;
    await within(LIMIT_MS, () => world.scheduler.nowMs >= quietMs);
    if (!await this.#awaitStableVoters()) return;
    // No node is lost, so each may be removed.
    world.mayRemove = () => true;
    if (this.#selects("outvoted write", 0.3) && !await this.#loseWrite()) return;
    if (!await this.#handOver()) return;
    if (!await this.#handOverAmidWrites()) return;
    if (this.#selects("waiting clients", 0.5)) {
      if (!await this.#failAmidJobs() || !await this.#stayBlocked()) return;
    }
    if (this.#selects("lost leader", 0.5) && !await this.#loseLeader()) return;
    for (const kind of ABSENCES) {
      if (this.#selects(kind, 0.15) && !await this.#failOverFromVoter(kind)) return;
    }
    if (this.#selects("proxy", 0.3) && !await this.#failBehindProxy()) return;
    if (this.#selects("replaced node", 0.25) && !await this.#replaceNode()) return;
    if (this.#selects("full disks", 0.25) && !await this.#fillDisks()) return;
    if (this.#selects("new member", 0.5) && !await this.#addVoter()) return;
    if (this.#selects("removal without a majority", 0.5) && !await this.#removeWithoutMajority()) {
      return;
    }
    if (this.#selects("removed member", 0.5) && !await this.#removeVoter()) return;
    const election = ELECTION_STEPS.find((step) => this.#selects(step, 0.1));
    if (election !== undefined && !await this.#testElection(election)) return;
    if (await within(LIMIT_MS, isConverged)) return;
    reportStuck("all nodes converge", "they do not again");
  }

  /** Whether to run a step. `share` is the share of the seeds that run it. */
  #selects(step: string, share: number): boolean {
    const { world, random } = this.#options;
    const kind = `acceptance: ${step}`;
    const isTaken = world.selects(kind) ?? random.next() < share;
    if (isTaken) world.count(kind);
    return isTaken;
  }

  async #loseWrite(): Promise<boolean> {
    await this.#converge();
    const node = this.#anyVoter();
    if (node === undefined || node.isDamaged || this.#voters.length < 3) return true;
    return await outvoteLostWrite(this.#options, node) && await this.#awaitStableVoters();
  }

  async #failOverFromVoter(kind: AbsenceKind): Promise<boolean> {
    await this.#converge();
    const voters = this.#runningVoters;
    if (voters.length < 3) return true;
    const nodes = [...new Set([this.#anyVoter()!, ...voters])];
    return await failOverFromNode(this.#options, kind, nodes) && await this.#awaitStableVoters();
  }

  async #failAmidJobs(): Promise<boolean> {
    // Skip this with eviction, which deletes jobs.
    if (this.#options.world.evicts) return true;
    await this.#converge();
    const voters = this.#runningVoters;
    if (voters.length < 3) return true;
    const nodes = [...new Set([this.#anyVoter()!, ...voters])];
    return await failAmidJobs(this.#options, nodes) && await this.#awaitStableVoters();
  }

  async #failBehindProxy(): Promise<boolean> {
    // Skip this with eviction, because the proxy's clients must know each reply in advance.
    if (this.#options.world.evicts) return true;
    await this.#converge();
    const voters = this.#runningVoters;
    return voters.length === 0 ||
      await failBehindProxy(this.#options, voters) && await this.#awaitStableVoters();
  }

  /** Runs last, because the nodes remember slow disks and processors for a while. */
  async #testElection(step: typeof ELECTION_STEPS[number]): Promise<boolean> {
    if (!await this.#awaitStableVoters()) return false;
    await this.#converge();
    const voters = this.#runningVoters;
    if (voters.length < 3) return true;
    return await new Elections(this.#options, voters)[step]();
  }

  /** Just after a minority has failed, the removal of a voter that is still needed is refused. */
  async #removeWithoutMajority(): Promise<boolean> {
    const { world, random, reportStuck } = this.#options;
    await this.#converge();
    const voters = this.#voters;
    const leader = this.#leader;
    // An even number of voters has one to spare.
    if (leader === undefined || voters.length < 3 || voters.length % 2 === 0) return true;
    // A cluster in which a learner or a joining node becomes a voter meanwhile also has one to
    // spare.
    const { learners, replicas = [] } = world.oracle.configuration!;
    if (learners.some((id) => !replicas.includes(id))) return true;
    const isJoining = world.nodes.some(({ id }) => id === 0);
    if (isJoining) return true;
    const down = voters.filter((id) => id !== leader.id).slice(0, (voters.length - 1) / 2);
    const live = voters.filter((id) => !down.includes(id));
    const id = random.pick(live);
    const askedNode = this.#nodeOf(random.pick(live));
    // The lost nodes' connections stay open, so the leader has not noticed anything.
    world.network.partition(world.nodes.filter(({ lastId }) => down.includes(lastId)), world.nodes);
    const { answer } = await this.#request({ kind: "remove", id }, askedNode);
    const { configuration } = leader.group?.raft.status() ?? {};
    if (answer.ok || configuration?.voters.includes(id) === false) {
      return reportStuck(
        "a change of voters keeps a reachable majority",
        `node ${id} without nodes ${down}`,
      );
    }
    if (down.every((each) => answer.error.includes(`node ${each} (`))) {
      world.count("removal refused");
    }
    world.network.heal();
    return await this.#awaitStableVoters();
  }

  /** The voters; none while they are about to change. */
  get #voters(): readonly number[] {
    const { configuration } = this.#options.world.oracle;
    return configuration?.votersOutgoing.length === 0 ? configuration.voters : [];
  }

  get #runningVoters(): SimNode[] {
    return this.#voters.flatMap((id) => this.#nodeOf(id) ?? []);
  }

  #converge(): Promise<boolean> {
    return this.#options.within(LIMIT_MS, this.#options.isConverged);
  }

  #nodeOf(id: number): SimNode | undefined {
    return this.#options.world.nodes.find((node) => node.id === id && node.group !== undefined);
  }

  #anyVoter(): SimNode | undefined {
    return this.#options.random.pick(this.#runningVoters);
  }

  /** Waits until the voters are settled, and returns one of them. */
  async #awaitAnyVoter(): Promise<SimNode | undefined> {
    await this.#options.within(LIMIT_MS, () => this.#runningVoters.length > 0);
    return this.#anyVoter();
  }

  /** New nodes become voters, removed nodes do not vote any more, and all reach one another. */
  async #awaitStableVoters(): Promise<boolean> {
    const { world, within, reportStuck } = this.#options;
    const areVotersPresent = () =>
      this.#voters.length > 0 && world.oracle.configuration!.learners.every((id) =>
        isReplica(world.oracle.configuration!, id)
      ) &&
      this.#voters.every((id) =>
        this.#nodeOf(id) !== undefined
      );
    // Wait for all connections, because a request may time out before the next attempt to connect.
    const isStable = () => areVotersPresent() && this.#voters.every((id) => this.#reachesAll(id));
    if (await within(LIMIT_MS, isStable)) return true;
    const { voters = [], learners = [] } = world.oracle.configuration ?? {};
    const invariant = areVotersPresent()
      ? "all nodes reach one another"
      : "exactly the present nodes vote";
    return reportStuck(invariant, `voters ${voters}, learners ${learners}`);
  }

  #reachesAll(id: number): boolean {
    const { group, core } = this.#nodeOf(id) ?? {};
    if (group === undefined || core === undefined) return false;
    const { members } = core.cluster.view(group).status();
    return members.every(({ isConnected }) => isConnected);
  }

  /** A voter that is asked to lead becomes the leader, while reads continue. */
  async #handOver(): Promise<boolean> {
    const { random, within, reportStuck } = this.#options;
    const id = random.pick(this.#voters);
    const reads = this.#readFrom(this.#voters);
    const { answer, attempts } = await this.#request({ kind: "transfer", id });
    if (!answer.ok) {
      return reportStuck("leadership is handed over", `to node ${id}: ${answer.error}`);
    }
    const isAnswered = await within(LIMIT_MS, () => reads.open === 0);
    // Refused reads count as a violation only if the first attempt to transfer has succeeded.
    if (isAnswered && (attempts > 1 || reads.refused === "")) return true;
    const what = isAnswered ? reads.refused : `${reads.open} wait`;
    return reportStuck("reads continue during a leadership transfer", what);
  }

  /** A voter that is missing the latest writes becomes the leader once it has caught up. */
  async #handOverAmidWrites(): Promise<boolean> {
    const { within } = this.#options;
    // Wait until no other transfer or election can be in progress.
    const isCalm = () =>
      this.#leader?.group?.raft.status().peers.every(({ state }) => state === "replicate") === true;
    await within(LIMIT_MS, isCalm);
    const leader = this.#leader;
    const others = this.#voters.filter((id) => id !== leader?.id);
    if (leader === undefined || others.length === 0) return true;
    return await this.#transferToLaggingVoter(leader, others, "amid writes");
  }

  async #transferToLaggingVoter(
    leader: SimNode,
    others: readonly number[],
    when: string,
  ): Promise<boolean> {
    const { world, workload, random, reportStuck } = this.#options;
    for (let left = 1 + random.below(4); left > 0; left--) {
      SimClient.sendOnce(world, workload, leader, workload.targeted("write", "linearizable"));
    }
    const id = random.pick(others);
    const { answer } = await this.#request({ kind: "transfer", id }, leader);
    if (answer.ok) return true;
    return reportStuck(`leadership is handed over ${when}`, `to node ${id}: ${answer.error}`);
  }

  /**
   * A leader that has just begun to change the voters hands over. Its successor finishes the
   * change.
   */
  async #handOverAmidChange(): Promise<boolean> {
    const { world, within } = this.#options;
    const outgoing = () => this.#leader?.group?.raft.status().configuration.votersOutgoing ?? [];
    if (!await within(LIMIT_MS, () => outgoing().length > 0)) return true;
    const leader = this.#leader!;
    // Choose a voter that can catch up in time: it is connected, and not far behind.
    const { peers, lastIndex } = leader.group!.raft.status();
    const others = outgoing().filter((id) =>
      peers.some((peer) =>
        peer.id === id && peer.state === "replicate" && lastIndex - peer.match <= TRANSFER_LAG_MAX
      )
    );
    world.network.rules.loseShare = 0;
    if (others.length === 0) return true;
    return await this.#transferToLaggingVoter(leader, others, "amid a change of voters");
  }

  get #leader(): SimNode | undefined {
    return this.#options.world.latestLeader;
  }

  /** Reads on other nodes wait until there is another leader. */
  async #loseLeader(): Promise<boolean> {
    const { world, random, within, requestTimeoutMs, reportStuck } = this.#options;
    const leader = this.#leader;
    const others = this.#voters.filter((id) => id !== leader?.id);
    // Between regions, an election timeout is at least three round trips, of two distances each.
    const electionMs = Math.max(world.baseTimeoutMs, 6 * world.time.distanceMs);
    const outlastsElection = requestTimeoutMs > electionMs * ELECTION_TIMEOUTS;
    if (leader === undefined || others.length < 2 || !outlastsElection) return true;
    const reads = this.#readFrom(others);
    const crashMs = random.next() * READS_SPREAD_MS;
    world.scheduler.after(crashMs, () => leader.crash(/* isPowerLost */ false, "to be replaced"));
    const isAnswered = await within(LIMIT_MS, () => reads.open === 0);
    if (isAnswered && reads.refused === "") return true;
    return reportStuck(
      "reads continue after an election",
      isAnswered ? reads.refused : `${reads.open} wait`,
    );
  }

  /** Sends some reads to each of these nodes, and counts how they end. */
  #readFrom(ids: readonly number[]): { open: number; refused: string } {
    const { world, random } = this.#options;
    const reads = { open: 0, refused: "" };
    for (const id of ids) {
      for (let left = READS_PER_NODE; left > 0; left--) {
        reads.open++;
        world.scheduler.after(random.next() * READS_SPREAD_MS, () => {
          const node = this.#nodeOf(id)!;
          this.#read(node, (text) => {
            reads.open--;
            // An earlier request may have removed the node in the meantime.
            const isMember = world.oracle.configuration!.addresses[id] !== undefined;
            if (isMember && text.startsWith("-")) reads.refused = `${node.name}: ${text}`;
          });
        });
      }
    }
    return reads;
  }

  #read(node: SimNode, done: (text: string) => void): void {
    const { world, workload } = this.#options;
    SimClient.sendOnce(world, workload, node, workload.targeted("read", "linearizable"), done);
  }

  /**
   * A client that is blocked while its node loses its connections stays blocked, at its position in
   * the queue and for the time that it asked for.
   */
  async #stayBlocked(): Promise<boolean> {
    const { world, workload, random, within, reportStuck } = this.#options;
    const { scheduler, network, oracle } = world;
    const node = this.#anyVoter();
    if (node === undefined) return true;
    for (let left = 2 + random.below(6); left > 0; left--) {
      const wait = () => SimClient.sendOnce(world, workload, node, workload.waitOrPush("wait", 0));
      scheduler.after(random.next() * WAITS_MS, wait);
    }
    for (let atMs = WAITS_MS; atMs < WAITS_OVER_MS; atMs += random.next() * WAITS_OVER_MS) {
      scheduler.after(atMs, () => {
        // Some time out while their requests are in progress.
        for (const { name } of world.nodes) {
          if (name !== node.name) network.addLatency(node.name, name, random.next() * SLOW_MS_MAX);
        }
        node.resetConnections();
      });
    }
    const overMs = scheduler.nowMs + WAITS_OVER_MS;
    await within(WAITS_OVER_MS, () => scheduler.nowMs >= overMs);
    network.heal();
    // Messages in progress, and all messages after them, come late.
    await within(SLOW_MS_MAX, () => scheduler.nowMs >= overMs + SLOW_MS_MAX);
    const isOver = () => oracle.reference.waiting.length === 0 && world.unloggedWaits === 0;
    if (await within(LIMIT_MS, isOver)) return true;
    return reportStuck(
      "no client is blocked beyond its timeout",
      JSON.stringify(oracle.reference.waiting),
    );
  }

  /** A machine that lost its data joins again and leads. Its former id is no longer a member. */
  async #replaceNode(): Promise<boolean> {
    const { world, random, within, reportStuck } = this.#options;
    const voters = this.#voters;
    const node = this.#anyVoter();
    if (voters.length < 3 || node === undefined || node === this.#leader) return true;
    if (world.nodes.some(({ isDamaged }) => isDamaged)) return true;
    await this.#converge();
    const leader = this.#leader;
    let isCut = false;
    if (leader !== undefined && leader !== node && random.next() < 0.6) {
      isCut = true;
      // The leader believes that the lost node is still there.
      world.network.partition([leader], [node]);
      world.scheduler.after(UNSEEN_MS, () => {
        isCut = false;
        world.network.heal();
      });
    }
    node.isRetired = true;
    node.crash(/* isPowerLost */ true, "to be wiped");
    // The node must also have caught up, as a transfer does not wait for long.
    const doesVote = () => {
      const status = this.#leader?.group?.raft.status();
      return node.id !== 0 && !voters.includes(node.id) && status !== undefined &&
        status.configuration.voters.includes(node.id) &&
        status.peers.some(({ id, match }) => id === node.id && match === status.lastIndex);
    };
    // The timer must not heal the cuts of a later step.
    if (!await within(LIMIT_MS, () => !isCut && doesVote())) {
      return reportStuck(
        "a node that lost its data becomes a voter again",
        `${node.name} as node ${node.id}`,
      );
    }
    if (random.next() < 0.7) {
      const { answer } = await this.#request({ kind: "transfer", id: node.id }, this.#leader);
      if (!answer.ok) {
        return reportStuck(
          "leadership can be transferred to a new node",
          `node ${node.id}: ${answer.error}`,
        );
      }
    }
    return await this.#awaitStableVoters();
  }

  async #fillDisks(): Promise<boolean> {
    const voters = this.#voters.map((id) => this.#nodeOf(id));
    return voters.includes(undefined) || await fillDisks(this.#options, voters as SimNode[]);
  }

  /** A new node becomes a voter, even if the log is compacted and it needs a snapshot. */
  async #addVoter(): Promise<boolean> {
    const { world, random, addNode, within, reportStuck } = this.#options;
    if (random.next() < 0.7) {
      for (const { group, core, process } of world.nodes) {
        if (group === undefined) continue;
        process!.enter(() => core!.cluster.view(group).snapshot().catch(() => {}));
      }
    }
    const { rules } = world.network;
    if (random.next() < 0.5) rules.loseShare = random.next() * LOSE_SHARE_MAX;
    const node = addNode();
    node.start();
    await within(LIMIT_MS, () => node.id !== 0);
    if (random.next() < 0.4) {
      // Fill the new node's disk, so that it first refuses what it is sent.
      node.machine.rules.fullShare = 1;
      const fullMs = random.next() * DISK_FULL_MS_MAX;
      world.scheduler.after(fullMs, () => node.machine.rules.fullShare = 0);
    }
    if (random.next() < 0.5 && !await this.#handOverAmidChange()) return false;
    const isVoter = await within(LIMIT_MS, () => this.#voters.includes(node.id));
    rules.loseShare = 0;
    if (isVoter) return true;
    return reportStuck("a joining node becomes a voter", `${node.name} as node ${node.id}`);
  }

  /** A removed node is no longer a member, whichever it is, and the others continue. */
  async #removeVoter(): Promise<boolean> {
    const { world, random, within, reportStuck } = this.#options;
    const voters = this.#voters;
    if (voters.length < 2) return true;
    const id = random.pick(voters);
    if (random.next() < 0.5) await this.#blockClientsAt(id);
    const { answer } = await this.#request({ kind: "remove", id });
    // If the answer to an attempt was lost, the next attempt finds the node removed.
    if (!answer.ok && world.oracle.configuration!.addresses[id] !== undefined) {
      return reportStuck("a removed node leaves the cluster", `node ${id}: ${answer.error}`);
    }
    const node = await this.#awaitAnyVoter();
    if (node === undefined) {
      return reportStuck("a removed node leaves the cluster", "the members are not settled");
    }
    const { reference } = world.oracle;
    if (!await within(LIMIT_MS, () => reference.waiting.every((each) => each.node !== id))) {
      return reportStuck("no disconnected client stays blocked", JSON.stringify(reference.waiting));
    }
    let isServed = false;
    const read = () => {
      this.#read(node, (text) => isServed ||= !text.startsWith("-"));
      if (!isServed) world.scheduler.after(200, read);
    };
    read();
    if (await within(LIMIT_MS, () => isServed)) return true;
    return reportStuck("the cluster continues without a removed node", node.name);
  }

  /** Blocks some clients of that node. */
  async #blockClientsAt(id: number): Promise<void> {
    const { world, workload, within } = this.#options;
    const node = this.#nodeOf(id);
    if (node === undefined) return;
    for (let left = 3; left > 0; left--) {
      SimClient.sendOnce(world, workload, node, workload.waitOrPush("wait", 1));
    }
    await within(LIMIT_MS, () => world.oracle.reference.waiting.length + world.unloggedWaits === 3);
  }

  /** Sends a request. Retries it if it fails, unless it is for a specific node. */
  async #request(
    request: ClusterRequest,
    node?: SimNode,
  ): Promise<{ answer: ClusterAnswer; attempts: number }> {
    const { world, within } = this.#options;
    let answer: ClusterAnswer = { ok: false, error: "no answer" };
    for (let attempts = 1;; attempts++) {
      let isAnswered = false;
      const askedNode = node ?? await this.#awaitAnyVoter();
      if (askedNode === undefined) return { answer, attempts };
      world.request(askedNode, request, (received) => {
        answer = received ?? answer;
        isAnswered = true;
      });
      await within(LIMIT_MS, () => isAnswered);
      if (answer.ok || attempts === ATTEMPTS_MAX || node !== undefined) return { answer, attempts };
    }
  }
}
