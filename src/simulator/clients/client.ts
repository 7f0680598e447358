import type { Bytes } from "../../base/bytes.ts";
import type { Prng } from "../../base/prng.ts";
import type { DataCommand } from "../../commands/command.ts";
import { resolve } from "../../commands/table.ts";
import { decodeBulkArray } from "../../resp/bulk_array.ts";
import {
  BulkArray,
  DoubleReply,
  ErrorReply,
  MapReply,
  NilArray,
  PairsReply,
  PushReply,
  type Reply,
  SetReply,
  Status,
  TransactionReply,
} from "../../resp/reply.ts";
import { type ClientConnection, Session } from "../../server/clients/session.ts";
import { tenantOf } from "../../storage/databases.ts";
import type { Change } from "../../storage/metadata/changes.ts";
import { COMMANDS_MAX, endOf, poppedBy, type Position } from "../oracle/reference.ts";
import { waitName } from "../oracle/reference_waiters.ts";
import type { Operation, Workload } from "./workload.ts";
import type { Process } from "../process.ts";
import type { SimNode } from "../nodes/node.ts";
import type { World } from "../world.ts";
import type { PopReceiver } from "../../server/clients/session.ts";
import { UnconfirmedPops } from "../../server/features/pops/unconfirmed_pops.ts";
import { isFree } from "../oracle/free_databases.ts";
import { isRepeatedElement } from "../workload/keys.ts";
import { runOf } from "../oracle/reference_pops.ts";

export interface ClientRules {
  readonly thinkMsMax: number;
  readonly depthMax: number;
  readonly consistencies: readonly Session["consistency"][];
  /** Each connection uses one of these databases. */
  readonly dbs: readonly number[];
  /** Whether each connection belongs to one of the tenants that its node knows. */
  readonly isOfTenants: boolean;
}

/** Where `memory` durability is in use, this share of the connections chooses no levels. */
const DEFAULTS_SHARE = 0.3;

/** A client: one connection at a time, requests in sequence, or a few at once. */
export class SimClient {
  readonly #world: World;
  readonly #workload: Workload;
  readonly #random: Prng;
  readonly #rules: ClientRules;
  #session: SimSession | undefined;
  /** The remaining requests of a transaction that was sent in two parts. */
  #rest: Operation[] = [];
  #isStopped = false;

  constructor(world: World, workload: Workload, random: Prng, rules: ClientRules) {
    this.#world = world;
    this.#workload = workload;
    this.#random = random;
    this.#rules = rules;
    this.#plan();
  }

  /** Sends one write to a node. Calls `done` if it succeeds. */
  static probe(
    world: World,
    workload: Workload,
    node: SimNode,
    done: () => void,
    lifeMs?: number,
  ): void {
    const { process } = node;
    if (node.server === undefined || process === undefined) return;
    const session = new SimSession(world, workload, node, process);
    session.onReply = (text) => {
      if (text === "+OK") done();
    };
    process.enter(() => session.send([workload.probe(lifeMs)]));
  }

  /** Sends one request on its own connection, and waits for the reply without a timeout. */
  static once(
    world: World,
    workload: Workload,
    node: SimNode,
    operation: Operation,
    answered: (text: string) => void = () => {},
  ): void {
    const { process } = node;
    if (node.server === undefined || process === undefined) return;
    const session = new SimSession(world, workload, node, process);
    session.onReply = answered;
    session.consistency = operation.consistency;
    session.db = operation.db;
    process.enter(() => session.send([operation]));
  }

  /**
   * Opens a connection on which requests are sent, in a pipeline. With `isTracking`, it caches what
   * it reads.
   */
  static stream(
    world: World,
    workload: Workload,
    node: SimNode,
    consistency: Session["consistency"],
    isTracking = false,
  ): (operation: Operation) => void {
    const { process } = node;
    if (node.server === undefined || process === undefined) return () => {};
    const session = new SimSession(world, workload, node, process);
    session.consistency = consistency;
    if (isTracking) session.track();
    return (operation) => process.enter(() => session.send([operation]));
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
    const session = new SimSession(world, workload, node, node.process!);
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

  #plan(): void {
    this.#world.scheduler.after(1 + this.#random.next() * this.#rules.thinkMsMax, () => {
      if (this.#isStopped) return;
      if (this.#world.scheduler.nowMs >= this.#world.quietUntilMs) this.#turn();
      this.#plan();
    });
  }

