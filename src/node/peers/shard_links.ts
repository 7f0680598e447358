import { type Bytes, toBuffer } from "../../base/bytes.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { DETECTOR_SCALE } from "../../base/test_switch.ts";
import { REQUEST_TIMEOUT_MS } from "../../constants.ts";
import { err, unknownOutcome } from "../../resp/reply.ts";
import { packReply } from "../../resp/reply_pack.ts";
import {
  argumentsBytes,
  BatchFormatError,
  decodeArguments,
  encodeArguments,
} from "../../server/entries/batch.ts";
import { OVERLOADED } from "../../server/errors.ts";
import { ANY_SHARD, LinkError, type ShardLinks } from "../../server/features/shards/calls.ts";
import { FRAME, type Frame } from "../../transport/frame.ts";
import type { PeerConnection } from "../../transport/peer_connection.ts";
import type { FrameHandler, Peers } from "../../transport/peers.ts";

/** How long a request waits for a new connection to open. */
const CONNECT_MS = 1000 * DETECTOR_SCALE;
/** The limit on the total size of the unanswered requests to one node. */
const WAITING_BYTES_MAX = 16 * 1024 * 1024;
/** The overhead that is added to the size of each request's arguments. */
const REQUEST_OVERHEAD_BYTES = 512;

/** A connection that this node has dialed. */
interface Link {
  opened: Promise<PeerConnection>;
  /** The cluster id in its handshake; undefined until it is open. */
  clusterId?: string;
  /** The callbacks of the unanswered requests, by request id. */
  readonly waiting: Map<string, (answer: Bytes | LinkError) => void>;
  waitingBytes: number;
  /** The number of responses so far. It shows whether the node was silent during a timeout. */
  answers: number;
}

export interface PeerShardLinksOptions {
  readonly peers: () => Peers;
  readonly clock: Clock;
  readonly payloadBytesMax: number;
  /** Announces a request or response of this size, before it is encoded or decoded. */
  readonly onPayload: (bytes: number) => void;
  readonly fatal: (error: unknown) => void;
}

/**
 * Requests between the nodes of different shards, on one connection for each address. A request is
 * `id, argument …`, and its response `id, reply`.
 */
export class PeerShardLinks implements ShardLinks {
  readonly #options: PeerShardLinksOptions;
  readonly #links = new Map<string, Link>();
  #handleRequest: ((args: readonly Bytes[]) => Promise<Bytes>) | undefined;
  #lastId = 0;
  #isStopped = false;

  constructor(options: PeerShardLinksOptions) {
    this.#options = options;
  }

  get isServing(): boolean {
    return this.#handleRequest !== undefined;
  }

  serve(answer: (args: readonly Bytes[]) => Promise<Bytes>): void {
    this.#handleRequest = answer;
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Answers the requests of a connection that another node has dialed. */
  accept(connection: PeerConnection): FrameHandler {
    const { payloadBytesMax, fatal } = this.#options;
    const frame = ({ type, payload }: Frame): void => {
      if (type !== FRAME.request) return;
      this.#options.onPayload(payload.length);
      const [id, ...args] = argumentsOf(payload);
      if (args.length === 0) return connection.close("it sent an invalid request");
      this.#handleRequest!(args).then((reply) => {
        const fits = reply.length + REQUEST_OVERHEAD_BYTES <= payloadBytesMax;
        const response = fits
          ? reply
          : packReply(unknownOutcome("The reply is too long for another shard"));
        connection.send(FRAME.response, toBuffer(encodeArguments([id, response])));
      }).catch((error) => this.#isStopped || fatal(error));
    };
    return { frame, closed: () => {} };
  }

  clusterAt(address: string): string | undefined {
    return this.#links.get(address)?.clusterId;
  }

  isConnecting(address: string): boolean {
    return this.#links.has(address) && this.clusterAt(address) === undefined;
  }

