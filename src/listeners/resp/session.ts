import type { Buffer } from "node:buffer";
import { type Bytes, freeMemory } from "../../base/bytes.ts";
import { SYSTEM_CLOCK } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import type { OutputLimit } from "../../commands/config/types.ts";
import { isSentinelCommand } from "../../commands/discovery/sentinel_port.ts";
import { unknownCommand } from "../../commands/help.ts";
import {
  INPUT_HIGH_WATER_BYTES,
  OUTPUT_CHUNK_BYTES,
  OUTPUT_HIGH_WATER_BYTES,
  OUTPUT_LIMIT_BYTES,
  UNAUTHENTICATED_OUTPUT_BYTES,
} from "../../constants.ts";
import type { Protocol } from "../../resp/contents.ts";
import { ProtocolError, TOO_BIG } from "../../resp/decoder.ts";
import { encodeReply } from "../../resp/encoder.ts";
import { PROTOCOL_ERROR_PREFIX } from "../../resp/errors.ts";
import { FailoverNotices } from "../../resp/failover_notices.ts";
import { ErrorReply, PushReply, type Reply, Status } from "../../resp/reply.ts";
import { encodedBytes, memoryBytes } from "../../resp/reply_slices.ts";
import {
  type ClientConnection,
  type PopReceiver,
  Session,
  type SessionOptions,
} from "../../server/clients/session.ts";
import { UnconfirmedPops } from "../../server/features/pops/unconfirmed_pops.ts";
import { NO_SPACE_NOW, type OnNoSpace } from "../../server/clients/unread_replies.ts";
import type { Limits } from "../../server/limits.ts";
import { INPUT_FACTOR } from "../../server/memory/budget.ts";
import { STALL, StallTimer } from "../../server/memory/byte_queue.ts";
import {
  type MessageReader,
  SEPARATE_PAYLOAD_BYTES_MIN,
} from "../../server/memory/shared_messages.ts";
import type { Server } from "../../server/server.ts";
import type { StreamSocket } from "../../sockets/types.ts";
import { OutputQueue } from "../output_queue.ts";
import type { OutputScheduler } from "../output_scheduler.ts";
import { LONG_OUTPUT_BYTES } from "../socket_writes.ts";
import { Input } from "./input.ts";
import { ModeProbe } from "./mode_probe.ts";
import { TurnOutput } from "./turn_output.ts";

/** The most bytes that a client may send after the last reply, which it may not have read yet. */
const DISCARDED_BYTES_MAX = 1024 * 1024;

/** Only a client that does not read its replies can have more input buffered than this. */
const PEEKED_BYTES = 4 * INPUT_HIGH_WATER_BYTES;

const PIPELINE_TOO_LONG = "too long pipeline for the memory of this node: " +
  "read replies while sending, or send fewer commands at a time";

/**
 * A subscriber gets its own copy of a Pub/Sub message only while it has little unsent output. This
 * is the minimum of that threshold: see `#queueSharedMessage`.
 */
const COPIED_BYTES_MIN = 4096;

/** What the sessions of one listener share. */
export interface ListenerOptions {
  readonly limits: Limits;
  readonly scheduler: OutputScheduler;
  readonly isSentinel?: boolean;
  readonly logger?: Logger;
}

/**
 * A RESP client: decodes its requests, runs them in order, and writes the replies.
 *
 * Short replies collect in `#turnOutput` until the event loop iteration ends. Long replies, shared
 * Pub/Sub messages and all output behind them wait in `#queue`, which writes as fast as the client
 * reads. `#turnOutput` is always emptied before anything else is queued, so the output stays in
 * order. No further request runs while `outputBlocked` is true.
 */
