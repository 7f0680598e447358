import type { AcceptanceOptions } from "./acceptance.ts";
import { SLOW_NODE_MS } from "../base/failure_detectors.ts";
import { ThinLinks } from "./nodes/thin_links.ts";
import type { SimNode } from "./nodes/node.ts";

/** After this time, voters have measured their delays, and a leader has shortened its lease. */
const MEASURING_MS = 3000;
/** Two ticks and the delivery of a closed connection. */
const NOTICED_MS = 30;
/** An election on slow disks may take this long, and this many terms: a split vote or two. */
const ELECTION_MS = 90_000;
const TERMS_MAX = 4;
/** The start of a node takes no longer than this many of the slowest disk operations. */
const RESTART_OPERATIONS_MAX = 100;
/** How long starved nodes have to adapt, and how long they are watched then. */
const ADAPTED_MS = 10_000;
const STARVED_MS = 15_000;
/** The rate of a thin link, and the longest burst or command, in election timeouts. */
const THIN_BYTES_PER_MS = 100;
const BUSY_TIMEOUTS = 8;

/** Tests elections on fast, slow and starved machines. A failed step returns false. */
export class Elections {
  readonly #options: AcceptanceOptions;
  readonly #voters: readonly SimNode[];

  /** `voters`: all voters, at least three, which run and reach one another. */
  constructor(options: AcceptanceOptions, voters: readonly SimNode[]) {
    this.#options = options;
    this.#voters = voters;
  }

  /** When the leader is killed, a voter starts an election as soon as the lease has ended. */
  async failOverFast(): Promise<boolean> {
    const { world, within, reportStuck } = this.#options;
    if (!world.areClocksFair || world.time.distanceMs > 0) return true;
    const leader = this.#leader;
    const term = this.#term;
    await this.#options.pass(MEASURING_MS);
    if (leader === undefined || leader !== this.#leader || term !== this.#term) return true;
    const others = this.#voters.filter((node) => node !== leader);
    if (others.some(({ process }) => process?.isBehind)) return true;
    leader.crash(/* isPowerLost */ false, "to be replaced soon");
    world.count("fast failover");
    const hasCandidate = () => others.some(({ group }) => group?.role !== "follower");
    // A short lease ends after 0.55 election timeouts (node_rules.ts).
    if (await within(0.6 * world.electionTimeoutMs + NOTICED_MS, hasCandidate)) return true;
    return reportStuck("a closed connection to the leader starts an election", leader.name);
  }

  /**
   * Each write takes several election timeouts, and the leader loses power. Another one is elected,
   * and the former leader restarts on its slow disk.
   */
  async electOnSlowDisks(): Promise<boolean> {
    const { world, random, within, reportStuck } = this.#options;
    const leader = this.#leader;
    if (leader === undefined || this.#voters.some(({ machine }) => machine.isReal)) return true;
    const slowMsMax = world.electionTimeoutMs * (2 + 3 * random.next());
    world.note(`all disks take up to ${slowMsMax.toFixed(0)} ms`);
    world.count("election on slow disks");
    const termBefore = this.#term;
    for (const { machine } of this.#voters) machine.rules.slowMsMax = slowMsMax;
    leader.crash(/* isPowerLost */ true, "to be replaced on slow disks");
    const hasLeader = () => this.#leader?.group?.ops.applied.term === this.#term;
    const isElected = await within(ELECTION_MS, hasLeader);
    for (const { machine } of this.#voters) machine.rules.slowMsMax = 0;
    if (!isElected || this.#term - termBefore > TERMS_MAX) {
      return reportStuck("a leader is elected on slow disks", `${this.#term - termBefore} terms`);
    }
    const isBack = () => leader.server !== undefined && leader.process?.isBehind === false;
    if (await within(RESTART_OPERATIONS_MAX * slowMsMax, isBack)) return true;
    return reportStuck("a node restarts on a slow disk", leader.name);
  }

  /** All processes pause repeatedly for more than an election timeout: the leader stays. */
  async keepLeaderWhileStarved(): Promise<boolean> {
    const { world: { scheduler, electionTimeoutMs }, world, random, reportStuck } = this.#options;
    world.note("all processors are overloaded");
    world.count("starved processors");
    const endMs = scheduler.nowMs + ADAPTED_MS + STARVED_MS;
    const starve = (node: SimNode) => {
      const forMs = electionTimeoutMs * (1 + 1.5 * random.next());
      if (scheduler.nowMs + forMs > endMs) return;
      node.process?.block(scheduler.nowMs + forMs);
      scheduler.after(forMs + electionTimeoutMs * (0.5 + random.next()), () => starve(node));
    };
    for (const node of this.#voters) starve(node);
    await this.#options.pass(ADAPTED_MS);
    const termBefore = this.#term;
    const hadLeader = this.#leader?.group?.leadership.term === termBefore;
    await this.#options.pass(STARVED_MS);
    if (this.#term - termBefore <= (hadLeader ? 0 : TERMS_MAX)) return true;
    return reportStuck("a starved cluster keeps its leader", `${this.#term - termBefore} terms`);
  }

  /** Links are full and commands are long, for many election timeouts: no election follows. */
  async keepLeaderWhileBusy(): Promise<boolean> {
    const { world: { network, electionTimeoutMs }, world, random, reportStuck } = this.#options;
    await this.#options.pass(MEASURING_MS);
    if (this.#leader === undefined) return true;
    world.count("busy links and processors");
    const termBefore = this.#term;
    network.thinLinks = new ThinLinks(THIN_BYTES_PER_MS, random.next() * electionTimeoutMs / 8);
    for (const { process, core, storage, rules } of this.#voters) {
      const forMs = BUSY_TIMEOUTS * electionTimeoutMs * (0.5 + random.next() / 2);
      // Nodes ignore a message of this name.
      process?.enter(() =>
        core!.cluster.router.broadcast(["burst", "x".repeat(forMs * THIN_BYTES_PER_MS)])
      );
      await this.#options.pass(forMs + electionTimeoutMs);
      // A longer command at the leader alone would rightly cause an election.
      const commandMs = Math.min(forMs, 0.8 * SLOW_NODE_MS);
      process?.enter(() => {
        process.workMs = 1;
        for (let ms = 0; ms < commandMs; ms++) {
          storage!.ops.work.step(rules.workLimits.stepsPerCheck);
        }
        process.workMs = 0;
      });
      await this.#options.pass(forMs + electionTimeoutMs);
    }
    network.thinLinks = undefined;
    if (this.#term === termBefore) return true;
    return reportStuck("a busy cluster keeps its leader", `${this.#term - termBefore} terms`);
  }

  get #leader(): SimNode | undefined {
    return this.#voters.find(({ group }) => group?.leadership.isLeader);
  }

  get #term(): number {
    return Math.max(...this.#voters.map(({ group }) => group?.leadership.term ?? 0));
  }
}
