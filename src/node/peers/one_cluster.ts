import * as v from "valibot";
import { sleep, within } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";
import { memberIds } from "../../raft/membership.ts";
import type { NodeId } from "../../raft/types.ts";
import { isLoopback } from "../../runtime/addresses.ts";
import { JOINED_ID_BASE } from "../../server/cluster/membership_requests.ts";
import { isUnused } from "../../server/cluster/unused.ts";
import type { ServeConfig } from "../../server/config.ts";
import type { RaftGroup } from "../../server/group.ts";
import type { NodeStorage } from "../../server/node_storage.ts";
import { listChains } from "../backups/layout.ts";
import type { BackupObjects } from "../backups/objects.ts";
import { findLostCluster, lostClusterText } from "../second_cluster/lost_cluster.ts";
import type { ClusterRecord, Stop } from "../second_cluster/record.ts";
import {
  type ObservedProfile,
  SecondClusterWatch,
  type WatchOptions,
} from "../second_cluster/watch.ts";
import { type Founding, StandingSchema } from "./founding.ts";
import type { JoinTargets } from "./join_targets.ts";
import type { PeerRequests } from "./requests.ts";

/**
 * How long a node with a cluster secret listens before it founds a cluster. Members dial a missing
 * member at least once a second.
 */
const LISTEN_MS = 1500;
/** Members that have moved find each other within this time (search.ts). */
const SEARCH_MS = 10_000;
/** How long founding waits for the backup location. The check then continues in the background. */
const BACKUP_WAIT_MS = 10_000;
/** The pause before a node that has found a lost cluster in the backup location looks again. */
const BACKUP_PAUSE_MS = 5000;

export interface OneClusterOptions
  extends Pick<WatchOptions, "clock" | "logger" | "guard" | "onChange" | "join"> {
  readonly config: ServeConfig;
  readonly storage: NodeStorage;
  readonly backups?: BackupObjects;
  readonly requests: PeerRequests;
  readonly targets: JoinTargets;
  readonly router: WatchOptions["peers"];
  /** Where other nodes reach this one. */
  readonly address: () => string;
  readonly founding: () => Founding;
  readonly isConnected: (node: NodeId) => boolean;
}

/**
 * Connects ../second_cluster/ to a node: delays or refuses the founding of a cluster, and then
 * describes the node to the watch.
 */
export class OneCluster {
  /** Undefined before `start`. */
  watch: SecondClusterWatch | undefined;
  readonly #options: OneClusterOptions;
  readonly #startedMs: number;
  /** Whether the node had no identity when it started. */
  readonly #isNew: boolean;
  #group: RaftGroup | undefined;
  /** Whether the node has started at another address than its cluster knew. */
  #hasMoved = false;
  /** The last result of `#checkBackups`. `lost` is an object if it has found a lost cluster. */
  #lastCheck: Readonly<{ lost: Stop | "unknown" | undefined; atMs: number }> | undefined;
  /** The backup directory, unless that check has found backups there. It may be a mount point. */
  #emptyPlace: string | undefined;
  /** Whether DNS has listed only this node. The nodes that it lists later are to join this one. */
  #wasListedAlone = false;

  constructor(options: OneClusterOptions) {
    this.#options = options;
    this.#startedMs = options.clock.monotonicMs();
    this.#isNew = options.storage.log.identity === undefined;
  }

  /** Whether this node has founded a cluster alone, and still is alone although it has --join. */
  get isNotJoined(): boolean {
    return this.#expectsOthers && !this.#wasListedAlone && this.#options.founding().hasFoundedAlone;
  }

  /** Resolves when this node may found a cluster, or to the reason why it may not. */
  async foundingRefusal(): Promise<string | undefined> {
    const { config, clock } = this.#options;
    const isDue = this.#lastCheck === undefined || (typeof this.#lastCheck.lost === "object" &&
      clock.monotonicMs() - this.#lastCheck.atMs > BACKUP_PAUSE_MS);
    if (isDue) this.#lastCheck = { lost: await this.#checkBackups(), atMs: clock.monotonicMs() };
    const lost = this.#lastCheck?.lost;
    // Local nodes for development do not wait. The watch stops them if they are a second cluster.
    const isLocalGroup = config.bootstrapExpect > 1 && isLoopback(config.peerHost);
    const hasSecret = config.clusterSecrets[0] !== "";
    const mustListen = typeof lost === "object" || (hasSecret && !isLocalGroup);
    const leftMs = this.#startedMs + LISTEN_MS - clock.monotonicMs();
    if (mustListen && leftMs > 0) await sleep(clock, leftMs);
    return typeof lost === "object" ? lostClusterText(lost.address, lost.clusterId) : undefined;
  }