export class RespSession extends Session implements ClientConnection, MessageReader {
  readonly isSentinel: boolean;
  readonly #server: Server;
  readonly #socket: StreamSocket;
  readonly #limits: Limits;
  readonly #logger: Logger | undefined;
  readonly #input: Input;
  readonly #modeProbe = new ModeProbe();
  readonly #turnOutput = new TurnOutput();
  /** Long output and everything that follows it. */
  readonly #queue: OutputQueue;
  #protocolError: string | undefined;
  /** The server has closed its side of the connection. */
  #isEnded = false;
  #discardedBytes = 0;
  /** The server has destroyed the socket, which reports that later. */
  #isAborted = false;
  /** Since when the unread output has exceeded the soft limit; Infinity: it does not exceed it. */
  #overSoftSinceMs = Infinity;
  readonly #stallTimer = new StallTimer();
  /**
   * Tracks the replies with popped elements, which the cluster holds until they are delivered.
   * Undefined until the first such pop.
   */
  #pops: UnconfirmedPops | undefined;
  /** Undefined until a client that wants notices has had to wait. */
  #notices: FailoverNotices | undefined;
  /** When a check first found such a client waiting; undefined after any reply. */
  #overdueSinceMs: number | undefined;

  constructor(
    server: Server,
    socket: StreamSocket,
    options: SessionOptions,
    { limits, scheduler, logger, isSentinel = false }: ListenerOptions,
  ) {
    super(options);
    this.isSentinel = isSentinel;
    this.connection = this;
    this.#server = server;
    this.#socket = socket;
    this.#limits = limits;
    this.#logger = logger;
    this.#input = new Input(this, server, socket, limits);
    this.#queue = new OutputQueue(socket, scheduler, () => this.#proceed());
  }

  get hasEnded(): boolean {
    return this.inputEnded || this.closed || this.#isAborted;
  }

  /** Whether the server has closed its side, and the kernel has accepted all output. */
  get isFinished(): boolean {
    return this.#isEnded && this.outputBufferBytes === 0;
  }

  get isProbingMode(): boolean {
    return this.#modeProbe.isComplete;
  }

  get queryBufferBytes(): number {
    return this.#input.decoder.heldBytes;
  }

  get outputBufferBytes(): number {
    return this.#turnOutput.bytes + this.#queue.bytes + this.#socket.writableLength;
  }

  /** Excludes long replies and shared messages, which have their own memory accounts. */
  override get ownBufferBytes(): number {
    const { bytes, replyBytes, messageBytes } = this.#queue;
    return this.#input.ownBytes + this.outputBufferBytes -
      Math.min(bytes, replyBytes + messageBytes);
  }

  get messageBytes(): number {
    return this.#queue.messageBytes;
  }

  dropForMemory(): void {
    this.#closeForUnreadOutput();
  }

  get outputBlocked(): boolean {
    if (this.closed) return false;
    const { budget, answers } = this.#server;
    // A node that is short of memory adds nothing to the output of a full socket.
    if (budget.isShort && this.#socket.writableNeedDrain) return true;
    // A client may write its whole pipeline before it reads. This node must then buffer either the
    // requests or their replies, and cannot know which are smaller. So requests run only while the
    // unsent output is no larger than the buffered input.
    const bytes = this.outputBufferBytes;
    return bytes > OUTPUT_HIGH_WATER_BYTES &&
      (bytes > this.queryBufferBytes || answers.unread.areMany);
  }

  /** Handles bytes from the socket. Frees the chunk if it is fully decoded. */
  receive(chunk: Buffer): void {
    const input = this.#input;
    if (this.#isEnded) return this.#discard(chunk.length);
    if (input.isClosing || this.isFinishing || this.#protocolError !== undefined) return;
    input.decoder.bulkBytesMax = this.#limits.bulkBytesMax;
    input.decoder.requestBytesMax = this.#limits.requestBytesMax;
    this.#server.metrics.bytesIn += chunk.length;
    this.#server.metrics.socketReads++;
    this.traffic.bytesIn += chunk.length;
    this.traffic.reads++;
    const wasBlocked = this.deferredReads.length > 0 && this.outputBlocked;
    const beforeBytes = input.decoder.heldBytes + (this.transaction?.memoryBytes ?? 0);
    input.decoder.push(chunk);
    this.#server.metrics.recentInputBytes.add(input.decoder.heldBytes);
    this.#server.clientMemory.recordGrowth(chunk.length);
    this.#server.budget.receives(INPUT_FACTOR * chunk.length);
    input.isExhausted = false;
    if (wasBlocked && !this.outputBlocked) this.#server.resumeReads(this);
    this.#runRequests();
    if (input.isExhausted) freeMemory(chunk);
    if (input.isExhausted && !input.decoder.isBetweenRequests) this.#reportPartial(beforeBytes);
    // A client that is still sending its request is not idle.
    this.lastActiveMs = this.#server.answers.nowMs;
  }

  /** Reports the progress of an incomplete request, which counts with its transaction. */
  #reportPartial(beforeBytes: number): void {
    const { decoder: { incomplete, heldBytes } } = this.#input;
    const { commands = [], memoryBytes = 0 } = this.transaction ?? {};
    this.#server.admission.reservations.onPartialRequest({
      connection: this,
      tenant: this.tenantId,
      bytes: memoryBytes + incomplete.bytes,
      beforeBytes,
      afterBytes: memoryBytes + heldBytes,
      commands: () => [...commands.map(({ argv }) => argv), incomplete.argv],
      mayRun: (argv) => this.#server.access.mayRun(this, argv),
    });
  }

