import { type Bytes, fromUint8Array, toBuffer } from "../../base/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import { PushReply } from "../../resp/reply.ts";
import type { TenantId } from "../../storage/databases.ts";
import { Patterns } from "./patterns.ts";
import type { Subscription } from "./pubsub.ts";

/** Two generations are kept, so the newest messages of this size are always there. */
const GENERATION_BYTES = 512 * 1024;
/** The memory of a message besides its texts. */
const MESSAGE_BYTES = 192;
/** A longer message would displace too many others. */
const MESSAGE_BYTES_MAX = GENERATION_BYTES / 8;
const AGE_MS_MAX = 60_000;
/** Bounds the work for a subscriber with many patterns. */
const PATTERN_TRIES_MAX = 20_000;

/** A message that a log entry has caused. */
export interface LoggedMessage {
  readonly tenant: TenantId;
  readonly space: "channel" | "shard";
  readonly channel: Bytes;
  readonly payload: Bytes;
  /** The entry's position in the log. */
  readonly position: number;
}

interface KeptMessage extends LoggedMessage {
  readonly number: number;
  readonly atMs: number;
}

/**
 * The last messages of scripts, and the last keyspace events. Every node has them from the log, so
 * a subscriber that a proxy moves here after a failure can get those that it has missed.
 */
export class RecentMessages {
  /** Nothing is kept until a proxy has connected … */
  hasHadProxy = false;
  /** … and then only for the tenants that have had a subscriber on any node. */
  readonly tenants: Set<TenantId> = new Set();
  readonly #clock: Pick<Clock, "monotonicMs">;
  /** By channel. */
  #newer = new Map<Bytes, KeptMessage[]>();
  #older = new Map<Bytes, KeptMessage[]>();
  #newerBytes = 0;
  #count = 0;

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  keeps(tenant: TenantId): boolean {
    return this.hasHadProxy && this.tenants.has(tenant);
  }

  add(message: LoggedMessage): void {
    const bytes = MESSAGE_BYTES + message.channel.length + message.payload.length;
    if (bytes > MESSAGE_BYTES_MAX) return;
    if (this.#newerBytes >= GENERATION_BYTES) {
      this.#older = this.#newer;
      this.#newer = new Map();
      this.#newerBytes = 0;
    }
    this.#newerBytes += bytes;
    const earlier = this.#newer.get(message.channel);
    const kept: KeptMessage = {
      tenant: message.tenant,
      space: message.space,
      channel: earlier?.[0].channel ?? copyOf(message.channel),
      payload: copyOf(message.payload),
      position: message.position,
      number: this.#count++,
      atMs: this.#clock.monotonicMs(),
    };
    if (earlier === undefined) this.#newer.set(kept.channel, [kept]);
    else earlier.push(kept);
  }

  /** The kept messages for a subscription after this position, oldest first. */
  after(position: number, tenant: TenantId, wanted: Pick<Subscription, "names">): PushReply[] {
    const oldestMs = this.#clock.monotonicMs() - AGE_MS_MAX;
    const found: { readonly number: number; readonly reply: PushReply }[] = [];
    const collect = (space: LoggedMessage["space"], head: Bytes[], kept: KeptMessage[] = []) => {
      for (let at = kept.length - 1; at >= 0 && kept[at].position > position; at--) {
        const { number, channel, payload, atMs } = kept[at];
        if (kept[at].tenant !== tenant || kept[at].space !== space || atMs < oldestMs) continue;
        found.push({ number, reply: new PushReply(head.concat(channel, payload)) });
      }
    };
    const patterns = new Patterns();
    const patternNames = wanted.names("pattern");
    for (const name of patternNames) patterns.add(name);
    for (const byChannel of [this.#newer, this.#older]) {
      for (const name of wanted.names("channel")) {
        collect("channel", ["message"], byChannel.get(name));
      }
      for (const name of wanted.names("shard")) collect("shard", ["smessage"], byChannel.get(name));
      for (const [channel, kept] of patternNames.length > 0 ? byChannel : []) {
        if (patterns.tries > PATTERN_TRIES_MAX) break;
        for (const pattern of patterns.matching(channel)) {
          if ((patterns.tries += kept.length) > PATTERN_TRIES_MAX) break;
          collect("channel", ["pmessage", pattern], kept);
        }
      }
    }
    return found.sort((a, b) => a.number - b.number).map(({ reply }) => reply);
  }
}

/** A slice of a string would keep its whole log entry in memory. */
function copyOf(bytes: Bytes): Bytes {
  return fromUint8Array(toBuffer(bytes));
}
