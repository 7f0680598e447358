// Relays one client's bytes to a node, and moves the client to another node when needed.
//
// Requests are identified by their offset in the client's input (protocol.md, S1). A node reports
// marks, which say up to which offset its output answers the input. Each stream to a node is an
// attempt (link.ts). A new attempt restores the connection's state and resends the input from the
// last mark. The nodes ensure that no write runs twice (S2 to S5).
//
// In the other direction, the relay confirms an input offset: it tells the node that the replies up
// to that offset were passed to the client. "Log time" is the clock carried by Raft log entries.
//
// Invariants:
// - Unanswered input is kept, and so is the input of an open transaction.
// - `#confirmed <= #answered`: only replies that were passed to the client are confirmed.
// - A client that has received part of a reply is closed instead of moved.

import type { Buffer } from "node:buffer";
import { assert } from "../base/assert.ts";
import { type Bytes, toBuffer } from "../base/bytes.ts";
import { HTTP_IDLE_TIMEOUT_MS, PROXY_SESSION_CERTAIN_MS } from "../constants.ts";
import {
  beginsWith,
  FLAG,
  type Hello,
  jsonPayload,
  MAGIC,
  type Mark,
  type StateChange,
  TO_NODE,
  WINDOW_BYTES,
} from "../listeners/proxied/wire.ts";
import { MAXCLIENTS_REACHED } from "../resp/errors.ts";
import { LOG_START, type MessageCursor } from "../base/log_place.ts";
import type { StreamSocket } from "../sockets/types.ts";
import type { Buffers, MemoryHolder } from "./buffers.ts";
import { StreamBuffer } from "./stream_buffer.ts";
import { Client } from "./client.ts";
import { Handover, type Handovers } from "./handover.ts";
import { ConnectionState } from "./kept_state.ts";
import { type Ending, Link, type LinkEvents } from "./link.ts";
import { type Node, PATIENCE_MS_MAX, RANK } from "./node.ts";
import type { Nodes } from "./nodes.ts";
import type { ShardNodes } from "./shard_nodes.ts";
import type { ProxyOutside } from "./outside.ts";
import type { ProxyCounts } from "./pages.ts";
import { asksForEvents, SEARCHED_BYTES_MAX } from "../listeners/http/protocol/event_request.ts";
import { errorResponse, refuseHttp, refuseResp, timeoutMsOf } from "./refusals.ts";

/** Reading from a client pauses while this much of its input waits to be sent. */
const UNSENT_BYTES_MAX = 256 * 1024;
/**
 * While a request waits, the relay pings its node with the current log time at this interval.
 * Otherwise the proxy session could expire, and the request's outcome would become unknown
 * (protocol.md, S5).
 */
const PING_MS = PROXY_SESSION_CERTAIN_MS / 6;
/**
 * Each forced move triples `#patienceMs`, and adds this step. A request that has waited this long
 * counts as stuck.
 */
const PATIENCE_MS = 500;
/**
 * At this interval during an outage, the relay closes a client whose blocking command is past its
 * timeout, because a client library gives up soon after that timeout.
 */
const OUTAGE_MS = 5000;
/**
 * Blocking commands with a timeout up to this are exempt from the check at `OUTAGE_MS`, because
 * their client has either disconnected by then, or has no timeout of its own.
 */
const SHORT_WAIT_MS = 10_000;
/** A client that closes its side this long after its last request is assumed to have timed out. */
const GIVEN_UP_MS = 200;
/**
 * A paused client that reads nothing for this long is assumed to read only after it has written its
 * whole pipeline.
 */
const WRITES_FIRST_MS = 1000;
/** A client that was idle for this fraction of its idle timeout is closed without lingering. */
const LEAKED_SHARE = 0.5;
/** The input that is read and discarded from a closed client, before its socket is destroyed. */
const DISCARDED_BYTES_MAX = 1024 * 1024;
/** The requests of a disconnected client still run, until their replies reach this size. */
const LOST_BYTES_MAX = 256 * 1024;
/**
 * After a request has timed out, the stale reads that are pipelined behind it get this much more
 * time, because a node without a majority can still serve them.
 */
const STALE_READS_MS = 2000;
/**
 * A client-side cache is invalidated after this long without a node. Detecting a silent node takes
 * about as long.
 */
const UNTRACKED_MS = 2000;
/** A client with a fixed timeout gets its error this much earlier, to allow for the network. */
const BEFORE_TIMEOUT_MS = 500;
/** A request that has waited this long for a shard without a leader is offered to another shard. */
const OTHER_SHARD_MS = 1000;
const INVALIDATE_ALL = ">2\r\n$10\r\ninvalidate\r\n_\r\n";

export type ClientInfo = Pick<Hello, "protocol" | "client" | "port" | "front">;

/** What all relays of a proxy share. */
export interface RelayOptions {
  readonly outside: ProxyOutside;
  readonly shards: ShardNodes;
  readonly buffers: Buffers<Relay>;
  readonly counts: ProxyCounts;
  readonly handovers: Handovers;
  /** How long requests wait while no node serves them. */
  readonly requestTimeoutMs: number;
  /** The consistency level for clients that choose none. Default: the tenant's or the cluster's. */
  readonly consistency?: Hello["consistency"];
  /** The response if the start of an HTTP request is for the proxy itself. */
  ownResponse(request: Buffer): Bytes | undefined;
  /** The client's input alone exceeds the proxy's memory. */
  onTooLarge(relay: Relay): void;
  /** A node has blocked a new command of the client. */
  onBlocked(relay: Relay): void;
  /** Calls `review` of all relays after this iteration of the event loop. */
  reviewSoon(): void;
  onEnded(relay: Relay): void;
}