  async request(
    { shard, address }: Parameters<ShardLinks["request"]>[0],
    args: readonly Bytes[],
    timeoutMs: number,
  ): Promise<Bytes> {
    const bytes = REQUEST_OVERHEAD_BYTES + argumentsBytes(args);
    if (bytes > this.#options.payloadBytesMax) {
      return packReply(err("a request or a single element is too large for another shard"));
    }
    if (this.#isStopped) throw new LinkError("this node is stopping", /* isSent */ false);
    const link = this.#links.get(address) ?? this.#open(address);
    if (link.waitingBytes > WAITING_BYTES_MAX) return packReply(OVERLOADED);
    link.waitingBytes += bytes;
    try {
      const connection = await link.opened;
      if (shard !== ANY_SHARD && connection.remote.clusterId !== shard) {
        throw new LinkError("it belongs to another shard", /* isSent */ false);
      }
      this.#options.onPayload(bytes);
      return await this.#exchange(link, connection, args, timeoutMs);
    } finally {
      link.waitingBytes -= bytes;
    }
  }

  #exchange(
    link: Link,
    connection: PeerConnection,
    args: readonly Bytes[],
    timeoutMs: number,
  ): Promise<Bytes> {
    const id = String(++this.#lastId);
    if (!connection.send(FRAME.request, toBuffer(encodeArguments([id].concat(args))))) {
      throw new LinkError("the connection was closed", /* isSent */ false);
    }
    const answersBefore = link.answers;
    return new Promise((resolve, reject) => {
      const timer = this.#options.clock.after(timeoutMs, () => {
        link.waiting.get(id)?.(new LinkError("no answer in time", /* isSent */ true));
        if (link.answers !== answersBefore) return;
        // The node has sent no response at all. Use a new connection from now on, because TCP may
        // need minutes to recover. The other pending requests keep their timeout.
        this.#removeLink(link);
        const close = () => connection.close("it does not respond");
        this.#options.clock.after(REQUEST_TIMEOUT_MS, close);
      });
      link.waiting.set(id, (answer) => {
        timer.cancel();
        link.waiting.delete(id);
        if (answer instanceof LinkError) reject(answer);
        else resolve(answer);
      });
    });
  }

  #open(address: string): Link {
    const { peers, clock } = this.#options;
    const handler: FrameHandler = {
      frame: ({ payload }) => {
        this.#options.onPayload(payload.length);
        const [id, reply] = argumentsOf(payload);
        link.answers++;
        link.waiting.get(id)?.(reply);
      },
      closed: (reason) => {
        this.#removeLink(link);
        const error = new LinkError(reason || "the connection was closed", /* isSent */ true);
        for (const settle of link.waiting.values()) settle(error);
      },
    };
    const opened = new Promise<PeerConnection>((resolve, reject) => {
      // After this timeout, requests try other nodes until this connection attempt has a result.
      const timer: Timer = clock.after(
        CONNECT_MS,
        () => reject(new LinkError("no connection in time", /* isSent */ false)),
      );
      peers().open(address, { nodeId: 0, purpose: "shard" }, handler).then((connection) => {
        // Send a ping, because the accepting node waits for a first frame.
        connection.send(FRAME.ping, new Uint8Array(0));
        link.clusterId = connection.remote.clusterId;
        resolve(connection);
        link.opened = Promise.resolve(connection);
      }, (error: Error) => {
        this.#removeLink(link);
        reject(new LinkError(error.message, /* isSent */ false));
      }).finally(() => timer.cancel());
    });
    const link: Link = { opened, waiting: new Map(), waitingBytes: 0, answers: 0 };
    this.#links.set(address, link);
    return link;
  }

  #removeLink(link: Link): void {
    for (const [address, each] of this.#links) if (each === link) this.#links.delete(address);
  }
}

/** Decodes the arguments of a payload; an empty list if it is malformed. */
function argumentsOf(payload: Uint8Array): readonly Bytes[] {
  try {
    return decodeArguments(payload);
  } catch (error) {
    if (error instanceof BatchFormatError) return [];
    throw error;
  }
}
