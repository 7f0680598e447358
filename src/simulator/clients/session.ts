import type { Bytes } from "../../base/bytes.ts";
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
  QUEUED,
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

/** The text of a key that a client caches, and the entry in or after which it was read. */
interface CachedValue {
  readonly text: string;
  readonly at: number;
}

/** A client must be notified of a change within INVALIDATION_CHECKS checks at this interval. */
const INVALIDATION_MS = 50;
const INVALIDATION_CHECKS = 3;
const GOLDEN_RATIO = 1.618;

/** One connection of a client to a running node. It checks each reply that it gets. */
export class SimSession extends Session implements ClientConnection {
  readonly queryBufferBytes = 0;
  readonly outputBufferBytes = 0;
  outputBlocked = false;
  readonly process: Process;
  onReply: (text: string) => void = () => {};
  onClose: () => void = () => {};
  /** Requests that are sent and not answered yet, oldest first. */
  readonly operations: Operation[] = [];
  readonly #world: World;
  readonly #workload: Workload;
  readonly node: SimNode;
  /** Sent requests that the server has not taken yet. */
  readonly #pendingOperations: Operation[] = [];
  /** The keys watched so far: "db/key version". */
  readonly #checkedWatches = new Set<string>();
  /** For the check of the next EXEC: the position since which each key is watched. */
  #watchedSince = new Map<Bytes, Position>();
  /** By key: the text that the client read last. */
  readonly #cache = new Map<Bytes, CachedValue>();
  #invalidations = 0;
  /** A stale read may not be older than this position in the log. */
  #staleFloor = 0;
  /** The client has closed the connection, whether or not its node knows. */
  #isGone = false;
  #pops: UnconfirmedPops | undefined;
  /** The number of replies that the node has given, and of those that it has written. */
  #repliesQueued = 0;
  #repliesWritten = 0;
  /** Callbacks for the popped elements in the replies that are not written yet. */
  #unwrittenPops: (() => void)[] = [];
  /** Names the process of its node: "node/incarnation". */
  readonly #nodeRun: string;
  readonly #nodeId: number;
  /** Undefined if the connection follows the defaults. */
  readonly #chosenDurability: Session["durability"] | undefined;