/**
 * One client of the proxy. The relay keeps the client's bytes until a node has marked them as
 * answered, and resends them to another node after a failure. It parses requests only to refuse
 * them.
 */
export class Relay implements LinkEvents, MemoryHolder {
  /** The memory of this client's buffers. */
  heldBytes = 0;
  readonly #options: RelayOptions;
  readonly #client: Client;
  readonly #clientInfo: ClientInfo;
  readonly #name: string;
  readonly #input = new StreamBuffer();
  readonly #state = new ConnectionState();
  /** The nodes of the client's shard. */
  #nodes: Nodes;
  /** Whether another shard has named this one, and this one has not answered a request since. */
  #isRedirected = false;
  /** The shard that a node has named, while the proxy does not know that shard yet. */
  #awaitedShard: string | undefined;
  #link: Link | undefined;
  #handover: Handover | undefined;
  #attempts = 0;
  #clusterId = "";
  /**
   * - `ended`: the client sends no more input.
   * - `leaving`: the client is closed, and the relay waits until the log has recorded that.
   * - `over`: the relay has no more work.
   */
  #phase: "open" | "ended" | "leaving" | "over" = "open";
  /**
   * Whether the client closed its side so late that it has probably timed out: see `GIVEN_UP_MS`.
   */
  #hasGivenUp = false;
  /** The frame type to send after the last input. `finish` also cancels a blocked command. */
  #endType: number = TO_NODE.end;
  #discardedBytes = 0;
  /** The input offset up to which the client has replies, including the proxy's own errors. */
  #answered = 0;
  /** The input offset up to which the relay tells nodes that their replies were passed on. */
  #confirmed = 0;
  /** The input offset up to which any node may have received data. */
  #sent = 0;
  /** No unanswered request can have run before this log time. */
  #earliestRunMs = 0;
  /**
   * The cluster's timeline when the unanswered input was first sent. It changes if writes are lost.
   */
  #timeline = 0;
  /** The flags of the last mark: see `FLAG`. */
  #flags = 0;
  /** The latest log position that the client's replies may reflect. */
  #position = 0;
  /** The cluster whose log that position is in. */
  #positionCluster = "";
  /** Up to where a subscriber has received messages. */
  #delivered: MessageCursor = LOG_START;
  /** When the oldest unanswered request began to wait, on the monotonic clock. */
  #waitingSinceMs = 0;
  /**
   * For how long the client has sent nothing. Like the next durations, it sums tick intervals, so
   * that a pause of the proxy does not count as a failure.
   */
  #quietMs = 0;
  /** For how long the client's requests have waited without a working node. */
  #stalledMs = 0;
  /** For how long no tick has found an unanswered request. */
  #allAnsweredMs = 0;
  /** For how long no node could have invalidated the client's cache. */
  #untrackedMs = 0;
  /** Whether an attempt has failed, and no later attempt has made progress. */
  #hasFailed = false;
  /**
   * How long to wait before leaving a node. Grows with each move, because the client's own request
   * may stall every node.
   */
  #patienceMs = 0;
  /** Whether another attempt may begin before the next tick. Limits the rate of retries. */
  #mayReconnect = true;
  /** The input up to `end` has timed out, and only its stale reads may still be served. */
  #timedOutInput: { readonly end: number; leftMs: number } | undefined;

  constructor(socket: StreamSocket, clientInfo: ClientInfo, options: RelayOptions) {
    this.#options = options;
    this.#nodes = options.shards.entry;
    this.#client = new Client(socket);
    this.#clientInfo = clientInfo;
    this.#name = options.outside.randomName();
    socket.on("data", (chunk: Buffer) => this.#receive(chunk));
    socket.on("drain", () => {
      this.#client.writeQueued();
      this.throttle();
    });
    socket.on("end", () => this.#clientEnded());
    socket.on("error", () => socket.destroy());
    socket.on("close", () => {
      this.#client.isClosed = true;
      this.#clientEnded();
      this.throttle();
    });
  }

  /** Whether all input of the client is answered. */
  get isIdle(): boolean {
    return this.#answered === this.#input.end;
  }

  /** Whether the client's connection is closed. The relay may still have to inform the log. */
  get #isClosed(): boolean {
    return this.#phase === "leaving" || this.#phase === "over";
  }

  /** How far the client has seen the log of its present shard. */
  get #seenPosition(): number {
    return this.#positionCluster === this.#clusterId ? this.#position : 0;
  }

  get #isSubscribed(): boolean {
    return (this.#flags & FLAG.subscribed) !== 0;
  }

