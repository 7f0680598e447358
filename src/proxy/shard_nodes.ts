import { shortShardId } from "../base/placement.ts";
import type { RosterReport } from "../listeners/proxied/wire.ts";
import { Nodes, type NodesOptions } from "./nodes.ts";

export interface ShardNodesOptions extends NodesOptions {
  /** Called when shards were added or removed. */
  readonly onRosterChanged: () => void;
}

/**
 * The nodes of each shard. The operator names nodes of one shard or more, and their reports name
 * the other shards. A cluster without shards has only `given`.
 */
export class ShardNodes {
  /** The nodes of the cluster that has answered first at the operator's addresses. */
  readonly given: Nodes;
  /** `given`, followed by the nodes of each other shard. */
  all: readonly Nodes[];
  /** The latest list of shards; undefined if the cluster never had a second shard. */
  roster: RosterReport | undefined;
  /** The IDs of the shards; of the cluster itself if it has no roster. */
  ids: readonly string[] = [];
  readonly #options: ShardNodesOptions;
  readonly #others = new Map<string, Nodes>();
  #isStopped = false;

  constructor(options: ShardNodesOptions) {
    this.#options = options;
    this.given = new Nodes({ ...options, isOtherShard: (id) => this.#isListed(id) });
    this.all = [this.given];
  }

  /** The nodes of the shards that belong to the cluster now. */
  get listed(): readonly Nodes[] {
    return this.roster === undefined ? this.all : this.all.filter((each) => this.has(each));
  }

  /**
   * Where a client begins whose shard is not known yet. The default tenant's home is preferred,
   * because it has the users that the administrators behind the proxy have created.
   */
  get entry(): Nodes {
    if (this.roster === undefined) return this.given;
    const { listed, roster: { defaultHome } } = this;
    const serving = listed.filter(({ best }) => best?.serves);
    return serving.find(({ clusterId }) => clusterId === defaultHome) ?? serving[0] ?? listed[0] ??
      this.given;
  }

  /** Whether these nodes are those of a current shard, and not of a removed or replaced one. */
  has(nodes: Nodes): boolean {
    return this.roster === undefined ? nodes === this.given : this.of(nodes.clusterId) === nodes;
  }

  /** The nodes of a current shard. */
  of(id: string): Nodes | undefined {
    if (!this.#isListed(id)) return undefined;
    return this.given.clusterId === id ? this.given : this.#others.get(id);
  }

  /** Why the clients of some shards are not served, while those of others are. */
  get problems(): string[] {
    return this.listed.filter(({ isServing }) => !isServing).map(({ clusterId, reasons }) =>
      `no node of shard ${shortShardId(clusterId)} serves its tenants (${reasons})`
    );
  }

  tick(intervalMs: number): void {
    for (const each of this.all) each.tick(intervalMs);
    this.review();
  }

  stop(): void {
    this.#isStopped = true;
    for (const each of this.all) each.stop();
  }

  /** Follows the latest roster that any node has reported. */
  review(): void {
    const former = this.roster;
    const roster = this.roster = this.#latestRoster();
    if (this.#isStopped) return;
    if (roster === undefined && former === undefined) return this.#reportIds();
    const wanted = (roster?.shards ?? []).filter(({ id }) => id !== this.given.clusterId);
    for (const [id, nodes] of this.#others) {
      if (wanted.some((each) => each.id === id)) continue;
      this.#others.delete(id);
      nodes.stop();
    }
    for (const { id, members } of wanted) {
      const nodes = this.#others.getOrInsertComputed(id, () => new Nodes(this.#options, id));
      // The nodes of a shard that answers report their addresses themselves.
      if (nodes.best === undefined || nodes.all.length === 0) nodes.setGiven(members);
    }
    this.all = [this.given, ...this.#others.values()];
    if (roster?.id === former?.id && roster?.version === former?.version) return;
    this.#reportIds();
    this.#options.onChange();
  }

  #reportIds(): void {
    const ids = this.roster?.shards.map(({ id }) => id) ?? [this.given.clusterId].filter(Boolean);
    if (`${ids}` === `${this.ids}`) return;
    this.ids = ids;
    this.#options.onRosterChanged();
  }

  /** If `given` has switched to a recovered or restored cluster, the former roster is void. */
  #latestRoster(): RosterReport | undefined {
    const own = this.given.best?.report;
    let latest = own !== undefined && own.roster?.id !== this.roster?.id ? own.roster : this.roster;
    if (latest === undefined && own !== undefined) return undefined;
    for (const { clusterId, all } of this.all) {
      for (const { report } of all) {
        const { roster } = report ?? {};
        // A removed shard serves no clients, but can still name the others.
        const isTrusted = report?.clusterId === clusterId || clusterId === "";
        if (roster === undefined || !isTrusted) continue;
        const isNewer = latest === undefined ||
          (roster.id === latest.id && roster.version >= latest.version);
        if (isNewer) latest = roster;
      }
    }
    return latest;
  }

  #isListed(id: string): boolean {
    return this.roster?.shards.some((each) => each.id === id) === true;
  }
}