  constructor(
    world: World,
    workload: Workload,
    node: SimNode,
    hasDefaults = false,
  ) {
    const process = node.process!;
    super({
      levels: hasDefaults ? node.server!.levels : undefined,
      id: world.nextSessionId(),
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
    this.#nodeRun = runOf({ node: nodeId, incarnation });
    world.runs.set(this.#nodeRun, process);
    // The multiples of the golden ratio are spread evenly, and need no random number.
    const isInMemory = this.id * GOLDEN_RATIO % 1 < world.memoryShare;
    if (!hasDefaults) {
      this.#chosenDurability = isInMemory ? "memory" : "disk";
      this.durability = this.#chosenDurability;
    }
  }

  /** Whether the connection, or else its tenant, or else the cluster has `disk` durability. */
  get #needsDisks(): boolean {
    const { tenants, settings } = this.node.storage!.metadata;
    const level = this.#chosenDurability ?? tenants.withId(this.tenantId)?.settings.durability ??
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

  /** The name by which the reference knows the oldest request, if that is a BLPOP. */
  get waitName(): string | undefined {
    const argv = this.operations[0]?.argv ?? [];
    return argv[0] === "BLPOP" ? waitName(argv) : undefined;
  }

  send(operations: readonly Operation[]): void {
    this.#world.unanswered.add(this);
    for (const operation of operations) {
      this.#workload.recordSent(operation, this.#world.scheduler.nowMs);
      this.#world.note(`client ${this.id} at ${this.node.name}: ${operation.argv.join(" ")}`);
      this.operations.push(operation);
      this.#pendingOperations.push(operation);
    }
    this.#executePending();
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
        this.#pops?.onClosed(this.#repliesWritten);
        this.release();
      });
    if (lateMs === 0) notice();
    else this.#world.scheduler.after(lateMs, notice);
  }

  get hasEnded(): boolean {
    return this.closed;
  }

  popReceiver(): PopReceiver {
    this.#pops ??= new UnconfirmedPops(this.process.clock, {
      written: () => this.#repliesWritten,
      abort: () => this.close(),
    });
    return this.#pops;
  }

  /** The client caches what it reads, and is notified when that changes. */
  enableTracking(): void {
    const rules = { bcast: false, optin: false, optout: false, noloop: false };
    this.node.core?.connections?.tracking.enable(this, { ...rules, redirect: 0, prefixes: [] });
    this.protocol = 3;
    this.#world.trackers.add(this);
  }

  /**
   * The node has applied an entry: the client must be notified of the cached keys that it changed.
   */
  onKeysChanged(index: number, changes: readonly Change[]): void {
    for (const { kind, db, key } of changes) {
      if (kind === "swap" || tenantOf(db) !== this.tenantId) continue;
      for (const each of kind === "flush" ? this.#cache.keys() : [key]) {
        const cached = this.#cache.get(each);
        if (cached !== undefined && cached.at < index) {
          this.#expectInvalidation(each, cached, INVALIDATION_CHECKS);
        }
      }
    }
  }

  #expectInvalidation(key: Bytes, cached: CachedValue, checksLeft: number): void {
    this.#world.scheduler.after(INVALIDATION_MS, () => {
      if (!this.#isServed || this.#cache.get(key) !== cached) return;
      if (checksLeft > 1) return this.#expectInvalidation(key, cached, checksLeft - 1);
      const what = `client ${this.id} has ${cached.text} of ${key} as of ${cached.at}`;
      this.#world.oracle.violate("a tracking client is notified of changes", what);
    });
  }

  /** A cached value must not change without a message to the client. */
  #cacheValue(key: Bytes, text: string): void {
    const cached = this.#cache.get(key)?.text;
    const { group } = this.node;
    // Later changes in the same entry are not checked.
    const at = Math.max(group?.position.index ?? 0, group?.ops.applied.index ?? 0);
    this.#cache.set(key, { text, at });
    if (cached === undefined || cached === text) return;
    const invalidationsBefore = this.#invalidations;
    // The invalidation may come after the reply.
    this.#world.scheduler.after(INVALIDATION_MS, () => {
      if (!this.#isServed || this.#invalidations > invalidationsBefore) return;
      const what = `client ${this.id} has ${cached} of ${key}, and reads ${text}`;
      this.#world.oracle.violate("a tracking client is notified of changes", what);
    });
  }

  #invalidate(keys: Reply): void {
    this.#invalidations++;
    if (!Array.isArray(keys)) this.#cache.clear();
    else for (const key of keys) this.#cache.delete(key as Bytes);
  }

  deliver(reply: Reply): void {
    if (!this.closed) this.#pops?.onQueued(++this.#repliesQueued);
    this.#world.oracle.withTimeline(this.node.timeline, () => this.#receive(reply));
  }

  /**
   * Checks what needs the node's state at this moment, and queues the other checks of a reply.
   * Those read the reply as `replyText` writes it: "[" begins an array, and "-" an error.
   */
  #receive(reply: Reply): void {
    if (reply instanceof PushReply) return this.#invalidate(reply.items[1]);
    const operation = this.operations.shift();
    if (this.operations.length === 0) this.#world.unanswered.delete(this);
    if (operation === undefined) {
      this.#world.oracle.violate("a reply for a request", `${replyText(reply)} answers nothing`);
      return;
    }
    if (this.closed) return;
    const { pops } = this.#world.oracle.reference;
    const element = this.#recordPop(operation, reply);
    if (this.#isGone) return;

    const [name] = operation.argv;
    const isError = reply instanceof ErrorReply;
    this.#workload.translateBounds(operation);
    if (name === "WATCH") {
      // The WATCH may still take effect, and it is unknown which versions it would watch.
      if (isError) return this.close();
      this.#recordWatches(operation);
    }
    const hasRun = !isError && !operation.isTransactionPart && reply !== QUEUED;
    const appliedIndex = this.node.group?.ops.applied.index ?? Infinity;
    if (hasRun) this.#workload.checkReadIndex(operation, appliedIndex);
    if (this.tracking !== undefined) this.#cacheReads(operation, reply);

    // The entry that the node is applying; 0 if the reply comes between two entries.
    const applyingIndex = this.node.group?.position.index ?? 0;
    const entryIndex = applyingIndex > appliedIndex ? applyingIndex : 0;
    const isLogged = entryIndex > 0 && hasRun &&
      (resolve(operation.argv) as DataCommand).path === "write";
    const watchedSince = this.#watchedSince;
    if (name === "EXEC" || name === "UNWATCH" || name === "DISCARD") this.#watchedSince = new Map();

    this.#world.checkLater(() => {
      const text = replyText(reply);
      if (this.#world.oracle.hasLost) this.#world.count("replies checked after a loss");
      if (text.startsWith("-MISCONF")) this.#checkFullDisk(text);
      if (name === "EXEC") this.#checkWatches(operation, text, watchedSince);
      if (element !== undefined && !isRepeatedElement(element)) {
        pops.checkReceived(element, this.#nodeRun);
      }
      if (name === "WAIT") this.#workload.checkWait(this.node.id, operation.takenAt, text);
      if (name === "WAITAOF") {
        this.#workload.checkWaitAof(this.#nodeId, operation.takenAt, text);
        if (text.startsWith("[:1")) this.#world.count("WAITAOF confirmed");
      }
      this.#world.note(`client ${this.id} gets ${text.slice(0, 60)}`);
      const at = this.#workload.checkReply(operation, text, this.#staleFloor);
      this.#staleFloor = Math.max(this.#staleFloor, at);
      const isArrayWithoutError = text.startsWith("[") && !text.includes("-");
      // `asksForDisks` is a property of the request, and `needsDisks` one of its connection.
      if (operation.asksForDisks && isArrayWithoutError) {
        this.#world.count("transactions that need disks");
        this.#workload.checkDurable(operation, Math.max(operation.takenAt + 1, entryIndex));
      }
      if (operation.needsDisks) {
        this.#workload.checkDurable(operation, Math.max(at, isLogged ? entryIndex : 0));
      }
      this.onReply(text);
    });
  }

  /** Tells the reference which element a reply has popped, if any, and returns that element. */
  #recordPop({ argv, db, isTransactionPart }: Operation, reply: Reply): Bytes | undefined {
    const element = isTransactionPart || isFree(db) ? undefined : poppedBy(argv, replyText(reply));
    if (element === undefined) return undefined;
    const { pops } = this.#world.oracle.reference;
    const index = this.node.group?.position.index ?? 0;
    const recordReceipt = () => pops.recordReceived(element, this.#nodeRun, index);
    // A client that closes just as its reply is written loses the element.
    if (this.#isGone) this.#unwrittenPops.push(recordReceipt);
    else recordReceipt();
    return element;
  }

  /** Caches the values that a GET or a transaction has read. */
  #cacheReads({ argv, isTransactionPart, reads = [] }: Operation, reply: Reply): void {
    if (argv[0] === "GET" && !isTransactionPart && !(reply instanceof ErrorReply)) {
      this.#cacheValue(argv[1], replyText(reply));
    }
    if (reply instanceof TransactionReply) {
      for (const [i, key] of reads.entries()) this.#cacheValue(key, replyText(reply.replies[i]));
    }
  }

  #checkFullDisk(error: string): void {
    if (this.#world.nodes.some(({ machine }) => machine.wasFull)) return;
    this.#world.oracle.violate("only a full disk is reported as one", error);
  }

  /** An EXEC must be aborted if, and only if, a watched key has changed. */
  #checkWatches(exec: Operation, text: string, watchedSince: ReadonlyMap<Bytes, Position>): void {
    if (text === "nil") this.#workload.checkAbortedExec(exec, watchedSince);
    if (text.startsWith("[")) this.#workload.checkCompletedExec(exec, watchedSince);
  }

  /** Records the watched keys immediately, because EXEC may be applied in the same event. */
  #recordWatches(operation: Operation): void {
    const { server, storage } = this.node;
    if (server === undefined || storage === undefined) return;
    const { index } = storage.ops.applied;
    const { index: applyingIndex, position: commandNumber } = server.position;
    const at = applyingIndex > index ? applyingIndex + commandNumber / COMMANDS_MAX : endOf(index);
    for (const key of operation.argv.slice(1)) {
      if (!this.#watchedSince.has(key)) this.#watchedSince.set(key, at);
    }
    for (const watched of this.watches?.keys ?? []) {
      // A watch that a refused EXEC has left stays as it was.
      const name = `${watched.db}/${watched.key} ${watched.version}`;
      if (this.#checkedWatches.has(name)) continue;
      this.#checkedWatches.add(name);
      this.#workload.checkWatch(operation, watched, at);
    }
  }

  resume(): void {
    this.#executePending();
  }

  flush(): void {
    if (this.closed) return;
    this.#repliesWritten = this.#repliesQueued;
    for (const recordReceipt of this.#unwrittenPops.splice(0)) recordReceipt();
    this.#pops?.onWritten();
  }

  close(): void {
    this.closed = true;
    this.#pops?.onClosed(this.#repliesWritten);
    this.onClose();
  }

  /** Gives the server the requests that it has not taken, until it makes one wait. */
  #executePending(): void {
    const { server, group } = this.node;
    if (server === undefined || group === undefined || !this.isLive) return;
    while (this.#pendingOperations.length > 0) {
      const [next] = this.#pendingOperations;
      next.takenAt = group.ops.applied.index;
      next.needsDisks = this.#needsDisks;
      if (!server.execute(this, next.argv as Bytes[])) return;
      this.#pendingOperations.shift();
    }
  }
}

/** A reply in one line: "+OK", ":5", "$value", "nil", "-ERR …", "[a,b]". */
function replyText(reply: Reply): string {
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
