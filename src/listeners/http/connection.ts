import type { Buffer } from "node:buffer";
import { type Bytes, utf8Encode } from "../../base/bytes.ts";
import { SYSTEM_CLOCK } from "../../base/clock.ts";
import { LOG_START } from "../../base/log_place.ts";
import {
  HTTP_BODY_BYTES_MAX,
  INPUT_HIGH_WATER_BYTES,
  QUEUED_INPUT_BYTES,
} from "../../constants.ts";
import type {
  ClientConnection,
  PopReceiver,
  ProxiedRequest,
  Session,
} from "../../server/clients/session.ts";
import { UnconfirmedPops } from "../../server/features/pops/unconfirmed_pops.ts";
import type { StreamSocket } from "../../sockets/types.ts";
import type { OutputScheduler } from "../output_scheduler.ts";
import { Tunnel } from "../proxied/tunnel.ts";
import { FLAG, type StateChange } from "../proxied/wire.ts";
import { type HttpOrigin, originOf } from "./origins.ts";
import { HttpOutput, lastChunks, type ResponseForm } from "./output.ts";
import type { HttpRequest } from "./protocol/request_body.ts";
import { HttpSyntaxError } from "./protocol/request_headers.ts";
import { type IncomingRequest, RequestReader } from "./protocol/request_reader.ts";
import { HttpResponse, type MovableBody } from "./protocol/response.ts";
import { errorJson } from "./reply.ts";
import type { ConnectedRequest, StreamMove } from "./types.ts";

/** Answers a request. It neither throws nor rejects. */
export type HttpHandler = (request: HttpRequest) => HttpResponse | Promise<HttpResponse>;

/** What all connections of a server share. */
export interface HttpShared {
  readonly answer: HttpHandler;
  /** The current time in the format of the Date header. */
  readonly date: () => string;
  readonly scheduler: OutputScheduler;
  /** Whether the server is stopping. Then each connection closes after its current response. */
  readonly isStopping: () => boolean;
  /**
   * Whether there is memory to buffer the requests of a client that is not reading responses yet.
   */
  readonly mayBuffer?: () => boolean;
  /** Whether the connection closes after the response to this request. */
  readonly shouldCloseAfter?: (request: HttpRequest) => boolean;
}

/**
 * What a connection waits for. All but `answer` have a time limit.
 *
 * - `request`: the first byte of the next request.
 * - `head`: the rest of a request's head.
 * - `answer`: the handler's response.
 * - `reader`: the client to read its output.
 * - `end`: the client to close its side, after the server has closed its own.
 */
export type WaitState = "request" | "head" | "answer" | "reader" | "end";

/** A client of the HTTP listener. Its requests are answered one after the other. */
export class HttpConnection implements ClientConnection {
  readonly createdAtMs: number = SYSTEM_CLOCK.monotonicMs();
  /** The number of timeout checks since the connection made progress. The server increases it. */
  idleChecks = 0;
  /** Whether the response is an event stream that a proxy may continue at another node. */
  hasMovableStream = false;
  readonly attempt: ClientConnection["attempt"];
  readonly adopt: ClientConnection["adopt"];
  readonly beginBatch: ClientConnection["beginBatch"];
  onEnd: ClientConnection["onEnd"];
  readonly #proxied: ProxiedRequests | undefined;
  readonly #socket: StreamSocket;
  readonly #origin: HttpOrigin;
  readonly #shared: HttpShared;
  readonly #reader: RequestReader;
  readonly #output: HttpOutput;
  readonly #onSettled = (response: HttpResponse) => this.#sendResponse(this.#request!, response);
  readonly #onSent = () => this.#onResponseSent();
  /** The request that is being answered. */
  #request: IncomingRequest | undefined;
  /** Whether the current response is the last one on this connection. */
  #isLastResponse = false;
  /** Whether the client's proxy is stopping, so that the connection ends after this response. */
  #isProxyStopping = false;
  /** Guards `#answerRequests` against reentry from a response that completes synchronously. */
  #isAnswering = false;
  #isPaused = false;
  #inputEnded = false;
  /** Whether the server is closing its side of the connection. */
  #isClosing = false;
  /** Whether the socket has also sent all output, including the end of the server's side. */
  #isClosed = false;
  /**
   * Tracks the responses with popped elements, which the cluster holds until they are delivered.
   * Its output positions count responses, not bytes. Undefined until the first such pop.
   */
  #pops: UnconfirmedPops | undefined;
  /** The number of responses that have been fully written to the socket. */
  #responseCount = 0;
  /** The bytes that have arrived since the last response. */
  #receivedBytes = 0;