  /** The client has closed its side. Requests that it sent before are still answered. */
  onInputEnd(): void {
    this.inputEnded = true;
    // A blocked client can't be served any more.
    if (this.blocked !== undefined) return this.close(/* now */ true);
    this.#runRequests();
  }

  /** The socket has sent all written data. */
  onDrain(): void {
    if (this.closed) return;
    this.#queue.writeMessages();
    this.#queue.pump();
    this.#proceed();
  }

  /** Continues after the client has read some of its output. */
  #proceed(): void {
    if (this.closed || this.outputBlocked) return;
    this.#server.resumeReads(this);
    this.#runRequests();
    if (this.#input.isClosing) this.#endIfDone();
  }

  /** The socket is closed. */
  onClose(): void {
    this.#server.answers.countStep();
    this.closed = true;
    this.#input.isClosing = true;
    this.#dropOutput();
    this.release();
    this.#input.clear();
    this.dropDeferred();
    this.#server.admission.reservations.clientLeft(this);
  }

  #dropOutput(): void {
    this.#pops?.onClosed(this.traffic.bytesOut - this.#queue.bytes);
    this.#pops = undefined;
    this.#turnOutput.clear();
    this.#queue.clear();
    this.#server.budget.messages.readers.delete(this);
  }

  override deliver(reply: Reply, onNoSpace?: OnNoSpace): boolean {
    if (this.closed || this.#isAborted) return true;
    if (this.#overdueSinceMs !== undefined) this.#endNotice();
    const isMessage = reply instanceof PushReply ||
      (this.monitor !== undefined && reply instanceof Status);
    if (isMessage && this.#queueSharedMessage(reply)) return true;
    // Near the memory limit, a reply of medium size is treated as a long one, which is charged to
    // the memory budget immediately. In `#turnOutput` it would stay uncounted until the iteration
    // ends.
    const mustChargeNow = onNoSpace !== undefined && this.#server.budget.isShort &&
      memoryBytes(reply) > LONG_OUTPUT_BYTES;
    if (mustChargeNow || !this.#turnOutput.add(reply, this.protocol)) {
      return this.#deliverLong(reply, onNoSpace);
    }
    this.#pops?.onQueued(this.outputBytes);
    if (this.#turnOutput.bytes > OUTPUT_CHUNK_BYTES) this.#sendTurnOutput();
    return true;
  }

  /**
   * Queues a message as one copy that all subscribers share. Returns false if the connection has so
   * little output that it can have its own copy.
   */
  #queueSharedMessage(push: Message): boolean {
    const size = messageBytes(push, OUTPUT_CHUNK_BYTES / 2);
    const { budget, sessions, metrics } = this.#server;
    // The own copies of all clients together may use half of the memory for messages.
    const bytesPerClient = budget.plan.limits.messages / 2 / sessions.size;
    const copiedBytesMax = Math.max(COPIED_BYTES_MIN, bytesPerClient);
    const isShort = size < OUTPUT_CHUNK_BYTES / 2;
    const hasLittleOutput = this.#queue.bytes === 0 &&
      this.outputBufferBytes + size <= copiedBytesMax;
    if (isShort && hasLittleOutput) return false;
    this.#sendTurnOutput();
    if (this.#isAborted) return true;
    if (this.messageBytes === 0) budget.messages.readers.add(this);
    this.#queue.messageSliceBytes = Math.floor(copiedBytesMax);
    let bytes = 0;
    let allocatedBytes = 0;
    for (const part of messageParts(push, this.protocol)) {
      const message = budget.messages.hold(part);
      this.#queue.pushMessage(budget.messages, message);
      bytes += part.length;
      const isFirstHolder = message.holders === 1;
      if (isFirstHolder) allocatedBytes += part.length;
    }
    metrics.bytesOut += bytes;
    this.traffic.bytesOut += bytes;
    this.#checkOutput(bytes, allocatedBytes);
    budget.messages.onQueued();
    return true;
  }

  /** Delivers a long reply without encoding it as a whole. */
  #deliverLong(reply: Reply, onNoSpace: OnNoSpace | undefined): boolean {
    const { metrics, answers } = this.#server;
    const heldBytes = memoryBytes(reply);
    const refusal = onNoSpace && answers.unread.errorIfNoSpace(reply, heldBytes, onNoSpace);
    if (refusal === NO_SPACE_NOW && onNoSpace === "wait") return false;
    if (refusal !== undefined) {
      metrics.countRejected(undefined, refusal);
      this.#pops?.replyLost();
      return this.deliver(refusal);
    }
    this.#sendTurnOutput();
    if (this.#isAborted) return true;
    const bytes = encodedBytes(reply, this.protocol);
    metrics.bytesOut += bytes;
    this.traffic.bytesOut += bytes;
    metrics.socketWrites++;
    // Queue a push as plain output, so that it counts against the output buffer limit. Only long
    // replies that the client has requested are exempt from that limit.
    if (reply instanceof PushReply) this.#queue.push(encodeReply(reply, this.protocol));
    else this.#queue.pushReply(answers.unread.holdReply(reply, heldBytes), this.protocol, bytes);
    this.#pops?.onQueued(this.traffic.bytesOut);
    this.#checkOutput(bytes);
    return true;
  }

  override sendBytes(bytes: Bytes): void {
    this.#turnOutput.addText(bytes);
    this.#server.answers.touch(this);
    if (this.#turnOutput.bytes > OUTPUT_CHUNK_BYTES) this.#sendTurnOutput();
  }

  override holdOutput(): void {
    this.isOutputHeld = this.#queue.isHeld = true;
  }

  override releaseOutput(): void {
    this.isOutputHeld = this.#queue.isHeld = false;
    this.#queue.pump();
  }

  override flush(): void {
    if (this.isOutputHeld) return;
    this.#sendTurnOutput();
    this.#pops?.onWritten();
    if (this.#queue.messageBytes > 0) this.#queue.writeMessages();
    if (this.#input.isPaused) this.#input.throttle();
    this.#endIfDone();
    // Free memory now, because each full socket keeps a copy of its unsent bytes, and one event
    // loop iteration may write to thousands of sockets.
    if (this.#server.budget.isShort) this.#server.budget.relieve();
  }

  popReceiver(): PopReceiver {
    return this.#pops ??= new UnconfirmedPops(SYSTEM_CLOCK, {
      written: () => this.traffic.bytesOut - this.#queue.bytes - this.#socket.writableLength,
      abort: () => this.close(/* now */ true),
    });
  }

  override reset(): void {
    super.reset();
    this.#server.access.connected(this);
  }

  override waitingRequests(): readonly (readonly Bytes[])[] {
    const { heldRequest, decoder } = this.#input;
    return heldRequest === undefined ? [] : [heldRequest, ...decoder.peek(PEEKED_BYTES)];
  }

  override resume(): void {
    this.#runRequests();
  }

  override close(now = false): void {
    this.#input.isClosing = true;
    if (!now) return this.#server.answers.touch(this);
    this.#isAborted = true;
    // The socket reports its end only later, and the memory may be needed now.
    this.#input.clear();
    this.#dropOutput();
    this.#socket.destroy();
  }

  override dismiss(now: boolean): void {
    this.close(now);
  }

  /** Replaces `Server.execute` for a proxy's client. Returns false if the request must wait. */
  protected executeProxied?(argv: readonly Bytes[]): boolean;

  /** The size of all output so far, sent or not. */
  protected get outputBytes(): number {
    return this.traffic.bytesOut + this.#turnOutput.bytes;
  }

  /** Runs requests until one must wait or no complete one is left. */
  #runRequests(): void {
    const input = this.#input;
    this.onActivity?.();
    input.decoder.authenticated = this.authenticated;
    // Requests that arrive while the output is held must wait. Otherwise a steady publisher would
    // extend the hold forever.
    const wasHeld = this.isOutputHeld;
    while (!wasHeld && !input.isClosing && !this.outputBlocked) {
      // The limits for the next request depend on an AUTH that is in progress.
      if (!this.authenticated && this.localRunning) break;
      const argv = input.heldRequest ?? this.#decodeNext();
      if (argv === undefined) break;
      if (isHttp(argv[0])) return this.close(/* now */ true);
      input.heldRequest = undefined;
      const isTaken = this.isSentinel && !isSentinelCommand(argv[0])
        ? this.#server.answers.rejectUnresolved(this, argv, unknownCommand(argv))
        : this.executeProxied?.(argv) ?? this.#server.execute(this, argv, /* takesNewNames */ true);
      if (!isTaken) {
        input.hold(argv);
        break;
      }
      if (this.transaction === undefined) input.leaveQueue();
      input.decoder.authenticated = this.authenticated;
    }
    if (this.#protocolError !== undefined && input.heldRequest === undefined && this.idle) {
      this.deliver(new ErrorReply(PROTOCOL_ERROR_PREFIX + this.#protocolError));
      this.#protocolError = undefined;
      this.close();
    }
    input.throttle();
    if (this.inputEnded) this.#server.admission.reservations.clientLeft(this);
    if (this.inputEnded || this.isFinishing) this.#endIfDone();
  }

  /** Closes the server's side when everything is answered and no more requests will follow. */
  #endIfDone(): void {
    const input = this.#input;
    // A request that has not begun does not run after `close`.
    if (this.closed || !this.idle || (input.heldRequest !== undefined && !input.isClosing)) return;
    const isLastInput = this.inputEnded || this.isFinishing;
    input.isClosing ||= isLastInput && input.isExhausted && this.#protocolError === undefined;
    if (!input.isClosing || this.isOutputHeld) return;
    this.#sendTurnOutput();
    if (this.#queue.bytes > 0) return;
    this.#socket.end();
    this.#isEnded = true;
    // For the rest of the server the client is gone, even if it keeps its side open.
    this.release();
    this.#server.sessions.delete(this.id);
  }

  /** Drops data after the end of the server's side. A client that keeps sending is disconnected. */
  #discard(bytes: number): void {
    this.#discardedBytes += bytes;
    if (this.#discardedBytes > DISCARDED_BYTES_MAX) this.#socket.destroy();
  }

  #decodeNext(): readonly Bytes[] | undefined {
    if (this.#protocolError !== undefined) return undefined;
    try {
      const argv = this.#input.decoder.next();
      this.#input.isExhausted = argv === undefined;
      if (argv !== undefined) this.#modeProbe.observe(argv);
      return argv;
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.#protocolError = error.message;
      if (error.message !== TOO_BIG) return undefined;
      this.#server.metrics.oversizedRequests++;
      if (this.#limits.isRequestBoundByMemory) {
        this.#protocolError += " for the memory of this node: see 'command-memory-limit'";
      }
      return undefined;
    }
  }

  #sendTurnOutput(): void {
    if (this.#turnOutput.bytes === 0 || this.closed) return;
    if (this.outputBufferBytes > this.#hardOutputBytes) return this.#closeForUnreadOutput();
    const { bytes } = this.#turnOutput;
    const { metrics } = this.#server;
    metrics.bytesOut += bytes;
    this.traffic.bytesOut += bytes;
    metrics.socketWrites++;
    if (this.type === "slave") metrics.replicaBytesOut += bytes;
    const isBehind = this.isOutputHeld || this.#queue.bytes > 0 ||
      this.#socket.writableLength > OUTPUT_HIGH_WATER_BYTES;
    if (isBehind || bytes > 2 * OUTPUT_CHUNK_BYTES) {
      this.#queue.pushAll(this.#turnOutput.take());
    } else this.#turnOutput.writeTo(this.#socket);
    this.#checkOutput(bytes);
  }

  /** Disconnects a client that exceeds its limit of unread output. */
  #checkOutput(
    addedBytes: number,
    allocatedBytes = Math.min(addedBytes, OUTPUT_CHUNK_BYTES),
  ): void {
    this.#server.budget.allocates(allocatedBytes);
    const limitBytes = this.authenticated ? OUTPUT_LIMIT_BYTES : UNAUTHENTICATED_OUTPUT_BYTES;
    const bytes = this.outputBufferBytes;
    this.#server.metrics.recentOutputBytes.add(bytes);
    const nonReplyBytes = bytes - this.#queue.replyBytes;
    if (nonReplyBytes > limitBytes || bytes > this.#hardOutputBytes) this.#closeForUnreadOutput();
    else this.#server.clientMemory.recordGrowth(addedBytes);
  }

  get #outputLimit(): OutputLimit {
    if (this.type === "slave") return this.#limits.replicaOutput;
    const isListening = this.type === "pubsub" || this.monitor !== undefined;
    return isListening ? this.#limits.pubsubOutput : this.#limits.normalOutput;
  }

  get #hardOutputBytes(): number {
    return this.#outputLimit.hardBytes || Infinity;
  }

  /**
   * Enforces the soft output limit, and closes a client that reads nothing while its pipeline is
   * stuck or other clients need its memory. Called every second.
   */
  checkProgress(nowMs: number): void {
    this.#checkSoftLimit(nowMs);
    // A proxy notifies its clients itself.
    if (this.wantsNotices && !this.isProxied) this.#announceWait(nowMs);
    const { answers: { unread }, budget } = this.#server;
    if (this.#input.isPaused) {
      // Memory may have become free.
      this.#proceed();
      this.#input.throttle();
    }
    const isStuck = this.#input.isPaused && this.outputBlocked;
    const hindersOthers = this.#queue.replyBytes > 0 && (unread.areMany || budget.isShort);
    const sentBytes = this.outputBytes - this.outputBufferBytes;
    const progress = isStuck || hindersOthers ? sentBytes : undefined;
    const stalledMs = this.#stallTimer.read(progress, nowMs);
    if (stalledMs < STALL.closeMs) return;
    // Reset the timer.
    this.#stallTimer.read(undefined, nowMs);
    if (isStuck) this.#endPipeline();
    else this.#closeForUnreadOutput();
  }

  /** Announces a failover if the client's commands wait for the log or for a read index. */
  #announceWait(nowMs: number): void {
    const isWaiting = this.pendingLog + this.pendingReads > 0 && this.outputBufferBytes === 0;
    if (!isWaiting || this.protocol !== 3 || this.type !== "normal" || this.replyMode !== "on") {
      return this.#endNotice();
    }
    this.#overdueSinceMs ??= nowMs;
    this.#notices ??= new FailoverNotices();
    const text = this.#notices.update(nowMs, nowMs - this.#overdueSinceMs);
    if (text !== "") this.sendBytes(text);
  }

  #endNotice(): void {
    this.#overdueSinceMs = undefined;
    const text = this.#notices?.end();
    if (text) this.sendBytes(text);
  }

  /** Drops the rest of a pipeline, so that its client can finish writing, and read the reason. */
  #endPipeline(): void {
    this.#logger?.warn(`closed a client: ${PIPELINE_TOO_LONG}`, { client: this.remoteAddress });
    this.#server.metrics.oversizedRequests++;
    this.#protocolError = PIPELINE_TOO_LONG;
    // Start below zero, so that the client may send the rest of its pipeline without being cut off.
    this.#discardedBytes = -this.#limits.queryBufferBytesMax;
    this.#input.clear();
    this.#runRequests();
  }

  #checkSoftLimit(nowMs: number): void {
    const { softBytes, softSeconds } = this.#outputLimit;
    if (softBytes === 0 || this.outputBufferBytes <= softBytes) this.#overSoftSinceMs = Infinity;
    else if (this.#overSoftSinceMs === Infinity) this.#overSoftSinceMs = nowMs;
    else if (nowMs - this.#overSoftSinceMs >= softSeconds * 1000) this.#closeForUnreadOutput();
  }

  /** Drops the output and closes the connection, because the client left too much unread. */
  #closeForUnreadOutput(): void {
    if (!this.#isAborted) this.#server.metrics.oversizedOutputs++;
    this.close(/* now */ true);
  }
}

const LETTER_O = 0x6f;

/**
 * Whether the command name is a token that only HTTP clients send. A web page could make the
 * browser of its visitor send requests to this port. Redis also closes such a connection without a
 * reply.
 */
function isHttp(name: Bytes): boolean {
  if (name.length !== 4 && name.length !== 5) return false;
  // A fast check: no common command of this length has an "o" as its second letter.
  if ((name.charCodeAt(1) | 0x20) !== LETTER_O) return false;
  const lower = name.toLowerCase();
  return lower === "post" || lower === "host:";
}

const EMPTY_BULK = "$0\r\n\r\n";
const ENCODINGS = { 2: new WeakMap<PushReply, Bytes[]>(), 3: new WeakMap<PushReply, Bytes[]>() };

/** Output that many clients may receive identically: a push, or a line of MONITOR. */
type Message = PushReply | Status;

/** The approximate size of a message. Measuring stops at `bytesMax`. */
function messageBytes(message: Message, bytesMax: number): number {
  const payload = message instanceof Status
    ? message.text
    : message.items[message.items.length - 1];
  return typeof payload === "string" ? payload.length : encodedBytes(payload, 3, bytesMax);
}

/** Encodes a message once for all subscribers. A long payload, its last item, is not copied. */
function messageParts(push: Message, protocol: Protocol): readonly Bytes[] {
  if (push instanceof Status) return ["+", push.text, "\r\n"];
  let parts = ENCODINGS[protocol].get(push);
  if (parts === undefined) {
    parts = encodePushParts(push, protocol);
    ENCODINGS[protocol].set(push, parts);
  }
  return parts;
}

function encodePushParts(push: PushReply, protocol: Protocol): Bytes[] {
  const payload = push.items.at(-1);
  if (typeof payload !== "string" || payload.length < SEPARATE_PAYLOAD_BYTES_MIN) {
    return [encodeReply(push, protocol)];
  }
  const empty = encodeReply(new PushReply(push.items.with(-1, "")), protocol);
  return [`${empty.slice(0, -EMPTY_BULK.length)}$${payload.length}\r\n`, payload, "\r\n"];
}
