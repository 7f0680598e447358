import { sleep } from "../../base/clock.ts";
import type { Deadlines } from "../../base/deadlines.ts";
import { errnoOf } from "../../base/errors.ts";
import { RepeatedLines } from "../../base/repeated_lines.ts";
import type { ClusterStatus, ClusterView } from "../../commands/server/cluster_view.ts";
import { BACKGROUND_CHECK_MS, PROMPT_CHECK_MS } from "../../constants.ts";
import type { NodeId } from "../../raft/types.ts";
import type { LogPurger } from "../../server/cluster/log_purger.ts";
import { Cluster } from "../../server/cluster/membership_requests.ts";
import { isUnused } from "../../server/cluster/unused.ts";
import type { RaftGroup } from "../../server/group.ts";
import { STATE_VERSION_NEWEST } from "../../state_versions.ts";
import type { User } from "../../storage/metadata/users.ts";
import { reachableAt } from "../../transport/address.ts";
import { FRAME } from "../../transport/frame.ts";
import type { PeerConnection } from "../../transport/peer_connection.ts";
import { type FrameHandler, Peers } from "../../transport/peers.ts";
import { Copies } from "../backups/copies.ts";
import type { NodeCoreOptions } from "../core.ts";
import type { WrongAddress } from "../health/report.ts";
import { describeStop } from "../second_cluster/record.ts";
import type { SecondClusterWatch } from "../second_cluster/watch.ts";
import { Snapshots } from "../snapshot_transfer/snapshots.ts";
import { AddressCheck } from "./address_check.ts";
import { PeerAdmission } from "./admission.ts";
import { askLeader, RequestAnswers } from "./answers.ts";
import { ClientPorts } from "./client_ports.ts";
import { Donor } from "./donor.ts";
import { Feed } from "./feed.ts";
import { Forks } from "./forks.ts";
import { Founding } from "./founding.ts";
import { JoinTargets } from "./join_targets.ts";
import { ClusterLink } from "./link.ts";
import { Members } from "./members.ts";
import { PeerMemory } from "./memory.ts";
import { OneCluster } from "./one_cluster.ts";
import { OtherVoters } from "./other_voters.ts";
import { PeerTimes } from "./peer_times.ts";
import { answerRequests, PeerRequests } from "./requests.ts";
import { PeerRouter } from "./router.ts";
import { MemberSearch } from "./search.ts";
import { PeerSecrets } from "./secrets.ts";
import { OlderPeers } from "./older_peers.ts";
import { PeerShardLinks } from "./shard_links.ts";
import { INPUT_FACTOR, type MemoryBudget, OUTPUT_FACTOR } from "../../server/memory/budget.ts";

/** The interval between warnings that this node has not joined the cluster at --join. */
const NOT_JOINED_NOTICE_MS = 30_000;
const NOT_JOINED_HINT =
  "it holds data that would be lost. To join them, start it with an empty --data; " +
  "to keep its data, leave --join out, and let new nodes join this one";
/**
 * The limit on a frame's payload. A Raft append has about a megabyte, but a pub/sub message may be
 * as long as a request.
 */
const FRAME_PAYLOAD_BYTES_MAX = 80 * 1024 * 1024;
/** How often a stopping leader checks whether another voter has taken over. */
const HANDOVER_POLL_MS = 5;

export interface ClusterNodeOptions extends Omit<NodeCoreOptions, "restartToJoin"> {
  readonly purger: LogPurger;
  readonly deadlines: Deadlines;
  readonly budget: MemoryBudget;
  /** The cluster's users, once the Raft group runs. */
  readonly users: () => readonly User[] | undefined;
  /** Adds the backup and the problems to a status. */
  readonly withHealth: (status: ClusterStatus) => ClusterStatus;
  /** Begins a verification on this leader, and returns its index. */
  readonly verify: () => number;
  /** Returns the index after which the backup still needs the log, which limits compaction. */
  readonly backupHold: () => number;
  /** Stops the node, so that it joins the cluster of these members as a new node. */
  readonly restartToJoin: (addresses: readonly string[]) => void;
}

