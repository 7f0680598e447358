import type { TenantId } from "../../server/features/tenants/ids.ts";
import type { Departure } from "../http/protocol/response.ts";
import type { HttpHomes } from "../http/types.ts";

/** Tells a stream of messages or commands when its whole tenant has left this shard. */
export class TenantHome {
  readonly #homes: HttpHomes;
  readonly #tenant: TenantId;
  /** The last move that had taken the tenant away when the stream began. */
  readonly #earlierMove: string | undefined;
  #listener: (() => void) | undefined;

  constructor(homes: HttpHomes, tenant: TenantId) {
    this.#homes = homes;
    this.#tenant = tenant;
    this.#earlierMove = homes.server.departureOf(tenant)?.name;
  }

  /** Whether the tenant is elsewhere, or has been elsewhere since the stream began. */
  get isLeft(): boolean {
    const { shards: { table }, server } = this.#homes;
    const tenant = this.#tenant;
    if (!table.isSharded || table.isSpread(tenant)) return false;
    if (!table.isHomeOf(tenant) && !table.isArriving(table.baseOf(tenant))) return true;
    return (server.departureOf(tenant)?.name ?? this.#earlierMove) !== this.#earlierMove;
  }

  /**
   * Calls `leave` once the tenant has left, unless `close` comes first. Its argument says where
   * subscribers behind a proxy continue, if the move has prepared that.
   */
  onLeft(leave: (departure: Departure | undefined) => void): void {
    const { shards: { listeners }, server } = this.#homes;
    this.#listener = () => {
      if (!this.isLeft) return;
      this.close();
      const move = server.departureOf(this.#tenant);
      leave(move?.cursor && { shard: move.target, cursor: move.cursor });
    };
    listeners.add(this.#listener);
    this.#listener();
  }

  /** Resolves when this node has delivered all messages that were published on this shard. */
  whenMessagesArrived(): Promise<void> {
    return this.#homes.server.whenMessagesArrived(this.#tenant, /* isComplete */ true);
  }

  close(): void {
    if (this.#listener !== undefined) this.#homes.shards.listeners.delete(this.#listener);
  }
}
