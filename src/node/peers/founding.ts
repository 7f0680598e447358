import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { join } from "node:path";
import * as v from "valibot";
import { type Clock, sleep } from "../../base/clock.ts";
import { type Entropy, randomHex, randomRunId } from "../../base/entropy.ts";
import type { Logger } from "../../base/log.ts";
import { RepeatedLines } from "../../base/repeated_lines.ts";
import { type Configuration, EMPTY_CONFIGURATION } from "../../raft/types.ts";
import type { NodeStorage } from "../../server/node_storage.ts";
import { writeFileDurably } from "../../storage/files.ts";
import { AddressSchema, Hex32Schema } from "../../transport/json.ts";
import { isMissedBy, type Profile } from "../second_cluster/rules.ts";
import { type Candidate, type Founder, FoundingPact } from "./founding_pact.ts";
import { type JoinTargets, maxNodeCount } from "./join_targets.ts";
import type { PeerRequests } from "./requests.ts";

const FounderSchema = v.strictObject({ bootId: Hex32Schema, address: AddressSchema });
/** The content of RECORD_FILE. */
const RecordSchema = v.strictObject({
  /** A random id that identifies this node until it has a node id. It survives restarts. */
  bootId: Hex32Schema,
  /** The founders of the cluster, by boot id; null before the founding, empty after a recovery. */
  roster: v.nullable(v.array(FounderSchema)),
  /** The group of founders that this node has promised to join: see founding_pact.ts. */
  promised: v.optional(v.array(FounderSchema)),
});
const ConfigurationSchema = v.strictObject({
  voters: v.array(v.number()),
  votersOutgoing: v.array(v.number()),
  learners: v.array(v.number()),
  learnersNext: v.array(v.number()),
  replicas: v.optional(v.array(v.number())),
  addresses: v.record(v.string(), AddressSchema),
});

/**
 * A node's answer to a "standing" request, which asks whether the node belongs to a cluster. The
 * state "fresh" means that it has none yet. A member's `roster` lists the founders of its cluster.
 */
export const StandingSchema = v.variant("state", [
  v.strictObject({
    state: v.literal("fresh"),
    bootId: Hex32Schema,
    address: AddressSchema,
    /** The sorted boot ids that the node has seen, including its own. */
    seen: v.array(Hex32Schema),
    /** The node's bootstrap settings, which must be equal on all founders. */
    plan: v.string(),
    /**
     * The founders that the node has promised to found a cluster with. Only sent by nodes that
     * discover each other by DNS.
     */
    promised: v.optional(v.array(FounderSchema)),
  }),
  v.strictObject({
    state: v.literal("member"),
    clusterId: Hex32Schema,
    roster: v.nullable(v.array(FounderSchema)),
  }),
]);
export type Standing = v.InferOutput<typeof StandingSchema>;

/** The answer to a request to join. */
const AdmissionSchema = v.variant("ok", [
  v.strictObject({
    ok: v.literal(true),
    id: v.number(),
    clusterId: Hex32Schema,
    configuration: ConfigurationSchema,
  }),
  v.strictObject({ ok: v.literal(false), error: v.string() }),
]);

type FoundingRecord = v.InferOutput<typeof RecordSchema>;

/** The key in `#obstacles` for a problem that concerns no single address. */
const GENERAL_OBSTACLE = "founding";
const RECORD_FILE = "founding.json";
/** The pause between two rounds of requests to the addresses of --join. */
const RETRY_MS = 250;
/** How long a node waits for an answer at its own address, and the pause before it asks again. */
const OWN_ADDRESS_MS = 1000;
/** A node that has not found its cluster logs the reason after this time. */
const FIRST_NOTICE_MS = 3_000;
/** The interval between further such log lines. */
const NOTICE_MS = 30_000;
/** The errors of a handshake with a port that is not a peer port, such as a RESP or HTTP port. */
const NOT_A_PEER = /^(a frame of|the handshake took too long|the connection was closed)/;
const PEER_PORT_HINT = "is this a client port? --join takes the peer port, by default the RESP " +
  "port + 10000";
const HOST_HINT = "is it running, with --host 0.0.0.0? By default a node listens on 127.0.0.1 only";
const EXPECT_HINT = "no node has a cluster to join: to bootstrap one, start each with " +
  "--bootstrap-expect N, the number of nodes";
const ADVERTISE_HINT = "give each node its own address in --advertise";

