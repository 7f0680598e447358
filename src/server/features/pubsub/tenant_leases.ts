import type { Bytes } from "../../../base/bytes.ts";
import type { Clock, Timer } from "../../../base/clock.ts";
import type { NodeId } from "../../../raft/types.ts";
import type { TenantId } from "../../../storage/databases.ts";
import type { PeerMessages } from "../../peer_link.ts";

const TICK_MS = 10_000;
/** Leases are counted in ticks, so that they do not end while this node is frozen. */
const LEASE_TICKS = 12;
/** A lease is renewed, or passed on, only if that extends it by at least this many ticks. */
const RENEWAL_TICKS = 3;

export interface TenantLeasesOptions {
  readonly peers: PeerMessages;
  readonly clock: Clock;
  /** Whether a tenant has a subscriber behind a proxy on this node. */
  readonly isNeeded: (tenant: TenantId) => boolean;
  /** The position of the last applied entry. */
  readonly position: () => number;
  readonly onBegun: (tenant: TenantId) => void;
  /** Called when `begunAt` has risen. */
  readonly onBegunLater: () => void;
  /** Called regularly while there are leases, and after the last one has ended. */
  readonly onTick: () => void;
}

/**
 * The tenants whose messages all nodes keep, because they have a subscriber behind a proxy. The
 * subscriber's node renews the lease. A lease outlasts the subscription, because a subscriber that
 * moves is on no node for a while. The message `leases BEGUN-AT (tenant ticks) …` spreads leases.
 */
export class TenantLeases {
  /** The last position at which a node has begun a lease. It may lack the messages up to there. */
  begunAt = 0;
  readonly #options: TenantLeasesOptions;
  readonly #ticksLeft = new Map<TenantId, number>();
  #timer: Timer | undefined;

  constructor(options: TenantLeasesOptions) {
    this.#options = options;
    options.peers.on("leases", (_from, args) => {
      const leases: [TenantId, number][] = [];
      for (let at = 2; at + 1 < args.length; at += 2) leases.push([+args[at], +args[at + 1]]);
      this.#noteBegin(Number(args[1]));
      this.#extend(leases);
    });
  }

  get isEmpty(): boolean {
    return this.#ticksLeft.size === 0;
  }

  get tenants(): TenantId[] {
    return [...this.#ticksLeft.keys()];
  }

  has(tenant: TenantId): boolean {
    return this.#ticksLeft.has(tenant);
  }

  renew(tenant: TenantId): void {
    this.#extend([[tenant, LEASE_TICKS]]);
  }

  /** Tells a newly connected node all leases. */
  sendTo(node: NodeId): void {
    if (!this.isEmpty) this.#options.peers.send(node, this.#messageOf([...this.#ticksLeft]));
  }

  /** Extends leases, and passes them on, because their node may not reach all other nodes. */
  #extend(leases: readonly (readonly [TenantId, ticks: number])[]): void {
    const { peers, clock, position, onBegun } = this.#options;
    const extended = leases.filter(([tenant, ticks]) =>
      ticks >= (this.#ticksLeft.get(tenant) ?? -Infinity) + RENEWAL_TICKS
    );
    for (const [tenant, ticks] of extended) {
      if (!this.has(tenant)) {
        onBegun(tenant);
        this.#noteBegin(position());
      }
      this.#ticksLeft.set(tenant, ticks);
    }
    // A lease that is ending is not passed on, because the nodes would keep reviving it.
    const lasting = extended.filter(([, ticks]) => ticks > RENEWAL_TICKS);
    if (lasting.length > 0) peers.broadcast(this.#messageOf(lasting));
    if (!this.isEmpty) this.#timer ??= clock.after(TICK_MS, () => this.#tick());
  }

  #tick(): void {
    const { isNeeded, onTick } = this.#options;
    this.#timer = undefined;
    for (const [tenant, ticks] of this.#ticksLeft) {
      if (ticks > 1) this.#ticksLeft.set(tenant, ticks - 1);
      else this.#ticksLeft.delete(tenant);
    }
    this.#extend(this.tenants.filter(isNeeded).map((tenant) => [tenant, LEASE_TICKS]));
    onTick();
  }

  #noteBegin(position: number): void {
    if (position <= this.begunAt) return;
    this.begunAt = position;
    this.#options.onBegunLater();
  }

  #messageOf(leases: readonly (readonly [TenantId, ticks: number])[]): Bytes[] {
    return ["leases", `${this.begunAt}`].concat(leases.flat().map(String));
  }
}
