import * as v from "valibot";
import { utf8Decode, utf8Encode } from "../../base/bytes.ts";
import { type Clock, sleep, type Timer } from "../../base/clock.ts";
import { isRelated } from "../../base/cluster_id.ts";
import type { Logger } from "../../base/log.ts";
import type { NodeStorage } from "../../server/node_storage.ts";
import type { PeerMessages } from "../../server/peer_link.ts";
import { parseJson } from "../../transport/json.ts";
import {
  CLUSTER_RECORD,
  type ClusterRecord,
  describeStop,
  mergeSharedState,
  type Reason,
  type SharedState,
  SharedStateSchema,
  type Stop,
} from "./record.ts";
import { judge, type Profile, ProfileSchema } from "./rules.ts";

/** The pause between two rounds of requests. It doubles from the start of the node. */
const PAUSE_MS_MIN = 250;
const PAUSE_MS_MAX = 5000;
/** What another cluster has answered counts for this long. */
const ANSWER_TTL_MS = 3 * PAUSE_MS_MAX;
/** How long a start waits for addresses that do not answer. */
const START_WAIT_MS = 2000;
/** A network drive that is mounted this long after the founding no longer stops the cluster. */
const LATE_MOUNT_MS = 24 * 3_600_000;
/** The message in which members exchange `SharedState`. */
const MESSAGE = "clusters";

/** The part of a profile that the node supplies. */
export type ObservedProfile = Omit<Profile, keyof SharedState | "origin" | "found" | "stopped">;

export interface WatchOptions {
  readonly storage: Pick<NodeStorage, "disk" | "directory">;
  /** The record to begin with, if the data directory has none for this cluster. */
  readonly initial: ClusterRecord;
  readonly observe: () => ObservedProfile;
  /** Resolves --join to addresses. */
  readonly locate: () => Promise<readonly string[]>;
  /** Sends a profile to an address. Resolves to the answer; undefined if there is none. */
  readonly ask: (address: string, profile: Profile) => Promise<unknown>;
  /** Looks for a lost cluster in the backup location. Rejects if that cannot be read. */
  readonly findLost: (endedBeforeMs?: number) => Promise<Stop | undefined>;
  readonly peers: Pick<PeerMessages, "on" | "watch" | "send" | "broadcast">;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Runs a write whose errors are fatal for the node. */
  readonly guard: (write: () => void) => void;
  /** Called when this cluster stops or resumes. */
  readonly onChange: () => void;
  /** Restarts this node, which is alone and unused, to join the cluster at these addresses. */
  readonly join: (addresses: readonly string[]) => void;
}

/**
 * Compares this cluster with the others that this node meets, and stops it if it is a second
 * cluster. See README.md.
 */
