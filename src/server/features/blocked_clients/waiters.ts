import { waiterBytes } from "../../clients/client_memory.ts";
import { assert } from "../../../base/assert.ts";
import { type Bytes, toBuffer } from "../../../base/bytes.ts";
import { loadedCatalog } from "../../../commands/acl/catalog.ts";
import { denialOf, isUnrestricted } from "../../../commands/acl/check.ts";
import { denialReply } from "../../../commands/acl/denial.ts";
import { NEW_USER } from "../../../commands/acl/user.ts";
import { Waiting } from "../../../commands/waiting_part.ts";
import type { DataCommand } from "../../../commands/command.ts";
import type { DataContext } from "../../../commands/data_context.ts";
import { resolve } from "../../../commands/table.ts";
import { ErrorReply, type Reply } from "../../../resp/reply.ts";
import type { TouchKind } from "../../../storage/metadata/change_recorder.ts";
import type { WaitersTable } from "../../../storage/metadata/rows_table.ts";
import { decodeArguments, encodeArguments, type Run, runId } from "../../entries/batch.ts";
import { splitUser, withUser } from "../../entries/run_as.ts";
import type { TouchListener } from "../../clients/touches.ts";
import { SINCE } from "../../../state_versions.ts";

/** A blocked command, whichever node its client is connected to. */
export interface Waiter {
  /** The position in the order in which blocked commands are served. */
  readonly position: number;
  /** Node, incarnation and sequence identify the command in the log. */
  readonly node: number;
  readonly incarnation: number;
  readonly sequence: number;
  readonly db: number;
  /** The user whose rules must still allow the command when it is served. */
  readonly user?: Bytes;
  /** The arguments with which the command is retried. */
  readonly argv: readonly Bytes[];
  /** The keys that wake the command, without duplicates. */
  readonly keys: readonly Bytes[];
}

type WaitedKeys = Pick<Waiter, "db" | "argv" | "keys">;

/** The table row that stores the last position assigned. */
const LAST_POSITION_ROW = 0;

/** The result of retrying a blocked command whose key does not exist. */
export const NO_KEY: unique symbol = Symbol("no key");
type RetryResult = Reply | Waiting | typeof NO_KEY;

/** Runs a function that may throw. Returns an error reply if it does. */
export type RunGuarded = <T>(run: () => T) => T | ErrorReply;

/** A key with its database, in one string. */
type KeyId = string;

/**
 * A condition that several commands of one user wait for, such as the consumers of a group, and the
 * number of these commands.
 */
interface Condition {
  readonly name: Bytes;
  count: number;
}

/**
 * The blocked commands, in arrival order. With a table, they are part of the replicated state.
 * Without a table, they are local to this node.
 */
export class Waiters implements TouchListener {
  /** The sum of `waiterBytes`. */
  bytes = 0;
  readonly #table: WaitersTable | undefined;
  readonly #idleChanged: () => void;
  /** The last position assigned. */
  #lastPosition = 0;
  #byPosition = new Map<number, Waiter>();
  /** By `runId`, and then by sequence. */
  #byRun = new Map<string, Map<number, Waiter>>();
  /** Each list is sorted by position. */
  #byKey = new Map<KeyId, Waiter[]>();
  /**
   * The number of commands that wait for a stream, by key. All of them must be woken if the key is
   * deleted, even if other commands are ahead of them.
   */
  #streamWaiterCounts = new Map<KeyId, number>();
  /** The number of commands that will move an element to a key, by that key. */
  #destinationCounts = new Map<KeyId, number>();
  #conditions = new Map<Bytes, Condition>();
  #conditionOf = new Map<Waiter, Condition>();
  /** Changed keys that commands wait for, in the order of their first changes. */
  #readyKeys = new Map<KeyId, readonly [db: number, key: Bytes]>();

  /** `idleChanged` is called when the first command blocks, and when the last one is removed. */
  constructor(idleChanged: () => void, table?: WaitersTable) {
    this.#idleChanged = idleChanged;
    this.#table = table;
    if (table === undefined) return;
    table.onLoaded = () => this.#load(table);
    this.#load(table);
  }

  get size(): number {
    return this.#byPosition.size;
  }

