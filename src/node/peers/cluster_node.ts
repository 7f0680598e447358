import * as v from "valibot";
import type { Deadlines } from "../../base/deadlines.ts";
import type {
  ClusterAnswer,
  ClusterRequest,
  ClusterStatus,
  ClusterView,
} from "../../commands/server/cluster_view.ts";
import { sleep, type Timer } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import { RepeatedLines } from "../../base/repeated_lines.ts";
import { isReplica } from "../../raft/membership.ts";
import { BACKGROUND_CHECK_MS, PROMPT_CHECK_MS } from "../../constants.ts";
import type { Configuration, NodeId } from "../../raft/types.ts";
import { Cluster, JOINED_ID_BASE, UNCONFIRMED } from "../../server/cluster/membership_requests.ts";
import { isUnused } from "../../server/cluster/unused.ts";
import type { ServeConfig } from "../../server/config.ts";
import type { LogPurger } from "../../server/cluster/log_purger.ts";
import type { RaftGroup } from "../../server/group.ts";
import type { NodeStorage } from "../../server/node_storage.ts";
import { SINCE, STATE_VERSION_NEWEST } from "../../state_versions.ts";
import { MEMBERSHIP, type Membership } from "../../storage/repair_records.ts";
import { reachableAt } from "../../transport/address.ts";
import { ClientPorts } from "./client_ports.ts";
import { Donor } from "./donor.ts";
import { ClusterLink } from "./link.ts";
import { FRAME } from "../../transport/frame.ts";
import type { PeerIdentity, Purpose } from "../../transport/handshake.ts";
import type { PeerConnection } from "../../transport/peer_connection.ts";
import { type FrameHandler, IN_NO_CLUSTER, Peers } from "../../transport/peers.ts";
import { Copies } from "../backups/copies.ts";
import { Founding } from "./founding.ts";
import type { Outside } from "../outside.ts";
import { JoinTargets } from "./join_targets.ts";
import { PeerMemory } from "./memory.ts";
import { AnswerSchema, RequestSchema } from "./questions.ts";
import { Feed } from "./feed.ts";
import { PeerTimes } from "./peer_times.ts";
import { answerRequests, OTHER_CLUSTER, PeerRequests } from "./requests.ts";
import { PeerRouter } from "./router.ts";
import { MemberSearch, type Whereabouts } from "./search.ts";
import { type SnapshotCounts, Snapshots } from "../snapshot_transfer/snapshots.ts";
import { PeerShardLinks } from "./shard_links.ts";
import { Forks } from "./forks.ts";

const NOT_JOINED_NOTICE_MS = 30_000;
const NOT_JOINED_HINT =
  "it holds data that would be lost. To join them, start it with an empty --data; " +
  "to keep its data, leave --join out, and let new nodes join this one";
const RECORD_RETRY_MS = 1000;
const VOTER_HINT = "this node votes already. To make it a replica, remove it from the cluster, " +
  "and start it with an empty --data";
/** An append has about a megabyte; a pub/sub message may be as long as a request. */
const FRAME_PAYLOAD_BYTES_MAX = 80 * 1024 * 1024;

export interface ClusterNodeOptions {
  readonly config: ServeConfig;
  readonly logger: Logger;
  readonly storage: NodeStorage;
  readonly purger: LogPurger;
  readonly outside: Outside;
  readonly deadlines: Deadlines;
  readonly fatal: (error: unknown) => void;
  /** How long an unused snapshot is kept. */
  readonly snapshotIdleMs?: number;
  /** The newest version of the state machine that this node knows; by default, its release's. */
  readonly stateVersion?: number;
  /** Adds the backup and the problems to a status. */
  readonly withHealth: (status: ClusterStatus) => ClusterStatus;
  /** Begins a verification on this leader, and returns its index. */
  readonly verify: () => number;
  /** The backup needs the log after this index. */
  readonly backupHold?: () => number;
  /** Stops the node, so that it joins the cluster of these members as a new node. */
  readonly restartToJoin: (addresses: readonly string[]) => void;
}