/**
 * Connects this node to its cluster. It owns the peer port, and wires together the parts in this
 * folder: founding or joining, the handshake, membership, message routing and snapshot transfers.
 *
 * The node calls `listen`, then `findIdentity` if it has no cluster id and node id yet, and
 * `attach` once its Raft group runs.
 */
export class ClusterNode {
  readonly link: ClusterLink;
  readonly router: PeerRouter;
  readonly olderPeers: OlderPeers;
  readonly shardLinks: PeerShardLinks;
  readonly snapshots: Snapshots;
  readonly clientPorts: ClientPorts;
  /** Called when this cluster stops as a second cluster, and when it resumes. */
  onStopChanged: () => void = () => {};
  readonly #options: ClusterNodeOptions;
  readonly #repeatedLines: RepeatedLines;
  readonly #requests: PeerRequests;
  readonly #copies: Copies;
  readonly #peerMemory: PeerMemory;
  readonly #forks: Forks;
  readonly #admission: PeerAdmission;
  readonly #secrets: PeerSecrets;
  readonly #members: Members;
  readonly #answers: RequestAnswers;
  readonly #search: MemberSearch;
  readonly #joinTargets: JoinTargets;
  readonly #peerTimes: PeerTimes;
  readonly #feed: Feed;
  #peers: Peers;
  #founding: Founding | undefined;
  #group: RaftGroup | undefined;
  #cluster: Cluster | undefined;
  #donor: Donor | undefined;
  #addressCheck: AddressCheck | undefined;
  #oneCluster: OneCluster | undefined;
  #otherVoters: OtherVoters | undefined;
  /**
   * Set when a peer disconnects, so that the next check stores and sends the records of PeerMemory.
   */
  #isPeerLost = false;
  #notJoinedLoggedMs = -Infinity;

