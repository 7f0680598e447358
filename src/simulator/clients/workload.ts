import type { Bytes } from "../../base/bytes.ts";
import type { Prng } from "../../base/prng.ts";
import { ageMaxMs } from "../../commands/levels.ts";
import type { NodeId } from "../../raft/types.ts";
import type { Session } from "../../server/clients/session.ts";
import type { WatchedKey } from "../../server/clients/watches.ts";
import { databaseNumber } from "../../storage/databases.ts";
import {
  endOf,
  justBefore,
  type Position,
  tokenOf,
  type Version,
  versionAt,
} from "../oracle/reference.ts";
import { FREE_DBS, isFree } from "../oracle/free_databases.ts";
import { readAll } from "../oracle/reference_collections.ts";
import { noopKeys, noopReply, NOTHING_DONE } from "../oracle/reference_noops.ts";
import { waitName } from "../oracle/reference_waiters.ts";
import { DRIFT_MAX } from "../process.ts";
import type { Oracle } from "../oracle/oracle.ts";
import type { Timeline } from "../oracle/timelines.ts";
import {
  briefIdempotentCommand,
  chanceSequence,
  idempotentCommand,
  readCommand,
  replicaCommand,
  settingCommand,
  transactionReads,
  transactionWrites,
  unwrapScriptCall,
  waitCommand,
  WAITED_KEY,
  waitedKey,
  watchCommand,
  writeCommand,
} from "../workload/commands.ts";
import { drawFocus, freeCommand, freeTransaction } from "../workload/free_databases.ts";
import { diskRequests } from "../workload/keys.ts";
import { administrationCommand, isolationProbe } from "../workload/tenants.ts";
import { NO_SPACE_NOW } from "../../server/clients/unread_replies.ts";

/** One request of a client. */
export interface Operation {
  readonly argv: readonly Bytes[];
  readonly db: number;
  /** A unique word in the arguments of a write, by which the reference finds it; otherwise "". */
  readonly token: string;
  readonly consistency: Session["consistency"];
  /** When the request was sent, some client had seen everything up to this position. */
  floor: Position;
  /** The index that its node had applied when it took the request. */
  takenAt: number;
  /** The index that the data must have at least, by the consistency level of the read. */
  indexMin?: number;
  /** What was known when it was sent or, for bounded staleness, at the allowed age before that. */
  known?: KnownState;
  /** Whether its connection had `disk` durability when its node took it. */
  needsDisks?: boolean;
  /** Whether it is a write that requires disks at any durability level. */
  readonly asksForDisks?: boolean;
  /** Whether it is a part of a transaction, whose EXEC reports the outcome. */
  readonly isTransactionPart?: boolean;
  /** The keys that a transaction reads before it writes, if it does. */
  readonly reads?: readonly Bytes[];
}

/** The latest position that clients had seen, and the commit index, each with its timeline. */
interface KnownState {
  readonly atMs: number;
  readonly position: Position;
  readonly positionOn: Timeline;
  readonly commit: number;
  readonly commitOn: Timeline;
}

/** `fill` writes to the database that `empty` empties. */
export type TargetedKind = "read" | "write" | "replicas" | "fill" | "empty";

/** A node's clock may run slow, so a true age may exceed the measured one by this factor. */
const SLOW_CLOCK_FACTOR = 1 / (1 - DRIFT_MAX);
const NOT_DONE =
  /^-(MISCONF|BUSY|TRYAGAIN (This node|The disk)|CLUSTERDOWN|STALE|SHUTDOWN|LOADING|EXECABORT|ERR The command failed )/;
const READS = /^(GET|MGET|LRANGE|HGETALL|SMEMBERS|ZRANGE|SRANDMEMBER)$/;
/** The number of idempotent requests that are kept to be repeated. */
const REPEATED_MAX = 8;
/** Stands for the error of a read that has found no memory. */
const NO_MEMORY_REPLY = "-stopped";
const UNKNOWN = /^-UNKNOWN/;

