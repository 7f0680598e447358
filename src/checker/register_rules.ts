import type { State } from "./models.ts";
import type { Operation } from "./operation.ts";

/** Bounds on the interval in which the register certainly held a value. */
interface Span {
  /** The earliest end of the operations that wrote or saw it. */
  firstEnd: number;
  /** The latest call of those operations, and the latest call of those that saw it. */
  lastCall: number;
  lastSeenCall: number;
}

/** An operation of the searched key, and the time until which it must be linearized. */
interface Placeable {
  readonly operation: Operation;
  readonly call: number;
  readonly end: number;
}

/**
 * Prunes the search where many operations on a register overlap. A value that is written only once
 * never returns after it is overwritten. So, as in Gibbons and Korach ("Testing shared memories",
 * 1997):
 * - A value may be overwritten only when all operations that saw it are linearized.
 * - A value may be written only if no operation that conflicts with it must be linearized before
 *   the call of the last operation that saw it.
 * - A SET whose value no operation saw is placed immediately before another SET if possible,
 *   because it cannot conflict there. Of several such SETs, the one with the earliest end goes
 *   first. This rule is off while a DEL could remove the value, because a later operation may then
 *   need the unseen SET.
 *
 * `isViolated` finds most violations without a search. The register holds a value from the first
 * end to the last call of the operations that wrote or saw it, and these intervals must not overlap
 * for different values.
 */
export class RegisterRules {
  /** The operations. A `number` in this class is an index into them. */
  readonly #nodes: readonly Placeable[];
  /** The values that were written only once, or were the initial value. */
  readonly #spans = new Map<State, Span>();
  /** By value: how many operations that saw it are not linearized yet. */
  readonly #pendingReaders = new Map<State, number>();
  /** The SETs whose values no operation saw, in the order of their ends. */
  readonly #unseenSets: number[];
  /** The DELs that may take effect. */
  readonly #deletions: number[];
  readonly #isLinearized: boolean[];

  constructor(nodes: readonly Placeable[], start: State) {
    this.#nodes = nodes;
    this.#isLinearized = nodes.map(() => false);
    const writeCounts = new Map<State, number>([[start, 1]]);
    for (const { operation } of nodes) {
      const value = writtenBy(operation);
      writeCounts.set(value, (writeCounts.get(value) ?? 0) + 1);
    }
    for (const [value, count] of writeCounts) {
      if (count !== 1 || value === null) continue;
      const firstEnd = value === start ? -Infinity : Infinity;
      this.#spans.set(value, { firstEnd, lastCall: -Infinity, lastSeenCall: -Infinity });
    }
    for (const { operation, call, end } of nodes) {
      const written = this.#spans.get(writtenBy(operation));
      const seen = this.#spans.get(seenBy(operation));
      for (const span of [written, seen]) {
        if (span === undefined) continue;
        span.firstEnd = Math.min(span.firstEnd, end);
        span.lastCall = Math.max(span.lastCall, call);
      }
      if (seen !== undefined) seen.lastSeenCall = Math.max(seen.lastSeenCall, call);
      this.#countPendingReader(operation, 1);
    }
    const all = nodes.map((_, number) => number);
    this.#unseenSets = all.filter((number) => this.#isUnseen(nodes[number]))
      .sort((a, b) => nodes[a].end - nodes[b].end || a - b);
    this.#deletions = all.filter((number) => {
      const { name, result } = nodes[number].operation;
      return name === "del" && result !== 0;
    });
  }

  /** Whether it is already certain that no order explains all operations. */
  get isViolated(): boolean {
    return [...this.#spans].some(([value, span]) =>
      span.firstEnd < span.lastCall &&
      (this.#overlapsOther(value, span) || this.#hasConflict(value, span))
    );
  }

  /** Whether the register must also have held another value during the span of `value`. */
  #overlapsOther(value: State, { firstEnd, lastCall }: Span): boolean {
    return [...this.#spans].some(([other, span]) =>
      other !== value && span.firstEnd !== Infinity && span.lastCall !== -Infinity &&
      span.firstEnd < lastCall && firstEnd < span.lastCall
    );
  }

  /** Whether an operation that does not fit `value` lies entirely within its span. */
  #hasConflict(value: State, { firstEnd, lastCall }: Span): boolean {
    return this.#nodes.some(({ operation, call, end }) =>
      call > firstEnd && end < lastCall && !fits(operation, value) &&
      writtenBy(operation) !== value && seenBy(operation) !== value
    );
  }

  markLinearized(number: number): void {
    this.#isLinearized[number] = true;
    this.#countPendingReader(this.#nodes[number].operation, -1);
  }

  unmarkLinearized(number: number): void {
    this.#isLinearized[number] = false;
    this.#countPendingReader(this.#nodes[number].operation, 1);
  }

  /**
   * Whether linearizing this operation now, which changes the value `from` into `to`, would make
   * another operation impossible, or should wait for an unseen SET. `nextEnd`: the earliest end of
   * the operations that are not linearized yet.
   */
  forbids(number: number, from: State, to: State, nextEnd: number): boolean {
    const { operation } = this.#nodes[number];
    if (from !== to && this.#spans.has(from)) {
      const ownReads = seenBy(operation) === from ? 1 : 0;
      if ((this.#pendingReaders.get(from) ?? 0) > ownReads) return true;
    }
    if (operation.name === "set" && this.#shouldWait(number, nextEnd)) return true;
    const lastSeen = from === to ? undefined : this.#spans.get(to)?.lastSeenCall;
    if (lastSeen === undefined || lastSeen <= nextEnd) return false;
    return this.#nodes.some((other, at) =>
      at !== number && !this.#isLinearized[at] && other.end < lastSeen && !fits(other.operation, to)
    );
  }

  /** Whether an unseen SET should be linearized before this SET: the third rule above. */
  #shouldWait(number: number, nextEnd: number): boolean {
    for (const other of this.#unseenSets) {
      const { call, end } = this.#nodes[other];
      if (other === number) return false;
      if (this.#isLinearized[other] || call > nextEnd) continue;
      const mayBeMissed = this.#deletions.some((deletion) =>
        !this.#isLinearized[deletion] && this.#nodes[deletion].call <= end
      );
      if (!mayBeMissed) return true;
    }
    return false;
  }

  #isUnseen({ operation: { name, value = "", result } }: Placeable): boolean {
    return name === "set" && result !== undefined &&
      this.#spans.get(value)?.lastSeenCall === -Infinity;
  }

  #countPendingReader(operation: Operation, delta: number): void {
    const value = seenBy(operation);
    if (value !== null) {
      this.#pendingReaders.set(value, (this.#pendingReaders.get(value) ?? 0) + delta);
    }
  }
}

/** The value that an operation wrote, or may have written; null: none. */
function writtenBy({ name, value, result }: Operation): State {
  const writes = name === "set" || name === "setget" || (name === "setnx" && result !== 0);
  return writes ? value ?? null : null;
}

/** The value that an operation saw, by its reply; null: none, or unknown. */
function seenBy({ name, result }: Operation): State {
  if (result === undefined || (name !== "get" && name !== "setget")) return null;
  return result === null ? null : String(result);
}

/** Whether an operation can be linearized while the key holds `value`, without changing it. */
function fits({ name, result }: Operation, value: State): boolean {
  return name === "get" ? result === value : name === "setnx" && result === 0;
}