  constructor(socket: StreamSocket, shared: HttpShared) {
    this.#socket = socket;
    this.#origin = originOf(socket);
    this.#shared = shared;
    this.#reader = new RequestReader((awaitsContinue) => {
      if (awaitsContinue && !this.#proxied?.continuesStream) {
        socket.write("HTTP/1.1 100 Continue\r\n\r\n");
        this.#proxied?.onContinueSent();
      }
      this.#resumeReading();
    });
    this.#output = new HttpOutput(socket, shared.scheduler);
    if (!(socket instanceof Tunnel)) return;
    this.#proxied = new ProxiedRequests(socket);
    this.attempt = socket.attempt;
    this.adopt = this.#proxied.adopt;
    this.beginBatch = this.#proxied.beginBatch;
    // A stopping node has the proxy move the client, unless the response announced a close.
    socket.onEnding = () => socket.movesAtEnd = shared.isStopping() && !this.#isLastResponse;
    socket.onFinish = () => this.#isProxyStopping = true;
  }

  get hasEnded(): boolean {
    return this.#inputEnded;
  }

  /** The memory of its input and unsent output, without large bodies and long replies. */
  get heldBytes(): number {
    const requestBytes = Math.min(this.#receivedBytes, QUEUED_INPUT_BYTES);
    const { readableLength = 0, writableLength } = this.#socket;
    return Math.max(requestBytes, this.#reader.heldBytes) + readableLength + writableLength;
  }

  get waitsFor(): WaitState {
    if (this.#isClosed) return "end";
    if (this.#output.isBehind || this.#isClosing) return "reader";
    if (this.#request !== undefined) return "answer";
    return this.#reader.heldBytes > 0 ? "head" : "request";
  }

  /** Handles bytes from the socket. */
  receive(chunk: Buffer): void {
    // Drop what arrives after the server has closed its side. Unread data would reset the
    // connection, and the client could lose the response.
    if (this.#isClosing) return;
    // The time limit for a head starts at its first byte, even if it arrives slowly.
    if (this.#reader.heldBytes === 0) this.idleChecks = 0;
    this.#receivedBytes += chunk.length;
    this.#reader.push(chunk);
    this.#answerRequests();
  }

  /** The client has closed its side. Its requests are still answered, but streams end. */
  onInputEnd(): void {
    this.#inputEnded = true;
    this.onEnd?.();
    this.#reader.end();
    if (this.#output.isEndless) this.#socket.destroy();
    else this.#answerRequests();
  }

  /** The socket has sent the written data. */
  onDrain(): void {
    this.idleChecks = 0;
    this.#output.onDrain();
  }

  /** The socket has also sent the end of the server's side. */
  onFinish(): void {
    this.idleChecks = 0;
    this.#isClosed = true;
  }

  /** The socket is closed. */
  onClose(): void {
    this.#isClosing = this.#inputEnded = true;
    this.onEnd?.();
    this.#pops?.onClosed(this.#responseCount + (this.#output.awaitsOnlySocket ? 1 : 0));
    this.#reader.clear();
    this.#output.cancel();
  }

  /** Closes the connection unless a request is being answered. */
  endIfIdle(): void {
    if (this.#request === undefined) this.#end();
  }

  /** Closes the connection immediately. */
  abort(): void {
    if (this.#socket instanceof Tunnel && this.#shared.isStopping()) this.#socket.move();
    else this.#socket.destroy();
  }

  /** Closes the connection, and frees its input without waiting for the socket's close event. */
  drop(): void {
    this.#isClosing = true;
    this.#reader.clear();
    this.abort();
  }

  /** Answers the received requests as far as possible. */
  #answerRequests(): void {
    if (this.#isAnswering) return;
    this.#isAnswering = true;
    while (this.#request === undefined && !this.#isLastResponse && !this.#isClosing) {
      const request = this.#nextRequest();
      if (request === undefined) break;
      this.#request = request;
      this.idleChecks = 0;
      request.origin = this.#origin;
      request.connection = this;
      if (!request.isHttp10) request.move = this.#proxied?.streamMove;
      const answer = this.#shared.answer(request);
      if (answer instanceof Promise) answer.then(this.#onSettled);
      else this.#sendResponse(request, answer);
    }
    this.#isAnswering = false;
    if (this.#inputEnded && this.#request === undefined && !this.#isLastResponse) this.#end();
    this.throttle();
  }

  /** Returns the next request. An invalid one is refused and ends the connection. */
  #nextRequest(): (IncomingRequest & ConnectedRequest) | undefined {
    try {
      return this.#reader.next();
    } catch (error) {
      if (!(error instanceof HttpSyntaxError)) throw error;
      this.refuse(error.status, error.message);
      return undefined;
    }
  }

  /** Sends an error response for an invalid or late request, then closes the connection. */
  refuse(status: number, why: string): void {
    const body = utf8Encode(errorJson(`ERR ${why}`));
    const response = new HttpResponse(status, { "Content-Type": "application/json" }, body);
    const form = { isHead: false, isHttp10: false, staysOpen: false };
    this.#isLastResponse = true;
    this.#output.send(response, this.#shared.date(), form, () => {
      this.#proxied?.onResponseEnd(/* unreadBytes */ 0, /* isLast */ true);
      this.#end();
    });
  }

  #sendResponse(request: IncomingRequest, response: HttpResponse): void {
    if (this.#isClosing) {
      if (typeof response.body === "object") response.body.cancel();
      return;
    }
    const { method, isHttp10, keepsAlive } = request;
    const movable = typeof response.body === "object" ? response.body.movable : undefined;
    // The client is in the middle of a response, and cannot be given a refusal. The proxy ends it.
    if (this.#proxied?.continuesStream && movable === undefined) return void this.#socket.destroy();
    // HTTP/1.0 has no chunked encoding, so the end of the connection marks the end of the body.
    const isUnframed = isHttp10 && typeof response.body === "object";
    // A stopping or isolated node need not close a proxy's client, because the proxy moves it.
    const mustClose = this.#proxied === undefined
      ? this.#shared.isStopping() || this.#shared.shouldCloseAfter?.(request)
      : this.#isProxyStopping || this.#reader.isInBody || movable !== undefined;
    const staysOpen = keepsAlive && !isUnframed && !mustClose && this.#reader.skipBody();
    this.#isLastResponse = !staysOpen;
    this.hasMovableStream = movable !== undefined;
    // Keep reading even past an unread body, because an event stream must notice a disconnect.
    if (this.#isLastResponse) this.throttle();
    this.idleChecks = 0;
    const form = { isHead: method === "HEAD", isHttp10, staysOpen };
    if (form.isHead || response.status !== 200) this.#pops?.replyLost();
    else this.#pops?.onQueued(this.#responseCount + 1);
    if (movable === undefined) this.#proxied?.onResponseStart(response, this.#reader.heldBytes);
    else Object.assign(form, this.#proxied!.onMovableStart(movable));
    this.#output.send(response, this.#shared.date(), form, this.#onSent);
    if (this.#isPaused) this.throttle();
  }

  popReceiver(): PopReceiver {
    return this.#pops ??= new UnconfirmedPops(SYSTEM_CLOCK, {
      written: () => this.#socket.writableLength === 0 ? this.#responseCount : 0,
      abort: () => this.#socket.destroy(),
    });
  }

  #onResponseSent(): void {
    this.#responseCount++;
    this.#pops?.onWritten();
    this.#receivedBytes = 0;
    this.#proxied?.onResponseEnd(this.#reader.heldBytes, this.#isLastResponse);
    this.#request = undefined;
    this.idleChecks = 0;
    if (this.#isLastResponse || this.#isProxyStopping || this.#shared.isStopping()) this.#end();
    else this.#answerRequests();
  }

  /** Closes the server's side after the written data. */
  #end(): void {
    if (this.#isClosing) return;
    this.#isClosing = true;
    this.#resumeReading();
    this.#socket.end();
  }

  /** Stops reading from a client while its body waits for a handler, or much input is buffered. */
  throttle(): void {
    const isClientAhead = this.#reader.heldBytes > INPUT_HIGH_WATER_BYTES ||
      (this.#reader.isBodyWaiting && !this.#isLastResponse);
    // A client may write its whole pipeline before it reads. This buffering requires no login.
    const keepsBuffering = isClientAhead && !this.#isLastResponse && this.#output.isBehind &&
      this.#reader.heldBytes < HTTP_BODY_BYTES_MAX && this.#shared.mayBuffer?.();
    if (this.#isClosing || !isClientAhead || keepsBuffering) return this.#resumeReading();
    this.#isPaused = true;
    this.#socket.pause();
  }

  #resumeReading(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    this.#socket.resume();
  }
}

/**
 * The requests of an HTTP client behind `balsa proxy`. After each response, this class sends the
 * proxy a mark: the input offset up to which requests are answered. The proxy can then move the
 * connection to another node between two requests, unless the mark has FLAG.pinned.
 *
 * An event stream has marks between its events, each with a cursor. The proxy keeps the stream's
 * request, and the next node runs that request again to continue the response from the cursor.
 */
class ProxiedRequests {
  readonly #tunnel: Tunnel;
  /** The offset of the current request in the client's input. */
  #requestOffset: number;
  /** How many commands of the current request have begun. */
  #begunCommands = 0;
  #hasBegunBatch = false;

  constructor(tunnel: Tunnel) {
    this.#tunnel = tunnel;
    this.#requestOffset = tunnel.attempt.confirmable = tunnel.hello.start;
  }

  /** Whether the request continues an event stream that another node has begun. */
  get continuesStream(): boolean {
    return (this.#tunnel.hello.flags & FLAG.subscribed) !== 0;
  }

  /** Undefined if the proxy cannot move event streams. */
  get streamMove(): StreamMove | undefined {
    const { hello: { keepsCursors, delivered = LOG_START }, attempt } = this.#tunnel;
    if (!keepsCursors) return undefined;
    return {
      cursor: this.continuesStream ? delivered : undefined,
      isRedirected: attempt.isRedirected,
      leaveFor: attempt.front && this.#leaveFor,
    };
  }

  /** An event stream begins that the proxy may move. It is the connection's last response. */
  onMovableStart(body: MovableBody): Pick<ResponseForm, "isContinued" | "onChunk" | "onStreamEnd"> {
    const tunnel = this.#tunnel;
    let change: StateChange | undefined = { streamEnd: lastChunks(body.lastChunk) };
    const onChunk = (queuedBytes: number, isLast: boolean): void => {
      const delivered = body.cursor();
      if (delivered === undefined || isLast) return;
      const canMove = delivered.published !== undefined;
      tunnel.mark({
        flags: FLAG.subscribed | FLAG.stays | FLAG.waits | (canMove ? 0 : FLAG.pinned),
        output: tunnel.written + queuedBytes,
        answered: Math.max(tunnel.received, tunnel.progress.answered),
        kept: this.#requestOffset,
        sinceMs: 0,
        delivered,
      }, change);
      change = undefined;
      tunnel.flush();
    };
    const onStreamEnd = (): void => {
      tunnel.destination = body.departure();
      if (tunnel.destination === undefined) return;
      onChunk(/* queuedBytes */ 0, /* isLast */ false);
      tunnel.end();
    };
    return { isContinued: this.continuesStream, onChunk, onStreamEnd };
  }

  /**
   * Binds a request's session to the proxy session, and returns the function that runs its
   * commands. A command is identified by the request's offset plus the command's number. That sum
   * is unique, because a request has more bytes than commands.
   */
  readonly adopt = (session: Session, keepsReads: boolean): (argv: readonly Bytes[]) => boolean => {
    const attempt = session.attempt = this.#tunnel.attempt;
    attempt.logsReads = attempt.isFollowed = keepsReads;
    return (argv) => {
      const offset = this.#requestOffset + this.#begunCommands + 1;
      const isTaken = attempt.execute(session, argv, offset, /* takesNewNames */ false);
      if (isTaken) this.#begunCommands++;
      return isTaken;
    };
  };

  readonly beginBatch = (): ProxiedRequest => {
    const isFirstBatch = !this.#hasBegunBatch;
    this.#hasBegunBatch = true;
    const isRepeated = this.#tunnel.hello.sent > this.#requestOffset;
    return { isFirstBatch, isRepeated, leaveFor: this.#leaveFor };
  };

  readonly #leaveFor = (shard: string): Promise<boolean> => this.#tunnel.attempt.leaveFor(shard);

  /** Sets a mark after a `100 Continue`. A move may repeat that response, which clients accept. */
  onContinueSent(): void {
    this.#mark(this.#requestOffset, /* flags */ 0);
  }

  /** A response begins. The proxy buffers it until it is complete, except for events and files. */
  onResponseStart({ body }: HttpResponse, unreadBytes: number): void {
    const isEventsOrFile = typeof body === "object" &&
      (body.isEndless || this.#begunCommands === 0);
    if (!isEventsOrFile) return;
    this.#tunnel.isStreaming = true;
    this.#mark(this.#tunnel.received - unreadBytes, FLAG.pinned);
  }

  /** A response is complete. `unreadBytes`: the received input that belongs to later requests. */
  onResponseEnd(unreadBytes: number, isLast: boolean): void {
    const tunnel = this.#tunnel;
    tunnel.isStreaming = false;
    const end = Math.max(tunnel.received - unreadBytes, tunnel.progress.answered);
    this.#requestOffset = tunnel.attempt.confirmable = end;
    this.#begunCommands = 0;
    this.#hasBegunBatch = false;
    this.#mark(this.#requestOffset, isLast ? FLAG.pinned : 0);
  }

  #mark(answered: number, flags: number): void {
    const tunnel = this.#tunnel;
    tunnel.mark({ flags, output: tunnel.written, answered, kept: answered, sinceMs: 0 });
    tunnel.flush();
  }
}