  constructor(options: ClusterNodeOptions) {
    this.#options = options;
    const { config, logger, storage, outside, deadlines, budget, fatal } = options;
    const { clock } = outside;
    const peers = () => this.#peers;
    const address = () => this.address;
    const group = () => this.#group;
    const guard = (write: () => void) => this.#writeOrFail(write);
    this.#repeatedLines = new RepeatedLines(logger, clock);
    budget.open("peers", { bytes: () => this.#peers.unsentBytes });
    this.#peerMemory = new PeerMemory(storage.log);
    this.#forks = new Forks(storage, fatal);
    this.#peerTimes = new PeerTimes(clock);
    const open = (node: NodeId, handler: FrameHandler) => this.#openForSnapshot(node, handler);
    this.snapshots = new Snapshots({ ...options, clock, open });
    const { snapshots } = this;
    const from = config.feedFrom ?? "";
    const forks = this.#forks;
    this.#feed = new Feed({ from, log: storage.log, snapshots, forks, deadlines, peers, logger });
    const openFreshSnapshot = () => snapshots.openSynced();
    this.#copies = new Copies({ storage, logger, openFreshSnapshot, clock });
    this.router = new PeerRouter(peers, this.#repeatedLines);
    this.link = new ClusterLink((message) => this.#peerMemory.recordMessage(message));
    const requests = new PeerRequests(peers, clock, logger);
    this.#requests = requests;
    this.shardLinks = new PeerShardLinks({
      peers,
      clock,
      payloadBytesMax: FRAME_PAYLOAD_BYTES_MAX,
      onPayload: (bytes) => budget.allocates(INPUT_FACTOR * bytes),
      fatal,
    });
    this.#joinTargets = new JoinTargets(config, outside);
    this.clientPorts = new ClientPorts(storage.log, peers);
    this.#search = new MemberSearch({ peers, requests, locations: () => this.#searchAddresses() });
    this.olderPeers = new OlderPeers(clock, logger);
    const commonOptions = { storage, memory: this.#peerMemory, address, group, guard };
    this.#admission = new PeerAdmission({
      ...commonOptions,
      olderPeers: this.olderPeers,
      isMember: (nodeId) => this.#members.others.has(nodeId),
      forks: this.#forks,
      shardLinks: this.shardLinks,
      stateVersion: options.stateVersion ?? STATE_VERSION_NEWEST,
      holdsUpgrade: config.holdUpgrade,
    });
    this.#secrets = new PeerSecrets({
      config,
      disk: storage.disk,
      directory: storage.directory.path,
      // The rest of the log may set a password.
      users: () => this.#group?.isReplaying ? [] : options.users(),
      mayBeOld: (remote, purpose) => this.#admission.mayBeOld(remote, purpose),
    });
    this.#members = new Members({
      ...commonOptions,
      config,
      clock,
      repeated: this.#repeatedLines,
      peers,
      cluster: () => this.#cluster,
    });
    const founding = () => this.#ensureFounding();
    this.#answers = new RequestAnswers({ requests, peers, founding, watch: () => this.watch });
    this.#peers = this.#makePeers(config.peerPort);
    this.#addRoutes();
    const nodeId = () => this.#admission.identity().nodeId;
    this.#secrets.exchangeKeys(this.router, { entropy: outside.entropy, nodeId, guard });
  }

  /** Registers the messages that this node exchanges even before its Raft group runs. */
  #addRoutes(): void {
    this.router.onFrame(FRAME.clientPort, (from, data) => this.clientPorts.receive(from, data));
    this.router.onFrame(FRAME.records, (_from, payload) => {
      this.#writeOrFail(() => this.#peerMemory.learn(payload, this.#members.others));
    });
    this.router.watch({
      connected: (peer) => {
        // Send the records of PeerMemory only to known members. An unknown, newer node may have
        // joined a history that replaced this node's history, which cannot be detected yet. With
        // these records, that node would refuse its own leader.
        if (this.#members.others.has(peer.nodeId)) {
          this.#peers.send(peer.nodeId, FRAME.records, this.#peerMemory.encode());
        }
        this.clientPorts.sendTo(peer.nodeId);
        this.#options.deadlines.runAllSoon();
      },
      disconnected: (nodeId) => {
        this.#isPeerLost = true;
        this.#peerTimes.onDisconnected(nodeId);
        this.#addressCheck?.onDisconnected(nodeId);
        this.#options.deadlines.runAllSoon();
      },
    });
  }

  /** Whether the cluster has another member. */
  get hasOthers(): boolean {
    return this.#members.others.size > 0;
  }

  get port(): number {
    return this.#peers.port;
  }

  /** Where other nodes reach this one. */
  get address(): string {
    const { advertise, peerHost } = this.#options.config;
    return reachableAt(advertise, peerHost, this.port);
  }

  /** Opens the peer port. If the port is in use and is not fixed, a free port is used instead. */
  async listen(): Promise<void> {
    const { config: { isPeerPortFixed, peerPort }, logger } = this.#options;
    try {
      await this.#peers.listen();
    } catch (error) {
      if (isPeerPortFixed || errnoOf(error) !== "EADDRINUSE") throw error;
      logger.warn("peer port in use, taking a free one", { port: peerPort });
      this.#peers = this.#makePeers(/* any free port */ 0);
      await this.#peers.listen();
    }
  }

  /** Resolves once this node has an identity. */
  async findIdentity(): Promise<void> {
    const founding = this.#ensureFounding();
    const { join } = this.#options.config;
    if (this.#addressCheck && join.length > 0) await founding.awaitOwnAddress();
    await founding.run();
  }

  /**
   * Enables the check that nodes are reachable at their advertised addresses. Call it before
   * `listen`.
   */
  enableAddressCheck(): void {
    this.#addressCheck = new AddressCheck(this.#requests, this.#options.outside.clock);
  }

  /** The connected members that are not reachable at their address. */
  get wrongAddresses(): WrongAddress[] {
    return this.#addressCheck?.wrongAddresses ?? [];
  }

  /**
   * Enables the defences against a second cluster. Call it before `listen`, and `start` of the
   * result once the Raft group runs.
   */
  keepOneCluster(isListening: () => boolean): Pick<OneCluster, "start"> {
    return this.#oneCluster = new OneCluster({
      ...this.#options,
      requests: this.#requests,
      targets: this.#joinTargets,
      router: this.router,
      clock: this.#options.outside.clock,
      address: () => this.address,
      founding: () => this.#ensureFounding(),
      isConnected: (node) => this.#peers.isConnected(node),
      guard: (write) => this.#writeOrFail(write),
      onChange: () => {
        this.onStopChanged();
        this.#options.deadlines.runAllSoon();
      },
      // A node cannot restart while it starts. The watch calls again at its next comparison.
      join: (addresses) => isListening() && this.#options.restartToJoin(addresses),
    });
  }

  /** Undefined until the Raft group runs. */
  get watch(): SecondClusterWatch | undefined {
    return this.#oneCluster?.watch;
  }

  /** See `Founding.foundAlone`. */
  foundAlone(): Promise<boolean> {
    return this.#ensureFounding().foundAlone();
  }

  /** Connects a Raft group that has started to run. */
  attach(group: RaftGroup): void {
    const { outside: { clock }, logger, deadlines } = this.#options;
    this.#group = group;
    this.clientPorts.registerOwnPorts();
    this.snapshots.attach(group);
    this.#peerTimes.attach(this.#peers, this.router, group);
    const cluster = this.view(group);
    this.#forks.attach(group, this.router);
    group.onTermApplied = () => this.#forks.announce();
    this.link.attach(this.#peers, this.router, group);
    this.#feed.attach(this.router, group);
    this.#otherVoters = new OtherVoters({ group, peers: this.router, clock, logger });
    const snapshot = () => this.snapshots.openFresh();
    this.#donor = new Donor({ raft: group.raft, peers: this.#peers, snapshot, clock, logger });
    this.#answers.running = { group, cluster, donor: this.#donor };
    deadlines.add((nowMs) => this.#checkMembers(nowMs), BACKGROUND_CHECK_MS);
    deadlines.add((nowMs) => this.#checkSnapshots(nowMs), PROMPT_CHECK_MS);
    this.#members.followConfiguration();
  }

  /**
   * The reason why this node is not "ready" although it runs: it was started with --join, but is
   * alone in a cluster of its own.
   */
  get whyNotJoined(): string | undefined {
    if (!this.#oneCluster?.isNotJoined || this.watch?.stop !== undefined) return undefined;
    const others = this.#options.config.join.filter((address) => address !== this.address);
    return `alone in a cluster of its own, it has NOT joined ${others.join()}`;
  }

  /** Why this cluster has stopped serving as a second cluster; undefined if it has not. */
  get whyStopped(): string | undefined {
    const stop = this.watch?.stop;
    return stop && describeStop(stop);
  }

  #warnIfNotJoined(nowMs: number): void {
    if (nowMs < this.#notJoinedLoggedMs + NOT_JOINED_NOTICE_MS) return;
    const { whyNotJoined } = this;
    if (whyNotJoined === undefined) return;
    this.#notJoinedLoggedMs = nowMs;
    this.#repeatedLines.log("warn", `${whyNotJoined}: ${NOT_JOINED_HINT}`, {});
  }

  view(group: RaftGroup): Cluster {
    return this.#cluster ??= this.#makeCluster(group);
  }

  /** Whether this node has a connection to another node. */
  isConnected(node: NodeId): boolean {
    return this.#peers.isConnected(node);
  }

  /** Does the periodic work on membership and peers. Returns the next deadline. */
  #checkMembers(nowMs: number): number {
    this.#members.followConfiguration();
    this.#warnIfNotJoined(nowMs);
    this.#forks.announce();
    if (this.#isPeerLost) {
      this.#isPeerLost = false;
      this.#writeOrFail(() => this.#peerMemory.onPeerLost());
      for (const id of this.#members.others) {
        this.#peers.send(id, FRAME.records, this.#peerMemory.encode());
      }
    }
    const dueMs = Math.min(this.#peerTimes.tick(nowMs), this.#search.tick(nowMs));
    return Math.min(dueMs, this.#cluster!.tick(nowMs));
  }

  /** Does the periodic work on snapshots and on copies for clients. Returns the next deadline. */
  #checkSnapshots(nowMs: number): number {
    const { snapshots } = this;
    snapshots.tick(nowMs);
    this.#copies.tick(nowMs);
    const isBusy = snapshots.hold() !== Infinity || snapshots.isReceiving;
    return isBusy ? nowMs + PROMPT_CHECK_MS : Infinity;
  }

  /** Waits, before a planned stop, for lagging voters that the others need for a majority. */
  async awaitOtherVoters(timeoutMs: number): Promise<void> {
    await this.#otherVoters?.waitUntilCaughtUp(timeoutMs);
  }

  /** Lets another voter, if there is one, take over before this leader stops. */
  async handOver(timeoutMs: number): Promise<void> {
    const group = this.#group;
    if (group === undefined || group.raft.status().configuration.voters.length < 2) return;
    const deadlineMs = group.monotonicMs() + timeoutMs;
    while (group.leadership.isLeader && group.monotonicMs() < deadlineMs) {
      // Raft refuses transfers for a while after a failed one.
      const refusal = group.transferLeader(/* the most advanced voter */ 0);
      if (refusal !== undefined && refusal !== "transferring") return;
      await sleep(this.#options.outside.clock, HANDOVER_POLL_MS);
    }
  }

  stop(): void {
    this.#founding?.stop();
    this.#addressCheck?.stop();
    this.watch?.close();
    this.#copies.stop();
    this.#donor?.stop();
    this.#members.stop();
    this.snapshots.stop();
    this.shardLinks.stop();
    this.#peers.stop();
  }

  #openForSnapshot(node: NodeId, handler: FrameHandler): Promise<PeerConnection> {
    this.#options.deadlines.noteActivity();
    const address = this.#peers.addressOf(node) ??
      this.#group?.raft.status().configuration.addresses[node];
    if (address === undefined) return Promise.reject(new Error("the node is no longer a member"));
    return this.#peers.open(address, { nodeId: node, purpose: "snapshot" }, handler);
  }

  #makePeers(port: number): Peers {
    const { outside, config, logger, budget } = this.#options;
    return new Peers({
      ...outside,
      host: config.peerHost,
      port,
      secrets: this.#secrets,
      payloadBytesMax: FRAME_PAYLOAD_BYTES_MAX,
      logger,
      local: () => this.#admission.identity(),
      tooOld: (connection) => this.#admission.recordTooOld(connection),
      refuse: (remote, purpose) => this.#admission.refusal(remote, purpose),
      mayBeNew: (nodeId) => this.#admission.mayBeNew(nodeId),
      onConnected: (peer) => {
        this.#members.onAccepted(this.#admission.identity().nodeId);
        this.#addressCheck?.onConnected(peer.nodeId, peer.address);
        this.router.connected(peer);
      },
      onDisconnected: (nodeId) => this.router.disconnected(nodeId),
      transferring: (nodeId, transfer) => this.router.transferring(nodeId, transfer),
      interrupted: (nodeId) => this.router.interrupted(nodeId),
      removed: () => this.#members.onRefusedAsRemoved(),
      stranger: (address) => this.watch?.onStranger(address),
      pingPayload: () => this.#peerTimes.pingPayload(),
      onPing: (from, payload) => this.#peerTimes.receivePing(from, payload),
      sending: (bytes) => budget.allocates(OUTPUT_FACTOR * bytes),
      onMessage: (from, frame) => {
        budget.allocates(INPUT_FACTOR * frame.payload.length);
        this.router.receive(from, frame);
      },
      onAccepted: (connection) => this.#accept(connection),
    });
  }

  #ensureFounding(): Founding {
    const { config, storage, outside: { clock, entropy }, logger } = this.#options;
    return this.#founding ??= new Founding({
      storage,
      requests: this.#requests,
      clock,
      entropy,
      logger,
      address: this.address,
      join: config.join,
      targets: this.#joinTargets,
      bootstrapExpect: config.bootstrapExpect,
      replica: config.replica ?? false,
      isFutureShard: config.futureShard,
      refusal: this.#oneCluster && (() => this.#oneCluster!.foundingRefusal()),
    });
  }

  #makeCluster(group: RaftGroup): Cluster {
    return new Cluster({
      group,
      identity: this.#options.storage.log.identity!,
      clock: this.#options.outside.clock,
      logger: this.#options.logger,
      isConnected: (node) => this.#peers.isConnected(node),
      isSecure: (node) => this.#peers.isSecure(node),
      addressOf: (node) => this.#peers.addressOf(node),
      isReached: (node) => this.#addressCheck?.isReached(node) ?? true,
      ownAddress: () => this.address,
      ask: (leader, target, request) =>
        askLeader(this.#requests, this.#peers.addressOf(leader) ?? target, request),
      snapshot: () => this.snapshots.take(),
      copies: this.#copies,
      verify: this.#options.verify,
      withHealth: this.#options.withHealth,
      isUnused: () => isUnused(this.#options.storage),
      isPreferred: this.#options.config.preferLeader === true,
      join: (addresses) => this.#join(addresses),
      resume: () => this.watch?.resume()?.clusterId,
    });
  }

  /**
   * RAFT.CLUSTER JOIN: restarts this node to join the cluster that answers at one of the addresses.
   */
  async #join(addresses: readonly string[]): ReturnType<ClusterView["join"]> {
    const reasons: string[] = [];
    for (const address of addresses) {
      const reason = await this.#requests.whyNoOtherCluster(address);
      if (reason === undefined) {
        const { storage } = this.#options;
        if (!isUnused(storage)) return { ok: false, error: "it was written to meanwhile" };
        this.#options.restartToJoin(addresses);
        return { ok: true };
      }
      reasons.push(`${address}: ${reason}`);
    }
    return { ok: false, error: `no member of a cluster is reached there (${reasons.join("; ")})` };
  }

  #writeOrFail(write: () => void): void {
    try {
      write();
    } catch (error) {
      this.#options.fatal(error);
    }
  }

  #accept(connection: PeerConnection): FrameHandler {
    if (connection.purpose === "shard") return this.shardLinks.accept(connection);
    if (connection.purpose === "request") {
      return answerRequests(connection, (request) => this.#answers.answer(request));
    }
    this.#options.deadlines.noteActivity();
    return this.snapshots.accept(connection);
  }

  /**
   * The addresses at which members may be. This node's own address is left out: no other member is
   * there.
   */
  #searchAddresses(): ReadonlySet<string> {
    // Refresh DNS for the next search. This search uses the previous answers.
    void this.#joinTargets.refresh();
    const known = this.#group?.raft.status().configuration.addresses ?? {};
    const locations = new Set([...this.#joinTargets.known, ...Object.values(known)]);
    locations.delete(this.address);
    locations.delete("");
    return locations;
  }

  /** Whether this node is not a member any more. */
  get isRemoved(): boolean {
    return this.#members.isRemoved;
  }
}
