import type { Buffer } from "node:buffer";
import { SYSTEM_CLOCK } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import { MAXCLIENTS_REACHED } from "../../resp/errors.ts";
import { NOT_STARTED } from "../../server/errors.ts";
import type { Limits } from "../../server/limits.ts";
import type { Server } from "../../server/server.ts";
import { type ClientPort, openClientPort, type OtherHosts, refuse } from "../client_port.ts";
import type { StreamSocket, TlsMaterial } from "../../sockets/types.ts";
import type { ConnectionLimits } from "../connection_limit.ts";
import { OpenConnections } from "../open_connections.ts";
import { OutputScheduler } from "../output_scheduler.ts";
import { RespSession } from "./session.ts";
import { addressOf, isLoopback } from "../../runtime/addresses.ts";

export interface RespListenerOptions {
  readonly host: string;
  readonly otherHosts?: OtherHosts;
  /** 0: any free port. */
  readonly port: number;
  readonly logger: Logger;
  readonly limits: Limits;
  /** Shared by all RESP listeners of the node. */
  readonly connections: ConnectionLimits;
  readonly nextSessionId: () => number;
  /** The scheduler for long output, shared by all listeners of the node. */
  readonly scheduler: OutputScheduler;
  /** Listens on this Unix socket instead of a port. */
  readonly path?: string;
  /** Serves only the commands of Redis Sentinel. */
  readonly isSentinel?: boolean;
  /** Clients speak TLS. */
  readonly tls?: TlsMaterial;
}

const IDLE_SWEEP_MS = 1000;

/** The RESP listener. Each socket has a RespSession. */
export class RespListener {
  readonly host: string;
  readonly port: number;
  readonly #net: ClientPort;
  readonly #sessions: OpenConnections<RespSession>;

  private constructor(
    net: ClientPort,
    o: RespListenerOptions,
    all: OpenConnections<RespSession>,
  ) {
    this.#net = net;
    this.#sessions = all;
    this.host = o.host;
    this.port = net.port;
  }

  /** Starts listening. Rejects with a ListenError. */
  static async listen(
    current: () => Server | undefined,
    options: RespListenerOptions,
  ): Promise<RespListener> {
    const sessions = new OpenConnections<RespSession>(
      IDLE_SWEEP_MS,
      (session) => checkTimeouts(session, options.limits),
    );
    const { host, otherHosts, port, path, tls, logger } = options;
    const failed = (error: Error): void =>
      logger.error("RESP listener failed", { error: error.message });
    const net = await openClientPort({ host, otherHosts, port, path, tls, failed }, {
      limits: options.connections,
      accept: (socket) => accept(current(), options, sessions, socket),
      refusal() {
        const server = current();
        if (server !== undefined) server.metrics.connectionsRejected++;
        return `-${MAXCLIENTS_REACHED}\r\n`;
      },
    });
    return new RespListener(net, options, sessions);
  }

  /** New connections get this certificate. */
  renew(tls: TlsMaterial): void {
    this.#net.renew?.(tls);
  }

  /** Stops accepting connections. */
  stopAccepting(): void {
    this.#sessions.stop();
    this.#net.close();
  }

  /** Closes each connection once the requests that it has received are answered. */
  finishAll(): void {
    for (const session of this.#sessions) session.finish();
  }

  /** Whether all connections have ended, except that of SHUTDOWN, which waits for the stop. */
  get isFinished(): boolean {
    return [...this.#sessions].every((session) =>
      session.isFinished || (session.localRunning && session.lastCommand === "shutdown")
    );
  }

  /** Closes every connection at once. */
  closeAll(): void {
    for (const session of this.#sessions) session.close(true);
  }
}

function checkTimeouts(session: RespSession, { idleTimeoutMs }: Limits): void {
  const nowMs = SYSTEM_CLOCK.monotonicMs();
  const mayTimeOut = idleTimeoutMs > 0 && session.type === "normal" && session.idle;
  if (mayTimeOut && nowMs - session.lastActiveMs > idleTimeoutMs) session.close(true);
  else session.checkUnread(nowMs);
}

function accept(
  server: Server | undefined,
  options: RespListenerOptions,
  sessions: OpenConnections<RespSession>,
  socket: StreamSocket,
): void {
  const { limits } = options;
  if (server === undefined) return refuse(socket, `-${NOT_STARTED.text}\r\n`);
  server.metrics.connectionsReceived++;
  const isRemote = options.path === undefined && !isLoopback(socket.remoteAddress ?? "");
  const session = new RespSession(server, socket, {
    id: options.nextSessionId(),
    nowMs: server.monotonicMs(),
    remoteAddress: options.path === undefined
      ? addressOf(socket.remoteAddress, socket.remotePort)
      : `${options.path}:0`,
    localAddress: options.path === undefined
      ? addressOf(socket.localAddress, socket.localPort)
      : `${options.path}:0`,
    isSecure: options.tls !== undefined,
    isRemote,
    passwordRequired: () => server.access.needsPassword({ isRemote }),
    restriction: () => server.access.restrictionOf("default"),
    defaultConsistency: server.defaultConsistency,
    levels: server.levels,
  }, options);
  sessions.add(session);
  server.sessions.set(session.id, session);
  server.access.connected(session);
  if (options.path === undefined) socket.setKeepAlive(limits.keepAliveMs > 0, limits.keepAliveMs);
  socket.on("data", (chunk: Buffer) => session.receive(chunk));
  socket.on("drain", () => session.drained());
  socket.on("end", () => session.endReceived());
  socket.on("error", () => session.close(true));
  socket.on("close", () => {
    session.gone();
    sessions.delete(session);
    server.sessions.delete(session.id);
  });
}