  /** Whether the client is in the middle of an HTTP response that is an event stream. */
  get #isInEventStream(): boolean {
    return this.#clientInfo.protocol === "http" && this.#isSubscribed;
  }

  /** Whether the client reads an event stream, or has asked for one. */
  get #wantsEvents(): boolean {
    if (this.#clientInfo.protocol !== "http") return false;
    if (this.#isSubscribed) return true;
    const headEnd = Math.min(this.#input.end, this.#answered + SEARCHED_BYTES_MAX);
    return asksForEvents(this.#input.slice(this.#answered, headEnd)) === true;
  }

  /**
   * Whether a node would either continue the subscriber without a gap, or close it. Nodes of 0.9.0
   * do not check that, and give no cursor for it.
   */
  #mayResumeAt({ report }: Node): boolean {
    return this.#delivered.published !== undefined && report?.takesCursors === true;
  }

  /**
   * Advances the timeouts: closes an idle client, refuses requests that have waited too long, and
   * leaves a failed node. Call it regularly.
   */
  tick(intervalMs: number, nowMs: number): void {
    const { requestTimeoutMs } = this.#options;
    const nodes = this.#nodes;
    const isServed = this.#link?.node.serves === true;
    const isWaiting = !this.isIdle || this.#phase === "leaving";
    this.#quietMs += intervalMs;
    this.#allAnsweredMs = isWaiting ? 0 : this.#allAnsweredMs + intervalMs;
    this.#mayReconnect = true;
    // A node closes the idle clients that have an attempt there. The proxy closes the others.
    if (this.#link === undefined && this.#idleShare > 1) return this.closeClient();
    // Most clients are idle and have no special state. Skip the rest for them.
    const isAtRest = !isWaiting && this.heldBytes === 0 &&
      (this.#flags & ~(FLAG.waits | FLAG.stale)) === 0;
    if (isAtRest && (this.#link === undefined || this.#link.node === nodes.best)) return;
    if (this.#flags & FLAG.caches) this.#reviewCache(intervalMs);
    if (this.#client.isBehind) this.#client.stalledMs += intervalMs;
    this.#stalledMs = isWaiting && (this.#hasFailed || !isServed)
      ? this.#stalledMs + intervalMs
      : 0;
    if (isServed) this.#timedOutInput = undefined;
    if (this.#state.notices !== undefined) this.#preventTimeout(nowMs);
    if (this.#stalledMs > 0 && !isServed) {
      nodes.isNeeded = true;
      let isDue = this.#stalledMs >= requestTimeoutMs || nodes.needsOperator;
      if (!isDue && this.#hasTimedOut) {
        this.#timedOutInput!.leftMs -= intervalMs;
        isDue = this.#timedOutInput!.leftMs <= 0;
      }
      if ((isDue || this.#stalledMs % OUTAGE_MS === 0) && this.#isOverdue(nowMs)) this.drop();
      else if (isDue) this.#refuse();
    }
    this.review();
    const link = this.#link;
    if (link === undefined) return;
    const mustLeave = this.#mustLeave(link, nowMs);
    link.failingMs = mustLeave ? link.failingMs + intervalMs : 0;
    if (link.failingMs > 0 && link.failingMs > this.#patienceWith(link, nowMs)) {
      this.#patienceMs = Math.min(3 * this.#patienceMs + PATIENCE_MS, PATIENCE_MS_MAX);
      return this.onAttemptEnded("failed");
    }
    if (!isWaiting) return;
    link.node.isAwaited ||= !(this.#flags & FLAG.blocked);
    if (link.connection.logTimeMs - link.logTimeMs >= PING_MS) {
      link.send(TO_NODE.ping, this.#confirmed);
    }
  }

  /**
   * Keeps a client that wants notices from timing out, because it would send its request again as a
   * new one (protocol.md, F1 to F3).
   */
  #preventTimeout(nowMs: number): void {
    const link = this.#link;
    if (this.#phase !== "open" || link?.hasPartialReply || this.#client.isBehind) return;
    const isIncomplete = (this.#flags & (FLAG.waits | FLAG.blocked)) === FLAG.waits &&
      link?.sent === this.#input.end && link.isMarkCurrent;
    if (this.isIdle || isIncomplete || this.#flags & (FLAG.silent | FLAG.subscribed)) {
      return this.#client.updateNotice(nowMs, /* waitedMs */ 0);
    }
    // A blocked command is overdue only while no node serves it.
    if (this.#flags & FLAG.blocked) return this.#client.updateNotice(nowMs, this.#stalledMs);
    const waitedMs = nowMs - this.#waitingSinceMs;
    const { fixedTimeoutMs = Infinity } = this.#state.notices!;
    const isFailing = this.#stalledMs > 0 || (link?.connection.silentMs ?? 0) >= PATIENCE_MS;
    if (isFailing && waitedMs >= fixedTimeoutMs - BEFORE_TIMEOUT_MS) this.#refuse();
    else this.#client.updateNotice(nowMs, waitedMs);
  }

  /** For how long the client has been idle, as a share of its timeout; 0 if it has no timeout. */
  get #idleShare(): number {
    const timeoutMs = this.#clientInfo.protocol === "http"
      ? HTTP_IDLE_TIMEOUT_MS
      : this.#nodes.idleTimeoutMs;
    if (timeoutMs === 0 || this.#isSubscribed) return 0;
    return Math.min(this.#quietMs, this.#allAnsweredMs) / timeoutMs;
  }

  /** Whether the client must leave its node now, without waiting for open requests to finish. */
  #mustLeave(link: Link, nowMs: number): boolean {
    const nodes = this.#nodes;
    // Stay if this client's read stalls the node, because it would stall the next node too.
    if (link.stallsNode && !link.node.isSilent) return false;
    if (nodes.mustLeave(link.node, nowMs)) return !this.#staysAtLaggingNode(link);
    // A slow node loses no message and no state, so only waiting requests gain from a move.
    return !this.isIdle && !(this.#flags & (FLAG.subscribed | FLAG.pinned)) &&
      nodes.isSlow(link.node);
  }

  /** Reacts to the current status of the nodes. */
  review(): void {
    const isForeign = this.#clusterId !== "" && this.#clusterId !== this.#nodes.clusterId;
    if (isForeign) this.#leaveCluster();
    else if (!this.#options.shards.has(this.#nodes)) this.#leaveRemovedShard();
    this.proceed();
  }

  /** Closes the client once its requests are answered. A blocked command is cancelled. */
  finish(): void {
    this.#endType = TO_NODE.finish;
    this.#clientEnded();
  }

  /** Closes the client and drops its buffers. A client that is still reading gets `error` first. */
  drop(error?: Bytes): void {
    const isReading = error !== undefined && !this.#client.isBehind && !this.#link?.hasPartialReply;
    if (isReading && !this.#isClosed && !this.#wantsEvents) {
      this.#client.write(toBuffer(errorResponse(this.#clientInfo.protocol, error)));
    }
    if (this.#link?.hasPartialReply) this.#state.streamEnd = "";
    this.#closeAttempts();
    this.closeClient();
    if (!isReading) this.#client.socket.destroy();
  }

  onMark(mark: Mark, output: readonly Buffer[], change: StateChange | undefined): void {
    if (this.#isClosed) return;
    assert(
      mark.answered <= Math.max(this.#sent, this.#answered),
      "a node answers what it was sent",
    );
    if (change !== undefined) this.#state.apply(change);
    if (mark.answered > this.#answered || mark.flags & (FLAG.waits | FLAG.blocked)) {
      this.#hasFailed = false;
      this.#patienceMs = 0;
    }
    const wasBlocked = (this.#flags & FLAG.blocked) !== 0 && mark.answered === this.#answered;
    if (mark.flags & FLAG.blocked && !wasBlocked) this.#options.onBlocked(this);
    if (mark.answered > this.#answered) {
      this.#handover?.next.close();
      this.#answered = mark.answered;
      this.#stalledMs = 0;
      this.#isRedirected = false;
      this.#input.take(mark.kept);
      if (!this.isIdle) this.#waitingSinceMs = this.#options.outside.clock.monotonicMs();
    }
    if (!(mark.flags & FLAG.unfenced)) this.#confirmed = this.#answered;
    this.#flags = mark.flags;
    if (output.length > 0) this.#untrackedMs = 0;
    this.#earliestRunMs = Math.max(this.#earliestRunMs, mark.sinceMs);
    if (output.length > 0) {
      this.#position = Math.max(this.#seenPosition, mark.position);
      this.#positionCluster = this.#clusterId;
    }
    this.#delivered = mark.delivered ?? this.#delivered;
    for (const bytes of output) this.#client.write(bytes);
  }

  proceed(): void {
    if (this.#flags & FLAG.needsMajority && this.#hasTimedOut) this.#refuse();
    if (this.#client.lostBytes > LOST_BYTES_MAX) this.closeClient();
    if (this.#link !== undefined) this.#followRoute(this.#link);
    this.#pump();
    const link = this.#link;
    if (this.#flags & FLAG.asks && link !== undefined && link.confirmed < this.#confirmed) {
      link.send(TO_NODE.data, this.#confirmed);
    }
    this.throttle();
  }

  closeClient(): void {
    if (this.#isClosed) return;
    this.#phase = "leaving";
    this.#stalledMs = 0;
    this.#handover?.next.close();
    this.#input.take(this.#input.end);
    // `@upstash/redis` would not notice a stream that is merely cut.
    if (this.#isInEventStream && !this.#link?.hasPartialReply) {
      this.#client.write(toBuffer(this.#state.streamEnd));
    }
    // A leaked connection never closes its own side, and would count against --maxclients while it
    // lingers.
    const isLeaked = this.#idleShare >= LEAKED_SHARE && this.#client.unreadBytes === 0;
    if (isLeaked) this.#client.socket.destroy();
    else this.#client.end(this.#options.outside.clock);
    this.throttle();
    if (this.#link !== undefined) this.#link.send(TO_NODE.leave, this.#confirmed);
    else if (this.#mustRecordLeave) this.#pump();
    else this.onLeaveRecorded();
  }

  onLeaveRecorded(): void {
    assert(this.#phase === "leaving", "only a closed client leaves");
    this.#phase = "over";
    this.#closeAttempts();
    this.#options.onEnded(this);
  }

  onAttemptEnded(ending: Ending): void {
    const { counts, requestTimeoutMs } = this.#options;
    const nodes = this.#nodes;
    const link = this.#link;
    assert(link !== undefined, "only the present attempt can be lost");
    if (this.#completeHandover(link, ending)) return;
    const hasGap = this.#isSubscribed && this.#delivered.published === undefined;
    if (link.hasPartialReply) this.#state.streamEnd = "";
    const isRefused = ending === "refused" || ending === "full";
    this.#closeAttempts();
    if (isRefused) this.#sent = link.sentBefore;
    else if (!this.#hasFailed) {
      counts.moves++;
      if (this.#isSubscribed) counts.movedSubscribers++;
    }
    this.#hasFailed = true;
    if (this.#phase === "leaving" && !this.#mustRecordLeave) return this.onLeaveRecorded();
    if (ending === "full" && !nodes.isReady && this.#sent === 0) {
      return this.drop(MAXCLIENTS_REACHED);
    }
    if (link.hasPartialReply) this.closeClient();
    else if (this.#stalledMs >= requestTimeoutMs) this.#refuse();
    const mustClose = this.#hasGivenUp || this.#endType === TO_NODE.finish;
    if (this.#flags & FLAG.pinned || hasGap || mustClose) this.closeClient();
    // Blocked clients that lose their node together keep their order.
    if (this.#flags & FLAG.blocked) this.#options.reviewSoon();
    else this.proceed();
  }

  onMoved(shard: string, cursor: MessageCursor | undefined): void {
    this.#closeAttempts();
    // The node has fenced all earlier attempts, and has run nothing after its last mark.
    this.#sent = this.#confirmed = this.#answered;
    this.#flags &= ~FLAG.unsettled;
    if (this.#phase === "leaving") return this.onLeaveRecorded();
    const cannotContinue = this.#flags & FLAG.pinned ||
      (this.#isSubscribed && cursor === undefined);
    if (cannotContinue || this.#hasGivenUp || this.#endType === TO_NODE.finish) {
      return this.closeClient();
    }
    this.#delivered = cursor ?? LOG_START;
    this.#awaitedShard = shard;
    // Two shards may name each other until both have applied a move.
    this.#hasFailed = this.#isRedirected;
    this.#mayReconnect = !this.#isRedirected;
    this.#isRedirected = true;
    if (this.#flags & FLAG.blocked) this.#options.reviewSoon();
    else this.proceed();
  }

  /** Whether no request, message or popped element ties the client to its shard. */
  get #mayChangeShard(): boolean {
    return this.#sent <= this.#confirmed &&
      !(this.#flags & (FLAG.subscribed | FLAG.pinned | FLAG.unsettled));
  }

  /**
   * Before an attempt: follows a redirection. A client whose shard is down tries another one,
   * because the client may not have logged in yet, or its tenant may have moved.
   */
  #chooseShard(): void {
    const { shards } = this.#options;
    if (shards.roster === undefined) return;
    if (this.#awaitedShard !== undefined) {
      if (shards.of(this.#awaitedShard) === undefined) shards.review();
      const nodes = shards.of(this.#awaitedShard);
      if (nodes !== undefined) this.#enterShard(nodes);
    } else if (!this.#nodes.isServing && !this.#isRedirected && this.#mayChangeShard) {
      const isDue = this.#attempts === 0 || this.#stalledMs >= OTHER_SHARD_MS;
      if (isDue && shards.entry.isServing) this.#enterShard(shards.entry);
    }
  }

  #enterShard(nodes: Nodes): void {
    this.#awaitedShard = undefined;
    if (nodes === this.#nodes) return;
    this.#nodes = nodes;
    this.#clusterId = "";
    this.#earliestRunMs = 0;
    this.#state.leaveShard();
  }

  /** The outcome of requests that a removed or replaced shard has not answered stays unknown. */
  #leaveRemovedShard(): void {
    if (this.#awaitedShard !== undefined || this.#link?.node.serves) return;
    const { entry } = this.#options.shards;
    if (entry === this.#nodes) return;
    const mayContinue = this.#sent <= this.#answered &&
      !(this.#flags & (FLAG.subscribed | FLAG.pinned));
    this.#closeAttempts();
    this.#confirmed = this.#sent = this.#answered;
    this.#flags &= ~FLAG.unsettled;
    this.#isRedirected = false;
    this.#enterShard(entry);
    if (this.#phase === "leaving") this.onLeaveRecorded();
    else if (!mayContinue) this.closeClient();
  }

  /** Applies backpressure in both directions, according to the receiver's speed and free memory. */
  throttle(): void {
    const { buffers, onTooLarge } = this.#options;
    const client = this.#client;
    const link = this.#link;
    const isOpen = !this.#isClosed;
    const inputBytes = this.#input.length;
    const hasTooMuchUnsent = this.#input.end - (link?.sent ?? this.#answered) > UNSENT_BYTES_MAX;
    // The turn is the right of one client at a time to exceed its share of memory (buffers.ts).
    // Give it up while the node pauses this client, because the node may first be waiting for
    // another client, which needs the turn.
    const awaitsNode = link?.isPaused && link.heldBytes === 0 && inputBytes >= buffers.windowBytes;
    if (awaitsNode) buffers.endTurn(this);
    const pauses = isOpen && (hasTooMuchUnsent || awaitsNode || !buffers.mayGrow(this, inputBytes));
    client.setPaused(pauses);
    if (isOpen && link !== undefined) this.#allowOutput(link);
    const oldBytes = this.heldBytes;
    this.heldBytes = isOpen && this.#link === link
      ? inputBytes + (link?.heldBytes ?? 0) + client.unreadBytes
      : 0;
    if (this.heldBytes !== oldBytes) buffers.recordChange(this, this.heldBytes - oldBytes);
    if (this.#input.length > buffers.limitBytes) onTooLarge(this);
  }

  /**
   * Invalidates a client-side cache when its node is gone or slow. The client reads its cache
   * without sending requests, so it would not notice the failure itself.
   */
  #reviewCache(intervalMs: number): void {
    const link = this.#link;
    const wasDue = this.#untrackedMs >= UNTRACKED_MS;
    const isTracked = link !== undefined && link.node.rank !== RANK.unused &&
      !this.#nodes.isSlow(link.node);
    this.#untrackedMs = isTracked ? 0 : this.#untrackedMs + intervalMs;
    if (wasDue || this.#untrackedMs < UNTRACKED_MS || this.#phase !== "open") return;
    if (this.#flags & FLAG.pinned || link?.hasPartialReply) this.closeClient();
    else this.#client.write(toBuffer(INVALIDATE_ALL));
  }

  /** Lets the node send more output, if the client keeps reading and memory allows. */
  #allowOutput(link: Link): void {
    const { buffers } = this.#options;
    const client = this.#client;
    if (client.isBehind) {
      // Some clients read only after they have written their whole pipeline. Allow such a client
      // more output after a wait, or immediately while the buffers are nearly empty.
      const mayBeStuck = client.isPaused && (client.stalledMs >= WRITES_FIRST_MS ||
        buffers.heldBytes < buffers.limitBytes / 8);
      if (!mayBeStuck) return;
    }
    if (!link.hasPartialReply && !buffers.mayGrow(this, link.heldBytes)) return;
    const { windowBytes, fullWindowBytes, isFull } = buffers;
    const hasTurn = buffers.hasTurn(this);
    link.grantCredit(windowBytes, hasTurn && !isFull ? fullWindowBytes - windowBytes : 0);
    // Only a write reveals whether a client that has closed its side is still reading.
    const mayBeGone = (client.isClosed || this.#hasGivenUp) && link.heldBytes > LOST_BYTES_MAX;
    // Pass the reply on before its mark. With full buffers, it could never be buffered whole.
    if (link.hasPartialReply || mayBeGone || (hasTurn && isFull)) {
      for (const bytes of link.takeUnmarked()) client.write(bytes);
    }
  }

  /**
   * Whether the end of this proxy session must be recorded in the log, because the log may hold
   * unconfirmed commands or popped elements of the session.
   */
  get #mustRecordLeave(): boolean {
    return this.#state.id !== "" &&
      (this.#sent > this.#confirmed || (this.#flags & FLAG.unsettled) !== 0);
  }

  /** Whether the oldest unanswered request belongs to input that has already timed out. */
  get #hasTimedOut(): boolean {
    return !this.#isClosed && this.#answered < (this.#timedOutInput?.end ?? 0);
  }

  #receive(chunk: Buffer): void {
    if (this.#isClosed) {
      this.#discardedBytes += chunk.length;
      if (this.#discardedBytes > DISCARDED_BYTES_MAX) this.#client.socket.destroy();
    }
    if (this.#phase !== "open") return;
    const response = this.#localResponse(chunk);
    if (response !== undefined) {
      this.#client.write(toBuffer(response));
      return this.closeClient();
    }
    const nowMs = this.#options.outside.clock.monotonicMs();
    if (this.isIdle) this.#waitingSinceMs = nowMs;
    this.#quietMs = 0;
    this.#input.push(chunk);
    this.#pump(nowMs);
    this.throttle();
  }

  /** The answer to a chunk that is not relayed, after which the connection closes. */
  #localResponse(chunk: Buffer): Bytes | undefined {
    // Refuse connections from proxies: --nodes may point at a proxy, even at this one.
    if (this.#input.end === 0 && beginsWith(chunk, MAGIC)) {
      return "-it is a proxy, and not a node\r\n";
    }
    const beginsRequest = this.#clientInfo.protocol === "http" && this.isIdle;
    return beginsRequest ? this.#options.ownResponse(chunk) : undefined;
  }

  #clientEnded(): void {
    if (this.#phase !== "open") return;
    this.#phase = "ended";
    // The requests of a client that timed out must not run late, because they could overwrite its
    // writes on its next connection.
    this.#hasGivenUp = this.#quietMs >= GIVEN_UP_MS;
    const isMoving = this.#link === undefined || this.#hasFailed;
    if (this.isIdle || (this.#hasGivenUp && isMoving)) this.closeClient();
    else this.#pump();
  }

  /** Sends pending input to the node, and begins an attempt if needed. */
  #pump(nowMs?: number): void {
    const link = this.#link ?? this.#connect();
    if (link === undefined || this.#phase === "leaving" || link.hasSentEnd) return;
    if (link.sent < this.#input.end) {
      const { node, connection } = link;
      if (!node.hasRecentLogTime(nowMs ?? this.#options.outside.clock.monotonicMs())) {
        return connection.probe();
      }
      if (this.#sent <= this.#answered) {
        this.#earliestRunMs = connection.logTimeMs;
        this.#timeline = connection.report!.timeline;
      }
      const isHeld = link.holdsInput && this.#phase === "open";
      const end = isHeld ? Math.max(this.#sent, this.#answered) : this.#input.end;
      const sendableEnd = Math.min(end, link.window);
      if (sendableEnd > this.#answered) this.#sent = Math.max(this.#sent, sendableEnd);
      link.sendInput(this.#input, end, this.#confirmed);
    }
    if (this.#phase === "ended" && link.sent === this.#input.end) {
      link.hasSentEnd = true;
      link.send(this.#endType, this.#confirmed);
    }
  }

  /**
   * Begins an attempt if one is needed. An idle connection needs none, unless it receives pushes or
   * the log awaits its confirmation.
   */
  #connect(): Link | undefined {
    this.#chooseShard();
    const nodes = this.#nodes;
    const { best, clusterId } = nodes;
    const isLeaving = this.#phase === "leaving";
    const isNeeded = !this.isIdle || isLeaving || this.#flags & (FLAG.stays | FLAG.unsettled);
    const mayBegin = this.#mayReconnect && this.#awaitedShard === undefined;
    if (!isNeeded || this.#phase === "over" || !mayBegin || best === undefined) {
      return undefined;
    }
    if (!this.#isSubscribed && !nodes.admit()) return undefined;
    this.#clusterId ||= clusterId;
    if (this.#clusterId !== clusterId) return undefined;
    // At most two attempts begin between two ticks.
    this.#mayReconnect = !this.#hasFailed;
    const hasGap = this.#isSubscribed && !isLeaving && !this.#mayResumeAt(best);
    const link = this.#link = hasGap ? undefined : this.#openAttempt(best);
    if (link === undefined) {
      this.closeClient();
      return undefined;
    }
    link.events = this;
    if (isLeaving) link.send(TO_NODE.leave, this.#confirmed);
    return link;
  }

  /** Opens a stream. Undefined if the arguments of a blocked command are too long for the hello. */
  #openAttempt(node: Node): Link | undefined {
    const { outside: { clock }, consistency } = this.#options;
    const isLeaving = this.#phase === "leaving";
    const state = toBuffer(isLeaving ? "" : this.#state.requests);
    const { id, blocked } = this.#state;
    const kept = isLeaving ? this.#answered : this.#input.start;
    assert(kept <= this.#answered && this.#answered <= this.#input.end, "unanswered input is kept");
    assert(this.#confirmed <= this.#answered, "only replies that were passed on are confirmed");
    const hello: Hello = {
      ...this.#clientInfo,
      name: this.#name,
      clusterId: this.#clusterId,
      id,
      blocked: blocked && blocked.end > this.#answered && !isLeaving ? blocked : undefined,
      attempt: this.#attempts++,
      start: kept - state.length,
      kept,
      confirmed: this.#confirmed,
      answered: this.#answered,
      sent: this.#sent,
      sinceMs: this.#earliestRunMs,
      timeline: this.#timeline,
      flags: this.#flags,
      waitedMs: this.isIdle ? undefined : Math.floor(clock.monotonicMs() - this.#waitingSinceMs),
      position: this.#seenPosition,
      isRedirected: this.#isRedirected || undefined,
      hasGap: (this.#isSubscribed && !this.#link?.owesHandover) || undefined,
      delivered: this.#isSubscribed ? this.#delivered : undefined,
      keepsCursors: true,
      overlaps: this.#link !== undefined || undefined,
      wantsNotices: this.#state.notices !== undefined || undefined,
      consistency,
    };
    const payload = jsonPayload(hello);
    return payload.length > WINDOW_BYTES ? undefined : new Link(node, hello, payload, state);
  }

  /** Moves off a node that is not the best one: pauses the input, and waits for open requests. */
  #followRoute(link: Link): void {
    const nodes = this.#nodes;
    const flags = this.#flags;
    const hasRecovered = link.failingMs === 0 && !link.owesHandover && !link.hasSentEnd;
    if (hasRecovered && this.#handover?.hasFailed === false) this.#handover.next.close();
    link.holdsInput = this.#handover?.hasFailed === false;
    if (link.node === nodes.best || this.#phase !== "open") return;
    if (this.#needsHandover(link)) return this.#handOver(link);
    const isEmpty = this.#input.length === 0;
    // Close a pinned tracking connection, because new connections on another node could not name it
    // in REDIRECT. This applies even if the route soon returns to this node.
    if (flags & FLAG.caches && flags & FLAG.pinned && isEmpty && nodes.best) {
      return this.closeClient();
    }
    if (!nodes.shouldLeave(link.node)) return;
    if (flags & (FLAG.stays | FLAG.pinned | FLAG.watches | FLAG.blocked)) return;
    if (isEmpty && !(flags & FLAG.unsettled)) return this.#closeAttempts();
    // Do not pause an HTTP client, because it is idle after each response anyway. Do not pause a
    // client whose requests get no replies, because such requests produce no marks.
    if (this.#clientInfo.protocol === "http" || flags & FLAG.silent) return;
    link.holdsInput = true;
    // The node may have the first part of a request, whose remainder is paused here.
    const isIncomplete = flags & FLAG.waits && link.isMarkCurrent;
    if ((this.#sent <= this.#answered || isIncomplete) && !(flags & FLAG.unsettled)) {
      this.#closeAttempts();
    } else link.askForMark(this.#confirmed);
  }

  /** Starts to move a subscriber to the best node (handover.ts), once no request is in progress. */
  #handOver(link: Link): void {
    const { handovers } = this.#options;
    const nodes = this.#nodes;
    // An event stream needs no overlap, because its request is all that the next node must run.
    if (this.#isInEventStream) return link.hasPartialReply ? undefined : this.#closeAttempts();
    link.holdsInput = true;
    link.owesHandover ||= link.node.report?.standing === "drains";
    if (link.hasSentEnd || this.#handover?.hasFailed === false || !this.#mayReconnect) return;
    // The subscriber may move if all sent requests are answered, blocked or incomplete.
    const isSettled = link.sent === this.#answered || this.#flags & FLAG.blocked ||
      (this.#flags & FLAG.waits && link.isMarkCurrent);
    if (!isSettled) return link.askForMark(this.#confirmed);
    // Subscribers must not queue at a node that may be cut off, because they would miss messages.
    if (link.owesHandover && handovers.isFull) return;
    this.#mayReconnect = false;
    const next = this.#openAttempt(nodes.best!);
    this.#handover = next && new Handover(link, next, this.#input, this.#answered);
    if (this.#handover !== undefined) handovers.add(this.#handover);
  }

  /** Whether the client is a subscriber that must leave a node which still answers. */
  #needsHandover({ node, failingMs }: Link): boolean {
    if ((this.#flags & (FLAG.subscribed | FLAG.pinned)) !== FLAG.subscribed) return false;
    if (this.#nodes.best?.rank !== RANK.serves) return false;
    const standing = node.report?.standing;
    // Exclude client-side caches: the node applies no entries, so the cache would stay stale during
    // the handover.
    return standing === "drains" ||
      (standing === "waits" && node.rank === RANK.waits && failingMs > 0 &&
        !(this.#flags & FLAG.caches));
  }

  /** For how long the client may stay at a node that it must leave. */
  #patienceWith(link: Link, nowMs: number): number {
    const isStuck = link.sent > this.#answered && nowMs - this.#waitingSinceMs >= PATIENCE_MS;
    const mayStay = this.#flags & FLAG.pinned || (this.#needsHandover(link) && !isStuck);
    return mayStay ? PATIENCE_MS_MAX : this.#patienceMs;
  }

  /**
   * Whether the client is an idle subscriber at a lagging node. It stays, because that node still
   * gets all messages.
   */
  #staysAtLaggingNode({ node }: Link): boolean {
    return (this.#flags & (FLAG.subscribed | FLAG.caches)) === FLAG.subscribed && this.isIdle &&
      node.rank === RANK.waits && node.report?.lags === true;
  }

  /**
   * Switches to the handover's next attempt after the former one has ended. Returns false if no
   * handover is ready, or if the client would miss output that it is owed.
   */
  #completeHandover(former: Link, ending: Ending): boolean {
    const handover = this.#handover;
    if (handover?.hasFailed !== false || !handover.next.isSubscribed) return false;
    const hasAllMessages = former.owesHandover && ending === "reset" && former.heldBytes === 0;
    const isSafe = this.#delivered.published === undefined
      ? hasAllMessages
      : this.#mayResumeAt(handover.next.node);
    if (former.hasPartialReply || !isSafe) return false;
    if (!former.owesHandover) {
      this.#options.counts.moves++;
      this.#options.counts.movedSubscribers++;
    }
    former.close();
    this.#handover = undefined;
    this.#link = handover.next;
    handover.next.takeOver(this.#delivered);
    handover.complete(this);
    this.proceed();
    return true;
  }

  /**
   * Switches to a recovered or restored cluster, which has none of the old proxy sessions. Only a
   * client without state can continue.
   */
  #leaveCluster(): void {
    const hasState = this.#state.requests !== "" ||
      this.#input.start < Math.max(this.#sent, this.#answered) ||
      this.#flags & (FLAG.stays | FLAG.pinned | FLAG.watches);
    this.#closeAttempts();
    this.#clusterId = this.#state.id = "";
    if (this.#isInEventStream) this.closeClient();
    this.#position = this.#flags = 0;
    this.#delivered = LOG_START;
    if (this.#phase === "leaving") this.onLeaveRecorded();
    else if (hasState) this.closeClient();
  }

  /** Whether the client waits in a blocking command whose long timeout has passed. */
  #isOverdue(nowMs: number): boolean {
    if (this.#clientInfo.protocol === "http" || this.#phase === "leaving") return false;
    const timeoutMs = timeoutMsOf(this.#input.slice(this.#answered, this.#input.end));
    return timeoutMs > SHORT_WAIT_MS && nowMs - this.#waitingSinceMs >= timeoutMs;
  }

  /** Answers the waiting requests with errors, up to the first blocking command or subscription. */
  #refuse(): void {
    const { counts, consistency } = this.#options;
    const nodes = this.#nodes;
    if (this.#phase === "leaving") return this.onLeaveRecorded();
    if (this.#wantsEvents) return;
    const isInTransaction = this.#input.start < this.#answered;
    const isStale = this.#flags & FLAG.stale || consistency?.startsWith("stale");
    const timedOut = this.#hasTimedOut
      ? this.#timedOutInput!
      : { end: this.#input.end, leftMs: STALE_READS_MS };
    // Refuse only the first request if stale reads behind it may still be served: STALE_READS_MS.
    const isFirstOnly = Boolean(isStale) && nodes.best?.serves === false && timedOut.leftMs > 0;
    const refuse = this.#clientInfo.protocol === "http" ? refuseHttp : refuseResp;
    const { text, count, bytes, next } = refuse(
      this.#input.slice(this.#answered, this.#input.end),
      {
        sentBytes: this.#sent - this.#answered,
        reasons: nodes.reasons,
        mayWait: !isInTransaction && !(nodes.needsOperator && this.#sent === 0),
        flags: this.#flags,
        isFirstOnly,
      },
    );
    // Close without error replies if requests and replies cannot be matched one to one, or if the
    // connection cannot move.
    const isUnmatchable = this.#flags & (FLAG.silent | FLAG.pinned) || this.#link?.hasPartialReply;
    const mustClose = next === "close" || this.#phase === "ended" || isInTransaction ||
      isUnmatchable;
    this.#stalledMs = 0;
    this.#timedOutInput = isFirstOnly && count > 0 ? timedOut : undefined;
    if (count === 0 && next === "wait" && !mustClose) return;
    this.#flags &= ~FLAG.needsMajority;
    this.#mayReconnect ||= isFirstOnly;
    this.#closeAttempts();
    counts.refusals += count;
    const mayHaveRun = this.#sent > this.#answered;
    this.#answered += bytes;
    this.#input.take(this.#answered);
    this.#waitingSinceMs = this.#options.outside.clock.monotonicMs();
    // Client libraries retry a login or a transaction after a close, but not if an error precedes
    // the close. A client that wants notices must not retry what may have run (protocol.md, F3).
    const mayRetry = this.#state.notices === undefined || !mayHaveRun;
    const isRetried = this.#clientInfo.protocol === "resp" && mayRetry &&
      (next === "close" || isInTransaction) && nodes.clusterId !== "" && !nodes.needsOperator;
    if (!isUnmatchable && !isRetried) this.#client.write(toBuffer(text));
    if (mustClose || count === 0) this.closeClient();
  }

  #closeAttempts(): void {
    this.#link?.close();
    this.#handover?.next.close();
    this.#link = this.#handover = undefined;
  }
}