  /** Begins to watch for other clusters. Resolves when clients may be served. */
  async start(group: RaftGroup): Promise<void> {
    const { requests, targets, router, address } = this.#options;
    this.#group = group;
    this.#hasMoved = group.raft.configuration.addresses[group.identity.nodeId] !== address();
    const watch = this.watch = new SecondClusterWatch({
      ...this.#options,
      initial: this.#initialRecord(group),
      peers: router,
      observe: () => this.#observe(group),
      locate: async () => {
        await targets.refresh();
        this.#wasListedAlone ||= this.#expectsOthers && await targets.listsOnly(address());
        return targets.known;
      },
      ask: (location, profile) =>
        requests.ask(location, { kind: "compare", profile }, { isAnonymous: true }),
      findLost: (endedBeforeMs) => this.#findLostCluster(endedBeforeMs),
    });
    if (watch.stop !== undefined) this.#options.onChange();
    await watch.start();
  }

  /** Whether this node is alone, although --join names others. */
  get #expectsOthers(): boolean {
    const { config: { join, bootstrapExpect }, address } = this.#options;
    return bootstrapExpect !== 1 && join.some((each) => each !== address()) &&
      this.#group !== undefined && memberIds(this.#group.raft.configuration).length === 1;
  }

  #initialRecord({ identity: { clusterId, nodeId }, raft }: RaftGroup): ClusterRecord {
    const { clock, storage, founding } = this.#options;
    const { isRestored } = founding();
    // A restored node has no address before its first start.
    const isFirstRestored = isRestored && raft.configuration.addresses[nodeId] === "";
    const hasJoined = this.#isNew && nodeId > JOINED_ID_BASE;
    // A joined node learns the time from the members. 0 marks a cluster of 0.9.0 or earlier.
    let foundedMs: number | undefined;
    if (!hasJoined) foundedMs = this.#isNew || isFirstRestored ? clock.wallMs() : 0;
    return {
      clusterId,
      origin: isRestored ? "restore" : "empty",
      ...isFirstRestored && { former: Object.values(storage.log.snapshot.configuration.addresses) },
      ...!hasJoined && this.#lastCheck?.lost === "unknown" && { isBackupUnchecked: true },
      shared: { foundedMs, emptyPlace: hasJoined ? undefined : this.#emptyPlace, unrelated: [] },
    };
  }

  #observe({ identity: { clusterId, nodeId }, raft, leadership }: RaftGroup): ObservedProfile {
    const { config, storage, clock, founding, isConnected } = this.#options;
    const { configuration } = raft;
    const others = memberIds(configuration).filter((id) => id !== nodeId);
    const addressOf = (id: NodeId) => configuration.addresses[id] ?? "";
    const address = this.#options.address();
    const { isSharded, state } = storage.ops.shards;
    // Raft notices the loss of a leader or of a majority only after a timeout.
    const isReachable = (id: NodeId) => id === nodeId || isConnected(id);
    const { voters } = configuration;
    const hasLeader = others.length === 0 ||
      (leadership.leader === nodeId
        ? 2 * voters.filter(isReachable).length > voters.length
        : leadership.leader !== 0 && isReachable(leadership.leader));
    const { hasFoundedAlone, isRestored, isFounderHere } = founding();
    return {
      clusterId,
      address,
      members: [address, ...others.map(addressOf)],
      missing: others.filter((id) => !isConnected(id)).map(addressOf),
      join: [...config.join],
      hasLeader,
      isSettled: (hasLeader && !this.#hasMoved) ||
        clock.monotonicMs() - this.#startedMs > SEARCH_MS,
      isFounder: isFounderHere,
      isUnjoined: this.#expectsOthers && (hasFoundedAlone || isRestored),
      isUnused: others.length === 0 && isUnused(storage),
      roster: isSharded ? state.roster.id : "",
      isFutureShard: config.futureShard === true && !isSharded,
    };
  }

  /** Looks for a lost cluster in the backup location. Returns "unknown" if it cannot be read. */
  async #checkBackups(): Promise<Stop | "unknown" | undefined> {
    const { backups, config, clock, logger } = this.#options;
    const look = async () => {
      if (backups?.store.place.startsWith("file:") && !config.futureShard) {
        this.#emptyPlace = backups.store.place;
        if ((await listChains(backups.store)).length > 0) this.#emptyPlace = undefined;
      }
      return await this.#findLostCluster();
    };
    try {
      return await within(clock, BACKUP_WAIT_MS, look(), () => {
        throw new Error("no answer in time");
      });
    } catch (error) {
      logger.warn(
        "cannot read the backup location: this cluster stops if a lost cluster turns out to be there",
        { error: messageOf(error) },
      );
      return "unknown";
    }
  }

  async #findLostCluster(endedBeforeMs?: number): Promise<Stop | undefined> {
    const { backups, config, requests, storage } = this.#options;
    // A future shard serves nothing before an operator adds it.
    if (backups === undefined || config.futureShard) return undefined;
    const clusterAt = async (address: string) => {
      const answer = await requests.ask(address, { kind: "standing" }, { isAnonymous: true });
      return v.is(StandingSchema, answer) && answer.state === "member"
        ? answer.clusterId
        : undefined;
    };
    const ownId = storage.log.identity?.clusterId;
    const clusterId = await findLostCluster(backups, clusterAt, ownId, endedBeforeMs);
    return clusterId === undefined
      ? undefined
      : { clusterId, address: backups.store.place, reason: "backup" };
  }
}
