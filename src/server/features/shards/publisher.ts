import type { Bytes } from "../../../base/bytes.ts";
import { sleep, within } from "../../../base/clock.ts";
import { PUBLISH_BYTES_MAX } from "../../../constants.ts";
import { ErrorReply, type Reply } from "../../../resp/reply.ts";
import { DEFAULT_TENANT, type TenantId } from "../../../storage/databases.ts";
import { isInRoster, type ShardId } from "../../../storage/metadata/shard_state.ts";
import { MissedMessages } from "../pubsub/missed_messages.ts";
import { MESSAGE_BYTES } from "../pubsub/publish_flow.ts";
import { isTransient } from "./calls.ts";
import type { ShardOptions } from "./options.ts";

const BATCH_BYTES = 256 * 1024;
/** The pause before the list of missed messages is sent to a shard again. */
const RETRY_MS = 500;
/**
 * The longest that the reply to a batch waits for the receiving shard's other nodes. It must be
 * shorter than the call's timeout.
 */
const RELAY_MS_MAX = 1500;

type Message = readonly [tenant: TenantId, channel: Bytes, payload: Bytes];

/** The messages for a shard. */
interface Outbox {
  readonly messages: Message[];
  /** The size of the queued messages, including those being sent. */
  bytes: number;
  readonly missed: MissedMessages;
}

/**
 * Forwards PUBLISH to the other shards in order, with one batch in flight per shard. The calls are
 * `messages (tenant channel payload) …`, and `missed` with the arguments from MissedMessages.
 */
export class ShardPublisher {
  readonly #options: ShardOptions;
  /** Each outbox has a running `#send`. */
  readonly #outboxes = new Map<ShardId, Outbox>();

  constructor(options: ShardOptions) {
    this.#options = options;
    const { calls, connections: { channels } } = options;
    calls.on("messages", (args) => this.#receive(args));
    calls.on("missed", (args) => {
      channels.onMissedByShard(args.slice(1));
      return 0;
    });
  }

  publish(tenant: TenantId, channel: Bytes, payload: Bytes): void {
    const { ops: { shards }, connections: { channels }, clock, fatal } = this.#options;
    // The subscribers of any other whole tenant are all at its home.
    if (!shards.isSpread(tenant) && tenant !== DEFAULT_TENANT) return;
    const { state } = shards;
    for (const { id } of state.roster.shards) {
      if (id === state.self) continue;
      const existingOutbox = this.#outboxes.get(id);
      const outbox = existingOutbox ?? { messages: [], bytes: 0, missed: new MissedMessages() };
      // Only a script sends a message that is too long.
      if (state.nodes[id]?.isDown || channel.length + payload.length > PUBLISH_BYTES_MAX) {
        outbox.missed.add(tenant, "channel", channel, clock.monotonicMs());
      } else {
        outbox.messages.push([tenant, channel, payload]);
        outbox.bytes += bytesOf([tenant, channel, payload]);
        channels.flow.report(outbox, outbox.bytes);
      }
      if (existingOutbox !== undefined) continue;
      this.#outboxes.set(id, outbox);
      this.#send(id, outbox).catch(fatal);
    }
  }

  async #send(id: ShardId, outbox: Outbox): Promise<void> {
    const { ops: { shards }, connections: { channels }, calls, clock, isStopped } = this.#options;
    const { messages, missed } = outbox;
    const recordAsMissed = (lost: readonly Message[]) => {
      const nowMs = clock.monotonicMs();
      for (const [tenant, channel] of lost) missed.add(tenant, "channel", channel, nowMs);
    };
    while (
      (messages.length > 0 || !missed.isEmpty) && isInRoster(shards.state, id) && !isStopped()
    ) {
      const nowMs = clock.monotonicMs();
      const isDown = !missed.isEmpty &&
        isTransient(await calls.call(id, ["missed"].concat(missed.toArgs(nowMs))));
      if (!isDown) missed.forgetBefore(nowMs);
      // Publishers must not wait for a shard that does not answer.
      const batch = messages.splice(0, isDown ? messages.length : batchLength(messages));
      if (isDown || (batch.length > 0 && !await this.#deliver(id, batch))) recordAsMissed(batch);
      for (const message of batch) outbox.bytes -= bytesOf(message);
      channels.flow.report(outbox, outbox.bytes);
      if (isDown || (batch.length === 0 && !missed.isEmpty)) await sleep(clock, RETRY_MS);
    }
    this.#outboxes.delete(id);
    channels.flow.report(outbox, 0);
  }

  /** Resolves to whether the shard has got all messages. */
  async #deliver(id: ShardId, batch: readonly Message[]): Promise<boolean> {
    const args = ["messages"].concat(batch.flat().map(String));
    return !(await this.#options.calls.call(id, args) instanceof ErrorReply);
  }

  #receive(args: readonly Bytes[]): Reply | Promise<Reply> {
    const { ops: { shards }, connections: { channels }, metadata: { tenants }, clock } =
      this.#options;
    for (let at = 1; at + 2 < args.length; at += 3) {
      const tenant = Number(args[at]);
      if (!tenants.of(tenant).exists) continue;
      const [channel, payload] = [args[at + 1], args[at + 2]];
      if (shards.isSpread(tenant)) channels.of(tenant).publish("channel", channel, payload);
      // The former home of a tenant has delivered the message to the subscribers that move here.
      else if (!shards.isHomeOf(tenant) && !shards.isArriving(shards.baseOf(tenant))) {
        channels.forward(tenant, channel, payload);
        channels.deliver(tenant, "channel", channel, payload);
      }
    }
    const drained = channels.flow.drained();
    return drained === undefined ? 0 : within(clock, RELAY_MS_MAX, drained, () => {}).then(() => 0);
  }
}

function bytesOf([, channel, payload]: Message): number {
  return MESSAGE_BYTES + channel.length + payload.length;
}

/** The number of messages in the next batch. */
function batchLength(messages: readonly Message[]): number {
  let length = 0;
  for (let bytes = 0; length < messages.length && bytes < BATCH_BYTES; length++) {
    bytes += bytesOf(messages[length]);
  }
  return length;
}
