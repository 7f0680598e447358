import type { Server } from "../../server/server.ts";
import type { OnNoSpace } from "../../server/clients/unread_replies.ts";
import type { SessionOptions } from "../../server/clients/session.ts";
import { ErrorReply, PushReply, type Reply } from "../../resp/reply.ts";
import { type ListenerOptions, RespSession } from "./session.ts";
import { ConnectionState } from "./connection_state.ts";
import { encodeRequest } from "../../resp/encoder.ts";
import { NOT_KEPT } from "../../server/features/proxy_sessions/other_commands.ts";
import { LOG_START, type MessageCursor } from "../../base/log_place.ts";
import { MovedSubscriber } from "../../server/features/pubsub/moved_subscriber.ts";
import { PlacedPush } from "../../server/features/pubsub/places.ts";
import type { Watches } from "../../server/clients/watches.ts";
import { ProxiedWatches } from "./proxied_watches.ts";
import type { Bytes } from "../../base/bytes.ts";
import { isStale } from "../../commands/levels.ts";
import { FLAG, type StateChange } from "../proxied/wire.ts";
import type { Tunnel } from "../proxied/tunnel.ts";

/**
 * `MEMORY_WRITES timeline [cluster]`: a pseudo-request that restores the attempt's `memoryTimeline`.
 * Another shard ignores it, because a move has synced those writes.
 */
const MEMORY_WRITES = "@memory-writes";

/** A request that has begun, with the state of its connection after it. */
interface BegunRequest {
  /** The input offset at which the request ends. */
  readonly end: number;
  /** The input offset from which another node would need the input: see `Mark.kept`. */
  readonly kept: number;
  readonly flags: number;
  /** The log time that the proxy had last sent. */
  readonly sentMs: number;
  readonly dbNumber: number;
  readonly watches: Watches | undefined;
  /** The number of setting changes so far that ran without waiting for earlier requests. */
  readonly pipelinedChanges: number;
}

/**
 * A RESP client behind `balsa proxy`. The session sends the proxy "marks": input offsets up to
 * which all requests are answered, together with any change of the connection's state. After a
 * failure, the proxy replays that state and the input after the last mark at another node.
 *
 * A session begins with its attempt's `isRestoring` set. It runs the replayed requests up to the
 * last mark, and discards their replies, because the client already has them.
 */
export class ProxiedSession extends RespSession {
  readonly #server: Server;
  readonly #tunnel: Tunnel;
  readonly #state = new ConnectionState(this);
  readonly #proxiedWatches: ProxiedWatches;
  /** The requests that have begun after the last mark, in order. */
  readonly #begunRequests: BegunRequest[] = [];
  /** The last request that a mark covers. */
  #lastAnswered: BegunRequest;
  /** The input offset at which the last request that has begun ends. */
  #begunEndOffset: number;
  /** The input offset at which the open transaction starts; without one, `#begunEndOffset`. */
  #keptOffset: number;
  /** The running request that may change the state. Only `#joinedRequests` run concurrently. */
  #changingRequest:
    | { readonly name: string; readonly argv: readonly Bytes[]; hasFailed: boolean }
    | undefined;
  /** Subscription changes that share the wait of `#changingRequest` for the other nodes. */
  readonly #joinedRequests: { readonly name: string; readonly argv: readonly Bytes[] }[] = [];
  #pipelinedChangeCount = 0;
  /** The `memoryTimeline` that was last sent to the proxy. */
  #sentTimeline: number | undefined;
  /** Whether the latest request may block, and was already sent to an earlier node. */
  #isResentBlocking = false;
  /** Whether some of the requests in progress get no reply, so that replies cannot be counted. */
  #hasSilentRequests = false;
  /** Whether a request waits to begin. */
  #hasHeldRequest = false;
  #mustClose = false;
  /** Set if the client was a subscriber when it moved here. */
  #movedSubscriber: MovedSubscriber | undefined;
  /** Whether a handover waits for messages that only this node would get. */
  #awaitsMessages = false;

