import type { Prng } from "../../base/prng.ts";
import { Session } from "../../server/clients/session.ts";
import type { Operation, Workload } from "./workload.ts";
import type { SimNode } from "../nodes/node.ts";
import type { World } from "../world.ts";
import { SimSession } from "./session.ts";

export interface ClientRules {
  readonly thinkMsMax: number;
  readonly pipelineDepthMax: number;
  readonly consistencies: readonly Session["consistency"][];
  /** Each connection uses one of these databases. */
  readonly dbs: readonly number[];
  /** Whether each connection belongs to one of the tenants that its node knows. */
  readonly usesTenants: boolean;
}

/** Where `memory` durability is in use, this share of the connections chooses no levels. */
const DEFAULTS_SHARE = 0.3;
/** The share of a client's steps in which it closes its connection, and opens another. */
const RECONNECT_SHARE = 0.01;
/** The share of the transactions that are sent in two parts. */
const SPLIT_SHARE = 0.7;
/** The share of the pops whose client leaves without waiting for the element. */
const LEAVING_SHARE = 0.1;
/** A node notices within this time that a client has closed its connection. */
const NOTICE_MS_MAX = 1000;
/** The share of the connections that cache what they read, unless their reads are stale. */
const TRACKING_SHARE = 0.3;

/** A client: one connection at a time, requests in sequence, or a few at once. */
export class SimClient {
  readonly #world: World;
  readonly #workload: Workload;
  readonly #random: Prng;
  readonly #rules: ClientRules;
  #session: SimSession | undefined;
  /** The remaining requests of a transaction that was sent in two parts. */
  #transactionRest: Operation[] = [];
  #isStopped = false;

  constructor(world: World, workload: Workload, random: Prng, rules: ClientRules) {
    this.#world = world;
    this.#workload = workload;
    this.#random = random;
    this.#rules = rules;
    this.#scheduleStep();
  }

  /** Sends one write to a node. Calls `onSuccess` if it succeeds. */
  static probe(
    world: World,
    workload: Workload,
    node: SimNode,
    onSuccess: () => void,
    lifeMs?: number,
  ): void {
    if (node.server === undefined) return;
    const session = new SimSession(world, workload, node);
    session.onReply = (text) => {
      if (text === "+OK") onSuccess();
    };
    session.process.enter(() => session.send([workload.probe(lifeMs)]));
  }

  /** Sends one request on its own connection, and waits for the reply without a timeout. */
  static sendOnce(
    world: World,
    workload: Workload,
    node: SimNode,
    operation: Operation,
    onReply: (text: string) => void = () => {},
  ): void {
    if (node.server === undefined) return;
    const session = new SimSession(world, workload, node);
    session.onReply = onReply;
    session.consistency = operation.consistency;
    session.db = operation.db;
    session.process.enter(() => session.send([operation]));
  }

  /**
   * Opens a connection on which requests are sent, in a pipeline. With `isTracking`, it caches what
   * it reads.
   */
  static openPipeline(
    world: World,
    workload: Workload,
    node: SimNode,
    consistency: Session["consistency"],
    isTracking = false,
  ): (operation: Operation) => void {
    if (node.server === undefined) return () => {};
    const session = new SimSession(world, workload, node);
    session.consistency = consistency;
    if (isTracking) session.enableTracking();
    return (operation) => session.process.enter(() => session.send([operation]));
  }

  /**
   * Opens a connection to a running node. The returned function sends requests, and returns an
   * array that collects the replies from then on, and "closed" if the connection ends.
   */
  static open(
    world: World,
    workload: Workload,
    node: SimNode,
    db: number,
  ): (operations: readonly Operation[]) => string[] {
    const session = new SimSession(world, workload, node);
    session.db = db;
    return (operations) => {
      const replies: string[] = [];
      session.onReply = (text) => replies.push(text);
      session.onClose = () => replies.push("closed");
      session.process.enter(() => session.send(operations));
      return replies;
    };
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** The node on which the client is blocked; undefined if it is not. */
  get blockedAt(): SimNode | undefined {
    const session = this.#session;
    return session?.isLive && session.blocked !== undefined ? session.node : undefined;
  }

  #scheduleStep(): void {
    this.#world.scheduler.after(1 + this.#random.next() * this.#rules.thinkMsMax, () => {
      if (this.#isStopped) return;
      if (this.#world.scheduler.nowMs >= this.#world.quietUntilMs) this.#step();
      this.#scheduleStep();
    });
  }

