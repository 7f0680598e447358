import type { Bytes } from "../../base/bytes.ts";
import type { Origin } from "./reference_waiters.ts";
import type { Violate } from "../violation.ts";

/** An element that a pop has taken from a list. */
export interface Pop extends Origin {
  readonly db: number;
  readonly key: Bytes;
  readonly element: Bytes;
  readonly push: "LPUSH" | "RPUSH";
  readonly expireAtMs: number | undefined;
  /** The name of a command that may block. */
  readonly name: string | undefined;
  /** Whether the command was blocked before the element came. */
  readonly wasBlocked: boolean;
}

/** A pop that may be undone. */
export interface HeldPop extends Pop {
  readonly isAtLeastOnce: boolean;
}

/**
 * A second implementation of held pops. A popped element is _held_ until the client's node releases
 * it or puts it back. Each element is also followed to the client that receives it. A _run_ is one
 * process of a node, from its start to its end.
 */
export class ReferencePops {
  readonly counts = { held: 0, putBack: 0 };
  /** When a run of a node last did anything, by true time. */
  lastActiveMs: (run: string) => number = () => Infinity;
  #held: HeldPop[] = [];
  readonly #settings = new Map<Bytes, Bytes>();
  /** This map and the next are by element. */
  readonly #pushSentAtMs = new Map<Bytes, number>();
  readonly #receivingRuns = new Map<Bytes, string[]>();
  readonly #replies: { element: Bytes; run: string; index: number }[] = [];
  /** By element: how often it was put back although a client may have had it. */
  readonly #repeats = new Map<Bytes, number>();
  readonly #violate: Violate;

  constructor(violate: Violate) {
    this.#violate = violate;
  }

  get held(): readonly HeldPop[] {
    return this.#held;
  }

  /** Notes the settings that decide what is held. */
  trackSettings([name, ...args]: readonly Bytes[]): void {
    if (name !== "\0settings") return;
    for (let at = 0; at < args.length; at += 2) this.#settings.set(args[at], args[at + 1]);
  }

  /** A client's pop has run. `cause`: the command being applied, such as the push that woke it. */
  recordPop(pop: Pop, cause: Origin): void {
    // "\0pop-delivery" is the value that the latest leader was started with.
    const mode = this.#settings.get("pop-delivery") ?? this.#settings.get("\0pop-delivery");
    const isAtLeastOnce = mode === "at-least-once";
    if (!isAtLeastOnce && runOf(pop) === runOf(cause)) return this.#checkFinalPop(pop);
    this.#held.push({ ...pop, isAtLeastOnce });
    this.counts.held++;
  }

  /** Runs a command that ends holds. Returns the pops to undo, latest first. */
  endHolds(origin: Origin, [name, ...args]: readonly Bytes[]): HeldPop[] {
    // An argument is a sequence number, or a range `first:last`.
    const ranges = args.map((range) => range.split(":").map(Number));
    const ended = this.#remove((held) =>
      runOf(held) === runOf(origin) &&
      ranges.some(([first, last = first]) => first <= held.sequence && held.sequence <= last)
    );
    if (name === "\0putback") return this.#recordUndone(ended);
    for (const held of ended) {
      this.#checkFinalPop(held);
      if (!held.isAtLeastOnce || this.#receivingRuns.get(held.element)?.includes(runOf(held))) {
        continue;
      }
      const what = `${held.element} is released by ${runOf(held)}, and no client there has it`;
      this.#violate("at-least-once loses no element", what);
    }
    return [];
  }

  /** Ends the holds of dropped nodes or a flushed database. Returns them, latest first. */
  drop(isDropped: (held: HeldPop) => boolean): HeldPop[] {
    return this.#recordUndone(this.#remove(isDropped));
  }

  /** A client sends a request that may push this element. */
  recordSent(element: Bytes, nowMs: number): void {
    if (!this.#pushSentAtMs.has(element)) this.#pushSentAtMs.set(element, nowMs);
  }

  /** Inherits the replies of another timeline, up to the last entry that the two share. */
  inheritFrom(parent: ReferencePops, index: number): void {
    for (const reply of parent.#replies) {
      if (reply.index <= index) this.recordReceived(reply.element, reply.run, reply.index);
    }
  }

  /** A client of a run has the reply to its pop, when its node is at `index`. */
  recordReceived(element: Bytes, run: string, index: number): void {
    this.#replies.push({ element, run, index });
    this.#receivingRuns.set(element, [...this.#receivingRuns.get(element) ?? [], run]);
  }

  /** Checks a reply of `recordReceived`, once the log is known up to its entry. */
  checkReceived(element: Bytes, run: string): void {
    const { length } = this.#receivingRuns.get(element)!;
    if (length > 1 + (this.#repeats.get(element) ?? 0)) {
      this.#violate("at-most-once delivers no element twice", `${element}: ${length} times`);
    }
    const isEarly = (held: HeldPop) =>
      held.element === element && runOf(held) === run && !held.isAtLeastOnce;
    if (!this.#held.some(isEarly) || this.#repeats.has(element)) return;
    this.#violate("at-most-once replies after the release", `${run} still holds ${element}`);
  }

  /** Call when a pop can no longer be undone. */
  #checkFinalPop(pop: Pop): void {
    const sentMs = this.#pushSentAtMs.get(pop.element) ?? -Infinity;
    if (!pop.wasBlocked || this.lastActiveMs(runOf(pop)) >= sentMs) return;
    const what = `${pop.element} goes to ${runOf(pop)}, which is silent since before ${sentMs}`;
    this.#violate("no element is lost to a silent node", what);
  }

  #recordUndone(ended: HeldPop[]): HeldPop[] {
    for (const { element, isAtLeastOnce } of ended) {
      this.counts.putBack++;
      if (isAtLeastOnce) this.#repeats.set(element, (this.#repeats.get(element) ?? 0) + 1);
    }
    return ended.reverse();
  }

  #remove(matches: (held: HeldPop) => boolean): HeldPop[] {
    const removed = this.#held.filter(matches);
    this.#held = this.#held.filter((held) => !matches(held));
    return removed;
  }
}

/** Names one run of a node's process. */
export function runOf({ node, incarnation }: Omit<Origin, "sequence">): string {
  return `${node}/${incarnation}`;
}
