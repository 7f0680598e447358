import type { Report } from "../listeners/proxied/wire.ts";
import { type HostPort, joinAddress } from "../transport/address.ts";
import { Probe } from "./probe.ts";
import type { ProxyOutside } from "./outside.ts";

/** After an election, all nodes serve again within this time, so that none is left for that. */
const SETTLED_MS = 400;

/** A higher rank is preferred, and 0 is not used. */
const RANKS: Readonly<Record<Report["standing"], number>> = {
  serves: 3,
  drains: 2,
  waits: 1,
  down: 0,
  unsupported: 0,
};

/** The nodes that a proxy knows, and which of them its clients should use. */
export class Nodes {
  /** That of the first node that could serve. Nodes of other clusters are not used. */
  clusterId = "";
  readonly #outside: ProxyOutside;
  readonly #onChange: () => void;
  readonly #probes = new Map<string, Probe>();
  #given: readonly HostPort[] = [];
  #learned: readonly HostPort[] = [];
  #best: Probe | undefined;
  /** The log time and the timeline, from the last report of the best node. */
  logTimeMs = 0;
  timeline = 0;

  /** `onChange` is called when another node becomes the best one. */
  constructor(outside: ProxyOutside, onChange: () => void) {
    this.#outside = outside;
    this.#onChange = onChange;
  }

  get all(): readonly Probe[] {
    return [...this.#probes.values()];
  }

  /** The node for new connections, preferably the leader; undefined if none can take them. */
  get best(): Probe | undefined {
    if (this.#best === undefined || this.#rank(this.#best) === 0) return this.#choose();
    return this.#best;
  }

  get isServing(): boolean {
    return this.all.some((probe) => this.serves(probe));
  }

  /** Whether waiting is of no use. */
  get isUnsupported(): boolean {
    return this.best === undefined &&
      this.all.some(({ state }) => state.standing === "unsupported");
  }

  /** Why no node serves, in one line. */
  get reasons(): string {
    const reasonOf = ({ name, report, state }: Probe) => {
      const isForeign = report !== undefined && this.clusterId !== "" &&
        report.clusterId !== this.clusterId;
      return `${name}: ${
        isForeign
          ? "it belongs to another cluster"
          : state.reason || "it has not completed the command"
      }`;
    };
    return this.all.map(reasonOf).join("; ").replace(/[^ -~]/g, " ") || "no address is known";
  }

  serves(probe: Probe): boolean {
    return this.#rank(probe) >= RANKS.drains;
  }

  /** Whether the clients of a node are better off elsewhere, even amid a command. */
  mustLeave(probe: Probe, nowMs: number): boolean {
    const { best } = this;
    if (this.#rank(probe) >= RANKS.drains) return false;
    if (best === undefined) return probe.state.standing === "unsupported";
    if (!this.serves(best)) return false;
    return this.#rank(probe) === 0 ||
      nowMs - Math.max(best.standingMs, probe.standingMs) >= SETTLED_MS;
  }

  /** Sets the addresses that the operator has named. */
  setGiven(addresses: readonly HostPort[]): void {
    this.#given = addresses;
    this.#update();
  }

  tick(intervalMs: number): void {
    for (const probe of this.#probes.values()) probe.tick(intervalMs);
  }

  stop(): void {
    this.#learned = [];
    this.setGiven([]);
  }

  #rank({ report, state }: Probe): number {
    return report?.clusterId === this.clusterId ? RANKS[state.standing] ?? 0 : 0;
  }

  #choose(): Probe | undefined {
    const scoreOf = (probe: Probe | undefined) =>
      probe === undefined || this.#rank(probe) === 0
        ? 0
        : 2 * this.#rank(probe) + Number(probe.report!.isLeader && this.serves(probe));
    let best = scoreOf(this.#best) > 0 ? this.#best : undefined;
    for (const probe of this.#probes.values()) if (scoreOf(probe) > scoreOf(best)) best = probe;
    return best;
  }

  #reported(probe: Probe, report: Report): void {
    // The cluster may have been restored or created anew.
    const isOnlyCluster = () =>
      this.#given.length > 0 &&
      this.#given.every((each) =>
        this.#probes.get(nameOf(each))?.report?.clusterId === report.clusterId
      );
    if (report.clusterId !== this.clusterId && RANKS[report.standing] > 0) {
      if (this.clusterId === "" || isOnlyCluster()) this.clusterId = report.clusterId;
    }
    const before = this.#best;
    this.#best = this.#choose();
    if (probe === this.#best) {
      this.logTimeMs = report.logTimeMs;
      this.timeline = report.timeline;
    }
    if (report.members !== undefined && (probe === this.#best || this.clusterId === "")) {
      const reached = this.#given.map((each) => this.#probes.get(nameOf(each))?.report?.nodeId);
      this.#learned = report.members.filter(({ id }) => !reached.includes(id));
      this.#update();
    }
    if (this.#best === before || this.#best === undefined) return;
    this.#outside.logger.info("new connections go to a node", {
      node: this.#best.name,
      role: this.#best.report!.isLeader ? "leader" : "follower",
    });
    this.#onChange();
  }

  #update(): void {
    const wanted = new Map([...this.#given, ...this.#learned].map((each) => [nameOf(each), each]));
    for (const [name, probe] of this.#probes) {
      // A node that answers may have clients.
      if (wanted.has(name) || (wanted.size > 0 && this.#rank(probe) > 0)) continue;
      probe.close("it is no member");
      this.#probes.delete(name);
    }
    for (const [name, address] of wanted) {
      if (this.#probes.has(name)) continue;
      const probe: Probe = new Probe(
        address,
        this.#outside,
        (report) => this.#reported(probe, report),
      );
      this.#probes.set(name, probe);
    }
  }
}

function nameOf({ host, port }: HostPort): string {
  return joinAddress(host, port);
}
