import type { Bytes } from "../../../base/bytes.ts";
import { isAfter, type LogPlace } from "../../../base/log_place.ts";
import type { TenantId } from "../../../storage/databases.ts";
import { Patterns } from "./patterns.ts";
import { LOG, type Placed, PlacedPush, Places, type Source } from "./places.ts";
import type { Subscription } from "./pubsub.ts";

/** The memory of a kept message besides its channel and payload. */
const MESSAGE_BYTES = 256;
/** Bounds the work of replaying messages to a subscriber with many patterns. */
const PATTERN_TRIES_MAX = 200_000;

/** A message, or a notice that takes a place among the messages of a node. */
export interface KeptMessage extends Placed {
  /**
   * - `channel`, `shard`: a message.
   * - `start`: the first place of an incarnation.
   * - `skip`: the source has begun to publish the tenant's messages without keeping them.
   */
  readonly kind: "channel" | "shard" | "start" | "skip";
  readonly tenant: TenantId;
  readonly channel: Bytes;
  readonly payload: Bytes;
  /** The proxy session that has sent the PUBLISH; otherwise "". */
  readonly publisher: Bytes;
  /** The number of the PUBLISH in that session. A retry at another node has the same number. */
  readonly request: number;
  /** The reply of the PUBLISH. */
  readonly receivers: number;
  /** Whether this node had the message already from another source, and so does not deliver it. */
  isDuplicate: boolean;
  /** The order of arrival on this node. The history sets it. */
  arrival: number;
}

export function bytesOf({ channel, payload }: KeptMessage): number {
  return MESSAGE_BYTES + channel.length + payload.length;
}

/** Messages that are discarded together. */
class Generation {
  readonly bySource = new Map<Source, KeptMessage[]>();
  readonly duplicates: KeptMessage[] = [];
  bytes = 0;
}

/**
 * The recent messages on this node, in two generations, and a record of the messages that are
 * missing. So it can give a moved subscriber all that it has missed, or else tell that it cannot.
 */
export class MessageHistory {
  /** At least this many bytes of the newest messages are kept, unless a message is larger. */
  readonly generationBytes: number;
  #newer = new Generation();
  #older = new Generation();
  #arrivals = 0;
  /** Messages of any tenant may be missing up to these places. */
  readonly #missing = new Places();
  /** Messages of one tenant may be missing up to these places. */
  readonly #missingByTenant = new Map<TenantId, Places>();

  constructor(generationBytes: number) {
    this.generationBytes = generationBytes;
  }

  get bytes(): number {
    return this.#newer.bytes + this.#older.bytes;
  }

  /** Whether `trim` is due. */
  get isFull(): boolean {
    return this.#newer.bytes >= this.generationBytes;
  }

  /** The messages of one source must be added in the order of their places. */
  add(message: KeptMessage): void {
    const { bySource, duplicates } = this.#newer;
    message.arrival = ++this.#arrivals;
    this.#newer.bytes += bytesOf(message);
    const earlier = bySource.get(message.source);
    if (earlier === undefined) bySource.set(message.source, [message]);
    else earlier.push(message);
    if (message.isDuplicate) duplicates.push(message);
  }

  /** Discards the older generation, and also the newer one if a large message has inflated it. */
  trim(): void {
    this.#rotate();
    if (this.#older.bytes > 2 * this.generationBytes) this.#rotate();
  }

  clear(): void {
    this.#rotate();
    this.#rotate();
  }

  #rotate(): void {
    for (const [source, messages] of this.#older.bySource) {
      for (let at = 0; at < messages.length; at++) {
        const { kind, tenant, place } = messages[at];
        const isLastOfRun = messages[at + 1]?.tenant !== tenant ||
          messages[at + 1].kind === "start";
        if (isLastOfRun && kind !== "start") this.markMissing(source, place, tenant);
      }
    }
    this.#older = this.#newer;
    this.#newer = new Generation();
  }

  /** Records that messages up to a place may be missing: those of a tenant, or of all tenants. */
  markMissing(source: Source, place: LogPlace, tenant?: TenantId): void {
    if (tenant === undefined) return this.#missing.raise(source, place);
    if (!this.#missingByTenant.has(tenant)) this.#missingByTenant.set(tenant, new Places());
    this.#missingByTenant.get(tenant)!.raise(source, place);
  }

  /** The kept messages of these sources that `start` does not cover, in their order of arrival. */
  after(start: Places, sources: Iterable<Source>): KeptMessage[] {
    const found: KeptMessage[] = [];
    for (const source of sources) {
      const from = start.of(source);
      for (const { bySource } of [this.#newer, this.#older]) {
        const messages = bySource.get(source) ?? [];
        for (let at = messages.length - 1; at >= 0; at--) {
          const { place } = messages[at];
          if (isAfter(place, from)) found.push(messages[at]);
          // Within an entry of the log, each tenant has its own ordinals, so they are not sorted.
          else if (source !== LOG || place.position < from.position) break;
        }
      }
    }
    return found.reverse().sort((a, b) => a.arrival - b.arrival);
  }

  /**
   * Returns the pushes for a subscriber that has its messages up to `start`, and needs those up to
   * `end`. Returns undefined if some of those messages may be missing.
   */
  replay(
    tenant: TenantId,
    wanted: Pick<Subscription, "names" | "has">,
    start: Places,
    end: Places,
  ): PlacedPush[] | undefined {
    for (const missing of [this.#missing, this.#missingByTenant.get(tenant)]) {
      for (const source of end.keys()) {
        if (missing !== undefined && isAfter(missing.of(source), start.of(source))) {
          return undefined;
        }
      }
    }
    // The former node may have delivered the copy that this node regards as the duplicate.
    const received = new Set(
      this.#older.duplicates.concat(this.#newer.duplicates)
        .filter((each) => start.covers(each)).map(requestOf),
    );
    const patterns = new Patterns();
    for (const name of wanted.names("pattern")) patterns.add(name);
    const pushes: PlacedPush[] = [];
    for (const message of this.after(start, end.keys())) {
      const { kind, channel, payload } = message;
      if (message.tenant !== tenant || message.isDuplicate || !end.covers(message)) continue;
      if (received.size > 0 && received.has(requestOf(message))) continue;
      if (kind === "shard" && wanted.has(kind, channel)) {
        pushes.push(new PlacedPush(["smessage", channel, payload], message));
      }
      if (kind !== "channel") continue;
      if (wanted.has(kind, channel)) {
        pushes.push(new PlacedPush(["message", channel, payload], message));
      }
      for (const pattern of patterns.matching(channel)) {
        pushes.push(new PlacedPush(["pmessage", pattern, channel, payload], message));
      }
      if (patterns.tries > PATTERN_TRIES_MAX) return undefined;
    }
    return pushes;
  }
}

function requestOf({ publisher, request }: KeptMessage): string {
  return `${request} ${publisher}`;
}
