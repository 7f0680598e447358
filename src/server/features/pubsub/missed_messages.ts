import type { Bytes } from "../../../base/bytes.ts";
import type { TenantId } from "../../../storage/databases.ts";

/** Beyond this many bytes of channel names, all channels of a tenant count as affected. */
const NAMES_BYTES_MAX = 64 * 1024;
/** Stands for all channels of a tenant. */
export const ALL_SPACES = "all";

/**
 * The channels whose messages may not have reached another node or shard. The messages are not
 * kept. When the receiver is reachable again, it gets this list (`toArgs`) and disconnects the
 * subscribers of these channels.
 */
export class MissedMessages {
  /** When each channel's last message was lost, by "tenant space channel". */
  readonly #lostAtMs = new Map<Bytes, number>();
  #bytes = 0;

  get isEmpty(): boolean {
    return this.#lostAtMs.size === 0;
  }

  add(tenant: TenantId, space: "channel" | "shard", channel: Bytes, nowMs: number): void {
    const name = `${tenant} ${space} ${channel}`;
    if (!this.#lostAtMs.has(name)) {
      if (this.#bytes + name.length > NAMES_BYTES_MAX) return this.addAll(tenant, nowMs);
      this.#bytes += name.length;
    }
    this.#lostAtMs.set(name, nowMs);
  }

  /** Records that messages of any of a tenant's channels were lost until `atMs`. */
  addAll(tenant: TenantId, atMs: number): void {
    this.#lostAtMs.set(`${tenant} ${ALL_SPACES} `, atMs);
  }

  /** `tenant, space, channel, milliseconds since the loss` for each channel. */
  toArgs(nowMs: number): Bytes[] {
    return [...this.#lostAtMs].flatMap(([name, atMs]) => {
      const [, tenant, space, channel] = /^(\S+) (\S+) (.*)$/s.exec(name)!;
      return [tenant, space, channel, String(Math.floor(nowMs - atMs))];
    });
  }

  /** Forgets the losses before this time, which the other side now knows. */
  forgetBefore(beforeMs: number): void {
    for (const [name, atMs] of this.#lostAtMs) if (atMs < beforeMs) this.#lostAtMs.delete(name);
    if (this.isEmpty) this.#bytes = 0;
  }
}
