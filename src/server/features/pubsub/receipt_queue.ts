import type { Clock, Timer } from "../../../base/clock.ts";
import type { TenantId } from "../../../storage/databases.ts";
import type { Deliveries } from "../../clients/deliveries.ts";
import type { Session } from "../../clients/session.ts";
import type { PublishFlow } from "./publish_flow.ts";

const CHECK_MS = 1000;
/**
 * The wait for receipts fails after this many checks without progress. Checks are counted instead
 * of time, so that a pause of this node does not end the wait.
 */
const STALLED_CHECKS_MAX = 10;

/** What the queue needs of a client that has published. */
export type Publisher = Pick<Session, "holdOutput" | "releaseOutput" | "abandonOutput" | "attempt">;

interface QueuedDelivery {
  /** The number of this node's message whose receipts it needs; 0: it only waits for its turn. */
  readonly ordinal: number;
  readonly tenant: TenantId;
  readonly bytes: number;
  readonly deliver: () => number;
}

export interface ReceiptQueueOptions {
  readonly clock: Clock;
  readonly flow: PublishFlow;
  readonly deliveries: Deliveries;
  /** Makes the loop send a publisher's output, and resume its requests. */
  readonly wake: (publisher: Publisher) => void;
}

/**
 * Holds back the effects of this node's messages until a majority has sent its receipt: the
 * publisher's reply, and the delivery to subscribers. So no client learns of a message that the
 * failure of this node could lose. Other deliveries queue behind, to preserve the order.
 */
export class ReceiptQueue {
  readonly #options: ReceiptQueueOptions;
  readonly #deliveries: QueuedDelivery[] = [];
  #bytes = 0;
  /** The number of the last message of each publisher that waits. */
  readonly #publishers = new Map<Publisher, number>();
  /** The number of the last message that has waited for receipts. */
  #lastOrdinal = 0;
  #timer: Timer | undefined;
  #stalledChecks = 0;

  constructor(options: ReceiptQueueOptions) {
    this.#options = options;
  }

  get isEmpty(): boolean {
    return this.#deliveries.length === 0;
  }

  /** Passes a delivery to `Deliveries.run` after all earlier ones, and the receipts for `ordinal`. */
  add(tenant: TenantId, bytes: number, deliver: () => number, ordinal = 0): void {
    if (ordinal === 0 && this.isEmpty) return this.#options.deliveries.run(tenant, bytes, deliver);
    this.#deliveries.push({ ordinal, tenant, bytes, deliver });
    if (ordinal > 0) this.#lastOrdinal = ordinal;
    this.#options.flow.report(this, this.#bytes += bytes);
    this.#timer ??= this.#options.clock.after(CHECK_MS, () => this.#check());
  }

  /** Holds a publisher's output until all queued messages have their receipts. */
  hold(publisher: Publisher): void {
    if (this.isEmpty) return;
    this.#publishers.set(publisher, this.#lastOrdinal);
    publisher.holdOutput();
  }

  /** Extends the wait, because data are on their way to another node. */
  noteProgress(): void {
    this.#stalledChecks = 0;
  }

  /** A majority has this node's messages up to this number. */
  release(confirmed: number): void {
    const firstHeld = this.#deliveries.findIndex(({ ordinal }) => ordinal > confirmed);
    if (firstHeld === 0) return;
    this.noteProgress();
    const due = this.#deliveries.slice(0, firstHeld < 0 ? undefined : firstHeld);
    // Remove them only afterwards, so that nothing that a delivery causes can overtake the others.
    for (const { tenant, bytes, deliver } of due) {
      this.#bytes -= bytes;
      this.#options.deliveries.run(tenant, bytes, deliver);
    }
    this.#deliveries.splice(0, due.length);
    this.#options.flow.report(this, this.#bytes);
    for (const [publisher, ordinal] of this.#publishers) {
      if (ordinal > confirmed) continue;
      this.#publishers.delete(publisher);
      publisher.releaseOutput();
      this.#options.wake(publisher);
    }
    if (this.#deliveries[0]?.ordinal <= confirmed) this.release(confirmed);
  }

  /** Ends the wait without receipts. The messages are delivered, but the publishers get no reply. */
  fail(): void {
    const publishers = [...this.#publishers.keys()];
    this.#publishers.clear();
    for (const publisher of publishers) publisher.abandonOutput();
    this.release(Infinity);
  }

  #check(): void {
    this.#timer = undefined;
    if (this.isEmpty) return;
    if (++this.#stalledChecks >= STALLED_CHECKS_MAX) this.fail();
    else this.#timer = this.#options.clock.after(CHECK_MS, () => this.#check());
  }
}