  constructor(server: Server, tunnel: Tunnel, options: SessionOptions, shared: ListenerOptions) {
    super(server, tunnel, options, shared);
    const { start, answered, kept, flags, sinceMs } = tunnel.hello;
    this.#server = server;
    this.#tunnel = tunnel;
    this.#proxiedWatches = new ProxiedWatches(server);
    this.attempt = tunnel.attempt;
    this.wantsNotices = tunnel.hello.wantsNotices === true;
    this.#tunnel.attempt.isRestoring = true;
    this.#begunEndOffset = this.#keptOffset = start;
    this.#lastAnswered = {
      end: answered,
      kept,
      flags: flags & FLAG.broken,
      sentMs: sinceMs,
      dbNumber: 0,
      watches: undefined,
      pipelinedChanges: 0,
    };
    this.#settleIfIdle();
    tunnel.onChange = () => server.answers.touch(this);
    tunnel.onFinish = (isComplete) => void this.#finishAfterMessages(isComplete);
    tunnel.onMoved = (shard) => void this.#leaveFor(shard);
    tunnel.onTakeOver = (delivered) => void this.#movedSubscriber?.takeOver(delivered);
    tunnel.onEnding = () => {
      // If a stop times out while messages are awaited, close the client. A move would hide the
      // loss of those messages.
      this.#mustClose ||= this.#awaitsMessages;
      this.#settleIfIdle();
      this.#mark();
      tunnel.movesAtEnd = !this.#mustClose && (this.isFinishing || !this.inputEnded);
    };
  }

  get #isRestoring(): boolean {
    return this.#tunnel.attempt.isRestoring;
  }

  protected override executeProxied(argv: readonly Bytes[]): boolean {
    this.#hasHeldRequest = true;
    this.#settleIfIdle();
    // A request could change the subscriptions for which messages are about to be replayed.
    if (this.#movedSubscriber?.isResumed === false) return false;
    if (this.type !== "pubsub") this.#movedSubscriber = undefined;
    const { hello, attempt, received } = this.#tunnel;
    // Input that comes after a close is not counted.
    const end = hello.start + this.traffic.bytesIn - this.queryBufferBytes;
    const command = this.#server.commandOf(argv);
    const affectsState = this.#state.isChangedBy(command);
    // SELECT and CLIENT SETNAME do not interrupt a pipeline.
    const isPipelined = affectsState && command?.path === "local" &&
      (command.ignoresEarlierCommands || command.runsInTurn) &&
      this.replyMode === "on" && !this.tracking?.isCaching && !this.#isRestoring;
    const joinsChange = !this.#isRestoring && command !== undefined &&
      this.mayJoin(command);
    const startsChange = affectsState && !isPipelined && !joinsChange;
    const runsAlone = startsChange || this.#changingRequest !== undefined || this.#isRestoring;
    if (runsAlone && !joinsChange && !this.idle) return false;
    if (startsChange) {
      this.#mark();
      this.#changingRequest = { name: command?.name ?? "", argv, hasFailed: false };
    }
    this.#hasSilentRequests ||= this.replyMode !== "on";
    attempt.isFollowed = end !== received;
    this.#isResentBlocking = end <= hello.sent && command?.path !== "local" &&
      command?.waiting?.mayWait(argv) === true;
    const resumedArgv = hello.blocked?.end === end ? hello.blocked.argv : argv;
    // The input up to `hello.kept` only restores the state, so only local commands may run there.
    const isTaken = end <= hello.kept
      ? this.#restoreTimeline(argv) || this.#restoreWatches(argv) ||
        (command?.path === "local" && this.#server.execute(this, argv, /* takesNewNames */ true))
      : attempt.execute(this, resumedArgv, end, /* takesNewNames */ true);
    if (!isTaken) {
      if (startsChange) this.#changingRequest = undefined;
      return false;
    }
    if (joinsChange) this.#joinedRequests.push({ name: command.name, argv });
    this.#hasHeldRequest = false;
    this.#begunEndOffset = end;
    if (this.transaction === undefined) this.#keptOffset = end;
    const flags = this.transaction?.isBroken ? FLAG.broken : 0;
    if (!this.#isRestoring) {
      if (isPipelined) this.#pipelinedChangeCount++;
      this.#begunRequests.push({
        end,
        kept: this.#keptOffset,
        flags,
        sentMs: attempt.sentMs,
        dbNumber: this.dbNumber,
        watches: this.watches,
        pipelinedChanges: this.#pipelinedChangeCount,
      });
    }
    return true;
  }

  override deliver(reply: Reply, onNoSpace?: OnNoSpace): boolean {
    // NOT_KEPT: the request has run before, but its reply is lost. Close the client of a blocking
    // command instead, because job queue workers recover from that, but not from an unknown error.
    if (reply === NOT_KEPT && this.#isResentBlocking) this.close(/* now */ true);
    if (reply instanceof ErrorReply && this.#changingRequest !== undefined) {
      this.#changingRequest.hasFailed = true;
      // An error during a restore means that the client's password or permissions have changed.
      // SCRIPT DEBUG is exempt, because it takes effect despite its error.
      if (this.#isRestoring && this.#changingRequest.name !== "script|debug") {
        this.close(/* now */ true);
      }
    }
    if (this.#isRestoring || this.#isFromNextShard(reply)) return true;
    if (this.#movedSubscriber === undefined || !(reply instanceof PushReply)) {
      return super.deliver(reply, onNoSpace);
    }
    this.#movedSubscriber.receive(reply);
    return true;
  }

  override flush(): void {
    this.#settleIfIdle();
    if (this.isOutputHeld) return;
    this.#mark();
    super.flush();
    this.#tunnel.flush();
    // A client that waits for pushes sends no request that would take it to its tenant's new home.
    const isCaughtUp = this.#begunEndOffset >= this.#tunnel.hello.sent && !this.#hasHeldRequest &&
      this.#movedSubscriber?.isResumed !== false;
    if (isCaughtUp && this.#tunnel.progress.flags & FLAG.stays) {
      this.#tunnel.attempt.followTenant(this, this.#begunEndOffset);
    }
  }

  override blockedAs(argv: readonly Bytes[]): void {
    this.#tunnel.mark(this.#tunnel.progress, { blocked: { end: this.#begunEndOffset, argv } });
  }

  override close(now = false): void {
    this.#mustClose = true;
    this.#tunnel.destination = undefined;
    super.close(now);
  }

  /** Sends no further mark, because a blocking command ends here without a reply. */
  override dismiss(): void {
    this.#tunnel.move();
  }

  /** Ends the attempt after its output. A subscriber first gets the last messages of this shard. */
  async #leaveFor(shard: string): Promise<void> {
    const tunnel = this.#tunnel;
    if (this.type !== "pubsub") tunnel.destination = { shard };
    else {
      const move = this.#server.departureOf(this.tenantId);
      if (move?.cursor === undefined) return this.missedMessages();
      await this.#server.whenMessagesArrived(this.tenantId, /* isComplete */ true);
      if (this.#mustClose) return;
      tunnel.destination = { shard: move.target, cursor: move.cursor };
    }
    super.close();
  }

  /**
   * Whether a push is a message that the tenant's new home has forwarded. The subscriber gets it there.
   */
  #isFromNextShard(reply: Reply): boolean {
    return reply instanceof PushReply && !(reply instanceof PlacedPush) && this.idle &&
      this.type === "pubsub" && this.#tunnel.attempt.isAway(this);
  }

  async #finishAfterMessages(isComplete: boolean): Promise<void> {
    if (this.type === "pubsub") {
      // With a whole cursor, the next node supplies the messages that have not arrived here.
      const hasCursor = () =>
        this.#tunnel.hello.keepsCursors === true && this.#cursor()?.published !== undefined;
      await this.#server.whenMessagesArrived(this.tenantId, /* isComplete */ false);
      this.#awaitsMessages = isComplete && !hasCursor();
      if (this.#awaitsMessages) await this.#server.whenMessagesArrived(this.tenantId, isComplete);
      this.#awaitsMessages = false;
    }
    this.finish();
  }

  /** Resumes the messages of a restored subscriber after the last one from its former node. */
  #resumeMessages(): void {
    const { delivered: cursor = LOG_START, hasGap, overlaps } = this.#tunnel.hello;
    const moved = this.#movedSubscriber = new MovedSubscriber({
      subscription: this.subscription!,
      cursor,
      isHandedOver: overlaps === true && !hasGap,
      receive: (message) => super.deliver(message),
      missed: () => this.missedMessages(),
      onResumed: () => this.#server.answers.touch(this),
    });
    if (!overlaps) void moved.takeOver(cursor);
    this.#tunnel.sendSubscribed();
  }

  /** Up to where the output has all messages; undefined if the proxy's cursor is to stay. */
  #cursor(): MessageCursor | undefined {
    if (this.type !== "pubsub") return undefined;
    return (this.#movedSubscriber ?? this.subscription!).delivered;
  }

  /** Runs the pseudo-request MEMORY_WRITES. Returns false for any other request. */
  #restoreTimeline([name, timeline, cluster = this.#server.clusterId]: readonly Bytes[]): boolean {
    if (name !== MEMORY_WRITES) return false;
    if (cluster === this.#server.clusterId) {
      this.#sentTimeline = this.#tunnel.attempt.memoryTimeline = Number(timeline);
    }
    this.#server.answers.touch(this);
    return true;
  }

  /** Runs the pseudo-request that names watched keys. Returns false for any other request. */
  #restoreWatches(argv: readonly Bytes[]): boolean {
    if (!this.#proxiedWatches.receive(argv)) return false;
    this.#server.answers.touch(this);
    return true;
  }

  #withTimeline(change: StateChange): StateChange {
    const timeline = this.#sentTimeline = this.#tunnel.attempt.memoryTimeline;
    if (timeline === undefined) return change;
    const request = encodeRequest([MEMORY_WRITES, `${timeline}`, this.#server.clusterId]);
    return { ...change, before: change.before + request };
  }

  /** Adds the changes of `#joinedRequests`. A complete subscription list in them is current. */
  #withJoinedChanges(first: StateChange): StateChange {
    if (this.#joinedRequests.length === 0) return first;
    const subscriptions = [first.subscriptions ?? []];
    for (const { name, argv } of this.#joinedRequests.splice(0)) {
      const change = this.#state.describeChange(name, argv, /* hasFailed */ false);
      if (change.isComplete) return change;
      subscriptions.push(change.subscriptions ?? []);
    }
    return { ...first, subscriptions: subscriptions.flat() };
  }

  /**
   * Once no request is running: reports the state change of `#changingRequest` to the proxy, and
   * ends the restore if all replayed requests have run.
   */
  #settleIfIdle(): void {
    if (!this.idle) return;
    this.#hasSilentRequests = false;
    if (this.#changingRequest !== undefined) {
      const { name, argv, hasFailed } = this.#changingRequest;
      this.#changingRequest = undefined;
      this.#state.noteEnded(name, argv, hasFailed);
      if (!this.#isRestoring) {
        this.#mark(this.#withJoinedChanges(this.#state.describeChange(name, argv, hasFailed)));
      }
    }
    const { answered, flags } = this.#tunnel.hello;
    if (!this.#isRestoring || this.#begunEndOffset < answered) return;
    this.#tunnel.attempt.isRestoring = false;
    if (flags & FLAG.broken && this.transaction !== undefined) this.transaction.isBroken = true;
    if (flags & FLAG.watches) {
      const watches = this.#proxiedWatches.restore(this, this.#tunnel.hello.position ?? 0);
      this.#lastAnswered = { ...this.#lastAnswered, watches };
    }
    this.#tunnel.attempt.invalidate(this);
    if (this.type === "pubsub") this.#resumeMessages();
  }

  /** Sets a mark after the last answered request. `change`: the state change up to that mark. */
  #mark(change?: StateChange): void {
    if (this.#isRestoring || this.#hasSilentRequests) return;
    const { attempt, hello, received } = this.#tunnel;
    const answeredCount = this.#begunRequests.length - this.unanswered;
    if (answeredCount > 0) {
      const { pipelinedChanges } = this.#lastAnswered;
      this.#lastAnswered = this.#begunRequests.splice(0, answeredCount)[answeredCount - 1];
      const haveSettingsChanged = pipelinedChanges !== this.#lastAnswered.pipelinedChanges;
      if (haveSettingsChanged || this.#sentTimeline !== attempt.memoryTimeline) {
        change ??= this.#state.settings(this.#lastAnswered.dbNumber);
      }
    }
    const { end: answered, kept, flags, watches } = this.#lastAnswered;
    // While resent input is unanswered, a reply kept from an earlier attempt may still follow.
    const isRepeating = answered < hello.sent && this.blocked === undefined;
    const awaitsInput = this.idle && !this.#hasHeldRequest && received >= hello.sent;
    const waits = this.blocked !== undefined || awaitsInput;
    const sentMs = this.pendingLog > 0 ? this.#begunRequests[0]?.sentMs ?? 0 : attempt.sentMs;
    const sinceMs = isRepeating ? 0 : sentMs;
    const isWatching = watches !== undefined && (!watches.isEmpty || watches.isUncertain);
    const staleFlags = FLAG.stale | (attempt.awaitsFence ? FLAG.needsMajority : 0);
    this.#tunnel.mark({
      flags: flags | this.#state.flags | (waits ? FLAG.waits : 0) |
        (isWatching ? FLAG.watches : 0) |
        (this.#mustClose ? FLAG.pinned : 0) | (isStale(this.consistency) ? staleFlags : 0),
      output: this.outputBytes,
      answered,
      kept,
      sinceMs,
      delivered: this.#cursor(),
    }, this.#proxiedWatches.describe(watches, change && this.#withTimeline(change)));
  }
}
