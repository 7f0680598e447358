import { type Model, MODELS, type State } from "./models.ts";
import { changesNothing, isRead, type Operation, type Result } from "./operation.ts";
import { RegisterRules } from "./register_rules.ts";

/** One operation of the searched key. */
interface Node {
  readonly operation: Operation;
  readonly call: number;
  /** Infinity if nothing proves that the operation took effect. */
  readonly end: number;
  readonly isUnknown: boolean;
  /** Whether it changes nothing. If its reply fits now, linearizing it now is as good as later. */
  readonly isNeutral: boolean;
  /** An earlier operation of unknown outcome with the same effect, which must go first. */
  readonly twin: number | undefined;
}

/** A call or a return, in a doubly linked list in the order of time. */
interface Event {
  readonly number: number;
  readonly isCall: boolean;
  /** The return of a call, if it has one. */
  readonly match: Event | undefined;
  readonly at: number;
  previous: Event | undefined;
  next: Event | undefined;
}

interface Choice {
  readonly event: Event;
  readonly state: State;
  /** Whether it was chosen among operations of unknown outcome, which are tried last. */
  readonly isUnknownPass: boolean;
}

export type SearchResult = "linearizable" | "violation" | "undecided";

/**
 * Searches for an order of one key's operations, all of one model, that explains every reply. This
 * is Wing and Gong's backtracking search with Lowe's memoization ("Testing for linearizability",
 * 2017). It repeatedly linearizes an operation that was called before the earliest pending return,
 * and backtracks when none fits. After `stepsMax` steps the result is "undecided".
 *
 * These rules keep unknown outcomes from multiplying the orders:
 * - A write whose value was seen took effect before the end of the operation that saw it.
 * - A write that no operation can have noticed is left out.
 * - Of several writes with the same effect, the earliest goes first.
 * - An unknown write is never placed directly before an operation that overwrites it unseen.
 * - A growing value (any model but the register) never repeats, so all operations that saw a value
 *   are linearized before it changes.
 * - If an order failed, so does any order that needs more unknown writes to reach the same point.
 */
export function search(
  operations: readonly Operation[],
  start: State = null,
  stepsMax = 5_000_000,
): SearchResult {
  const nodes = nodesOf(operations);
  if (nodes.length === 0) return "linearizable";
  return new Search(nodes, MODELS[operations[0].model], start).run(stepsMax);
}

class Search {
  readonly #nodes: readonly Node[];
  readonly #model: Model;
  readonly #head: Event;
  /**
   * A bit for each linearized node. A node is _optional_ if nothing proves that it took effect, and
   * otherwise _required_.
   */
  readonly #requiredBits: Uint16Array;
  readonly #optionalBits: Uint16Array;
  /** By `#requiredBits` and the state: the `#optionalBits` of each order that was tried. */
  readonly #triedOrders = new Map<string, Uint16Array[]>();
  readonly #stack: Choice[] = [];
  /** For a growing value: how many operations with each reply are not linearized yet. */
  readonly #pendingByReply: Map<string, number> | undefined;
  readonly #rules: RegisterRules | undefined;
  /** The number of nodes that must still be linearized, and how many of them are neutral. */
  #remainingCount: number;
  #remainingNeutralCount: number;
  #state: State;

  constructor(nodes: readonly Node[], model: Model, start: State) {
    this.#nodes = nodes;
    this.#model = model;
    this.#head = linkEvents(nodes);
    this.#requiredBits = new Uint16Array(Math.ceil(nodes.length / 16));
    this.#optionalBits = new Uint16Array(this.#requiredBits.length);
    this.#remainingCount = nodes.filter(({ end }) => end !== Infinity).length;
    this.#remainingNeutralCount = nodes.filter(({ isNeutral }) => isNeutral).length;
    this.#state = start;
    if (nodes[0].operation.model === "register") {
      this.#rules = new RegisterRules(nodes, start);
      return;
    }
    this.#pendingByReply = new Map();
    for (const { operation } of nodes) this.#countPendingReply(operation, 1);
  }

