import { type Bytes, utf8Encode } from "../../../base/bytes.ts";
import { DETECTOR_SCALE } from "../../../base/test_switch.ts";
import { oneLine } from "../../../commands/help.ts";
import { err, ErrorReply, OK, type Reply, unknownOutcome } from "../../../resp/reply.ts";
import { packReply, unpackReply } from "../../../resp/reply_pack.ts";
import type { ShardId, ShardNodes } from "../../../storage/metadata/shard_state.ts";
import type { ShardTable } from "../../../storage/metadata/shards.ts";
import { STOPPING } from "../../errors.ts";

/** Answers a request. `args[0]` is its name. */
export type CallHandler = (args: readonly Bytes[]) => Reply | Promise<Reply>;

export interface CallOptions {
  readonly timeoutMs?: number;
  /** Peer addresses, instead of the known ones. */
  readonly addresses?: readonly string[];
}

const CALL_TIMEOUT_MS = 3000 * DETECTOR_SCALE;
const CONNECT_TIMEOUT_MS = 1000 * DETECTOR_SCALE;

/** Whether the same request may succeed later. */
export function isTransient(reply: Reply): boolean {
  return reply instanceof ErrorReply &&
    /^(BUSY|CLUSTERDOWN|LOADING|SHUTDOWN|TRYAGAIN|UNKNOWN) /.test(reply.text);
}

/**
 * Sends requests to other shards, and answers their requests. Any node of a shard can answer, so
 * `call` tries the shard's addresses in order. After a failure, later calls begin at the next
 * address.
 */
export class ShardCalls {
  readonly #links: ShardLinks;
  readonly #table: ShardTable;
  /** Also the id of this shard, unless it `isDetached`. */
  readonly #clusterId: ShardId;
  readonly #handlers = new Map<string, CallHandler>();
  /** The node to ask first, for as long as the shard reports this Raft term. */
  readonly #firstNodes = new Map<ShardId, { readonly address: string; readonly term?: number }>();