  #turn(): void {
    const { depthMax } = this.#rules;
    let session = this.#session;
    if (session !== undefined && (!session.isLive || this.#random.next() < 0.01)) {
      session.abandon(session.id % 2 * (session.id % 20) * 50);
      this.#session = session = undefined;
    }
    if (session === undefined) this.#rest = [];
    session ??= this.#connect();
    if (session === undefined || session.operations.length >= depthMax) return;
    let operations = this.#rest;
    this.#rest = [];
    if (operations.length === 0) {
      const count = 1 + this.#random.below(depthMax - session.operations.length);
      const next = () => this.#workload.next(session.db, session.consistency);
      operations = Array.from({ length: count }, next).flat();
      // Send MULTI later, so that watched keys may change before the transaction begins.
      const at = operations.findIndex(({ argv }) => argv[0] === "MULTI");
      if (at > 0 && this.#random.next() < 0.7) this.#rest = operations.splice(at);
    }
    session.process.enter(() => session.send(operations));
    // Some clients leave without waiting for an element.
    const isPop = /^B?[LR]POP$/.test(operations[0].argv[0]);
    if (isPop && this.#random.next() < 0.1) {
      const lateMs = this.#random.next() * 1000;
      session.process.enter(() => session.abandon(lateMs));
    }
  }

  #connect(): SimSession | undefined {
    const { nodes } = this.#world;
    const node = nodes[this.#random.below(nodes.length)];
    if (node.server === undefined || node.process === undefined) return undefined;
    const { consistencies, dbs, isOfTenants } = this.#rules;
    const tenants = [...node.storage!.metadata.tenants.all];
    if (isOfTenants && tenants.length === 0) return undefined;
    const hasDefaults = this.#world.memoryShare > 0 && this.#random.next() < DEFAULTS_SHARE;
    const session = new SimSession(this.#world, this.#workload, node, node.process, hasDefaults);
    if (hasDefaults) this.#world.count("connections with default levels");
    // The default may be `lease`.
    if (!hasDefaults || !this.#world.areClocksFair) {
      session.consistency = consistencies[this.#random.below(consistencies.length)];
    }
    session.db = dbs.length === 1 ? dbs[0] : dbs[this.#random.below(dbs.length)];
    if (isOfTenants) {
      const { id, name, credentials } = tenants[this.#random.below(tenants.length)];
      session.enter(
        node.core!.tenants!.withLogin({ tenant: id, name, credential: credentials[0] }),
      );
      this.#world.count("connections of tenants");
    }
    if (session.consistency !== "stale" && this.#random.next() < 0.3) session.track();
    const isAgeLimited = session.consistency === "stale" && session.id % 2 === 0;
    if (isAgeLimited) session.consistency = `stale ${10 * (1 + session.id % 50)}ms`;
    this.#session = session;
    return session;
  }
}

/** The text of a key that a client caches, and the entry in or after which it was read. */
interface Kept {
  readonly text: string;
  readonly at: number;
}

/** A client must be notified of a change within INVALIDATION_CHECKS checks at this interval. */
const HEARING_MS = 50;
const INVALIDATION_CHECKS = 3;
const GOLDEN_RATIO = 1.618;

/** One connection of a client to a process. */
class SimSession extends Session implements ClientConnection {
  readonly queryBufferBytes = 0;
  readonly outputBufferBytes = 0;
  outputBlocked = false;
  readonly process: Process;
  onReply: (text: string) => void = () => {};
  onClose: () => void = () => {};
  /** Sent requests, oldest first. */
  readonly operations: Operation[] = [];
  readonly #world: World;
  readonly #workload: Workload;
  readonly node: SimNode;
  /** Sent requests that the server has not taken yet. */
  readonly #untaken: Operation[] = [];
  /** The keys watched so far: "db/key version". */
  readonly #watched = new Set<string>();
  /** For the check of the next EXEC: the position since which each key is watched. */
  #held = new Map<Bytes, Position>();
  #snapshots = 0;
  /** By key, the text that the client read last; and the number of invalidations. */
  readonly #kept = new Map<Bytes, Kept>();
  #invalidations = 0;
  /** A stale read may not be older than this position in the log. */
  #staleFloor = 0;
  /** The client has closed the connection, whether or not its node knows. */
  #isGone = false;
  #pops: UnconfirmedPops | undefined;
  /** The number of replies that the node has given, and of those that it has written. */
  #replies = 0;
  #written = 0;
  /** Callbacks for the popped elements in the replies that are not written yet. */
  #unwrittenPops: (() => void)[] = [];
  /** The run of its node, as `runOf` names it. */
  readonly #run: string;
  readonly #nodeId: number;
  readonly #chosen: Session["durability"] | undefined;

  constructor(
    world: World,
    workload: Workload,
    node: SimNode,
    process: Process,
    hasDefaults = false,
  ) {
    super({
      levels: hasDefaults ? node.server!.levels : undefined,
      id: world.nextSession(),
      nowMs: process.clock.monotonicMs(),
      remoteAddress: "client",
      localAddress: node.name,
      passwordRequired: () => false,
    });
    this.#world = world;
    this.#workload = workload;
    this.node = node;
    this.connection = this;
    this.#nodeId = node.id;
    this.process = process;
    const { nodeId, incarnation } = node.group!.identity;
    this.#run = runOf({ node: nodeId, incarnation });
    world.runs.set(this.#run, process);
    // The multiples of the golden ratio are spread evenly, and need no random number.
    const isInMemory = this.id * GOLDEN_RATIO % 1 < world.memoryShare;
    if (!hasDefaults) this.durability = this.#chosen = isInMemory ? "memory" : "disk";
  }

  /** Whether the connection, or else its tenant, or else the cluster has `disk` durability. */
  get #needsDisks(): boolean {
    const { tenants, settings } = this.node.storage!.metadata;
    const level = this.#chosen ?? tenants.withId(this.tenantId)?.settings.durability ??
      settings.find("durability");
    return level !== "memory";
  }

  get isLive(): boolean {
    return this.process.isAlive && !this.closed && !this.#isGone;
  }

  /** Whether the node serves the client. A node closes its connections before its storage. */
  get #isServed(): boolean {
    return this.isLive && !this.process.isBlocked && this.node.server !== undefined;
  }

  get waitsAs(): string | undefined {
    const argv = this.operations[0]?.argv ?? [];
    return argv[0] === "BLPOP" ? waitName(argv) : undefined;
  }

  send(operations: readonly Operation[]): void {
    this.#world.unanswered.add(this);
    for (const operation of operations) {
      this.#workload.invoked(operation, this.#world.scheduler.nowMs);
      this.#world.note(`client ${this.id} at ${this.node.name}: ${operation.argv.join(" ")}`);
      this.operations.push(operation);
      this.#untaken.push(operation);
    }
    this.#pump();
  }

  /**
   * The client closes the connection: the outcome of the sent requests is unknown. The node learns
   * that after `lateMs`, and its replies until then are lost.
   */
  abandon(lateMs = 0): void {
    if (this.closed || this.#isGone) return;
    this.#isGone = true;
    const notice = () =>
      this.process.enter(() => {
        this.closed = true;
        this.#pops?.closed(this.#written);
        this.release();
      });
    if (lateMs === 0) notice();
    else this.#world.scheduler.after(lateMs, notice);
  }

  get hasEnded(): boolean {
    return this.closed;
  }

  popReceiver(): PopReceiver {
    return this.#pops ??= new UnconfirmedPops(this.process.clock, () => this.#written);
  }

  /** The client caches what it reads, and is notified when that changes. */
  track(): void {
    const rules = { bcast: false, optin: false, optout: false, noloop: false };
    this.node.core?.connections?.tracking.enable(this, { ...rules, redirect: 0, prefixes: [] });
    this.protocol = 3;
    this.#world.trackers.add(this);
  }

  /**
   * The node has applied an entry: the client must be notified of the cached keys that it changed.
   */
  changed(index: number, changes: readonly Change[]): void {
    for (const { kind, db, key } of changes) {
      if (kind === "swap" || tenantOf(db) !== this.tenantId) continue;
      for (const each of kind === "flush" ? this.#kept.keys() : [key]) {
        const kept = this.#kept.get(each);
        if (kept !== undefined && kept.at < index) {
          this.#expectInvalidation(each, kept, INVALIDATION_CHECKS);
        }
      }
    }
  }

  #expectInvalidation(key: Bytes, kept: Kept, looks: number): void {
    this.#world.scheduler.after(HEARING_MS, () => {
      if (!this.#isServed || this.#kept.get(key) !== kept) return;
      if (looks > 1) return this.#expectInvalidation(key, kept, looks - 1);
      const what = `client ${this.id} has ${kept.text} of ${key} as of ${kept.at}`;
      this.#world.oracle.violate("a tracking client is notified of changes", what);
    });
  }

  /** A cached value must not change without a message to the client. */
  #keep(key: Bytes, text: string): void {
    const kept = this.#kept.get(key)?.text;
    const { group } = this.node;
    // Later changes in the same entry are not checked.
    const at = Math.max(group?.position.index ?? 0, group?.ops.applied.index ?? 0);
    this.#kept.set(key, { text, at });
    if (kept === undefined || kept === text) return;
    const before = this.#invalidations;
    // The invalidation may come after the reply.
    this.#world.scheduler.after(50, () => {
      if (!this.#isServed || this.#invalidations > before) return;
      const what = `client ${this.id} has ${kept} of ${key}, and reads ${text}`;
      this.#world.oracle.violate("a tracking client is notified of changes", what);
    });
  }

  #forget(keys: Reply): void {
    this.#invalidations++;
    if (!Array.isArray(keys)) this.#kept.clear();
    else for (const key of keys) this.#kept.delete(key as Bytes);
  }

  deliver(reply: Reply): void {
    if (!this.closed) this.#pops?.queued(++this.#replies);
    this.#world.oracle.on(this.node.timeline, () => this.#deliver(reply));
  }

  #deliver(reply: Reply): void {
    if (reply instanceof PushReply) return this.#forget(reply.items[1]);
    const operation = this.operations.shift();
    if (this.operations.length === 0) this.#world.unanswered.delete(this);
    if (operation === undefined) {
      this.#world.oracle.violate("a reply for a request", `${replyText(reply)} answers nothing`);
      return;
    }
    if (this.closed) return;
    const { pops } = this.#world.oracle.reference;
    const isFollowed = !operation.isPart && !isFree(operation.db);
    const element = isFollowed ? poppedBy(operation.argv, replyText(reply)) : undefined;
    if (element !== undefined) {
      const index = this.node.group?.position.index ?? 0;
      const received = () => pops.received(element, this.#run, index);
      // A client that closes just as its reply is written loses the element.
      if (this.#isGone) this.#unwrittenPops.push(received);
      else received();
    }
    if (this.#isGone) return;
    this.#workload.translate(operation);
    if (operation.argv[0] === "WATCH") {
      // The WATCH may still take effect, and it is unknown which versions it would watch.
      if (reply instanceof ErrorReply) return this.close();
      this.#watches(operation);
    }
    if (!(reply instanceof ErrorReply) && !operation.isPart) {
      this.#workload.reads(operation, this.node.group?.ops.applied.index ?? Infinity);
    }
    const isKept = this.tracking !== undefined && operation.argv[0] === "GET";
    if (isKept && !operation.isPart && !(reply instanceof ErrorReply)) {
      this.#keep(operation.argv[1], replyText(reply));
    }
    if (this.tracking !== undefined && reply instanceof TransactionReply) {
      for (const [i, key] of (operation.reads ?? []).entries()) {
        this.#keep(key, replyText(reply.replies[i]));
      }
    }
    const isExec = operation.argv[0] === "EXEC";
    const { position, ops } = this.node.group ?? {};
    const appliedAt = position !== undefined && position.index > ops!.applied.index
      ? position.index
      : 0;
    const isLogged = appliedAt > 0 &&
      (resolve(operation.argv) as DataCommand).path === "write" && !operation.isPart &&
      !(reply instanceof ErrorReply);
    const held = this.#held;
    if (isExec || operation.argv[0] === "UNWATCH" || operation.argv[0] === "DISCARD") {
      this.#held = new Map();
    }
    this.#world.answered(() => {
      const text = replyText(reply);
      if (this.#world.oracle.hasLost) this.#world.count("replies checked after a loss");
      if (
        text.startsWith("-MISCONF") && !this.#world.nodes.some(({ machine }) => machine.wasFull)
      ) {
        this.#world.oracle.violate("only a full disk is reported as one", text);
      }
      // A node that installed a snapshot has not seen what has changed.
      const isBlind = this.node.snapshotsInstalled !== this.#snapshots;
      if (isExec && text === "nil" && !isBlind) this.#workload.mustHaveChanged(operation, held);
      if (isExec && text.startsWith("[") && !isBlind) {
        this.#workload.mustBeUnchanged(operation, held);
      }
      if (element !== undefined && !isRepeatedElement(element)) {
        pops.checkReceived(element, this.#run);
      }
      if (operation.argv[0] === "WAIT") this.#workload.holds(this.node.id, operation.takenAt, text);
      if (operation.argv[0] === "WAITAOF") {
        this.#workload.holdsOnDisks(this.#nodeId, operation.takenAt, text);
        if (text.startsWith("[:1")) this.#world.count("WAITAOF confirmed");
      }
      this.#world.note(`client ${this.id} gets ${text.slice(0, 60)}`);
      const at = this.#workload.answered(operation, text, this.#staleFloor);
      this.#staleFloor = Math.max(this.#staleFloor, at);
      if (operation.asksForDisks && text.startsWith("[") && !text.includes("-")) {
        this.#world.count("transactions that need disks");
        this.#workload.mustBeDurable(operation, Math.max(operation.takenAt + 1, appliedAt));
      }
      if (operation.needsDisks) {
        this.#workload.mustBeDurable(operation, Math.max(at, isLogged ? appliedAt : 0));
      }
      this.onReply(text);
    });
  }

  /** Records the watched keys immediately, because EXEC may be applied in the same turn. */
  #watches(operation: Operation): void {
    const { server, storage } = this.node;
    if (server === undefined || storage === undefined) return;
    const { index } = storage.ops.applied;
    const { position } = server;
    const at = position.index > index
      ? position.index + position.position / COMMANDS_MAX
      : endOf(index);
    if (this.#held.size === 0) this.#snapshots = this.node.snapshotsInstalled;
    for (const key of operation.argv.slice(1)) {
      if (!this.#held.has(key)) this.#held.set(key, at);
    }
    for (const watched of this.watches?.keys ?? []) {
      // A watch that a refused EXEC has left stays as it was.
      const name = `${watched.db}/${watched.key} ${watched.version}`;
      if (this.#watched.has(name)) continue;
      this.#watched.add(name);
      this.#workload.watches(operation, watched, at);
    }
  }

  resume(): void {
    this.#pump();
  }

  flush(): void {
    if (this.closed) return;
    this.#written = this.#replies;
    for (const received of this.#unwrittenPops.splice(0)) received();
  }

  close(): void {
    this.closed = true;
    this.#pops?.closed(this.#written);
    this.onClose();
  }

  #pump(): void {
    const { server, group } = this.node;
    if (server === undefined || group === undefined || !this.isLive) return;
    for (let next; (next = this.#untaken[0]) !== undefined;) {
      next.takenAt = group.ops.applied.index;
      next.needsDisks = this.#needsDisks;
      const queued = next.argv[0] === "EXEC" ? this.transaction?.commands : undefined;
      next.arrival ??= {
        atMs: this.process.sendMs,
        commands: (queued ?? [next]).map(({ argv }) => argv),
      };
      if (!server.execute(this, next.argv as Bytes[])) return;
      next.isTaken = true;
      this.#untaken.shift();
    }
  }
}

/** A reply in one line: "+OK", ":5", "$value", "nil", "-ERR …", "[a,b]". */
export function replyText(reply: Reply): string {
  if (reply === null) return "nil";
  if (typeof reply === "string") return `$${reply}`;
  if (typeof reply === "number" || typeof reply === "bigint") return `:${reply}`;
  if (Array.isArray(reply)) return `[${reply.map(replyText).join()}]`;
  if (reply instanceof BulkArray) return replyText(decodeBulkArray(reply));
  if (reply instanceof Status) return `+${reply.text}`;
  if (reply instanceof NilArray) return "nil";
  if (reply instanceof DoubleReply) return `$${reply.text}`;
  if (reply instanceof SetReply) return `[${reply.items.map(replyText).join()}]`;
  if (reply instanceof MapReply) return `[${reply.entries.flat().map(replyText).join()}]`;
  if (reply instanceof PairsReply) return `[${reply.pairs.flat().map(replyText).join()}]`;
  if (reply instanceof TransactionReply) return `[${reply.replies.map(replyText).join()}]`;
  return reply instanceof ErrorReply ? `-${reply.text}` : "?";
}