export interface FoundingOptions {
  readonly storage: NodeStorage;
  readonly requests: PeerRequests;
  readonly clock: Clock;
  readonly entropy: Entropy;
  readonly logger: Logger;
  /** Where other nodes reach this one. */
  readonly address: string;
  readonly join: readonly string[];
  readonly targets: JoinTargets;
  readonly bootstrapExpect: number;
  /** Whether to join as a replica, which never votes. */
  readonly replica: boolean;
  /** Whether the cluster is to become a shard, and so replaces no member of another cluster. */
  readonly isFutureShard?: boolean;
  /** Resolves when this node may found a cluster, or to the reason why it may not. */
  readonly refusal?: () => Promise<string | undefined>;
}

/**
 * Gives a new node its identity, a cluster id and a node id: by founding a cluster alone, by
 * joining one, or by founding one with others. A node gets its identity once, and keeps it in the
 * data directory. See README.md.
 *
 * These rules keep one command line from founding two clusters:
 * - A node stores its random boot id before it sends the id to another node.
 * - A node founds no cluster while a member of a cluster answers at an address of --join.
 * - If a cluster contacts a node at the address of a missing member, the node joins that cluster.
 * - The cluster id and the node ids are derived from the founders' boot ids, so founders that agree
 *   on those ids found the same cluster independently.
 */
export class Founding {
  readonly #options: FoundingOptions;
  readonly #repeatedLines: RepeatedLines;
  /**
   * Identifies this process in join requests: repeated requests get the same id, another process
   * gets another id.
   */
  #nonce: string | undefined;
  #record: FoundingRecord;
  /** The nodes without a cluster that answered in the last round, and this node, by boot id. */
  #seenNodes = new Map<string, Founder>();
  /** For each address of --join: why this node cannot join there. Used for log lines only. */
  readonly #obstacles = new Map<string, string>();
  readonly #pact: FoundingPact;
  /** The addresses of the members that have looked for another member at this node's address. */
  readonly #callers = new Set<string>();
  #isStopped = false;

  constructor(options: FoundingOptions) {
    this.#options = options;
    this.#pact = new FoundingPact(options.bootstrapExpect);
    this.#repeatedLines = new RepeatedLines(options.logger, options.clock);
    this.#record = this.#readRecord();
    this.#seeOnlySelf();
  }

