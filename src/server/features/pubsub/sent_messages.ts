import type { Bytes } from "../../../base/bytes.ts";
import type { Clock, Timer } from "../../../base/clock.ts";
import type { TenantId } from "../../../storage/databases.ts";
import { MissedMessages } from "./missed_messages.ts";
import { MESSAGE_BYTES, type PublishFlow } from "./publish_flow.ts";

/** A node is asked to confirm messages after this time, or this many bytes. */
const CONFIRM_MS = 100;
const CONFIRM_BYTES = 512 * 1024;

interface Batch {
  readonly messages: (readonly [TenantId, space: "channel" | "shard", channel: Bytes])[];
  bytes: number;
}

export interface SentMessagesOptions {
  readonly clock: Clock;
  readonly flow: PublishFlow;
  /** Asks the node to confirm all messages so far. Returns the id of the request. */
  readonly askToConfirm: () => string;
}

/** The messages to another member that it has not confirmed, and those that it has missed. */
export class SentMessages {
  readonly missed: MissedMessages = new MissedMessages();
  /** When a message was last not forwarded, because the member had no known subscriber. */
  skippedMs: number | undefined;
  readonly #options: SentMessagesOptions;
  /** The unconfirmed batches, by the ID of their confirmation request. */
  readonly #sentBatches = new Map<string, Batch>();
  /** The messages since the last confirmation request. */
  #openBatch: Batch = { messages: [], bytes: 0 };
  /** The size of all unconfirmed messages. */
  #unconfirmedBytes = 0;
  #timer: Timer | undefined;

  constructor(options: SentMessagesOptions) {
    this.#options = options;
  }

  recordSent(tenant: TenantId, space: "channel" | "shard", channel: Bytes, payload: Bytes): void {
    const bytes = MESSAGE_BYTES + channel.length + payload.length;
    this.#openBatch.messages.push([tenant, space, channel]);
    this.#openBatch.bytes += bytes;
    this.#unconfirmedBytes += bytes;
    this.#options.flow.report(this, this.#unconfirmedBytes);
    if (this.#openBatch.bytes >= CONFIRM_BYTES) this.#askToConfirm();
    else this.#timer ??= this.#options.clock.after(CONFIRM_MS, () => this.#askToConfirm());
  }

  onConfirmed(id: string): void {
    this.#unconfirmedBytes -= this.#sentBatches.get(id)?.bytes ?? 0;
    if (this.#sentBatches.delete(id)) this.#options.flow.report(this, this.#unconfirmedBytes);
  }

  /** Called when the connection has ended. All unconfirmed messages count as missed. */
  onDisconnected(): void {
    const nowMs = this.#options.clock.monotonicMs();
    for (const { messages } of [...this.#sentBatches.values(), this.#takeOpenBatch()]) {
      for (const message of messages) this.missed.add(...message, nowMs);
    }
    this.#sentBatches.clear();
    this.#unconfirmedBytes = 0;
    this.#options.flow.report(this, this.#unconfirmedBytes);
  }

  #askToConfirm(): void {
    const batch = this.#takeOpenBatch();
    this.#sentBatches.set(this.#options.askToConfirm(), batch);
  }

  #takeOpenBatch(): Batch {
    const batch = this.#openBatch;
    this.#openBatch = { messages: [], bytes: 0 };
    this.#timer?.cancel();
    this.#timer = undefined;
    return batch;
  }
}
