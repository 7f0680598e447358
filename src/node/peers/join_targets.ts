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
const BY_NAME = "dns:";
/** The first label of a name with SRV records, as "_balsa._tcp.internal". */
const SERVICE = /^_/;
/**
 * An address stays valid for this long after DNS returned it, because some servers return only a
 * few addresses at a time.
 */
const LOCATION_MS = 15_000;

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
  readonly #port: number;
  readonly #fixed: readonly string[];
  readonly #byName: readonly string[];
  /** The addresses that DNS returned recently, each with the time of its last answer. */
  readonly #named = new Map<string, number>();
  /** When DNS last returned a new address. */
  #newsMs: number;
  #asking: Promise<void> | undefined;

  constructor({ join, peerPort }: JoinConfig, { names, clock }: Pick<Outside, "names" | "clock">) {
    this.#names = names;
    this.#clock = clock;
    this.#port = peerPort === 0 ? PORT_DEFAULT : peerPort;
    this.#fixed = join.filter((target) => !target.startsWith(BY_NAME));
    this.#byName = join.filter((target) => target.startsWith(BY_NAME));
    this.#newsMs = clock.monotonicMs();
  }

  get isByName(): boolean {
    return this.#byName.length > 0;
  }

  /** The addresses known now. */
  get known(): readonly string[] {
    return [...this.#fixed, ...this.#named.keys()];
  }

  /** The time since DNS last returned a new address, in milliseconds. */
  get quietMs(): number {
    return this.#clock.monotonicMs() - this.#newsMs;
  }

  /** Queries DNS, with one query at a time. Never rejects. */
  refresh(): Promise<void> {
    if (!this.isByName) return Promise.resolve();
    this.#asking ??= Promise.all(this.#byName.map((target) => this.#ask(target))).then(() => {
      this.#asking = undefined;
      this.#forget();
    });
    return this.#asking;
  }

  /**
   * Whether the latest answers of DNS list the node at `address` and no other. Never rejects, and
   * returns false if a name could not be resolved.
   */
  async listsOnly(address: string): Promise<boolean> {
    const { known } = this;
    if (!this.isByName || this.problems.size > 0 || known.length === 0) return false;
    if (known.every((location) => location === address)) return true;
    const { host, port } = splitAddress(address);
    if (isIP(host) !== 0) return false;
    const own = await this.#names.addresses(host).catch(() => []);
    const locations = [address, ...own.map((each) => hostPort(each, port))];
    return known.every((location) => locations.includes(location));
  }

  async #ask(target: string): Promise<void> {
    try {
      const locations = await this.#locationsOf(target.slice(BY_NAME.length));
      const nowMs = this.#clock.monotonicMs();
      for (const location of locations) {
        if (!this.#named.has(location)) this.#newsMs = nowMs;
        this.#named.set(location, nowMs);
      }
      if (locations.length > 0) this.problems.delete(target);
      else this.problems.set(target, "DNS has no record of it");
    } catch (error) {
      this.problems.set(target, messageOf(error));
    }
  }

  async #locationsOf(name: string): Promise<readonly string[]> {
    if (SERVICE.test(name)) {
      return (await this.#names.services(name)).map(({ host, port }) => hostPort(host, port));
    }
    const { host, port } = /:\d+$/.test(name)
      ? splitAddress(name)
      : { host: name, port: this.#port };
    return (await this.#names.addresses(host)).map((address) => hostPort(address, port));
  }

  #forget(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const [location, namedMs] of this.#named) {
      if (nowMs - namedMs > LOCATION_MS) this.#named.delete(location);
    }
  }
}

/**
 * Returns an upper bound on the number of nodes behind some addresses. `nodes` maps each address to
 * the boot id of the node that answered there, if any. Each address without an answer counts as one
 * node. A node may have an address of each IP family, so the families are counted separately.
 */
export function nodesBehind(nodes: ReadonlyMap<string, string | undefined>): number {
  const families = new Map<number, Set<string>>();
  for (const [location, id] of nodes) {
    const family = isIP(splitAddress(location).host);
    const found = families.get(family) ?? new Set();
    families.set(family, found.add(id ?? location));
  }
  return maxOf([...families.values()].map(({ size }) => size), 0);
}