  /** This node's answer to a "standing" request. */
  standing(): Standing {
    const { log } = this.#options.storage;
    if (log.identity !== undefined) {
      return { state: "member", clusterId: log.identity.clusterId, roster: this.#record.roster };
    }
    return {
      state: "fresh",
      bootId: this.#record.bootId,
      address: this.#options.address,
      seen: [...this.#seenNodes.keys()].sort(),
      plan: this.#plan(),
      ...(this.#isByPact ? { promised: this.#record.promised ?? [] } : {}),
    };
  }

  /** Whether the founders are discovered by DNS, instead of from a list that all nodes share. */
  get #isByPact(): boolean {
    return this.#options.targets.usesDns || this.#record.promised !== undefined;
  }

  /** Whether this node has founded a cluster of one. */
  get hasFoundedAlone(): boolean {
    return this.#options.storage.log.identity !== undefined && this.#record.roster?.length === 1;
  }

  /** Whether this node has founded its cluster at its current address. */
  get isFounderHere(): boolean {
    const { bootId, roster } = this.#record;
    return roster?.find((each) => each.bootId === bootId)?.address === this.#options.address;
  }

  /** Takes note of a member of a cluster that has contacted this node. */
  recordCaller(caller: Profile): void {
    const { address, join, isFutureShard, storage } = this.#options;
    if (storage.log.identity !== undefined || isFutureShard || caller.stop !== undefined) return;
    if (isMissedBy({ members: [address], join: [...join] }, caller)) {
      this.#callers.add(caller.address);
    }
  }

  /**
   * Founds a cluster of one, unless this node has --join or was called by a cluster. Returns
   * whether the node has an identity. Throws if it may not found a cluster.
   */
  async foundAlone(): Promise<boolean> {
    const { join, refusal } = this.#options;
    if (join.length > 0) return false;
    const why = refusal && await refusal();
    if (this.#callers.size > 0) return false;
    if (why !== undefined) throw new Error(why);
    this.#found([...this.#seenNodes.values()]);
    return true;
  }

  /** Whether this node is the first of a cluster that a restore or an import has made. */
  get isRestored(): boolean {
    return this.#options.storage.log.identity?.nodeId === 1 && this.#record.roster === null;
  }

  /**
   * Resolves once no other node answers at this node's address. Joining would replace that node.
   */
  async awaitOwnAddress(): Promise<void> {
    const { requests, address, clock } = this.#options;
    while (!this.#isStopped) {
      // Behind NAT, a node may not reach its own address.
      const asked = requests.ask(address, { kind: "standing" });
      const answer = await Promise.race([asked, sleep(clock, OWN_ADDRESS_MS)]);
      if (!v.is(StandingSchema, answer)) return;
      if (answer.state === "fresh" && answer.bootId === this.#record.bootId) return;
      const what = `another node answers at this node's address: ${ADVERTISE_HINT}`;
      this.#repeatedLines.log("warn", what, { address });
      await sleep(clock, OWN_ADDRESS_MS);
    }
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Resolves once the node has an identity. */
  async run(): Promise<void> {
    const { storage, join, targets, logger, clock } = this.#options;
    if (storage.log.identity !== undefined) return;
    if (join.length === 0 && await this.foundAlone()) return;
    logger.info("looking for the cluster", { join: [...join, ...this.#callers].join(",") });
    let noticeAtMs = clock.monotonicMs() + FIRST_NOTICE_MS;
    while (!this.#isStopped) {
      if (await this.#runRound()) return;
      if (clock.monotonicMs() >= noticeAtMs) {
        noticeAtMs = clock.monotonicMs() + NOTICE_MS;
        const found = [...targets.problems, ...this.#obstacles].map(([target, why]) =>
          `${target}: ${why}`
        );
        logger.warn("still looking for the cluster", { found: found.join("; ") });
      }
      await sleep(clock, RETRY_MS);
    }
  }

  /** Asks each target once. Returns true once this node has an identity. */
  async #runRound(): Promise<boolean> {
    const { targets } = this.#options;
    if (targets.usesDns) await targets.refresh();
    const promised = (this.#record.promised ?? []).map(({ address }) => address);
    const locations = [...new Set([...targets.known, ...promised, ...this.#callers])];
    const answers = await Promise.all(locations.map((location) => this.#askStanding(location)));
    // Whether an existing member answers at this node's own address.
    const isAddressTaken = answers[locations.indexOf(this.#options.address)]?.state === "member";
    for (const [i, answer] of answers.entries()) {
      if (answer?.state !== "member") continue;
      // If this node is among the founders of that cluster, it takes its place there. Otherwise it
      // asks to join as a new node, unless it has promised to found another cluster.
      const isFounder = answer.roster?.some(({ bootId }) => bootId === this.#record.bootId);
      if (isFounder === true && answer.roster !== null) {
        this.#found(answer.roster);
        return true;
      }
      const mayJoin = !isAddressTaken && promised.length === 0;
      if (mayJoin && await this.#join(locations[i])) return true;
    }
    const hasCluster = answers.some((answer) => answer?.state === "member");
    // Stop reporting other new nodes as seen. They may not reach the existing cluster, and must not
    // count on this node as a founder.
    if (hasCluster) this.#seeOnlySelf();
    const callerCount = this.#callers.size;
    const mayFound = !hasCluster && this.#options.bootstrapExpect > 0 && promised.length === 0;
    const refusal = mayFound && this.#options.refusal ? await this.#options.refusal() : undefined;
    // A member may have contacted this node during that wait. The next round asks that member.
    if (this.#isStopped || this.#callers.size > callerCount) return false;
    if (refusal !== undefined) {
      this.#seeOnlySelf();
      this.#repeatedLines.log("warn", refusal, {});
    }
    let obstacle: string | undefined;
    if (isAddressTaken) obstacle = `a member has this node's address: ${ADVERTISE_HINT}`;
    else if (hasCluster) obstacle = this.#whyNotAdmitted();
    else obstacle = refusal ?? this.#wrongSetting(answers);
    if (obstacle !== undefined) {
      this.#obstacles.set(GENERAL_OBSTACLE, obstacle);
      return false;
    }
    this.#obstacles.delete(GENERAL_OBSTACLE);
    return this.#isByPact ? this.#foundByPact(locations, answers) : this.#foundTogether(answers);
  }

  #seeOnlySelf(): void {
    const { bootId } = this.#record;
    this.#seenNodes = new Map([[bootId, { bootId, address: this.#options.address }]]);
  }

  #whyNotAdmitted(): string {
    return this.#record.promised === undefined
      ? "a cluster exists, and admits this node when it has a majority"
      : "a cluster exists, but this node has promised to found another. If that stays so, empty " +
        "this node's data directory: it holds no data";
  }

  /** The setting that keeps the nodes which have answered from founding a cluster. */
  #wrongSetting(answers: readonly (Standing | undefined)[]): string | undefined {
    const { address, bootstrapExpect, replica } = this.#options;
    const bootIdByAddress = new Map([[address, this.#record.bootId]]);
    for (const answer of answers) {
      if (answer?.state !== "fresh") continue;
      if ((bootIdByAddress.get(answer.address) ?? answer.bootId) !== answer.bootId) {
        return `two nodes have the address ${answer.address}: ${ADVERTISE_HINT}`;
      }
      bootIdByAddress.set(answer.address, answer.bootId);
    }
    return bootstrapExpect === 0 && !replica && answers.some(Boolean) ? EXPECT_HINT : undefined;
  }

  /** Takes the next step of the pact with the nodes that DNS lists. Returns true once founded. */
  #foundByPact(locations: readonly string[], answers: readonly (Standing | undefined)[]): boolean {
    const { bootstrapExpect, address, targets, clock } = this.#options;
    if (bootstrapExpect === 0) return false;
    const { bootId, promised = [] } = this.#record;
    const others = new Map<string, Candidate>();
    const bootIdByAddress = new Map<string, string | undefined>();
    for (const [i, answer] of answers.entries()) {
      const fresh = answer?.state === "fresh" ? answer : undefined;
      bootIdByAddress.set(locations[i], fresh?.bootId);
      if (fresh === undefined || fresh.bootId === bootId || !this.#hasSamePlan(fresh)) continue;
      others.set(fresh.bootId, { ...fresh, promised: fresh.promised ?? [] });
    }
    const own = { bootId, address };
    this.#seenNodes = new Map([own, ...others.values()].map((each) => [each.bootId, each]));
    const step = this.#pact.next({
      own: { ...own, seen: [], promised },
      others: [...others.values()],
      nodeCount: Math.max(maxNodeCount(bootIdByAddress), this.#seenNodes.size),
      quietMs: targets.quietMs,
      nowMs: clock.monotonicMs(),
    });
    if (step.kind === "wait") this.#obstacles.set(GENERAL_OBSTACLE, step.why);
    if (step.kind === "promise") {
      this.#record = { ...this.#record, promised: [...step.founders] };
      this.#writeRecord();
    }
    if (step.kind === "found") this.#found(step.founders);
    return step.kind === "found";
  }

  #hasSamePlan({ plan, address: node }: Extract<Standing, { state: "fresh" }>): boolean {
    if (plan === this.#plan()) return true;
    this.#repeatedLines.log(
      "warn",
      "nodes disagree on how to bootstrap: give each the same --join and --bootstrap-expect",
      { node },
    );
    return false;
  }

  async #askStanding(target: string): Promise<Standing | undefined> {
    const answer = await this.#options.requests.ask(target, { kind: "standing" }, {
      onFailure: (reason) => this.#obstacles.set(target, withHint(reason)),
    });
    const parsed = v.safeParse(StandingSchema, answer);
    if (!parsed.success) return undefined;
    this.#obstacles.set(target, obstacleOf(parsed.output, this.#record.bootId));
    return parsed.output;
  }

  async #join(target: string): Promise<boolean> {
    const { requests, address, entropy, logger, replica } = this.#options;
    const nonce = this.#nonce ??= randomHex(entropy, 16);
    const request = { kind: "join", address, nonce, replica };
    const answer = await requests.ask(target, request);
    const parsed = v.safeParse(AdmissionSchema, answer);
    if (!parsed.success || !parsed.output.ok) {
      const error = parsed.success && !parsed.output.ok ? parsed.output.error : "no answer";
      this.#repeatedLines.log("warn", "not admitted yet", { target, error });
      return false;
    }
    const { id, clusterId, configuration } = parsed.output;
    const { learners, replicas = [], addresses } = configuration;
    const withSelf = (ids: readonly number[]) => [...ids.filter((each) => each !== id), id];
    this.#storeIdentity(clusterId, id, {
      ...configuration,
      learners: withSelf(learners),
      ...(replica ? { replicas: withSelf(replicas) } : {}),
      addresses: { ...addresses, [id]: address },
    });
    const how = replica ? "joined as a replica" : "joined as a learner";
    logger.info(how, { cluster: clusterId, node: id });
    return true;
  }

  /**
   * Founds a cluster if all expected nodes have seen the same set of nodes without a cluster. Each
   * of them then founds the same cluster independently. Two different lists of founders cannot both
   * have a majority, because a node is in only one list.
   */
  #foundTogether(answers: readonly (Standing | undefined)[]): boolean {
    const { bootstrapExpect: expected, address } = this.#options;
    if (expected === 0) return false;
    const seen = new Map([[this.#record.bootId, { bootId: this.#record.bootId, address }]]);
    const reportedSets: string[] = [];
    for (const answer of answers) {
      if (answer?.state !== "fresh" || !this.#hasSamePlan(answer)) continue;
      seen.set(answer.bootId, { bootId: answer.bootId, address: answer.address });
      reportedSets.push(answer.seen.join());
    }
    this.#seenNodes = seen;
    if (seen.size !== expected) {
      const obstacle = `--bootstrap-expect is ${expected}, nodes found: ${seen.size}`;
      this.#obstacles.set(GENERAL_OBSTACLE, obstacle);
      return false;
    }
    // Each other founder must have reported what it has seen. One report fewer than `expected` is
    // enough, because this node answers itself only if it is in its own --join list.
    if (reportedSets.length < expected - 1) return false;
    const ownSet = [...seen.keys()].sort().join();
    if (reportedSets.some((reportedSet) => reportedSet !== ownSet)) return false;
    this.#found([...seen.values()]);
    return true;
  }

  /**
   * Founds the cluster. Its id is a hash of the sorted boot ids, and the node ids are their ranks.
   */
  #found(founders: readonly Founder[]): void {
    const roster = [...founders].sort((a, b) => a.bootId < b.bootId ? -1 : 1);
    const bootIds = roster.map(({ bootId }) => bootId).join();
    const clusterId = createHash("sha256").update(bootIds).digest("hex").slice(0, 32);
    this.#record = { bootId: this.#record.bootId, roster };
    this.#writeRecord();
    const nodeId = roster.findIndex(({ bootId }) => bootId === this.#record.bootId) + 1;
    this.#storeIdentity(clusterId, nodeId, {
      ...EMPTY_CONFIGURATION,
      voters: roster.map((_, i) => i + 1),
      addresses: Object.fromEntries(roster.map((founder, i) => [i + 1, founder.address])),
    });
    this.#options.logger.info("cluster founded", {
      cluster: clusterId,
      node: nodeId,
      nodes: roster.length,
    });
  }

  /** Stores the first configuration and this node's identity in the log. */
  #storeIdentity(clusterId: string, nodeId: number, configuration: Configuration): void {
    const { log } = this.#options.storage;
    log.reset({ index: 0, term: 0, configuration });
    const runs = [randomRunId(this.#options.entropy)];
    log.setIdentity({ clusterId, nodeId, incarnation: 1, runs });
  }

  /** The settings that must be equal on all nodes that found a cluster together. */
  #plan(): string {
    return `${this.#options.bootstrapExpect}:${[...this.#options.join].sort().join()}`;
  }

  #readRecord(): FoundingRecord {
    const { storage, entropy } = this.#options;
    const path = join(storage.directory.path, RECORD_FILE);
    const text = storage.disk.readText(path);
    if (text !== undefined) {
      try {
        return v.parse(RecordSchema, JSON.parse(text));
      } catch (error) {
        // A member needs the file only to help founders that start late.
        if (storage.log.identity === undefined) {
          throw new Error(`Cannot read ${path}: it is damaged`, { cause: error });
        }
        this.#options.logger.warn("replacing a damaged file", { path });
      }
    }
    this.#record = { bootId: randomHex(entropy, 16), roster: null };
    this.#writeRecord();
    return this.#record;
  }

  #writeRecord(): void {
    writeRecord(this.#options.storage, this.#record);
  }
}

/** Records that a node's cluster comes from a recovery, and so has no founders. */
export function recordRecovery(storage: NodeStorage, entropy: Entropy): void {
  writeRecord(storage, { bootId: randomHex(entropy, 16), roster: [] });
}

function writeRecord({ directory, disk }: NodeStorage, record: FoundingRecord): void {
  const text = JSON.stringify(record) + "\n";
  writeFileDurably(disk, join(directory.path, RECORD_FILE), Buffer.from(text));
}

function withHint(reason: string): string {
  if (NOT_A_PEER.test(reason)) return `${reason} (${PEER_PORT_HINT})`;
  return /ECONNREFUSED|connection refused/i.test(reason) ? `${reason} (${HOST_HINT})` : reason;
}

function obstacleOf(answer: Standing, ownBootId: string): string {
  if (answer.state === "member") return "it has not admitted this node yet";
  return answer.bootId === ownBootId ? "this node" : "it has no cluster either";
}
