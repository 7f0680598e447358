import { type Bytes, fromUint8Array, toBuffer } from "../../../base/bytes.ts";
import type { Clock } from "../../../base/clock.ts";
import type { TenantId } from "../../../storage/databases.ts";
import { isAfter, type LogPlace } from "../../../base/log_place.ts";
import { LoggedPush } from "./logged_push.ts";
import { Patterns } from "./patterns.ts";
import type { Subscription } from "./pubsub.ts";

/** Two generations are kept, so at least this many bytes of the newest messages are available. */
const GENERATION_BYTES = 512 * 1024;
/** The overhead of a message besides its channel and payload. */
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
  readonly place: LogPlace;
}

interface KeptMessage extends LoggedMessage {
  readonly atMs: number;
}

/**
 * The most recent messages of scripts and keyspace events. Every node generates them from the log,
 * so a subscriber that a proxy moves here after a failure can get the messages that it has missed.
 */
export class RecentMessages {
  /** No messages are kept until a proxy has connected. */
  hasHadProxy = false;
  /** Messages are kept only for these tenants, which have had a subscriber on any node. */
  readonly tenants: Set<TenantId> = new Set();
  readonly #clock: Pick<Clock, "monotonicMs">;
  /** By channel. */
  #newer = new Map<Bytes, KeptMessage[]>();
  #older = new Map<Bytes, KeptMessage[]>();
  #newerBytes = 0;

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
      place: message.place,
      atMs: this.#clock.monotonicMs(),
    };
    if (earlier === undefined) this.#newer.set(kept.channel, [kept]);
    else earlier.push(kept);
  }

  /** The kept messages for a subscription after a place, oldest first. */
  after(start: LogPlace, tenant: TenantId, wanted: Pick<Subscription, "names">): LoggedPush[] {
    const oldestMs = this.#clock.monotonicMs() - AGE_MS_MAX;
    const found: LoggedPush[] = [];
    const collect = (space: LoggedMessage["space"], head: Bytes[], kept: KeptMessage[] = []) => {
      for (let at = kept.length - 1; at >= 0 && kept[at].place.position >= start.position; at--) {
        const { place, channel, payload, atMs } = kept[at];
        if (kept[at].tenant !== tenant || kept[at].space !== space || atMs < oldestMs) continue;
        if (isAfter(place, start)) found.push(new LoggedPush(head.concat(channel, payload), place));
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
      if (patternNames.length === 0) continue;
      for (const [channel, kept] of byChannel) {
        if (patterns.tries > PATTERN_TRIES_MAX) break;
        for (const pattern of patterns.matching(channel)) {
          patterns.tries += kept.length;
          if (patterns.tries > PATTERN_TRIES_MAX) break;
          collect("channel", ["pmessage", pattern], kept);
        }
      }
    }
    return found.sort(({ place: a }, { place: b }) =>
      a.position - b.position || a.ordinal - b.ordinal
    );
  }
}

/** Copies a string, because a slice would keep its whole log entry in memory. */
function copyOf(bytes: Bytes): Bytes {
  return fromUint8Array(toBuffer(bytes));
}