/** This node's part in its cluster: connections, identity, members. */
export class ClusterNode {
  readonly link: ClusterLink;
  readonly router: PeerRouter;
  readonly shardLinks: PeerShardLinks;
  readonly #config: ServeConfig;
  readonly #logger: Logger;
  readonly #repeated: RepeatedLines;
  readonly #storage: NodeStorage;
  readonly #outside: Outside;
  readonly #deadlines: Deadlines;
  readonly #requests: PeerRequests;
  readonly snapshots: Snapshots;
  readonly #copies: Copies;
  readonly #withHealth: ClusterNodeOptions["withHealth"];
  readonly #verify: ClusterNodeOptions["verify"];
  #recordRetry: Timer | undefined;
  #donor: Donor | undefined;
  readonly #memory: PeerMemory;
  readonly #forks: Forks;
  readonly #search: MemberSearch;
  readonly #targets: JoinTargets;
  readonly #fatal: (error: unknown) => void;
  readonly #restartToJoin: ClusterNodeOptions["restartToJoin"];
  readonly #stateVersion: number;
  #isPeerLost = false;
  /** A member has refused this node as removed, and none has accepted it since. */
  #isRefusedAsRemoved = false;
  #isOutside = false;
  #notJoinedLoggedMs = -Infinity;
  readonly #times: PeerTimes;
  readonly #feed: Feed;
  /** The node's new address is being made known to the cluster. */
  #isMoving = false;
  /** The other members. */
  #others: ReadonlySet<NodeId> = new Set();
  #peers: Peers;
  #founding: Founding | undefined;
  #group: RaftGroup | undefined;
  readonly clientPorts: ClientPorts;
  #cluster: Cluster | undefined;
  #configuration: Configuration | undefined;
  /** The leader, if that configuration does not have it; otherwise 0. */
  #leavingLeader: NodeId = 0;

