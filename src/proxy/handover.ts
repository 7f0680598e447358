import type { Buffer } from "node:buffer";
import type { Mark, StateChange } from "../listeners/proxied/wire.ts";
import { detached, type StreamBuffer } from "./stream_buffer.ts";
import type { Link, LinkEvents } from "./link.ts";

/**
 * The initial and the maximum number of concurrent handovers in which the next node has not
 * completed the subscriptions yet. With more, a small node would complete them too late.
 */
const UNCONFIRMED_LIMITS = { first: 8, max: 256 } as const;

/** Paces concurrent handovers like TCP slow start: each success admits two more. */
export class Handovers {
  readonly #unconfirmed = new Set<Handover>();
  #limit: number = UNCONFIRMED_LIMITS.first;

  get isFull(): boolean {
    return this.#unconfirmed.size >= this.#limit;
  }

  add(handover: Handover): void {
    this.#unconfirmed.add(handover);
  }

  tick(): void {
    if (this.#unconfirmed.size === 0) this.#limit = UNCONFIRMED_LIMITS.first;
    for (const each of this.#unconfirmed) {
      if (each.next.isSubscribed) this.#limit = Math.min(this.#limit + 1, UNCONFIRMED_LIMITS.max);
      if (each.next.isSubscribed || each.hasFailed) this.#unconfirmed.delete(each);
    }
  }
}

/**
 * Moves a subscriber away from a node that still answers, without losing messages. An "attempt" is
 * the client's stream to one node (link.ts). The next attempt subscribes first. The former attempt
 * then ends after delivering all messages published so far. The next attempt's output is buffered
 * until then.
 */
export class Handover implements LinkEvents {
  readonly next: Link;
  readonly #former: Link;
  readonly #input: StreamBuffer;
  readonly #answered: number;
  readonly #bufferedMarks: Parameters<LinkEvents["onMark"]>[] = [];

  /** The client's requests after `answered` wait until the handover ends. */
  constructor(former: Link, next: Link, input: StreamBuffer, answered: number) {
    this.next = next;
    this.#former = former;
    this.#input = input;
    this.#answered = answered;
    next.events = this;
    this.proceed();
  }

  get hasFailed(): boolean {
    return this.next.events === undefined;
  }

  /** Call it when the former attempt has ended. Passes the next attempt's output to `events`. */
  complete(events: LinkEvents): void {
    this.next.events = events;
    for (const [mark, output, change] of this.#bufferedMarks) events.onMark(mark, output, change);
  }

  onMark(mark: Mark, output: readonly Buffer[], change: StateChange | undefined): void {
    this.#bufferedMarks.push([mark, output.map(detached), change]);
  }

  proceed(): void {
    const former = this.#former;
    this.next.sendInput(this.#input, this.#answered, this.next.confirmed);
    // Require complete delivery only from a node in a planned stop. Only such a node is sure to
    // have a leader, and can catch up with the log.
    if (this.next.isSubscribed && !former.hasSentEnd) former.finish(former.owesHandover);
  }

  closeClient(): void {
    this.next.close();
  }

  onLeaveRecorded(): void {
    this.next.close();
  }

  /** The former attempt is told the same, once it has delivered its messages. */
  onMoved(): void {
    this.next.close();
  }

  onAttemptEnded(): void {
    this.next.close();
  }
}
