import type { Buffer } from "node:buffer";
import { minOf } from "../../base/arrays.ts";
import { sleep, SYSTEM_CLOCK, within } from "../../base/clock.ts";
import {
  HTTP_HEAD_TIMEOUT_MS,
  HTTP_IDLE_TIMEOUT_MS,
  HTTP_LINGER_MS,
  HTTP_UNREAD_TIMEOUT_MS,
} from "../../constants.ts";
import { type ClientPort, openClientPort, type OtherHosts } from "../client_port.ts";
import type { StreamSocket, TlsMaterial } from "../../sockets/types.ts";
import { type ConnectionLimits, noConnectionLimits } from "../connection_limit.ts";
import { OpenConnections } from "../open_connections.ts";
import { OutputScheduler } from "../output_scheduler.ts";
import { HttpConnection, type HttpHandler, type HttpShared, type WaitState } from "./connection.ts";
import { errorJson } from "./reply.ts";
import type { Logger } from "../../base/log.ts";
import { dropLargest, type MemoryBudget } from "../../server/memory/budget.ts";

/** The time limit for each state of a connection, in milliseconds. */
export type HttpTimeouts = Readonly<Record<Exclude<WaitState, "answer">, number>>;

export interface HttpServerOptions {
  readonly host: string;
  readonly otherHosts?: OtherHosts;
  /** 0: any free port. */
  readonly port: number;
  readonly answer: HttpHandler;
  readonly shouldCloseAfter?: HttpShared["shouldCloseAfter"];
  /** The scheduler for long output, shared with the RESP listener. */
  readonly scheduler?: OutputScheduler;
  readonly timeouts?: Partial<HttpTimeouts>;
  /** Shared by HTTP and HTTPS; no limits if absent. */
  readonly connections?: ConnectionLimits;
  readonly budget?: MemoryBudget;
  /** HTTPS. */
  readonly tls?: TlsMaterial;
  readonly logger?: Logger;
}

const TIMEOUTS: HttpTimeouts = {
  request: HTTP_IDLE_TIMEOUT_MS,
  head: HTTP_HEAD_TIMEOUT_MS,
  reader: HTTP_UNREAD_TIMEOUT_MS,
  end: HTTP_LINGER_MS,
};
/** The longest interval between two checks of the connections' time limits. */
const CHECK_MS_MAX = 1000;
/** How long pending requests may take after stop(). */
const STOP_GRACE_MS = 5_000;
/** How long a stop waits for a request that a recently active client may be sending. */
const LAST_REQUEST_MS = 200;
const TOO_MANY_BODY = errorJson("ERR too many connections, try again later");
const TOO_MANY = "HTTP/1.1 503 Service Unavailable\r\nContent-Type: application/json\r\n" +
  `Content-Length: ${TOO_MANY_BODY.length}\r\nConnection: close\r\n\r\n${TOO_MANY_BODY}`;

/** An HTTP/1.1 server on plain sockets, which behaves the same on all three runtimes. */
export class HttpServer {
  readonly #options: HttpServerOptions;
  readonly #timeouts: HttpTimeouts;
  /** Undefined for a server without a port. */
  #listener: ClientPort | undefined;
  #onEmpty: (() => void) | undefined;
  readonly #connections: OpenConnections<HttpConnection>;
  /** The connections that may have buffers. Idle ones are removed when the buffers are counted. */
  readonly #active = new Set<HttpConnection>();
  /** The event streams that outlast `stop`, because their proxies will move them. */
  #movableStreams: readonly HttpConnection[] = [];
  readonly #shared: HttpShared;
  readonly #checkMs: number;
  #date = { second: 0, text: "" };
  #isStopping = false;

