import { Buffer } from "node:buffer";
import type { Bytes } from "../../base/bytes.ts";
import { decodeConfiguration, memberIds } from "../../raft/membership.ts";
import type { Entry } from "../../raft/types.ts";
import { decodeArguments, decodeBatch, type Segment } from "../../server/entries/batch.ts";
import { PIECE_NAME } from "../../server/writes/pieces.ts";
import { type TenantId, tenantOf } from "../../storage/databases.ts";
import { isFree } from "./free_databases.ts";
import { elementsOf, runCollectionCommand } from "./reference_collections.ts";
import { type ReferenceKeys, runKeyCommand } from "./reference_keys.ts";
import { DEFECT_KEY, unwrapScriptCall } from "../workload/commands.ts";
import {
  isDroppedBy,
  type Origin,
  ReferenceWaiters,
  type Waiter,
  waitName,
} from "./reference_waiters.ts";
import { type HeldPop, ReferencePops } from "./reference_pops.ts";
import type { Violate } from "../violation.ts";
import { getOrCreate } from "./maps.ts";

/** The position of a command in the log: the entry's index, plus its number there as a fraction. */
export type Position = number;

/** The most commands that one entry may have. */
export const COMMANDS_MAX = 2 ** 16;

/** What a command did, by the log alone. */
export interface Outcome {
  readonly at: Position;
  /** As `replyText` writes it. */
  readonly reply: string;
}

/** The value of a key from `at` on; undefined: the key does not exist. */
export interface Version {
  readonly at: Position;
  readonly value: Bytes | undefined;
  readonly expireAtMs: number;
  /** Whether the key has expired at `at`. A node may delete it in that entry, or in a later one. */
  readonly isExpiry: boolean;
}

/** How far the commands of a node have been applied. */
interface Sender {
  incarnation: number;
  sequence: number;
  /** The chunks of a large command that have arrived so far. */
  chunks: Bytes;
}

/** The reply to a command with an idempotency key. */
interface IdempotentReply {
  readonly command: string;
  readonly reply: string;
  readonly dueAtMs: number;
}

const OTHER_COMMAND = "-ERR this idempotency key was used with another command";
/** A token is a unique word in a command's arguments, which identifies the command. */
const TOKEN = /(?:^|\W)(t\d+)(?!\d)/;
const NO_EXPIRY = Infinity;
const NO_KEYS: ReadonlySet<string> = new Set();

/**
 * A second, independent implementation of the state machine, which computes what the committed log
 * means. It supports few commands, uses plain Maps, and keeps every version of every key.
 */
export class Reference {
  /** By token: see `tokenOf`. */
  readonly outcomes = new Map<string, Outcome>();
  /** Idempotency key -> the outcome of each request with it. */
  readonly idempotentOutcomes = new Map<Bytes, Outcome[]>();
  /** Index -> the tenants that have commands in its entry. */
  readonly senders = new Map<number, Set<TenantId>>();
  /** The indexes of the entries that may put back elements of any tenant. */
  readonly putBacks = new Set<number>();
  readonly pops: ReferencePops;
  /** The outcomes of pops that were undone although their client may get the reply. */
  readonly #undonePops = new Map<string, Outcome[]>();
  /** The names of blocking commands whose element was put back with `at-least-once`. */
  readonly #undoneWaits = new Set<string>();
  readonly #versions = new Map<string, Version[]>();
  /** By "db/key": the time at which it expires. */
  readonly #expiring = new Map<string, number>();
  /** The entries for which `takeChanged` was called. */
  readonly #takenIndexes = new Set<number>();
  readonly #senderByNode = new Map<number, Sender>();
  readonly #waiters = new ReferenceWaiters();
  /** Index -> the keys that its entry may have changed. All other keys are as they were. */
  readonly #changedKeys = new Map<number, Set<string>>();
  /** "db/key version" -> what a client that watches the key found there. */
  readonly #watchedVersions = new Map<string, Version>();
  /** By index: the calls of `recordWatch` at that entry, to be repeated in another timeline. */
  readonly #watchCalls = new Map<number, Parameters<Reference["recordWatch"]>[]>();
  /** Idempotency key -> the reply, and until when it is remembered. */
  readonly #idempotentReplies = new Map<Bytes, IdempotentReply>();
  /** The elements that blocking commands have popped. */
  readonly #blockedPops = new Set<Bytes>();
  /** Tokens of commands that were answered as not done. */
  readonly #refusedTokens = new Set<string>();
  readonly #violate: Violate;
  #position: Position = 0;
  /** `isRewait`: it blocks a command again that the leader had dropped. */
  #currentCommand = { node: 0, incarnation: 0, sequence: 0, isRewait: false };
  #logTimeMs = 0;
  /** Whether an entry has carried `wallAheadMs`. From then on, only such entries set log time. */
  #hasWallOffsets = false;
  readonly #keys: ReferenceKeys;