  constructor(links: ShardLinks, table: ShardTable, clusterId: ShardId) {
    this.#links = links;
    this.#table = table;
    this.#clusterId = clusterId;
    this.on("ping", () => OK);
    links.serve(async (args) => packReply(await this.#answer(args)));
  }

  /** Whether the data is a copy of another cluster's shard. A copy must not act as that shard. */
  get isDetached(): boolean {
    return this.#table.isSharded && this.#table.state.self !== this.#clusterId;
  }

  /** Sets the handler for requests with this name. */
  on(name: string, handler: CallHandler): void {
    this.#handlers.set(name, handler);
  }

  /** Later calls try this address first. */
  prefer(shard: ShardId, address: string): void {
    this.#firstNodes.set(shard, { address, term: this.#table.state.nodes[shard]?.term });
  }

  /**
   * Prefers the leader that a report names. A sender that knows no leader may be partitioned, so
   * the next address is preferred instead.
   */
  preferLeader(shard: ShardId, { members }: ShardNodes): void {
    const next = members.find(({ isLeader }) => isLeader)?.address ?? this.addressesOf(shard)[1];
    if (next !== undefined) this.prefer(shard, next);
  }

  /** Whether this node is connected to a node of the shard at that address. */
  reaches(shard: ShardId, address: string): boolean {
    return this.#links.clusterAt(address) === shard;
  }

  /** Whether it is connected to a node of another cluster there. */
  isForeign(shard: ShardId, address: string): boolean {
    const cluster = this.#links.clusterAt(address);
    return cluster !== undefined && cluster !== shard;
  }

  /** Whether a node of the shard has neither accepted nor refused a connection yet. */
  isConnecting(shard: ShardId): boolean {
    return this.addressesOf(shard).some((address) => this.#links.isConnecting(address));
  }

  /** Resolves when `reaches` is true, or the attempt has failed. */
  connect(shard: ShardId, address: string): Promise<void> {
    return this.notify(shard, address, ["ping"], CONNECT_TIMEOUT_MS);
  }

  /** Sends a request to one node. Resolves when it is answered, or has failed. */
  async notify(
    shard: ShardId,
    address: string,
    args: readonly Bytes[],
    timeoutMs: number = CALL_TIMEOUT_MS,
  ): Promise<void> {
    await this.#links.request({ shard, address }, args, timeoutMs).catch((error) => {
      if (!(error instanceof LinkError)) throw error;
    });
  }

  /** The peer addresses of a shard, beginning at the preferred one, or else at its leader. */
  addressesOf(shard: ShardId): readonly string[] {
    const { nodes, roster } = this.#table.state;
    const members = nodes[shard]?.members ?? [];
    const leaderFirst = [...members.filter(({ isLeader }) => isLeader), ...members];
    const rosterAddresses = roster.shards.find(({ id }) => id === shard)?.addresses ?? [];
    const all = [...new Set([...leaderFirst.map(({ address }) => address), ...rosterAddresses])];
    const preferred = this.#firstNodes.get(shard);
    if (preferred === undefined || preferred.term !== nodes[shard]?.term) return all;
    const at = all.indexOf(preferred.address);
    return at < 0 ? [preferred.address, ...all] : [...all.slice(at), ...all.slice(0, at)];
  }

  /** Sends a request at most once. Without an answer, the reply is CLUSTERDOWN or UNKNOWN. */
  async call(shard: ShardId, args: readonly Bytes[], options: CallOptions = {}): Promise<Reply> {
    if (this.#isOwn(shard)) return this.#answer(args);
    const {
      timeoutMs = CALL_TIMEOUT_MS,
      addresses = this.isDetached ? [] : this.addressesOf(shard),
    } = options;
    let reason = "no address is known";
    for (const [at, address] of addresses.entries()) {
      try {
        const reply = unpackReply(await this.#links.request({ shard, address }, args, timeoutMs));
        // A node that is stopping has not run the request, so the next one may.
        const isStopping = reply instanceof ErrorReply && reply.text === STOPPING.text;
        if (!isStopping || at === addresses.length - 1) return reply;
        this.prefer(shard, addresses[at + 1]);
      } catch (error) {
        if (!(error instanceof LinkError)) throw error;
        this.prefer(shard, addresses[(at + 1) % addresses.length]);
        reason = oneLine(utf8Encode(`${address}: ${error.message}`));
        if (error.isSent) return unknownOutcome(`A shard has not answered (${reason})`);
      }
    }
    return new ErrorReply(`CLUSTERDOWN A shard cannot be reached (${reason})`);
  }

  /** A detached copy has two ids: its own, and that of its original. */
  #isOwn(shard: ShardId): boolean {
    return shard === this.#clusterId || (shard !== ANY_SHARD && shard === this.#table.state.self);
  }

  #answer(args: readonly Bytes[]): Reply | Promise<Reply> {
    const handler = this.#handlers.get(args[0]);
    return handler ? handler(args) : err("the shard runs an earlier release: upgrade it first");
  }
}

// What requests between shards need from the network.

/** Stands for the id of a cluster that is known only by an address. */
export const ANY_SHARD: ShardId = "";

/** A request between shards has no answer. */
export class LinkError extends Error {
  /** Whether the other node may have received it. */
  readonly isSent: boolean;

  constructor(message: string, isSent: boolean) {
    super(message);
    this.isSent = isSent;
  }
}

/** Connections to the nodes of other shards, authenticated with the cluster secret. */
export interface ShardLinks {
  /** Sends a request to a node of `shard` (or ANY_SHARD). Rejects with LinkError. */
  request(
    to: { readonly shard: ShardId; readonly address: string },
    args: readonly Bytes[],
    timeoutMs: number,
  ): Promise<Bytes>;
  /** The cluster id of the node at an address; undefined without a connection to it. */
  clusterAt(address: string): string | undefined;
  /** Whether an attempt to connect to an address has no result yet. */
  isConnecting(address: string): boolean;
  /** Sets the receiver of requests. */
  serve(answer: (args: readonly Bytes[]) => Promise<Bytes>): void;
}