  /** Makes a server without a port, which gets its connections by `accept`. */
  constructor(options: HttpServerOptions) {
    this.#options = options;
    this.#timeouts = { ...TIMEOUTS, ...options.timeouts };
    this.#shared = {
      answer: options.answer,
      date: () => this.#dateHeader(),
      scheduler: options.scheduler ?? new OutputScheduler(),
      isStopping: () => this.#isStopping,
      shouldCloseAfter: options.shouldCloseAfter,
      mayBuffer: () => options.budget?.mayBuffer === true,
    };
    this.#checkMs = minOf(Object.values(this.#timeouts).map((ms) => ms / 4), CHECK_MS_MAX);
    this.#connections = new OpenConnections(this.#checkMs, (each) => this.#checkTimeouts(each));
    options.budget?.open("clients", {
      // Without a limit, `#shrink` closes nothing and only returns the size.
      bytes: () => this.#shrink(Infinity),
      shrink: (bytes) => this.#shrink(bytes),
    });
  }

  /** Starts listening. Rejects with a ListenError. */
  static async listen(options: HttpServerOptions): Promise<HttpServer> {
    const server = new HttpServer(options);
    const { host, otherHosts, port, tls, logger, connections = noConnectionLimits() } = options;
    const portOptions = { host, otherHosts, port, tls, logger, failed: () => {} };
    server.#listener = await openClientPort(portOptions, {
      limits: connections,
      accept: (socket) => server.accept(socket),
      refusal: () => TOO_MANY,
      servesEvents: true,
      evict: () => server.#evict(),
    });
    return server;
  }

  get isSecure(): boolean {
    return this.#options.tls !== undefined;
  }

  /** New connections get this certificate. */
  renew(tls: TlsMaterial): void {
    this.#listener?.renew?.(tls);
  }

  /** The port that the server listens on. */
  get port(): number {
    return this.#listener?.port ?? 0;
  }

  /**
   * Stops accepting connections and waits for pending requests, until `graceEnded` settles or for
   * at most 5 s. Then closes the remaining connections, mostly streams. The event streams that a
   * proxy can move stay open until `abortAll`.
   */
  async stop(graceEnded?: () => Promise<unknown>): Promise<void> {
    this.#isStopping = true;
    const movable = [...this.#connections].filter((each) => each.hasMovableStream);
    for (const connection of movable) this.#connections.delete(connection);
    this.#movableStreams = this.#movableStreams.concat(movable);
    const closed = new Promise<void>((resolve) => {
      if (this.#listener !== undefined) this.#listener.close(() => resolve());
      else if (this.#connections.size > 0) this.#onEmpty = resolve;
      else resolve();
    });
    // Close quiet connections now. Recently active ones get a moment to send a last request.
    for (const connection of this.#connections) {
      if (connection.idleChecks > 1) connection.endIfIdle();
    }
    await Promise.race([closed, sleep(SYSTEM_CLOCK, LAST_REQUEST_MS)]);
    for (const connection of this.#connections) connection.endIfIdle();
    const finished = Promise.race(graceEnded === undefined ? [closed] : [closed, graceEnded()]);
    await within(SYSTEM_CLOCK, STOP_GRACE_MS, finished, () => {}).catch(() => {});
    for (const connection of this.#connections) connection.abort();
    await closed;
    this.#connections.stop();
  }

  /** Closes all connections immediately. */
  abortAll(): void {
    for (const connection of [...this.#connections, ...this.#movableStreams]) connection.abort();
  }

  accept(socket: StreamSocket): void {
    const connection = new HttpConnection(socket, this.#shared);
    socket.on("data", (chunk: Buffer) => {
      this.#options.budget?.receives(chunk.length);
      connection.receive(chunk);
      if (!connection.hasEnded) this.#active.add(connection);
    });
    socket.on("drain", () => connection.onDrain());
    socket.on("end", () => connection.onInputEnd());
    socket.on("finish", () => connection.onFinish());
    socket.on("error", () => connection.abort());
    socket.on("close", () => {
      this.#connections.delete(connection);
      this.#active.delete(connection);
      connection.onClose();
      if (this.#connections.size === 0) this.#onEmpty?.();
    });
    this.#connections.add(connection);
  }

  /** Closes the connection that has been idle for longest. Returns false if none is idle. */
  #evict(): boolean {
    let oldest: HttpConnection | undefined;
    for (const connection of this.#connections) {
      if (connection.waitsFor !== "request" && connection.waitsFor !== "end") continue;
      if (oldest === undefined || connection.idleChecks > oldest.idleChecks) oldest = connection;
    }
    if (oldest === undefined) return false;
    this.#drop(oldest);
    return true;
  }

  /** Closes the connections with the largest buffers. Returns the size of the remaining buffers. */
  #shrink(bytesMax: number): number {
    for (const each of this.#active) if (each.waitsFor === "request") this.#active.delete(each);
    return dropLargest([...this.#active], bytesMax, {
      sizeOf: (connection) => connection.heldBytes,
      drop: (connection) => {
        this.#options.budget?.onEvicted();
        this.#drop(connection);
      },
    });
  }

  #drop(connection: HttpConnection): void {
    // The descriptor is freed immediately, but some runtimes report the close later.
    this.#connections.delete(connection);
    this.#active.delete(connection);
    connection.drop();
  }

  #dateHeader(): string {
    const second = Math.floor(Date.now() / 1000);
    if (second !== this.#date.second) this.#date = { second, text: new Date().toUTCString() };
    return this.#date.text;
  }

  /** Closes a connection that has exceeded its time limit. */
  #checkTimeouts(connection: HttpConnection): void {
    connection.idleChecks++;
    const { waitsFor } = connection;
    if (waitsFor === "answer") return;
    if (waitsFor === "reader") connection.throttle();
    if (connection.idleChecks * this.#checkMs <= this.#timeouts[waitsFor]) return;
    if (waitsFor === "request") connection.endIfIdle();
    else if (waitsFor === "head") connection.refuse(408, "the request's head came too slowly");
    else connection.abort();
  }
}