  constructor(violate: Violate) {
    this.#violate = violate;
    this.pops = new ReferencePops(violate);
    const logTimeMs = () => this.#logTimeMs;
    this.#keys = {
      get logTimeMs() {
        return logTimeMs();
      },
      get: (key) => this.#get(key),
      expiryOf: (key) => this.#expiring.get(key),
      put: (key, value, expireAtMs) => this.#put(key, value, expireAtMs),
    };
  }

  /** Applies the next committed entry. */
  apply(entry: Entry): void {
    this.#applyEntry(entry);
    for (const call of this.#watchCalls.get(entry.index) ?? []) this.#watch(...call);
  }

  /** Inherits the clients' reports from a reference that shares the entries up to `index`. */
  inheritFrom(parent: Reference, index: number): void {
    this.pops.inheritFrom(parent.pops, index);
    for (const token of parent.#refusedTokens) this.#refusedTokens.add(token);
    for (const [at, calls] of parent.#watchCalls) {
      if (at <= index) this.#watchCalls.set(at, [...calls]);
    }
  }

  #applyEntry(entry: Entry): void {
    this.#position = entry.index;
    if (entry.kind === "configuration") {
      this.#dropChunksExcept(memberIds(decodeConfiguration(entry.data)));
    }
    if (entry.kind !== "normal") return;
    const { timeMs, wallAheadMs, segments } = decodeBatch(entry.data);
    if (!this.#hasWallOffsets || wallAheadMs !== undefined) {
      this.#logTimeMs = Math.max(this.#logTimeMs, Math.floor(timeMs));
    }
    // The entry that raises the version is the first of its format.
    this.#hasWallOffsets ||= wallAheadMs !== undefined;
    this.#expire();
    for (const segment of segments) this.#applySegment(entry.index, segment);
  }

  /** Runs the commands that continue their node's sequence. Skips repeated and premature ones. */
  #applySegment(index: number, { node, incarnation, firstSequence, commands }: Segment): void {
    let sender = this.#senderByNode.get(node);
    if (sender !== undefined && incarnation < sender.incarnation) return;
    if (sender === undefined || incarnation > sender.incarnation) {
      if (sender !== undefined) sender.chunks = "";
      sender = { incarnation, sequence: 0, chunks: "" };
    }
    // Node 0 stands for the leader's internal commands, which are never repeated or premature.
    if (node === 0 && firstSequence !== sender.sequence + 1) {
      const what = `entry ${index} has ${firstSequence} after ${sender.sequence}`;
      this.#violate("what a leader drops is dropped", what);
    }
    if (firstSequence > sender.sequence + 1) return;
    for (const [i, { db, argv }] of commands.entries()) {
      const sequence = firstSequence + i;
      if (sequence <= sender.sequence) continue;
      sender.sequence = sequence;
      this.#position += 1 / COMMANDS_MAX;
      const whole = argv[0] === PIECE_NAME ? this.#addChunk(sender, argv) : argv;
      if (whole.length > 0) this.#run({ node, incarnation, sequence }, db, whole);
    }
    this.#senderByNode.set(node, sender);
  }

  /** Drops the chunks from nodes that are no longer members, which will never be completed. */
  #dropChunksExcept(members: readonly number[]): void {
    for (const [node, sender] of this.#senderByNode) {
      if (!members.includes(node)) sender.chunks = "";
    }
  }

  /** Returns the command that this chunk completes, or an empty one. */
  #addChunk(sender: Sender, [, start, total, chunk]: readonly Bytes[]): readonly Bytes[] {
    const expected = start === "0" ? 0 : sender.chunks.length;
    const isNext = Number(start) === expected;
    sender.chunks = isNext ? sender.chunks.slice(0, expected) + (chunk ?? "") : "";
    if (start === undefined || sender.chunks.length < Number(total)) return [];
    const argv = decodeArguments(Buffer.from(sender.chunks, "latin1"));
    sender.chunks = "";
    return argv;
  }

  /** A client got the reply that this command was not done, and never will be. */
  recordRefusal(token: string): void {
    this.#refusedTokens.add(token);
    if (this.outcomes.has(token)) {
      this.#violate("a refused command has no effect", `${token} was done`);
    }
  }

  /** The outcome of a command that was sent after `floor`. An element may be popped several times. */
  outcomeOf(token: string, reply: string, floor: Position): Outcome | undefined {
    return this.#undonePops.get(token)?.find((each) => each.at > floor && each.reply === reply) ??
      this.outcomes.get(token);
  }

  /** The blocked commands. */
  get waiting(): readonly Waiter[] {
    return this.#waiters.all;
  }

  /** The versions of a key, oldest first. */
  versions(db: number, key: Bytes): readonly Version[] {
    return this.#versions.get(`${db}/${key}`) ?? [];
  }

  /** The result of `changedBy` at the first call for an entry, and nothing at later calls. */
  takeChanged(index: number): ReadonlySet<string> {
    if (this.#takenIndexes.has(index)) return NO_KEYS;
    this.#takenIndexes.add(index);
    return this.changedBy(index);
  }

  /** The keys, "db/key", that an entry may have changed. */
  changedBy(index: number): ReadonlySet<string> {
    return this.#changedKeys.get(index) ?? NO_KEYS;
  }

  /** Whether a key has expired by the end of an entry, and no command has written it since. */
  hasExpired(key: string, index: number): boolean {
    return versionAt(this.#versions.get(key) ?? [], endOf(index))?.isExpiry === true;
  }

  /** Whether an entry has changed a key. */
  isChangedBy(key: string, index: number): boolean {
    const versions = this.#versions.get(key) ?? [];
    const before = versionAt(versions, endOf(index - 1));
    const after = versionAt(versions, endOf(index));
    return before?.value !== after?.value ||
      (after?.value !== undefined && before?.expireAtMs !== after.expireAtMs);
  }

  /** A client watches a key, which had this version (0: it did not exist) at a position. */
  recordWatch(db: number, key: Bytes, version: number, at: Position): void {
    const index = Math.floor(at);
    getOrCreate(this.#watchCalls, index, () => []).push([db, key, version, at]);
    this.#watch(db, key, version, at);
  }

  #watch(db: number, key: Bytes, version: number, at: Position): void {
    const found = versionAt(this.versions(db, key), at);
    const name = `${db}/${key} ${version}`;
    const exists = found?.value !== undefined;
    const known = this.#watchedVersions.get(name);
    const isSame = known === undefined || known === found;
    if (exists !== (version !== 0) || !isSame) {
      this.#violate("a version names one value", `${name} is watched at ${at}`);
    } else if (found !== undefined && exists) this.#watchedVersions.set(name, found);
  }

  /** All keys that exist after an entry: "db/key" -> version. */
  stateAfter(index: number): Map<string, Version> {
    const found = new Map<string, Version>();
    for (const [key, versions] of this.#versions) {
      const version = versionAt(versions, endOf(index));
      if (version?.value !== undefined) found.set(key, version);
    }
    return found;
  }

  /** Runs one whole command of the log. The names of internal commands begin with "\0". */
  #run(origin: Origin, db: number, logged: readonly Bytes[]): void {
    const index = Math.floor(this.#position);
    getOrCreate(this.senders, index, () => new Set<TenantId>()).add(tenantOf(db));
    if (logged[0] === "\0drop" || logged[0] === "\0putback") this.putBacks.add(index);
    if (isFree(db)) return;
    // The command throws, and is undone.
    if (logged.includes(DEFECT_KEY)) return;
    // A command that may block is logged with its user.
    const argv = unwrapScriptCall(logged[0] === "\0as" ? logged.slice(2) : logged);
    this.#currentCommand = { ...origin, isRewait: argv[0] === "\0rewait" };
    this.pops.trackSettings(argv);
    if (argv[0] === "\0delivered") {
      const [, node, incarnation, ...sequences] = argv;
      const owner = { ...origin, node: Number(node), incarnation: Number(incarnation) };
      return this.#putBack(this.pops.endHolds(owner, ["\0release", ...sequences]));
    }
    if (argv[0] === "\0release" || argv[0] === "\0putback") {
      return this.#putBack(this.pops.endHolds(origin, argv));
    }
    if (this.#waiters.run(origin, db, argv)) {
      if (argv[0] === "\0drop") {
        this.#putBack(this.pops.drop((held) => isDroppedBy(argv.slice(1), held)));
      }
      if (argv[0] !== "\0rewait") return;
      // The node has withheld the reply, and its client stays blocked (protocol.md, P4).
      if (this.#undoneWaits.delete(waitName(argv))) this.outcomes.delete(waitName(argv));
      const [, _position, _sequence, keyCount, ...rest] = argv;
      for (const key of rest.slice(0, Number(keyCount))) this.#serveWaiters(db, key);
      return;
    }
    if (argv[0].toLowerCase() === "blpop") return this.#popOrWait(origin, db, argv);
    if (argv[0] === "\0exec") return this.#runTransaction(db, argv);
    if (argv[0].toLowerCase() === "idempotent") return this.#runIdempotent(db, argv);
    const isPop = argv[0] === "LPOP" || argv[0] === "RPOP";
    const reply = isPop ? this.#popForClient(origin, db, argv) : this.#execute(db, argv);
    const isPutBack = reply !== undefined && this.#undoBlockedPop(argv);
    if (reply !== undefined && !isPutBack) this.#recordOutcome(argv, reply);
    this.#serveWaiters(db, argv[1]);
  }

  /** Runs `LPOP|RPOP key` for a client. `name`: the `waitName` of a command that may block. */
  #popForClient(origin: Origin, db: number, argv: readonly Bytes[], name?: string): string {
    const expireAtMs = this.#expiring.get(`${db}/${argv[1]}`);
    const reply = this.#execute(db, argv)!;
    if (reply[0] !== "$") return reply;
    const { node, incarnation, sequence } = origin;
    const cause = this.#currentCommand;
    this.pops.recordPop({
      node,
      incarnation,
      sequence,
      db,
      key: argv[1],
      element: reply.slice(1),
      push: argv[0] === "LPOP" ? "LPUSH" : "RPUSH",
      expireAtMs,
      name,
      // Only a `Waiter` has a position.
      wasBlocked: "position" in origin && !cause.isRewait,
    }, cause);
    return reply;
  }

  /** Returns held elements to their lists, unless those have expired or have another type. */
  #putBack(undone: readonly HeldPop[]): void {
    const returned: HeldPop[] = [];
    for (const held of undone) {
      const { db, key, element, push, expireAtMs = NO_EXPIRY } = held;
      this.#forgetPop(held);
      const list = `${db}/${key}`;
      const before = this.#get(list);
      if (before === undefined ? expireAtMs <= this.#logTimeMs : before[0] !== "l") continue;
      this.#execute(db, [push, key, element]);
      if (before === undefined) this.#put(list, this.#get(list), expireAtMs);
      returned.push(held);
    }
    for (const { db, key } of returned) this.#serveWaiters(db, key);
  }

  /** Forgets a pop, so its element may be popped again. With `at-most-once`, it never happened. */
  #forgetPop({ element, name, isAtLeastOnce }: HeldPop): void {
    const token = `pop ${element}`;
    const outcome = this.outcomes.get(token);
    this.outcomes.delete(token);
    this.#blockedPops.delete(element);
    if (!isAtLeastOnce) return void this.outcomes.delete(name!);
    if (name !== undefined) this.#undoneWaits.add(name);
    if (outcome !== undefined) getOrCreate(this.#undonePops, token, () => []).push(outcome);
  }

  /**
   * If the command pushes back an element that was popped for a blocked client that has left,
   * forgets that pop and returns true. Another client may pop the element then.
   */
  #undoBlockedPop([name, , element]: readonly Bytes[]): boolean {
    if (name !== "LPUSH" || !this.#blockedPops.delete(element)) return false;
    this.outcomes.delete(`pop ${element}`);
    return true;
  }

  /** Notes the outcome of a command under its name. */
  #recordOutcome(argv: readonly Bytes[], reply: string): void {
    const token = tokenOf(argv, reply);
    if (token !== undefined) this.#recordOutcomeAs(token, reply);
  }

  #recordOutcomeAs(token: string, reply: string): void {
    const before = this.outcomes.get(token);
    if (before !== undefined) {
      const where = `at ${before.at} and at ${this.#position}`;
      this.#violate("no duplicate apply", `${token} is applied ${where}`);
    }
    if (this.#refusedTokens.has(token)) {
      this.#violate("a refused command has no effect", `${token} is done`);
    }
    this.outcomes.set(token, { at: this.#position, reply });
  }

  /**
   * Runs an EXEC, which writes only if no watched key has changed. Its third argument is the number
   * of watched keys, each as database, key and version. Then each command follows two header
   * arguments, of which the second is its length.
   */
  #runTransaction(db: number, logged: readonly Bytes[]): void {
    const replies: string[] = [];
    const keys = new Set<Bytes>();
    const firstCommandAt = 3 + 3 * Number(logged[2]);
    for (let at = 3; at < firstCommandAt; at += 3) {
      const [watchedDb, key, version] = logged.slice(at, at + 3);
      const latest = this.#versions.get(`${watchedDb}/${key}`)?.at(-1);
      const isUnchanged = version === "0"
        ? latest?.value === undefined
        : latest === this.#watchedVersions.get(`${watchedDb}/${key} ${version}`);
      if (!isUnchanged) return;
    }
    for (let at = firstCommandAt; at < logged.length;) {
      const end = at + 2 + Number(logged[at + 1]);
      const argv = logged.slice(at + 2, end);
      replies.push(this.#execute(db, argv) ?? "?");
      keys.add(argv[1]);
      at = end;
    }
    this.#recordOutcome(logged, `[${replies.join()}]`);
    for (const key of keys) this.#serveWaiters(db, key);
  }

  /** Runs a command with an idempotency key. */
  #runIdempotent(db: number, [, name, ttl, ...argv]: readonly Bytes[]): void {
    const command = `${db} ${argv.join(" ")}`;
    const before = this.#idempotentReplies.get(name);
    const known = before !== undefined && before.dueAtMs > this.#logTimeMs ? before : undefined;
    const outcomes = getOrCreate(this.idempotentOutcomes, name, () => []);
    if (known !== undefined) {
      outcomes.push({
        at: this.#position,
        reply: known.command === command ? known.reply : OTHER_COMMAND,
      });
      return;
    }
    const reply = this.#execute(db, argv) ?? "?";
    outcomes.push({ at: this.#position, reply });
    this.#idempotentReplies.set(name, { command, reply, dueAtMs: this.#logTimeMs + Number(ttl) });
    this.#recordOutcome(argv, reply);
    this.#serveWaiters(db, argv[1]);
  }

  #popOrWait(origin: Origin, db: number, argv: readonly Bytes[]): void {
    const keys = argv.slice(1, -1);
    const key = keys.find((each) => elementsOf(this.#get(`${db}/${each}`)).length > 0);
    if (key !== undefined) this.#popForBlocking(origin, db, key, waitName(argv));
    else this.#waiters.add(origin, db, argv);
  }

  /** Gives the elements of a list to the commands that are blocked on it. */
  #serveWaiters(db: number, key: Bytes): void {
    const list = `${db}/${key}`;
    while (this.#get(list)?.startsWith("l")) {
      const waiter = this.#waiters.take(list);
      if (waiter === undefined) return;
      const firstList = waiter.keys.find((each) => this.#get(each)?.startsWith("l"))!;
      this.#popForBlocking(waiter, db, firstList.slice(firstList.indexOf("/") + 1), waiter.name);
    }
  }

  #popForBlocking(origin: Origin, db: number, key: Bytes, name: string): void {
    const reply = `[$${key},${this.#popForClient(origin, db, ["LPOP", key], name)}]`;
    this.#recordOutcome(["BLPOP", key], reply);
    const popped = POPPED_TOKEN.exec(reply);
    if (popped !== null) this.#blockedPops.add(popped[1]);
    this.#recordOutcomeAs(name, reply);
  }

  /** Runs a write, and returns its reply. Returns undefined for a command that changes nothing. */
  #execute(db: number, argv: readonly Bytes[]): string | undefined {
    const name = argv[0].toLowerCase();
    const key = `${db}/${argv[1]}`;
    if (name === "set") return this.#set(key, argv);
    if (name === "incr") {
      const next = Number(this.#get(key) ?? "0") + 1;
      this.#put(key, String(next), this.#expiring.get(key));
      return `:${next}`;
    }
    if (name === "append") {
      const value = (this.#get(key) ?? "") + argv[2];
      this.#put(key, value, this.#expiring.get(key));
      return `:${value.length}`;
    }
    if (name === "del") {
      let count = 0;
      for (const each of argv.slice(1)) {
        if (this.#get(`${db}/${each}`) === undefined) continue;
        this.#put(`${db}/${each}`, undefined);
        count++;
      }
      return `:${count}`;
    }
    if (name === "mset") {
      for (let i = 1; i < argv.length; i += 2) this.#put(`${db}/${argv[i]}`, argv[i + 1]);
      return "+OK";
    }
    const changed = runCollectionCommand(this.#get(key), argv);
    if (changed !== undefined) {
      this.#put(key, changed.value, this.#expiring.get(key));
      return changed.reply;
    }
    if (name === "flushdb") {
      for (const held of this.pops.drop((held) => held.db === db)) this.#forgetPop(held);
      for (const each of this.stateAfter(Math.floor(this.#position)).keys()) {
        if (each.startsWith(`${db}/`)) this.#put(each, undefined);
      }
      return "+OK";
    }
    return runKeyCommand(this.#keys, db, argv);
  }

  #set(key: string, argv: readonly Bytes[]): string {
    const old = this.#get(key);
    const options = argv.slice(3).map((each) => each.toLowerCase());
    if (options.includes("nx") && old !== undefined) return "nil";
    const px = options.indexOf("px");
    const expireAtMs = px < 0 ? undefined : this.#logTimeMs + Number(options[px + 1]);
    this.#put(key, argv[2], expireAtMs);
    if (!options.includes("get")) return "+OK";
    return old === undefined ? "nil" : `$${old}`;
  }

  /** Keys expire on time, whichever entry deletes them. */
  #expire(): void {
    for (const [key, atMs] of this.#expiring) {
      // A key lives through the millisecond of its expiry.
      if (atMs < this.#logTimeMs) this.#put(key, undefined, NO_EXPIRY, /* isExpiry */ true);
    }
  }

  /** The present value of "db/key". A collection is text: a list begins with "l". */
  #get(key: string): Bytes | undefined {
    const versions = this.#versions.get(key);
    return versions?.[versions.length - 1].value;
  }

  #put(key: string, value: Bytes | undefined, expireAtMs = NO_EXPIRY, isExpiry = false): void {
    const versions = getOrCreate(this.#versions, key, () => []);
    const at = this.#position;
    getOrCreate(this.#changedKeys, Math.floor(at), () => new Set<string>()).add(key);
    if (versions.at(-1)?.at === at) versions.pop();
    versions.push({ at, value, expireAtMs, isExpiry });
    if (value !== undefined && expireAtMs !== NO_EXPIRY) this.#expiring.set(key, expireAtMs);
    else this.#expiring.delete(key);
  }
}

/** The last position in an entry. */
export function endOf(index: number): Position {
  return index + 1 - 1 / COMMANDS_MAX;
}

/** The position right before another one. */
export function justBefore(at: Position): Position {
  return at - 1 / COMMANDS_MAX;
}

/** The version in effect at a position. */
export function versionAt(versions: readonly Version[], at: Position): Version | undefined {
  let low = 0;
  let high = versions.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (versions[middle].at <= at) low = middle + 1;
    else high = middle;
  }
  return versions[low - 1];
}

/** The element in the reply to a pop of a list; undefined for other commands and replies. */
export function poppedBy(argv: readonly Bytes[], reply: string): Bytes | undefined {
  return POPS.has(argv[0].toLowerCase())
    ? /^(?:\[\$[^,]*,)?\$(.*?)\]?$/.exec(reply)?.[1]
    : undefined;
}

/** Commands that increment a counter, so each value can be the reply to only one command. */
const INCREMENTS: ReadonlySet<string> = new Set(["incr", "hincrby", "zincrby"]);
const POPS: ReadonlySet<string> = new Set(["lpop", "rpop", "blpop"]);
/** These commands name elements that others have added. */
const REMOVALS: ReadonlySet<string> = new Set(["srem", "zrem"]);
const POPPED_TOKEN = /\$(t\d+)\]?$/;

/**
 * Returns what identifies a command: for an increment, the number that only it can have answered;
 * for a pop, the popped element; and otherwise its token.
 */
export function tokenOf(argv: readonly Bytes[], reply: string): string | undefined {
  const name = argv[0].toLowerCase();
  if (REMOVALS.has(name)) return undefined;
  if (INCREMENTS.has(name)) return `${argv[1]}=${reply}`;
  if (POPS.has(name)) {
    const popped = POPPED_TOKEN.exec(reply);
    return popped === null ? undefined : `pop ${popped[1]}`;
  }
  for (let i = argv.length - 1; i >= 1; i--) {
    const match = TOKEN.exec(argv[i]);
    if (match !== null) return match[1];
  }
  return undefined;
}