/**
 * Makes the clients' requests, and checks whether the replies can be true. Checks compare
 * _positions_: an entry's index, plus the command's number in that entry as a fraction.
 */
export class Workload {
  readonly counts = {
    operations: 0,
    acknowledged: 0,
    /** Writes that were answered as if there was nothing to do. */
    noops: 0,
    unknown: 0,
    refused: 0,
    reads: 0,
    stale: 0,
  };
  readonly #oracle: Oracle;
  readonly #random: Prng;
  readonly #valueBytesMax: number;
  /** The letter of the keys that most commands in the free databases use. */
  readonly #focus: string;
  #nextId = 1;
  /** Requests with idempotency keys, to be repeated. */
  readonly #sentIdempotent: (Operation | undefined)[] = [];
  /** The last position whose effect a client has seen. */
  #knownPosition: Position = 0;
  #knownTimeline: Timeline;
  /** What was known when requests were sent, oldest first. */
  readonly #knownHistory: KnownState[] = [];

  constructor(oracle: Oracle, random: Prng, valueBytesMax: number) {
    this.#oracle = oracle;
    this.#random = random;
    this.#valueBytesMax = valueBytesMax;
    this.#knownTimeline = oracle.timeline;
    this.#focus = drawFocus(random);
  }

  /** One request, or all requests of a transaction. */
  next(db: number, consistency: Session["consistency"]): Operation[] {
    if (isFree(db)) return this.#nextInFreeDatabase(db, consistency);
    const random = this.#random;
    const operation = (argv: readonly Bytes[], token = "") =>
      operationOf(argv, db, token, consistency);
    // The thresholds are cumulative: most requests are reads or plain writes.
    const chance = random.next();
    if (chance < 0.42) return [operation(readCommand(random))];
    if (chance < 0.45) {
      return [operation(random.next() < 0.4 ? settingCommand(random) : replicaCommand(random))];
    }
    const token = this.#newToken();
    if (db === 0) {
      // Only the command that writes the token has it, because the others may be refused alone.
      const inSequence = (argv: Bytes[]) => operation(argv, argv.includes(token) ? token : "");
      if (chance < 0.465) return chanceSequence(token).map(inSequence);
      if (chance < 0.5) return this.#transaction(token, consistency);
      if (chance < 0.57) return [this.#idempotent(token, consistency)];
    } else if (chance < 0.53) return [operation(briefIdempotentCommand(random, token), token)];
    return [operation(writeCommand(random, token, db, this.#valueBytesMax), token)];
  }

  #nextInFreeDatabase(db: number, consistency: Session["consistency"]): Operation[] {
    const random = this.#random;
    const number = databaseNumber(db);
    const isTenantDb = db !== number;
    const operation = (argv: readonly Bytes[]) => operationOf(argv, db, "", consistency);
    if (isTenantDb && random.next() < 0.04) return [operation(isolationProbe(random))];
    if (!isTenantDb && random.next() < 0.03) {
      return random.pick(this.requestsRequiringDisks(db, consistency));
    }
    if (random.next() < 0.06) {
      return freeTransaction(random, number, this.#focus)
        .map((argv): Operation => ({ ...operation(argv), isTransactionPart: argv[0] !== "EXEC" }));
    }
    return [operation(freeCommand(random, number, this.#focus))];
  }

  #newToken(): string {
    return `t${this.#nextId++}`;
  }

  #transaction(token: string, consistency: Session["consistency"]): Operation[] {
    const watch: Bytes[][] = [];
    while (watch.length < 3 && this.#random.next() < 0.4) watch.push(watchCommand(this.#random));
    const isUnwatched = watch.length > 0 && this.#random.next() < 0.1;
    if (isUnwatched) watch.push(["UNWATCH"]);
    const reads = transactionReads(this.#random);
    const writes = reads.length > 1 ? [] : transactionWrites(this.#random, token);
    const commands = [...watch, ["MULTI"], ...reads.map((key) => ["GET", key]), ...writes];
    const parts = commands.map((argv): Operation => ({
      ...operationOf(argv, 0, token, consistency),
      isTransactionPart: true,
    }));
    if (this.#random.next() < 0.1) {
      return [...parts, operationOf(["DISCARD"], 0, token, consistency)];
    }
    return [...parts, { ...operationOf(["EXEC"], 0, token, consistency), reads }];
  }

  /** A request with an idempotency key, new or repeated. */
  #idempotent(token: string, consistency: Session["consistency"]): Operation {
    const random = this.#random;
    const earlier = this.#sentIdempotent[random.below(REPEATED_MAX)];
    if (earlier !== undefined && random.next() < 0.6) {
      return operationOf(earlier.argv, earlier.db, earlier.token, consistency);
    }
    const operation = operationOf(idempotentCommand(random, token), 0, token, consistency);
    // A "brief" idempotency key expires soon, and its request would then run again.
    if (!operation.argv[1].startsWith("brief")) {
      this.#sentIdempotent[random.below(REPEATED_MAX)] = operation;
    }
    return operation;
  }

  /**
   * One list of requests for each way to require disks, in a free database (one that the reference
   * does not model).
   */
  requestsRequiringDisks(db: number, consistency: Session["consistency"]): Operation[][] {
    const operation = (argv: readonly Bytes[]) => operationOf(argv, db, "", consistency);
    const ways = diskRequests(`d${this.#nextId++}`).map((requests) =>
      requests.map((argv, at): Operation => {
        const isTransactionPart = at < requests.length - 1;
        return { ...operation(argv), isTransactionPart, asksForDisks: !isTransactionPart };
      })
    );
    return [...ways, [operation(["SET", "n0", "0"]), operation(["WAITAOF", "1", "0", "0"])]];
  }

  /** A request that adds, changes or removes a tenant. Its reply is not checked. */
  administration(): Operation {
    return operationOf(administrationCommand(this.#random), FREE_DBS[0], "", "linearizable");
  }

  /** A write that always succeeds. With `lifeMs`, its key expires. */
  probe(lifeMs?: number): Operation {
    const token = this.#newToken();
    const args = lifeMs === undefined ? ["r0", token] : ["v0", token, "PX", String(lifeMs)];
    return operationOf(["SET", ...args], 0, token, "linearizable");
  }

  /**
   * Requests on few keys, so that a stale read is noticed. With `mayPoll`, some requests push to a
   * queue or pop from it, and a pop must not miss an element.
   */
  targeted(kind: TargetedKind, consistency: Session["consistency"], mayPoll = false): Operation {
    const token = this.#newToken();
    const key = `r${this.#random.below(2)}`;
    const isPoll = mayPoll && this.#random.next() < 0.3;
    const commands = {
      read: isPoll ? ["LPOP", "polled"] : ["GET", key],
      write: isPoll ? ["RPUSH", "polled", token] : ["SET", key, token],
      replicas: ["WAIT", "9", "100"],
      fill: ["SET", key, token],
      empty: ["FLUSHDB"],
    };
    const db = kind === "fill" || kind === "empty" ? 1 : 0;
    return operationOf(commands[kind], db, token, consistency);
  }

  /** A WATCH, changes that undo each other, and a transaction. */
  watchWithUndoneChange(): { watch: Operation; changes: Operation[]; transaction: Operation[] } {
    const first = this.#newToken();
    const second = this.#newToken();
    const key = `w${first.slice(1)}`;
    const operation = (argv: readonly Bytes[], token: string) =>
      operationOf(argv, 0, token, "linearizable");
    const part = (argv: Bytes[]) => ({ ...operation(argv, second), isTransactionPart: true });
    return {
      watch: part(["WATCH", key]),
      changes: [operation(["SET", key, first], first), operation(["DEL", key], "")],
      transaction: [part(["MULTI"]), part(["SET", "r0", second]), operation(["EXEC"], second)],
    };
  }

  /** An idempotent request that runs again if it is repeated after `lifeMs`. */
  expiringIdempotent(lifeMs: number): Operation {
    const name = `brief-n${this.#nextId++}`;
    const argv = ["IDEMPOTENT", name, String(lifeMs), "APPEND", "l1", "b,"];
    return operationOf(argv, 0, "", "linearizable");
  }

  /** A blocking pop on a list with many blocked clients, or a push for one of them. */
  waitOrPush(kind: "wait" | "push", longShare = 0.4): Operation {
    const token = this.#newToken();
    const argv = kind === "push"
      ? ["RPUSH", waitedKey(this.#random), token]
      : waitCommand(this.#random, token, WAITED_KEY, longShare);
    return operationOf(argv, 0, token, "linearizable");
  }

  /** Records what was known when a request was sent, which bounds its reply. */
  recordSent(operation: Operation, nowMs: number): void {
    this.#oracle.reference.pops.recordSent(operation.token, nowMs);
    const commitOn = this.#oracle.timelines.latest;
    const position = this.#knownPosition;
    const positionOn = this.#knownTimeline;
    const commit = commitOn.entries.length;
    const known = { atMs: nowMs, position, positionOn, commit, commitOn };
    const ageMs = ageMaxMs(operation.consistency);
    operation.known = ageMs === undefined
      ? known
      : this.#knownHistory.findLast(({ atMs }) => atMs <= nowMs - ageMs * SLOW_CLOCK_FACTOR);
    this.#knownHistory.push(known);
    this.counts.operations++;
  }

  /** Translates the bounds of an answered request into the timeline of its node. */
  translateBounds(operation: Operation): void {
    const { known, consistency } = operation;
    operation.floor = known === undefined ? 0 : this.#translate(known.position, known.positionOn);
    const hasMinimum = known !== undefined && consistency !== "stale" && consistency !== "lease";
    operation.indexMin = hasMinimum ? Math.floor(this.#translate(known.commit, known.commitOn)) : 0;
  }

  /**
   * Translates a position of another timeline. It counts only up to where the timelines diverge.
   * Beyond that, a position of a later timeline is unreachable: Infinity.
   */
  #translate(at: Position, source: Timeline): Position {
    const { timeline, timelines } = this.#oracle;
    const shared = endOf(timeline.lastSharedIndex(source));
    return at > shared && timelines.isLater(source, timeline) ? Infinity : Math.min(at, shared);
  }

  /** A client has seen the effect of a position. */
  #recordSeen(at: Position): void {
    const { timeline, timelines } = this.#oracle;
    const shared = endOf(timeline.lastSharedIndex(this.#knownTimeline));
    if (timelines.isLater(timeline, this.#knownTimeline)) {
      this.#knownPosition = Math.max(Math.min(this.#knownPosition, shared), at);
      this.#knownTimeline = timeline;
    } else this.#knownPosition = Math.max(this.#knownPosition, Math.min(at, shared));
  }

  /** Checks that a node that answers a read at `index` has the entries that its level requires. */
  checkReadIndex({ argv, consistency, indexMin = 0 }: Operation, index: number): void {
    if (!READS.test(argv[0]) || index >= indexMin) return;
    const what = `${argv.join(" ")} (${consistency}) is answered at ${index}, not ${indexMin}`;
    this.#oracle.violate("a read sees all entries that its level requires", what);
  }

  /** A client watches a key as it was at a position, which must not be in the client's past. */
  checkWatch(
    { floor, consistency }: Operation,
    { db, key, version }: WatchedKey,
    at: Position,
  ): void {
    const { reference } = this.#oracle;
    reference.recordWatch(db, key, version, at);
    if (consistency === "stale") return;
    const missed = reference.versions(db, key).find((each) => each.at > at && each.at <= floor);
    if (missed === undefined) return;
    const what = `${key} is watched as of ${at}; it changed at ${missed.at}, before ${floor}`;
    this.#oracle.violate(`linearizable (${consistency})`, what);
  }

  /** Checks an EXEC that was aborted: one of the watched keys must have changed. */
  checkAbortedExec({ db, token }: Operation, watchedSince: ReadonlyMap<Bytes, Position>): void {
    const { reference } = this.#oracle;
    for (const [key, since] of watchedSince) {
      if (reference.versions(db, key).some(({ at }) => at > since)) return;
    }
    const what = `that of ${token} did nothing, and nothing has changed of ${[
      ...watchedSince.keys(),
    ]}`;
    this.#oracle.violate("EXEC succeeds if no watched key changed", what);
  }

  /**
   * Checks an EXEC that ran: its node must have seen no change of a watched key, even a reverted
   * one.
   */
  checkCompletedExec(
    { db, token, takenAt }: Operation,
    watchedSince: ReadonlyMap<Bytes, Position>,
  ): void {
    for (const [key, since] of watchedSince) {
      const changes = this.#oracle.reference.versions(db, key);
      // A key that had expired when it was watched did not exist, and its deletion is not a change.
      const mayBeExpiry = (i: number) =>
        changes[i].value === undefined && Number.isFinite(changes[i - 1]?.expireAtMs);
      const isWatchedAt = (at: number) => at > since && at <= endOf(takenAt);
      const seenChange = changes.find(({ at }, i) => isWatchedAt(at) && !mayBeExpiry(i));
      if (seenChange === undefined) continue;
      const what = `that of ${token} is carried out, and ${key} had changed at ${seenChange.at}`;
      this.#oracle.violate("EXEC fails after a watched key changed", what);
    }
  }

  /** Checks that a reply to a `disk` client, from position `at`, is committed on disks. */
  checkDurable({ argv, reads = [] }: Operation, at: Position): void {
    const { durable } = this.#oracle;
    // A transaction with several reads has no writes.
    const isReadOnly = READS.test(argv[0]) || reads.length > 1;
    if (isReadOnly || at <= endOf(durable)) return;
    const what = `${argv.join(" ")} is answered from ${at}, and disks have committed ${durable}`;
    this.#oracle.violate("a disk write waits for a majority's disks", what);
  }

  /** Checks a reply to WAIT: how many other nodes hold what this node has applied. */
  checkWait(node: NodeId, index: number, reply: string): void {
    const count = Number(reply.slice(1));
    const holders = this.#oracle.countHolders(index, node);
    if (index === 0 || count <= holders || !this.#oracle.timelines.areDisksIntact) return;
    const what = `node ${node} says ${count} others hold ${index}, which ${holders} do`;
    this.#oracle.violate("WAIT counts those that hold it", what);
  }

  /** Checks a reply to WAITAOF: whether this node's disk has `index`, and how many others do. */
  checkWaitAof(node: NodeId, index: number, reply: string): void {
    const [, local, others] = /^\[(:\d),(:\d+)\]$/.exec(reply) ?? [];
    if (local === undefined) return;
    this.checkWait(node, index, others);
    const oracle = this.#oracle;
    if (local === ":0" || (index <= oracle.durable && index <= oracle.shadow(node).lastIndex)) {
      return;
    }
    const what = `node ${node} confirms ${index}, and disks have committed ${oracle.durable}`;
    oracle.violate("WAITAOF waits for the disks", what);
  }

  /**
   * Checks a reply. Returns the first position that it may come from, or 0 if that is unknown.
   * `staleFloor`: the latest position that this connection has seen.
   */
  checkReply(operation: Operation, reply: string, staleFloor: number): number {
    const { counts } = this;
    if (operation.isTransactionPart || isFree(operation.db)) return 0;
    const { argv, token } = operation;
    const [name] = argv;
    const { reference } = this.#oracle;
    if (name === "WAIT" || name === "WAITAOF" || name === "CONFIG") return 0;
    if (name === "DISCARD") {
      reference.recordRefusal(token);
      return 0;
    }
    if (UNKNOWN.test(reply)) {
      counts.unknown++;
      return 0;
    }
    const isRead = READS.test(name);
    if (name === "BLPOP" && reply === "nil") {
      reference.recordRefusal(waitName(argv));
      return this.#checkNoop(operation, argv.slice(1, -1), reply);
    }
    if (NOT_DONE.test(reply)) {
      counts.refused++;
      // An idempotent request may be repeated, and then be done.
      if (isRead || name === "IDEMPOTENT") return 0;
      reference.recordRefusal(name === "BLPOP" ? waitName(argv) : token);
      return 0;
    }
    if (name === "SRANDMEMBER") return 0;
    if (isRead) return this.#checkRead(operation, reply, staleFloor);
    if (name === "EXEC" && reply === "nil") {
      // A watched key has changed.
      reference.recordRefusal(token);
      return 0;
    }
    const { reads = [] } = operation;
    // A read within a transaction of the log cannot wait for memory.
    reply = reply.replaceAll(`-${NO_SPACE_NOW.text}`, NO_MEMORY_REPLY);
    if (reads.length > 1) {
      // A transaction with several reads has no writes.
      if (reply.includes(NO_MEMORY_REPLY)) return 0;
      return this.#checkRead({ ...operation, argv: ["MGET", ...reads] }, reply, staleFloor);
    }
    counts.acknowledged++;
    if (name === "IDEMPOTENT") return this.#checkIdempotent(operation, reply);
    if (reads.length === 0) return this.#checkWrite(operation, reply);
    return this.#checkReadAndWrite(operation, reads[0], reply);
  }

  /** Checks a transaction that reads `key` and then writes: it must read the value just before. */
  #checkReadAndWrite(operation: Operation, key: Bytes, reply: string): number {
    const [read, ...written] = reply.slice(1, -1).split(",");
    const at = this.#checkWrite(operation, `[${written.join()}]`);
    const before = valueText(this.#oracle.reference.versions(operation.db, key), justBefore(at));
    if (at > 0 && read !== before && read !== NO_MEMORY_REPLY) {
      const what = `${operation.token} reads ${read} of ${key} at ${at}, where ${before} was`;
      this.#oracle.violate("EXEC is one step", what);
    }
    return at;
  }

  /** Checks that the log has an idempotent request after `floor`, even if it is a repetition. */
  #checkIdempotent({ argv, floor }: Operation, reply: string): number {
    const answers = this.#oracle.reference.idempotentOutcomes.get(argv[1]) ?? [];
    const found = answers.find((each) => each.at > floor && each.reply === reply);
    if (found === undefined || found.at > endOf(this.#oracle.commit)) {
      const what = `${argv.join(" ")} was answered ${reply}, and by the log ` +
        `${answers.map(({ at, reply }) => `${reply} at ${at}`)}, sent after ${floor}`;
      this.#oracle.violate("the reply is that of the log", what);
      return 0;
    }
    this.#recordSeen(found.at);
    return found.at;
  }

  /** Checks that an acknowledged write is in the log, after its request and with the same reply. */
  #checkWrite(operation: Operation, reply: string): number {
    const { argv, floor, token } = operation;
    const name = argv[0] === "BLPOP" ? waitName(argv) : tokenOf(argv, reply);
    // A command that counts or takes an element is identified by its reply, any other by its token.
    const outcomeName = argv[0] === "EXEC" || name === token ? token : name;
    const outcome = outcomeName === undefined
      ? undefined
      : this.#oracle.reference.outcomeOf(outcomeName, reply, floor);
    if (outcome === undefined && NOTHING_DONE.test(reply)) {
      const call = unwrapScriptCall(argv);
      const keys = noopKeys(call);
      if (keys !== undefined) return this.#checkNoop({ ...operation, argv: call }, keys, reply);
    }
    // RENAME, FLUSHDB and others cannot be identified. Their resulting state is compared instead.
    if (outcomeName === undefined) return 0;
    const what = `${argv.join(" ").slice(0, 80)} was answered ${reply.slice(0, 60)}`;
    if (outcome === undefined || outcome.at > endOf(this.#oracle.commit)) {
      this.#oracle.violate("no acknowledged write is lost", `${what}, and is not in the log`);
      return 0;
    }
    if (outcome.reply !== reply) {
      this.#oracle.violate(
        "the reply is that of the log",
        `${what}: it is ${outcome.reply} at ${outcome.at}`,
      );
    }
    if (outcome.at <= floor) {
      this.#oracle.violate("linearizable", `${what} at ${outcome.at}, sent after ${floor}`);
    }
    this.#recordSeen(outcome.at);
    return outcome.at;
  }

  /** Checks a write that did nothing. It needs no entry, but there must have been nothing to do. */
  #checkNoop({ argv, db, floor }: Operation, keys: readonly Bytes[], reply: string): number {
    this.counts.noops++;
    const histories = keys.map((key) => this.#oracle.reference.versions(db, key));
    const found = this.#firstMatch(
      histories,
      reply,
      floor,
      /* isStale */ false,
      (at) => noopReply(argv, histories.map((versions) => versionAt(versions, at))) ?? "",
    );
    if (found === undefined) {
      const what = `${argv.join(" ").slice(0, 80)} was answered ${reply}, ` +
        `which was true at no position from ${floor} to ${this.#oracle.commit}`;
      this.#oracle.violate("a write does nothing where there is nothing to do", what);
      return 0;
    }
    this.#recordSeen(found);
    return found;
  }

  /** Checks that the reply to a read was true at a position that its level allows. */
  #checkRead(operation: Operation, reply: string, staleFloor: number): number {
    const { argv, db, consistency, floor } = operation;
    const isStale = consistency.startsWith("stale");
    this.counts[isStale ? "stale" : "reads"]++;
    const from = consistency === "stale" ? staleFloor : Math.max(floor, staleFloor);
    const isMany = argv[0] === "MGET";
    const keys = isMany ? argv.slice(1) : [argv[1]];
    const text = argv[0] === "GET" || isMany ? valueText : collectionReply;
    const histories = keys.map((key) => this.#oracle.reference.versions(db, key));
    const found = this.#firstMatch(histories, reply, from, isStale, (at) => {
      const texts = histories.map((versions) => text(versions, at));
      return isMany ? `[${texts.join()}]` : texts[0];
    });
    if (found === undefined) {
      const detail = `${argv.join(" ")} was answered ${reply.slice(0, 80)}, ` +
        `which was true at no position from ${from} to ${this.#oracle.commit}`;
      this.#oracle.violate(readInvariant(consistency), detail);
      return 0;
    }
    if (!isStale) this.#recordSeen(found);
    return found;
  }

  /** The first position from `from` on at which the keys have exactly these values. */
  #firstMatch(
    histories: readonly (readonly Version[])[],
    reply: string,
    from: Position,
    isStale: boolean,
    textAt: (at: Position) => string,
  ): Position | undefined {
    const starts = new Set([from]);
    for (const versions of histories) {
      for (let i = versions.length - 1; i >= 0 && versions[i].at > from; i--) {
        starts.add(versions[i].at);
      }
    }
    for (const at of [...starts].sort((a, b) => a - b)) {
      if (at > endOf(this.#oracle.commit)) break;
      if (textAt(at) === reply) return at;
      // A key may expire by the node's clock before it does in the log.
      if (isStale && /nil|^\[\]$/.test(reply) && this.#mayHaveExpired(histories, at)) return at;
    }
    return undefined;
  }

  #mayHaveExpired(histories: readonly (readonly Version[])[], at: Position): boolean {
    return histories.some((versions) => {
      const version = versionAt(versions, at);
      return version !== undefined && version.expireAtMs !== Infinity;
    });
  }
}

function operationOf(
  argv: readonly Bytes[],
  db: number,
  token: string,
  consistency: Session["consistency"],
): Operation {
  return { argv, db, token, consistency, floor: 0, takenAt: 0 };
}

function readInvariant(consistency: Session["consistency"]): string {
  if (consistency === "stale") return "stale reads go forward";
  if (consistency.startsWith("stale")) return "stale reads are within their age";
  return `linearizable (${consistency})`;
}

function valueText(versions: readonly Version[], at: Position): string {
  const value = versionAt(versions, at)?.value;
  return value === undefined ? "nil" : `$${value}`;
}

function collectionReply(versions: readonly Version[], at: Position): string {
  return readAll(versionAt(versions, at)?.value);
}