  #step(): void {
    const session = this.#currentSession();
    if (session === undefined || session.operations.length >= this.#rules.pipelineDepthMax) return;
    const rest = this.#transactionRest;
    const operations = rest.length > 0 ? rest.splice(0) : this.#drawOperations(session);
    session.process.enter(() => session.send(operations));
    const isPop = /^B?[LR]POP$/.test(operations[0].argv[0]);
    if (isPop && this.#random.next() < LEAVING_SHARE) {
      const lateMs = this.#random.next() * NOTICE_MS_MAX;
      session.process.enter(() => session.abandon(lateMs));
    }
  }

  /** The client's connection, which may be new; undefined if it cannot connect. */
  #currentSession(): SimSession | undefined {
    const session = this.#session;
    if (session?.isLive && this.#random.next() >= RECONNECT_SHARE) return session;
    if (session !== undefined) {
      // The node notices half of the closes immediately. The ID spreads the delays of the others.
      const lateMs = session.id % 2 === 0 ? 0 : session.id % 20 * NOTICE_MS_MAX / 20;
      session.abandon(lateMs);
    }
    this.#transactionRest = [];
    this.#session = this.#connect();
    return this.#session;
  }

  /** Draws as many requests or transactions as fit into the pipeline, or fewer. */
  #drawOperations({ operations: unanswered, db, consistency }: SimSession): Operation[] {
    const length = 1 + this.#random.below(this.#rules.pipelineDepthMax - unanswered.length);
    const operations = Array.from({ length }, () => this.#workload.next(db, consistency)).flat();
    // Send MULTI later, so that watched keys may change before the transaction begins.
    const at = operations.findIndex(({ argv }) => argv[0] === "MULTI");
    if (at > 0 && this.#random.next() < SPLIT_SHARE) this.#transactionRest = operations.splice(at);
    return operations;
  }

  #connect(): SimSession | undefined {
    const node = this.#random.pick(this.#world.nodes);
    if (node.server === undefined) return undefined;
    const { consistencies, dbs, usesTenants } = this.#rules;
    const tenants = [...node.storage!.metadata.tenants.all];
    if (usesTenants && tenants.length === 0) return undefined;
    const hasDefaults = this.#world.memoryShare > 0 && this.#random.next() < DEFAULTS_SHARE;
    const session = new SimSession(this.#world, this.#workload, node, hasDefaults);
    if (hasDefaults) this.#world.count("connections with default levels");
    // The default may be `lease`, which is safe only if clocks run evenly.
    if (!hasDefaults || !this.#world.areClocksFair) {
      session.consistency = this.#random.pick(consistencies);
    }
    session.db = dbs.length === 1 ? dbs[0] : this.#random.pick(dbs);
    if (usesTenants) {
      const { id, name, credentials } = this.#random.pick(tenants);
      session.enter(
        node.core!.tenants!.withLogin({ tenant: id, name, credential: credentials[0] }),
      );
      this.#world.count("connections of tenants");
    }
    if (session.consistency !== "stale" && this.#random.next() < TRACKING_SHARE) {
      session.enableTracking();
    }
    // Half of the stale connections limit the age of their reads, to between 10 and 500 ms.
    const isAgeLimited = session.consistency === "stale" && session.id % 2 === 0;
    if (isAgeLimited) session.consistency = `stale ${10 * (1 + session.id % 50)}ms`;
    return session;
  }
}