  run(stepsMax: number): SearchResult {
    if (this.#rules?.isViolated) return "violation";
    let event = this.#head.next;
    let isUnknownPass = false;
    for (let steps = 0; this.#remainingCount > 0; steps++) {
      if (steps > stepsMax) return "undecided";
      if (event !== undefined && event.isCall) {
        if (
          this.#nodes[event.number].isUnknown === isUnknownPass &&
          this.#linearize(event, isUnknownPass)
        ) {
          event = this.#head.next;
          isUnknownPass = false;
        } else event = event.next;
      } else if (!isUnknownPass) {
        // No known operation fits before this return, so try those of unknown outcome.
        isUnknownPass = true;
        event = this.#head.next;
      } else {
        const choice = this.#backtrack();
        if (choice === undefined) return "violation";
        event = choice.event.next;
        isUnknownPass = choice.isUnknownPass;
      }
    }
    return "linearizable";
  }

  /** Appends an operation to the order. Returns false if it does not fit, or has failed before. */
  #linearize(event: Event, isUnknownPass: boolean): boolean {
    const node = this.#nodes[event.number];
    const { operation, isUnknown, isNeutral, twin, end } = node;
    if (twin !== undefined && !this.#isOptionalLinearized(twin)) return false;
    const { state, result } = this.#model(this.#state, operation);
    if (!isUnknown && operation.result !== result) return false;
    // An optional write that changes nothing may as well be left out.
    if (end === Infinity && state === this.#state) return false;
    if (!isNeutral && this.#pendingByReply && this.#isTooEarly(node, result)) return false;
    if (this.#rules?.forbids(event.number, this.#state, state, this.#firstEnd())) return false;
    const lastChoice = this.#stack.at(-1);
    const followsOptional = lastChoice !== undefined && this.#isOptional(lastChoice.event.number);
    if (followsOptional && overwrites(operation)) return false;
    this.#toggleLinearized(event.number);
    if (!isNeutral && this.#checkAndRecordTried(state)) {
      this.#toggleLinearized(event.number);
      return false;
    }
    this.#stack.push({ event, state: this.#state, isUnknownPass });
    this.#state = state;
    unlink(event);
    if (end !== Infinity) this.#remainingCount--;
    if (isNeutral) this.#remainingNeutralCount--;
    this.#countPendingReply(operation, -1);
    this.#rules?.markLinearized(event.number);
    return true;
  }

  /** Backtracks to the latest choice with an alternative; undefined if there is none. */
  #backtrack(): Choice | undefined {
    for (;;) {
      const choice = this.#stack.pop();
      if (choice === undefined) return undefined;
      const { event, state } = choice;
      const node = this.#nodes[event.number];
      this.#toggleLinearized(event.number);
      if (node.end !== Infinity) this.#remainingCount++;
      this.#countPendingReply(node.operation, 1);
      this.#rules?.unmarkLinearized(event.number);
      this.#state = state;
      relink(event);
      if (!node.isNeutral) return choice;
      this.#remainingNeutralCount++;
    }
  }

  /** The earliest end of the remaining operations. No operation called after it can be next. */
  #firstEnd(): number {
    let event = this.#head.next;
    while (event?.isCall) event = event.next;
    return event?.at ?? Infinity;
  }

  /**
   * Whether a write to a growing value would make another reply impossible: a read of the current
   * value, or another write with the same reply. If reads show everything that was added, then any
   * remaining read rules out a write whose value was never seen.
   */
  #isTooEarly({ operation, end }: Node, result: Result): boolean {
    const { model } = operation;
    if (this.#isPending(`read ${model === "list" ? this.#state ?? "" : this.#state}`)) return true;
    if (operation.result === undefined && this.#isPending(`write ${result}`)) return true;
    return end === Infinity && model !== "counter" && this.#remainingNeutralCount > 0;
  }

  #isPending(reply: string): boolean {
    return (this.#pendingByReply?.get(reply) ?? 0) > 0;
  }

  #countPendingReply({ name, result }: Operation, delta: number): void {
    if (result === undefined || this.#pendingByReply === undefined) return;
    const reply = `${isRead(name) ? "read" : "write"} ${result}`;
    this.#pendingByReply.set(reply, (this.#pendingByReply.get(reply) ?? 0) + delta);
  }

  #isOptional(number: number): boolean {
    return this.#nodes[number].end === Infinity;
  }

  /**
   * Whether an order that reached this point with a subset of these unknown writes has already
   * failed. Otherwise records this order.
   */
  #checkAndRecordTried(state: State): boolean {
    const point = String.fromCharCode(...this.#requiredBits) + (state === null ? "-" : `+${state}`);
    const tried = this.#triedOrders.getOrInsert(point, []);
    const isSubset = (optional: Uint16Array) =>
      optional.every((bits, i) => (bits & ~this.#optionalBits[i]) === 0);
    if (tried.some(isSubset)) return true;
    tried.push(this.#optionalBits.slice());
    return false;
  }

  #isOptionalLinearized(number: number): boolean {
    return (this.#optionalBits[number >> 4] & 1 << (number & 15)) !== 0;
  }

  #toggleLinearized(number: number): void {
    const bits = this.#isOptional(number) ? this.#optionalBits : this.#requiredBits;
    bits[number >> 4] ^= 1 << (number & 15);
  }
}

/**
 * The writes of unknown outcome that may still take effect. A write is left out if its value was
 * seen, and no other write has that value.
 */
export function unfinishedWrites(operations: readonly Operation[]): Operation[] {
  const writers = countWriters(operations);
  const seen = firstSeen(operations);
  return operations.filter(({ value = "", result }) => {
    const token = tokenOf(value);
    return result === undefined && !(writers.get(token) === 1 && seen.has(token));
  });
}

/** Selects the operations that matter, and narrows the end of those with an unknown outcome. */
function nodesOf(operations: readonly Operation[]): Node[] {
  const writers = countWriters(operations);
  const firstSeenAt = firstSeen(operations);
  const isSetAndGet = operations.every(({ name }) => ["set", "get", "setget"].includes(name));
  const lastNodeByEffect = new Map<string, number>();
  const nodes: Node[] = [];
  for (const operation of [...operations].sort((a, b) => a.call - b.call)) {
    const { name, value = "", result, call } = operation;
    const isUnknown = result === undefined;
    if (isUnknown && isRead(name)) continue;
    let end = operation.end;
    let twin: number | undefined;
    if (isUnknown) {
      const token = tokenOf(value);
      const isOnlyWriter = name !== "incr" && writers.get(token) === 1;
      end = isOnlyWriter ? firstSeenAt.get(token) ?? Infinity : Infinity;
      if (end === Infinity && isOnlyWriter && isSetAndGet) continue;
      // If the value was seen before the write was called, keep the interval valid. The search will
      // then find no order.
      end = Math.max(end, call);
      if (end === Infinity) {
        const effect = effectOf(operation);
        twin = lastNodeByEffect.get(effect);
        lastNodeByEffect.set(effect, nodes.length);
      }
    }
    const isNeutral = changesNothing(operation);
    nodes.push({ operation, call, end, isUnknown, isNeutral, twin });
  }
  return nodes;
}

/** A written value without the comma that ends an appended one. */
const tokenOf = (value: string): string => value.endsWith(",") ? value.slice(0, -1) : value;

/** The number of writes of each value. */
function countWriters(operations: readonly Operation[]): Map<string, number> {
  const writers = new Map<string, number>();
  for (const { name, value } of operations) {
    if (isRead(name) || value === undefined) continue;
    writers.set(tokenOf(value), (writers.get(tokenOf(value)) ?? 0) + 1);
  }
  return writers;
}

/** The end of the earliest operation that saw each value. */
function firstSeen(operations: readonly Operation[]): Map<string, number> {
  const seen = new Map<string, number>();
  for (const { model, name, result, end } of operations) {
    if (typeof result !== "string" || name === "set") continue;
    const tokens = model === "append" || model === "list" ? result.split(",") : [tokenOf(result)];
    for (const token of tokens) seen.set(token, Math.min(seen.get(token) ?? Infinity, end));
  }
  return seen;
}

/** Equal for writes that are indistinguishable while their values are not seen. */
function effectOf({ model, name, value = "" }: Operation): string {
  if (model === "list") return name;
  return model === "append" ? `${name} ${value.length}` : `${name} ${value}`;
}

/** Whether an operation replaces the whole value, and its reply does not reveal the old one. */
function overwrites({ name, result }: Operation): boolean {
  return name === "set" || (result === undefined && (name === "setget" || name === "del"));
}

/** Returns the head of the list, which is not an event itself. */
function linkEvents(nodes: readonly Node[]): Event {
  const events: Event[] = [];
  for (const [number, { call, end }] of nodes.entries()) {
    const shared = { number, previous: undefined, next: undefined };
    const match = end === Infinity
      ? undefined
      : { ...shared, match: undefined, isCall: false, at: end };
    if (match !== undefined) events.push(match);
    events.push({ ...shared, match, isCall: true, at: call });
  }
  events.sort((a, b) => a.at - b.at || Number(b.isCall) - Number(a.isCall));
  const head: Event = { ...events[0], previous: undefined, next: undefined };
  let last = head;
  for (const event of events) {
    last.next = event;
    event.previous = last;
    last = event;
  }
  return head;
}

function unlink(event: Event): void {
  for (const each of [event, event.match]) {
    if (each === undefined) continue;
    each.previous!.next = each.next;
    if (each.next !== undefined) each.next.previous = each.previous;
  }
}

/** Undoes the latest `unlink`. */
function relink(event: Event): void {
  for (const each of [event.match, event]) {
    if (each === undefined) continue;
    each.previous!.next = each;
    if (each.next !== undefined) each.next.previous = each;
  }
}