  constructor(options: ClusterNodeOptions) {
    const { config, logger, storage, outside } = options;
    this.#config = config;
    this.#logger = logger;
    this.#repeated = new RepeatedLines(logger, outside.clock);
    this.#storage = storage;
    this.#outside = outside;
    this.#deadlines = options.deadlines;
    this.#fatal = options.fatal;
    this.#restartToJoin = options.restartToJoin;
    this.#verify = options.verify;
    this.#withHealth = options.withHealth;
    this.#stateVersion = options.stateVersion ?? STATE_VERSION_NEWEST;
    this.#memory = new PeerMemory(storage.log);
    this.#forks = new Forks(storage, options.fatal);
    this.#times = new PeerTimes(outside.clock);
    this.snapshots = new Snapshots({
      storage,
      purger: options.purger,
      logger,
      fatal: options.fatal,
      snapshotIdleMs: options.snapshotIdleMs,
      backupHold: options.backupHold,
      clock: outside.clock,
      open: (node, handler) => this.#openForSnapshot(node, handler),
    });
    this.#feed = new Feed({
      from: config.feedFrom ?? "",
      log: storage.log,
      snapshots: this.snapshots,
      deadlines: options.deadlines,
      peers: () => this.#peers,
      logger,
    });
    this.#copies = new Copies({
      storage,
      logger,
      fresh: () => this.snapshots.synced(),
      clock: outside.clock,
    });
    this.router = new PeerRouter(() => this.#peers, this.#repeated);
    this.link = new ClusterLink((message) => this.#memory.heard(message));
    this.#requests = new PeerRequests(() => this.#peers, outside.clock, logger);
    this.shardLinks = new PeerShardLinks({
      peers: () => this.#peers,
      clock: outside.clock,
      payloadBytesMax: FRAME_PAYLOAD_BYTES_MAX,
      fatal: options.fatal,
    });
    this.#targets = new JoinTargets(config, outside);
    this.clientPorts = new ClientPorts(storage.log, () => this.#peers);
    this.#search = new MemberSearch({
      peers: () => this.#peers,
      requests: this.#requests,
      locations: () => this.#locations(),
    });
    this.#peers = this.#makePeers(config.peerPort);
    this.#addRoutes();
  }

  /** What this node exchanges with members even before its Raft group runs. */
  #addRoutes(): void {
    this.router.onFrame(FRAME.clientPort, (from, payload) => this.clientPorts.heard(from, payload));
    this.router.onFrame(FRAME.records, (_from, payload) => {
      this.#remember(() => this.#memory.learn(payload, this.#others));
    });
    this.router.watch({
      connected: (peer) => {
        this.#peers.send(peer.nodeId, FRAME.records, this.#memory.encode());
        this.clientPorts.sendTo(peer);
        this.#deadlines.review();
      },
      disconnected: (nodeId) => {
        this.#isPeerLost = true;
        this.#times.disconnected(nodeId);
        this.#deadlines.review();
      },
    });
  }

  get snapshotCounts(): SnapshotCounts {
    return this.snapshots.counts;
  }

  /** Whether the cluster has another member. */
  get hasOthers(): boolean {
    return this.#others.size > 0;
  }

  get port(): number {
    return this.#peers.port;
  }

  /** Where other nodes reach this one. */
  get address(): string {
    const { advertise, peerHost } = this.#config;
    return reachableAt(advertise, peerHost, this.port);
  }

  async listen(): Promise<void> {
    try {
      await this.#peers.listen();
    } catch (error) {
      if (this.#config.isPeerPortFixed || (error as { code?: string }).code !== "EADDRINUSE") {
        throw error;
      }
      const { peerPort } = this.#config;
      this.#logger.warn("peer port in use, taking a free one", { port: peerPort });
      this.#peers = this.#makePeers(0);
      await this.#peers.listen();
    }
  }

  /** Resolves once this node has an identity. */
  async findIdentity(): Promise<void> {
    await this.#makeFounding().run();
  }

  /** Connects a Raft group that has started to run. */
  attach(group: RaftGroup): void {
    this.#group = group;
    this.clientPorts.noteOwn();
    this.snapshots.attach(group);
    this.#times.attach(this.#peers, this.router, group);
    this.#cluster ??= this.#makeCluster(group);
    this.#forks.attach(group, this.router);
    group.onTermApplied = () => this.#forks.announce();
    this.link.attach(this.#peers, this.router, group);
    this.#feed.attach(this.router, group);
    this.#donor = new Donor({
      raft: group.raft,
      peers: this.#peers,
      snapshot: () => this.snapshots.fresh(),
      clock: this.#outside.clock,
      logger: this.#logger,
    });
    this.#deadlines.add((nowMs) => this.#checkMembers(nowMs), BACKGROUND_CHECK_MS);
    this.#deadlines.add((nowMs) => this.#checkSnapshots(nowMs), PROMPT_CHECK_MS);
    this.#followMembers();
  }

  /**
   * The reason why this node is not "ready" although it runs: it was started with --join, but is
   * alone in a cluster of its own.
   */
  get whyNotJoined(): string | undefined {
    const { join, bootstrapExpect } = this.#config;
    const others = join.filter((address) => address !== this.address);
    if (others.length === 0 || bootstrapExpect === 1 || this.#others.size > 0) return undefined;
    if (!this.#makeFounding().hasFoundedAlone) return undefined;
    return `alone in a cluster of its own, it has NOT joined ${others.join()}`;
  }

  #reportJoin(nowMs: number): void {
    if (nowMs < this.#notJoinedLoggedMs + NOT_JOINED_NOTICE_MS) return;
    this.#notJoinedLoggedMs = nowMs;
    const { whyNotJoined } = this;
    if (whyNotJoined !== undefined) {
      this.#repeated.log("warn", `${whyNotJoined}: ${NOT_JOINED_HINT}`, {});
    }
  }

  view(group: RaftGroup): ClusterView {
    this.#cluster ??= this.#makeCluster(group);
    return this.#cluster;
  }

  /** Returns the next deadline. */
  #checkMembers(nowMs: number): number {
    this.#followMembers();
    this.#reportJoin(nowMs);
    this.#forks.announce();
    if (this.#isPeerLost) {
      this.#isPeerLost = false;
      this.#remember(() => this.#memory.lost());
      for (const id of this.#others) this.#peers.send(id, FRAME.records, this.#memory.encode());
    }
    return Math.min(this.#times.tick(nowMs), this.#search.tick(nowMs), this.#cluster!.tick(nowMs));
  }

  /** Returns the next deadline. */
  #checkSnapshots(nowMs: number): number {
    const { snapshots } = this;
    snapshots.tick(nowMs);
    this.#copies.tick(nowMs);
    const isBusy = snapshots.hold() !== Infinity || snapshots.isReceiving;
    return isBusy ? nowMs + PROMPT_CHECK_MS : Infinity;
  }

  /** Lets another voter, if there is one, take over before this leader stops. */
  async handOver(timeoutMs: number): Promise<void> {
    const group = this.#group;
    if (group === undefined || group.raft.status().configuration.voters.length < 2) return;
    const deadlineMs = group.monotonicMs() + timeoutMs;
    while (group.leadership.isLeader && group.monotonicMs() < deadlineMs) {
      // Raft refuses transfers for a while after a failed one.
      const refusal = group.transferLeader(0);
      if (refusal !== undefined && refusal !== "transferring") return;
      await sleep(this.#outside.clock, 5);
    }
  }

  stop(): void {
    this.#founding?.stop();
    this.#copies.stop();
    this.#donor?.stop();
    this.#recordRetry?.cancel();
    this.snapshots.stop();
    this.shardLinks.stop();
    this.#peers.stop();
  }

  /** Snapshots in progress need the log after this index; Infinity: none does. */
  snapshotHold(): number {
    return this.snapshots.hold();
  }

  #openForSnapshot(node: NodeId, handler: FrameHandler): Promise<PeerConnection> {
    this.#deadlines.noteActivity();
    const address = this.#peers.addressOf(node) ??
      this.#group?.raft.status().configuration.addresses[node];
    if (address === undefined) return Promise.reject(new Error("the node is no longer a member"));
    return this.#peers.open(address, { nodeId: node, purpose: "snapshot" }, handler);
  }

  #makePeers(port: number): Peers {
    return new Peers({
      ...this.#outside,
      host: this.#config.peerHost,
      port,
      secrets: this.#config.clusterSecrets,
      payloadBytesMax: FRAME_PAYLOAD_BYTES_MAX,
      logger: this.#logger,
      local: () => this.#identity(),
      refuse: (remote, purpose) => this.#refuse(remote, purpose),
      mayBeNew: (nodeId) => this.#mayBeNew(nodeId),
      connected: (peer) => {
        // A peer may have refused this node for a removal that was never committed.
        this.#isRefusedAsRemoved = false;
        if (this.#configuration?.addresses[this.#identity().nodeId]) {
          this.#config.onMembership?.(true);
        }
        this.router.connected(peer);
      },
      disconnected: (nodeId) => this.router.disconnected(nodeId),
      removed: () => {
        this.#isRefusedAsRemoved = true;
        this.#config.onMembership?.(false);
      },
      word: () => this.#times.word(),
      heard: (from, word) => this.#times.heard(from, word),
      message: (from, frame) => this.router.receive(from, frame),
      accepted: (connection) => this.#accepted(connection),
    });
  }

  #makeFounding(): Founding {
    const { join, bootstrapExpect, replica = false } = this.#config;
    this.#founding ??= new Founding({
      storage: this.#storage,
      requests: this.#requests,
      clock: this.#outside.clock,
      entropy: this.#outside.entropy,
      logger: this.#logger,
      address: this.address,
      join,
      targets: this.#targets,
      bootstrapExpect,
      replica,
    });
    return this.#founding;
  }

  #makeCluster(group: RaftGroup): Cluster {
    return new Cluster({
      group,
      identity: this.#storage.log.identity!,
      clock: this.#outside.clock,
      logger: this.#logger,
      isConnected: (node) => this.#peers.isConnected(node),
      isSecure: (node) => this.#peers.isSecure(node),
      addressOf: (node) => this.#peers.addressOf(node),
      ask: (leader, target, request) =>
        this.#askLeader(this.#peers.addressOf(leader) ?? target, request),
      snapshot: () => this.snapshots.take(),
      copies: this.#copies,
      verify: this.#verify,
      withHealth: this.#withHealth,
      isUnused: () => isUnused(this.#storage),
      isPreferred: this.#config.preferLeader === true,
      join: (addresses) => this.#join(addresses),
    });
  }

  async #join(addresses: readonly string[]): ReturnType<ClusterView["join"]> {
    const reasons: string[] = [];
    for (const address of addresses) {
      const reason = await this.#requests.whyNoOtherCluster(address);
      if (reason === undefined) {
        if (!isUnused(this.#storage)) return { ok: false, error: "it was written to meanwhile" };
        this.#restartToJoin(addresses);
        return { ok: true };
      }
      reasons.push(`${address}: ${reason}`);
    }
    return { ok: false, error: `no member of a cluster is reached there (${reasons.join("; ")})` };
  }

  #identity(): PeerIdentity {
    const { identity } = this.#storage.log;
    const here = { address: this.address, knows: this.#stateVersion };
    if (identity === undefined) {
      return { clusterId: "", nodeId: 0, incarnation: 0, runs: [], term: 0, lastIndex: 0, ...here };
    }
    const { hardState, lastIndex } = this.#storage.log;
    // The first release refuses names that it does not know.
    const isKnown = this.#storage.ops.applied.version >= SINCE.rowChecksums;
    const past = isKnown && {
      history: this.#forks.history,
      mayHaveForgotten: this.#group?.raft.mayHaveForgotten ?? this.#storage.log.hasUnsynced,
    };
    return { ...identity, term: hardState.term, lastIndex, ...past, ...here };
  }

  #refuse(remote: PeerIdentity, purpose: Purpose): string | undefined {
    const own = this.#identity();
    if (purpose === "shard") return this.shardLinks.isServing ? undefined : IN_NO_CLUSTER;
    if (purpose === "request") {
      const isForeign = remote.clusterId !== "" && own.clusterId !== "" &&
        remote.clusterId !== own.clusterId;
      return isForeign ? OTHER_CLUSTER : this.#isTooOld(remote);
    }
    if (own.clusterId === "") return IN_NO_CLUSTER;
    if (remote.clusterId !== own.clusterId) return OTHER_CLUSTER;
    if (remote.nodeId === own.nodeId) {
      return "it has this node's identity: its data directory is a copy of this one's";
    }
    const unfit = this.#isTooOld(remote) ?? this.#forks.refusal(remote.nodeId, remote.history);
    if (unfit !== undefined) return unfit;
    const { origins } = this.#storage.ops.applied;
    const applied = origins.find(({ node }) => node === remote.nodeId)?.incarnation ?? 0;
    const reason = this.#memory.refusal(remote, applied);
    if (reason === undefined) this.#remember(() => this.#memory.met(remote));
    return reason;
  }

  /** Returns why a node is refused whose release is too old to apply the log. */
  #isTooOld({ knows }: PeerIdentity): string | undefined {
    const { version } = this.#storage.ops.applied;
    if (knows >= version) return undefined;
    return `the cluster's data are at version ${version}, its release knows ${knows}: ` +
      "start it with a newer one";
  }

  #remember(write: () => void): void {
    try {
      write();
    } catch (error) {
      this.#fatal(error);
    }
  }

  /**
   * Whether a node may have been admitted after the last entry that this node knows to be
   * committed: a leader that this node does not know must still reach it after an absence, or when
   * it has just joined. Uncommitted entries do not count, as others may replace them.
   */
  #mayBeNew(nodeId: number): boolean {
    const commit = this.#group?.raft.status().durableCommit ?? this.#storage.log.hardState.commit;
    return nodeId > JOINED_ID_BASE + commit;
  }

  #accepted(connection: PeerConnection): FrameHandler {
    if (connection.purpose === "shard") return this.shardLinks.accept(connection);
    if (connection.purpose === "request") {
      return answerRequests(connection, (request) => this.#answer(request));
    }
    this.#deadlines.noteActivity();
    return this.snapshots.accept(connection);
  }

  async #answer(body: unknown): Promise<unknown> {
    const parsed = v.safeParse(RequestSchema, body);
    if (!parsed.success) return { ok: false, error: parsed.issues[0].message };
    const request = parsed.output;
    if (request.kind === "standing") return this.#makeFounding().standing();
    if (request.kind === "whereabouts") return this.#whereabouts();
    if (this.#group === undefined || this.#cluster === undefined || this.#donor === undefined) {
      return { ok: false, error: IN_NO_CLUSTER };
    }
    if (request.kind === "majority") {
      // The damaged member may not know the leader's address.
      const leader = this.#peers.addressOf(this.#group.leadership.leader);
      const forwarded = leader && await this.#requests.ask(leader, request);
      return forwarded || await this.#donor.confirmMajority(request.id);
    }
    if (request.kind === "lost") {
      const { id, from, to, folder } = request;
      const error = await this.#group.lostWrites.add({ node: id, from, to, folder });
      return error === undefined ? { ok: true, id } : { ok: false, error: error.text };
    }
    if (request.kind === "state") {
      return this.#donor.sendState(request.id, request.address, request.after);
    }
    const answer = await this.#cluster.request(request);
    if (!answer.ok) {
      // Earlier releases accept no other members in an answer. A node that joins asks again anyway.
      const isOpen = answer.isUnknown && request.kind !== "join";
      return { ok: false, error: isOpen ? UNCONFIRMED : answer.error };
    }
    if (request.kind !== "join") return answer;
    const { configuration } = this.#group.raft.status();
    return { ...answer, clusterId: this.#identity().clusterId, configuration };
  }

  async #askLeader(target: string, request: ClusterRequest): Promise<ClusterAnswer> {
    const parsed = v.safeParse(AnswerSchema, await this.#requests.ask(target, request));
    if (!parsed.success) throw new Error("no answer");
    const answer = parsed.output;
    if (answer.ok) return { ok: true, id: answer.id };
    if (request.kind === "verify" && answer.error.includes('"verify"')) {
      return { ok: false, error: "the leader runs an earlier release: upgrade it first" };
    }
    // Earlier releases refuse the unknown key, and make the change without a check anyway.
    const isForceUnknown = "force" in request && answer.error.includes('"force"');
    return isForceUnknown
      ? await this.#askLeader(target, { kind: request.kind, id: request.id })
      : answer;
  }

  /**
   * The addresses at which members may be. This node's own address is left out: no other member is
   * there.
   */
  #locations(): ReadonlySet<string> {
    // For the next search: this one continues with what DNS said before.
    void this.#targets.refresh();
    const known = this.#group?.raft.status().configuration.addresses ?? {};
    const locations = new Set([...this.#targets.known, ...Object.values(known)]);
    locations.delete(this.address);
    locations.delete("");
    return locations;
  }

  #whereabouts(): Whereabouts {
    const members = this.#peers.connected().map(({ nodeId, address }) => ({ id: nodeId, address }));
    return { ok: true, members };
  }

  /** Whether this node is not a member any more. It may never get the entry that says so. */
  get isRemoved(): boolean {
    if (this.#isOutside || !this.#isRefusedAsRemoved) return this.#isOutside;
    // A node without a vote starts no election, and so keeps its last leader.
    const { leader = 0, isLeader = false } = this.#group?.leadership ?? {};
    return !isLeader && !this.#peers.isConnected(leader);
  }

  /** Connects to the current members, and makes a new address of this node known. */
  #followMembers(): void {
    const group = this.#group;
    if (group === undefined) return;
    const { configuration, id: self, lastIndex } = group.raft.status();
    const { leader } = group.leadership;
    // A leader that removes itself still needs its connections, to commit that and to hand over.
    const leaving = leader in configuration.addresses ? 0 : leader;
    if (configuration === this.#configuration && leaving === this.#leavingLeader) return;
    this.#leavingLeader = leaving;
    this.#configuration = configuration;
    const { voters, votersOutgoing, learners, addresses } = configuration;
    const members = new Map<number, string>();
    for (const member of [...voters, ...votersOutgoing, ...learners]) {
      if (member === self || addresses[member] === undefined) continue;
      // This node has the member's address: the member has moved, or is this node before it lost
      // its data.
      const isElsewhere = addresses[member] === this.address;
      members.set(member, isElsewhere ? "" : addresses[member]);
    }
    // A node whose admission this node's log does not have yet; it may be this node.
    const isAwaited = (id: number) => id > JOINED_ID_BASE + lastIndex;
    this.#peers.setMembers(members, (id) => isAwaited(id) || id === leaving);
    this.#others = new Set(members.keys());
    this.#remember(() => this.#memory.keep(this.#others));
    if (self in addresses) {
      this.#recordMembership({
        clusterId: group.identity.clusterId,
        nodeId: self,
        incarnation: group.identity.incarnation,
        knows: STATE_VERSION_NEWEST,
        isReplica: isReplica(configuration, self),
        others: [...new Set(members.values())].filter((address) => address !== ""),
      });
    }
    const isRemoved = this.#isOutside = addresses[self] === undefined && !isAwaited(self);
    this.#config.onMembership?.(!isRemoved);
    if (isRemoved) {
      const what = "this node was removed from its cluster: stop it, or to rejoin, " +
        "start it with an empty data directory";
      this.#repeated.log("warn", what, { node: self });
    }
    if (this.#config.replica && voters.includes(self)) {
      this.#repeated.log("warn", `--replica has no effect: ${VOTER_HINT}`, { node: self });
    }
    if (voters.length === 2 && votersOutgoing.length === 0) {
      this.#repeated.log("warn", "two voters: losing either one stops writes; add a third", {});
    }
    if (addresses[self] !== undefined && addresses[self] !== this.address) this.#moveTo(self);
  }

  /** Keeps what a repair needs outside of the log. On a full disk it tries again. */
  #recordMembership(membership: Membership): void {
    const { disk, directory } = this.#storage;
    this.#recordRetry?.cancel();
    this.#remember(() => {
      if (MEMBERSHIP.write(disk, directory.path, membership)) return;
      const retry = (): void => this.#recordMembership(membership);
      this.#recordRetry = this.#outside.clock.after(RECORD_RETRY_MS, retry);
    });
  }

  #moveTo(self: number): void {
    if (this.#isMoving) return;
    this.#isMoving = true;
    const request = { kind: "set_address", id: self, address: this.address } as const;
    this.#cluster?.request(request).then((answer) => {
      this.#isMoving = false;
      // The configuration may have changed in the meantime: check it again.
      this.#configuration = undefined;
      if (answer.ok) return;
      const { error } = answer;
      this.#repeated.log("warn", "this node's new address is not known yet", { error });
    });
  }
}