export class SecondClusterWatch {
  readonly #options: WatchOptions;
  #record: ClusterRecord;
  #isRecordStored = true;
  /** By cluster ID: when --join has last led to that cluster. */
  readonly #foundAtMs = new Map<string, number>();
  /** By cluster ID: the clusters that have stopped for this one. */
  readonly #stopped = new Map<string, { address: string; reason: Reason; seenMs: number }>();
  /** The addresses of --join at which this cluster has answered since a member was last missing. */
  readonly #ownAddresses = new Set<string>();
  /** The addresses with a request in progress. */
  readonly #pendingAddresses = new Set<string>();
  #isReadingBackups = false;
  #pauseMs = PAUSE_MS_MIN;
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(options: WatchOptions) {
    this.#options = options;
    const { storage: { disk, directory }, initial, peers } = options;
    const stored = CLUSTER_RECORD.read(disk, directory.path);
    this.#record = stored?.clusterId === initial.clusterId ? stored : initial;
    this.#store();
    peers.on(MESSAGE, (_from, [, json]) => {
      const shared = parseJson(SharedStateSchema, utf8Decode(json ?? ""));
      if (shared !== undefined) this.#mergeShared(shared);
    });
    peers.watch({
      connected: ({ nodeId }) => void peers.send(nodeId, this.#message),
      disconnected: () => this.#ownAddresses.clear(),
    });
  }

  /** Why this cluster does not serve; undefined if it does. */
  get stop(): Stop | undefined {
    return this.#record.shared.stop;
  }

  /** The clusters that have stopped for this one, and still run. */
  get secondClusters(): { clusterId: string; address: string }[] {
    return this.#recentlyStopped().map(([clusterId, { address }]) => ({ clusterId, address }));
  }

  /** Resolves when clients may be served. Only a node that is alone waits for answers. */
  async start(): Promise<void> {
    if (this.stop !== undefined) this.#logStop(this.stop);
    if (this.#record.former !== undefined) await this.#lookForPredecessor(this.#record.former);
    const round = this.#runRound();
    if (this.#options.observe().isUnjoined) await this.#waitBriefly(round);
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  /** Overrules the stop for good. Returns it, or undefined if this cluster serves. */
  resume(): Stop | undefined {
    const { stop } = this;
    if (stop !== undefined) this.#mergeShared({ unrelated: [stop.clusterId] });
    return stop;
  }

  /** A node that is no member has answered at a member's address. */
  onStranger(address: string): void {
    void this.#ask(address);
  }

  /**
   * The leader finds no snapshot of this cluster at `place`. A drive with the backups of a lost
   * predecessor may have been mounted over the empty directory with which this cluster began.
   */
  onBackupMissing(place: string): void {
    const { emptyPlace, foundedMs = 0, unrelated } = this.#record.shared;
    const { clock, observe } = this.#options;
    if (place !== emptyPlace || clock.wallMs() - foundedMs > LATE_MOUNT_MS) return;
    const wasEverResumed = unrelated.length > 0;
    if (wasEverResumed || /* is a shard */ observe().roster !== "") return;
    this.#record = { ...this.#record, isBackupReplaced: true };
    this.#store();
    void this.#runRound();
  }

  /** Handles the profile that another node has sent, and returns this node's. */
  answer(other: Profile): Profile {
    const own = this.#profile();
    this.#compare(own, other);
    return own;
  }

  #profile(): Profile {
    const { origin, shared } = this.#record;
    const nowMs = this.#options.clock.monotonicMs();
    for (const [id, foundMs] of this.#foundAtMs) {
      if (nowMs - foundMs > ANSWER_TTL_MS) this.#foundAtMs.delete(id);
    }
    const stopped = this.#recentlyStopped().map(([clusterId, { reason }]) => ({
      clusterId,
      reason,
    }));
    const found = [...this.#foundAtMs.keys()];
    return { ...this.#options.observe(), ...shared, origin, found, stopped };
  }

  #recentlyStopped() {
    const nowMs = this.#options.clock.monotonicMs();
    for (const [id, { address, seenMs }] of this.#stopped) {
      const { members, missing } = this.#options.observe();
      const hasJoined = members.includes(address) && !missing.includes(address);
      if (hasJoined || nowMs - seenMs > ANSWER_TTL_MS) this.#stopped.delete(id);
    }
    return [...this.#stopped];
  }

  /** At the first start after a recovery or a restore: decides whether this is a replacement. */
  async #lookForPredecessor(former: readonly string[]): Promise<void> {
    const { address, clusterId, join } = this.#options.observe();
    const hasTakenAddress = former.includes(address);
    let isPredecessorServing = false;
    const ask = async (location: string) => {
      const answer = await this.#ask(location);
      // An answer that is no profile comes from a cluster of 0.9.0, or from a node without one.
      isPredecessorServing ||= v.is(ProfileSchema, answer)
        ? answer.clusterId !== clusterId && isRelated(answer.clusterId, clusterId) &&
          answer.hasLeader && answer.stop === undefined
        : v.is(v.object({ ok: v.literal(false) }), answer);
    };
    const askAll = async () => {
      const locations = [...hasTakenAddress ? former : [], ...await this.#options.locate()];
      await Promise.all([...new Set(locations)].filter((each) => each !== address).map(ask));
    };
    await this.#waitBriefly(askAll());
    this.#record = { ...this.#record, former: undefined };
    let replaces: SharedState["replaces"];
    if (hasTakenAddress) replaces = "address";
    else if (join.length > 0) replaces = "join";
    if (!isPredecessorServing) this.#mergeShared({ replaces, unrelated: [] });
    this.#store();
  }

  #waitBriefly(work: Promise<void>): Promise<void> {
    return Promise.race([work, sleep(this.#options.clock, START_WAIT_MS)]);
  }

  /** Asks the addresses at which another cluster may appear. Repeats while there can be any. */
  async #runRound(): Promise<void> {
    const { clock, observe, locate } = this.#options;
    this.#timer?.cancel();
    if (this.#isClosed) return;
    const { join, isUnjoined, address, missing } = observe();
    const followsJoin = isUnjoined || join.some((target) => target.startsWith("dns:"));
    // A stopped cluster keeps asking, so that the other one keeps reporting it.
    const stopAddress = this.stop?.reason === "backup" ? undefined : this.stop?.address;
    const readsBackups = this.#record.isBackupUnchecked || this.#record.isBackupReplaced;
    if (!followsJoin && !stopAddress && !readsBackups && this.#isRecordStored) return;
    this.#timer = clock.after(this.#pauseMs, () => void this.#runRound());
    this.#pauseMs = Math.min(2 * this.#pauseMs, PAUSE_MS_MAX);
    if (!this.#isRecordStored) this.#store();
    if (readsBackups) void this.#checkBackups();
    if (stopAddress) void this.#ask(stopAddress);
    if (!followsJoin) return;
    if (missing.length > 0) this.#ownAddresses.clear();
    const isOther = (each: string) => each !== address && !this.#ownAddresses.has(each);
    const locations = (await locate()).filter(isOther);
    await Promise.all(locations.map((location) => this.#askListed(location)));
  }

  /** Asks at an address of --join, and records which cluster is there. */
  async #askListed(location: string): Promise<void> {
    const answer = await this.#ask(location);
    if (!v.is(ProfileSchema, answer)) return;
    if (answer.clusterId === this.#record.clusterId) {
      this.#ownAddresses.add(location);
      return;
    }
    const isNewCluster = !this.#foundAtMs.has(answer.clusterId);
    this.#foundAtMs.set(answer.clusterId, this.#options.clock.monotonicMs());
    // Compare again, because the rules use `found`, which lists that cluster only now.
    if (isNewCluster) await this.#ask(location);
  }

  async #ask(address: string): Promise<unknown> {
    if (this.#isClosed || this.#pendingAddresses.has(address)) return undefined;
    this.#pendingAddresses.add(address);
    const own = this.#profile();
    const answer = await this.#options.ask(address, own);
    this.#pendingAddresses.delete(address);
    if (v.is(ProfileSchema, answer)) this.#compare(own, answer);
    return answer;
  }

  #compare(own: Profile, other: Profile): void {
    const { clusterId, address } = other;
    if (this.#isClosed || clusterId === own.clusterId) return;
    const { clock, logger, observe, join } = this.#options;
    const verdict = judge(own, other);
    if (verdict?.clusterId === clusterId) {
      if (!this.#stopped.has(clusterId)) {
        logger.warn("a second cluster has stopped serving", { cluster: clusterId, address });
      }
      const seenMs = clock.monotonicMs();
      this.#stopped.set(clusterId, { address, reason: verdict.reason, seenMs });
      return;
    }
    this.#stopped.delete(clusterId);
    if (verdict === undefined) return;
    const { reason } = verdict;
    this.#mergeShared({ stop: { clusterId, address, reason }, unrelated: [] });
    const mayJoin = this.stop?.clusterId === clusterId && own.origin === "empty";
    if (mayJoin && observe().isUnused) {
      join([...new Set([address, ...other.members])].filter((each) => each !== own.address));
    }
  }

  async #checkBackups(): Promise<void> {
    if (this.#isReadingBackups) return;
    this.#isReadingBackups = true;
    try {
      const before = this.#record;
      // A cluster that still ran when this one was founded is not its predecessor.
      const endedBeforeMs = before.isBackupUnchecked ? undefined : before.shared.foundedMs;
      const stop = await this.#options.findLost(endedBeforeMs);
      // The next round reads again, because `onBackupMissing` may have been called meanwhile.
      if (this.#isClosed || this.#record !== before) return;
      this.#record = { ...before, isBackupUnchecked: undefined, isBackupReplaced: undefined };
      this.#mergeShared({ stop, unrelated: [] });
      this.#store();
    } catch {
      // The backup reports why its location cannot be read.
    } finally {
      this.#isReadingBackups = false;
    }
  }

  #mergeShared(update: SharedState): void {
    const before = this.#record.shared;
    const shared = mergeSharedState(before, update);
    if (this.#isClosed) return;
    // `mergeSharedState(before, before)` normalizes the order of the fields for the comparison.
    if (JSON.stringify(shared) === JSON.stringify(mergeSharedState(before, before))) return;
    this.#record = { ...this.#record, shared };
    this.#store();
    this.#options.peers.broadcast(this.#message, "urgent");
    if (shared.stop === before.stop) return;
    if (shared.stop !== undefined) this.#logStop(shared.stop);
    else this.#options.logger.warn("this cluster serves again: its stop was overruled");
    this.#options.onChange();
    void this.#runRound();
  }

  #logStop(stop: Stop): void {
    const text = `this cluster has stopped serving, because ${describeStop(stop)}`;
    this.#options.logger.error(`${text}. It keeps its data: balsa status has the remedy`);
  }

  get #message(): string[] {
    return [MESSAGE, utf8Encode(JSON.stringify(this.#record.shared))];
  }

  /** Writes the record. On a full disk, the next round tries again. */
  #store(): void {
    const { storage: { disk, directory }, guard } = this.#options;
    if (this.#isClosed) return;
    guard(() => this.#isRecordStored = CLUSTER_RECORD.write(disk, directory.path, this.#record));
  }
}
