import { isIP } from "node:net";
import { maxOf } from "../../base/arrays.ts";
import type { Clock } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";
import { hostPort } from "../../runtime/addresses.ts";
import { splitAddress } from "../../transport/address.ts";
import type { ServeConfig } from "../../server/config.ts";
import type { Names } from "../../transport/names.ts";
import type { Outside } from "../outside.ts";

/** The prefix of a DNS name whose records list the nodes. */
const DNS_PREFIX = "dns:";
/** The first label of a name with SRV records, as "_balsa._tcp.internal". */
const SRV_NAME = /^_/;
/**
 * An address stays valid for this long after DNS returned it, because some servers return only a
 * few addresses at a time.
 */
const ADDRESS_TTL_MS = 15_000;

/** The peer port for DNS records without a port, unless this node has a configured peer port. */
const PORT_DEFAULT = 16_379;

type JoinConfig = Pick<ServeConfig, "join" | "peerPort">;

/**
 * Resolves the targets of --join to addresses. A target is a fixed address or `dns:NAME`, which
 * `refresh` queries again.
 */
export class JoinTargets {
  /** For each DNS target whose last query failed: the reason. */
  readonly problems = new Map<string, string>();
  readonly #names: Names;
  readonly #clock: Clock;
  readonly #defaultPort: number;
  readonly #fixedAddresses: readonly string[];
  readonly #dnsTargets: readonly string[];
  /** The addresses that DNS returned recently, each with the time of its last answer. */
  readonly #resolvedAtMs = new Map<string, number>();
  /** When DNS last returned a new address. */
  #lastNewAddressMs: number;
  #pendingRefresh: Promise<void> | undefined;

  constructor({ join, peerPort }: JoinConfig, { names, clock }: Pick<Outside, "names" | "clock">) {
    this.#names = names;
    this.#clock = clock;
    this.#defaultPort = peerPort === 0 ? PORT_DEFAULT : peerPort;
    this.#fixedAddresses = join.filter((target) => !target.startsWith(DNS_PREFIX));
    this.#dnsTargets = join.filter((target) => target.startsWith(DNS_PREFIX));
    this.#lastNewAddressMs = clock.monotonicMs();
  }

  get usesDns(): boolean {
    return this.#dnsTargets.length > 0;
  }

  /** The addresses known now. */
  get known(): readonly string[] {
    return [...this.#fixedAddresses, ...this.#resolvedAtMs.keys()];
  }

  /** The time since DNS last returned a new address, in milliseconds. */
  get quietMs(): number {
    return this.#clock.monotonicMs() - this.#lastNewAddressMs;
  }

  /** Queries DNS, with one query at a time. Never rejects. */
  refresh(): Promise<void> {
    if (!this.usesDns) return Promise.resolve();
    this.#pendingRefresh ??= Promise.all(this.#dnsTargets.map((target) => this.#resolve(target)))
      .then(() => {
        this.#pendingRefresh = undefined;
        this.#dropExpired();
      });
    return this.#pendingRefresh;
  }

  /**
   * Whether the latest answers of DNS list the node at `address` and no other. Never rejects, and
   * returns false if a name could not be resolved.
   */
  async listsOnly(address: string): Promise<boolean> {
    const { known } = this;
    if (!this.usesDns || this.problems.size > 0 || known.length === 0) return false;
    if (known.every((location) => location === address)) return true;
    const { host, port } = splitAddress(address);
    if (isIP(host) !== 0) return false;
    const own = await this.#names.addresses(host).catch(() => []);
    const locations = [address, ...own.map((each) => hostPort(each, port))];
    return known.every((location) => locations.includes(location));
  }

  async #resolve(target: string): Promise<void> {
    try {
      const locations = await this.#locationsOf(target.slice(DNS_PREFIX.length));
      const nowMs = this.#clock.monotonicMs();
      for (const location of locations) {
        if (!this.#resolvedAtMs.has(location)) this.#lastNewAddressMs = nowMs;
        this.#resolvedAtMs.set(location, nowMs);
      }
      if (locations.length > 0) this.problems.delete(target);
      else this.problems.set(target, "DNS has no record of it");
    } catch (error) {
      this.problems.set(target, messageOf(error));
    }
  }

  async #locationsOf(name: string): Promise<readonly string[]> {
    if (SRV_NAME.test(name)) {
      return (await this.#names.services(name)).map(({ host, port }) => hostPort(host, port));
    }
    const { host, port } = /:\d+$/.test(name)
      ? splitAddress(name)
      : { host: name, port: this.#defaultPort };
    return (await this.#names.addresses(host)).map((address) => hostPort(address, port));
  }

  #dropExpired(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const [location, resolvedMs] of this.#resolvedAtMs) {
      if (nowMs - resolvedMs > ADDRESS_TTL_MS) this.#resolvedAtMs.delete(location);
    }
  }
}

/**
 * Returns an upper bound on the number of nodes behind some addresses. `nodes` maps each address to
 * the boot id of the node that answered there, if any. Each address without an answer counts as one
 * node. A node may have an address of each IP family, so the families are counted separately.
 */
export function maxNodeCount(nodes: ReadonlyMap<string, string | undefined>): number {
  const families = new Map<number, Set<string>>();
  for (const [location, id] of nodes) {
    const family = isIP(splitAddress(location).host);
    families.getOrInsert(family, new Set()).add(id ?? location);
  }
  return maxOf([...families.values()].map(({ size }) => size), 0);
}