  get isIdle(): boolean {
    return this.size === 0;
  }

  get isReplicated(): boolean {
    return this.#table !== undefined;
  }

  /** Whether a key has changed that a command waits for. */
  get hasReady(): boolean {
    return this.#readyKeys.size > 0;
  }

  /**
   * The number of keys that these and `others` wait for, and of keys whose deletion unblocks one of
   * the commands.
   */
  countKeys(others: Iterable<WaitedKeys>): { all: number; unblockedByDeletion: number } {
    const otherKeys = new Set<KeyId>();
    const otherStreams = new Set<KeyId>();
    for (const other of others) {
      for (const id of other.keys.map((key) => idOf(other.db, key))) {
        if (!this.#byKey.has(id)) otherKeys.add(id);
        const isStream = waitingOf(other).type === "stream";
        if (isStream && !this.#streamWaiterCounts.has(id)) otherStreams.add(id);
      }
    }
    return {
      all: this.#byKey.size + otherKeys.size,
      unblockedByDeletion: this.#streamWaiterCounts.size + otherStreams.size,
    };
  }

  /** Whether serving one of the commands adds an element to this key. */
  isDestination(db: number, key: Bytes): boolean {
    return this.#destinationCounts.size > 0 && this.#destinationCounts.has(idOf(db, key));
  }

  /** The node incarnations that have blocked commands. */
  get owners(): Run[] {
    return [...this.#byRun.values()].map((waiters) => waiters.values().next().value!);
  }

  all(): Iterable<Waiter> {
    return this.#byPosition.values();
  }

  find(node: number, incarnation: number, sequence: number): Waiter | undefined {
    return this.#byRun.get(runId({ node, incarnation }))?.get(sequence);
  }

  /** Returns a position greater than all positions assigned so far. */
  nextPosition(): number {
    this.#lastPosition++;
    this.#table?.set(LAST_POSITION_ROW, String(this.#lastPosition));
    return this.#lastPosition;
  }

  add(waiter: Waiter): void {
    this.#addToIndexes(waiter);
    this.#table?.set(waiter.position, encodeWaiter(waiter));
    if (this.size === 1) this.#idleChanged();
  }

  remove(waiter: Waiter): void {
    this.#byPosition.delete(waiter.position);
    this.bytes -= waiterBytes(waiter);
    this.#countKeysOf(waiter, -1);
    this.#leaveCondition(waiter);
    const ofRun = this.#byRun.get(runId(waiter));
    ofRun?.delete(waiter.sequence);
    if (ofRun?.size === 0) this.#byRun.delete(runId(waiter));
    for (const key of waiter.keys) {
      const id = idOf(waiter.db, key);
      const queue = this.#byKey.get(id) ?? [];
      const at = indexOf(queue, waiter.position);
      if (queue[at] === waiter) queue.splice(at, 1);
      if (queue.length === 0) this.#byKey.delete(id);
    }
    this.#table?.delete(waiter.position);
    if (this.isIdle) this.#idleChanged();
  }

  touched(kind: TouchKind, db: number, key: Bytes): void {
    if (kind === "flush") return this.#databaseTouched(db);
    if (kind === "swap") {
      this.#databaseTouched(db);
      return this.#databaseTouched(Number(key));
    }
    // "aside" is a change of a stream's consumer groups, which cannot serve a blocked command.
    if (kind === "aside") return;
    const id = idOf(db, key);
    if (this.#byKey.has(id)) this.#readyKeys.set(id, [db, key]);
  }

  /** Marks all keys as changed, for when changes may have happened without a notification. */
  markAllReady(): void {
    for (const db of new Set([...this.all()].map((waiter) => waiter.db))) this.#databaseTouched(db);
  }

  /**
   * Serves the commands whose keys have changed, including keys that serving another command
   * changes. `onServed` is called with each unblocked command. As in Redis, each round handles all
   * keys changed so far. With `areReads`, consecutive identical commands share one reply.
   */
  serve(
    context: DataContext,
    runGuarded: RunGuarded,
    onServed: (waiter: Waiter, reply: Reply) => void,
    areReads = false,
  ): void {
    let last: { readonly waiter: Waiter; readonly reply: Reply } | undefined;
    while (this.#readyKeys.size > 0) {
      const ready = this.#readyKeys;
      this.#readyKeys = new Map();
      for (const [id, [db, key]] of ready) {
        for (
          const waiter of this.#queueOf(id, context.version >= SINCE.sharedWaitConditions)
        ) {
          const reply: RetryResult = last !== undefined && isSameCommand(last.waiter, waiter)
            ? last.reply
            : runGuarded(() => tryAgain(context, waiter, db, key));
          if (reply === NO_KEY && !this.#hasStreamWaiters(id, context.version)) break;
          if (reply === NO_KEY || reply instanceof Waiting) continue;
          if (areReads) last = { waiter, reply };
          this.remove(waiter);
          onServed(waiter, reply);
        }
      }
    }
  }

  /**
   * Iterates over the commands that wait for a key. The caller may remove commands meanwhile. With
   * `skipsUnmet`, once a command stays blocked, later commands with the same condition are skipped.
   */
  *#queueOf(id: KeyId, skipsUnmet: boolean): Iterable<Waiter> {
    const queue = this.#byKey.get(id) ?? [];
    let unmetConditions: Set<Condition> | undefined;
    let stillBlocked = 0;
    for (let at = 0; at < queue.length && stillBlocked < queue.length;) {
      const waiter = queue[at];
      const condition = skipsUnmet ? this.#conditionOf.get(waiter) : undefined;
      if (condition === undefined || !unmetConditions?.has(condition)) {
        yield waiter;
        if (condition !== undefined && this.#conditionOf.has(waiter)) {
          (unmetConditions ??= new Set()).add(condition);
          stillBlocked += condition.count;
        }
      }
      // If the caller has removed the command, continue with the one that is now in its place.
      at = queue[at] === waiter ? at + 1 : indexOf(queue, waiter.position);
    }
  }

  #enterCondition(waiter: Waiter): void {
    const args = waitingOf(waiter).condition?.(waiter.argv);
    if (args === undefined) return;
    const name = encodeArguments(withUser(waiter.user, [String(waiter.db), ...args]));
    const condition = this.#conditions.get(name) ?? { name, count: 0 };
    condition.count++;
    this.#conditions.set(name, condition);
    this.#conditionOf.set(waiter, condition);
  }

  #leaveCondition(waiter: Waiter): void {
    const condition = this.#conditionOf.get(waiter);
    if (condition === undefined) return;
    this.#conditionOf.delete(waiter);
    if (--condition.count === 0) this.#conditions.delete(condition.name);
  }

  #hasStreamWaiters(id: KeyId, version: number): boolean {
    const counts = this.#streamWaiterCounts;
    return version < SINCE.streamWaitersByKey ? counts.size > 0 : counts.has(id);
  }

  #countKeysOf(waiter: Waiter, change: 1 | -1): void {
    const { db, argv, keys } = waiter;
    const { type, destination } = waitingOf(waiter);
    if (destination) addToCount(this.#destinationCounts, idOf(db, destination(argv)), change);
    if (type !== "stream") return;
    for (const key of keys) addToCount(this.#streamWaiterCounts, idOf(db, key), change);
  }

  #databaseTouched(db: number): void {
    for (const waiter of [...this.#byPosition.values()].sort((a, b) => a.position - b.position)) {
      if (waiter.db !== db) continue;
      for (const key of waiter.keys) this.#readyKeys.set(idOf(db, key), [db, key]);
    }
  }

  #addToIndexes(waiter: Waiter): void {
    assert(!this.#byPosition.has(waiter.position), "each waiter has a position of its own");
    this.#byPosition.set(waiter.position, waiter);
    this.bytes += waiterBytes(waiter);
    this.#countKeysOf(waiter, 1);
    this.#enterCondition(waiter);
    const run = runId(waiter);
    this.#byRun.set(run, (this.#byRun.get(run) ?? new Map()).set(waiter.sequence, waiter));
    for (const key of waiter.keys) {
      const id = idOf(waiter.db, key);
      const queue = this.#byKey.get(id);
      if (queue === undefined) this.#byKey.set(id, [waiter]);
      else queue.splice(indexOf(queue, waiter.position), 0, waiter);
    }
  }

  #load(table: WaitersTable): void {
    this.#byPosition = new Map();
    this.#byRun = new Map();
    this.#byKey = new Map();
    this.#readyKeys = new Map();
    this.#streamWaiterCounts = new Map();
    this.#destinationCounts = new Map();
    this.#conditions = new Map();
    this.#conditionOf = new Map();
    this.#lastPosition = this.bytes = 0;
    for (const [position, data] of table.rows) {
      if (position === LAST_POSITION_ROW) this.#lastPosition = Number(data);
      else this.#addToIndexes(decodeWaiter(position, data));
    }
    this.#idleChanged();
  }
}

/** The command table's entry for a blocked command. */
export function commandOf({ argv }: WaitedKeys): DataCommand {
  const command = resolve(argv);
  assert(!(command instanceof ErrorReply) && command.path !== "local", "a command on data waits");
  return command;
}

/** The blocking behaviour of a blocked command. */
export function waitingOf(waiter: WaitedKeys): NonNullable<DataCommand["waiting"]> {
  const { waiting } = commandOf(waiter);
  assert(waiting !== undefined, "a command that waits can");
  return waiting;
}

/** Returns an error if the user's ACL rules deny the command at this point of the log. */
export function refusalOf(
  { users, db, version, databaseCount }: DataContext,
  { user: name, argv }: Pick<Waiter, "user" | "argv">,
): ErrorReply | undefined {
  if (name === undefined) return undefined;
  // The default user is not stored until it is changed. A deleted user may do nothing.
  const user = users?.find(name) ?? (name === "default" ? undefined : NEW_USER);
  if (user === undefined || isUnrestricted(user)) return undefined;
  const catalog = loadedCatalog();
  assert(catalog !== undefined, "the catalog is loaded before entries are applied");
  const denial = denialOf(catalog, user, resolve(argv) as DataCommand, argv, db, databaseCount);
  return denial && denialReply(denial, name, version);
}

/**
 * Retries a blocked command. Returns NO_KEY if the key does not exist, in which case the key can
 * only unblock commands that wait for a stream.
 */
function tryAgain(context: DataContext, waiter: Waiter, db: number, key: Bytes): RetryResult {
  const waiting = waitingOf(waiter);
  context.db = db;
  if (waiting.type !== "stream") {
    const record = context.find(key);
    if (record === undefined) return NO_KEY;
    if (record.type !== waiting.type) return new Waiting([], 0);
  }
  const refusal = refusalOf(context, waiter);
  if (refusal !== undefined) return refusal;
  context.wokenBy = key;
  const reply = waiting.tryServe(context, waiter.argv);
  context.wokenBy = undefined;
  return reply === "nothing" && context.version < SINCE.movesAnyElement ? NO_KEY : reply;
}

function isSameCommand({ db, argv }: Waiter, other: Waiter): boolean {
  return db === other.db && argv.length === other.argv.length &&
    argv.every((arg, at) => arg === other.argv[at]);
}

/** The index of `position` in a queue, or the index where it belongs. */
function indexOf(queue: readonly Waiter[], position: number): number {
  let low = 0;
  let high = queue.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (queue[middle].position < position) low = middle + 1;
    else high = middle;
  }
  return low;
}

function addToCount(counts: Map<KeyId, number>, id: KeyId, change: number): void {
  const count = (counts.get(id) ?? 0) + change;
  if (count > 0) counts.set(id, count);
  else counts.delete(id);
}

function idOf(db: number, key: Bytes): KeyId {
  return `${db}:${key}`;
}

function encodeWaiter({ node, incarnation, sequence, db, user, argv, keys }: Waiter): Bytes {
  const numbers = [node, incarnation, sequence, db, keys.length].map(String);
  return encodeArguments([...numbers, ...keys, ...withUser(user, argv)]);
}

function decodeWaiter(position: number, data: Bytes): Waiter {
  const args = decodeArguments(toBuffer(data));
  const [node, incarnation, sequence, db, keyCount] = args.splice(0, 5).map(Number);
  const keys = args.splice(0, keyCount);
  return { position, node, incarnation, sequence, db, keys, ...splitUser(args) };
}
