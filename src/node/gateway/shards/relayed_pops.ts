import type { Bytes } from "../../../base/bytes.ts";
import { SYSTEM_CLOCK, type Timer } from "../../../base/clock.ts";
import { OK, type Reply } from "../../../resp/reply.ts";
import type { PopReceiver, SettlePop } from "../../../server/clients/session.ts";

/**
 * The call that tells a shard whether the replies of a batch have reached the HTTP client. Its
 * arguments are the batch's ticket, and 1 or 0.
 */
export const SETTLE_CALL = "http-pops";

/** If that call does not arrive within this time, the client's node is considered lost. */
const SETTLE_MS = 5000;

/** The pops of one batch from another shard whose elements are kept until delivery is reported. */
export class BatchPops implements PopReceiver {
  readonly pops: SettlePop[] = [];

  add(settle: SettlePop): void {
    this.pops.push(settle);
  }

  replyLost(): void {
    for (const settle of this.pops.splice(0)) settle(/* isDelivered */ false);
  }

  /** Does nothing, because the node with the client's connection reports the delivery. */
  abort(): void {}
}

/**
 * Tracks popped elements whose replies another shard relays to an HTTP client. The elements are
 * released when that shard reports their delivery. They are put back if it reports a failure, or
 * reports nothing within SETTLE_MS.
 */
export class RelayedPops {
  readonly #batches = new Map<Bytes, { readonly batch: BatchPops; readonly timer: Timer }>();

  /** Returns the ticket for SETTLE_CALL; undefined if the batch holds nothing. */
  keep(batch: BatchPops): Bytes | undefined {
    if (batch.pops.length === 0) return undefined;
    // A random ticket, because the call may reach another node, or a later run of this one.
    const ticket = crypto.randomUUID();
    const timer = SYSTEM_CLOCK.after(
      SETTLE_MS,
      () => this.#settle(ticket, /* isDelivered */ false),
    );
    this.#batches.set(ticket, { batch, timer });
    return ticket;
  }

  /** Answers SETTLE_CALL. */
  answer([, ticket, isDelivered]: readonly Bytes[]): Reply {
    this.#settle(ticket, isDelivered === "1");
    return OK;
  }

  #settle(ticket: Bytes, isDelivered: boolean): void {
    const kept = this.#batches.get(ticket);
    if (kept === undefined) return;
    this.#batches.delete(ticket);
    kept.timer.cancel();
    for (const settle of kept.batch.pops) settle(isDelivered);
  }
}
