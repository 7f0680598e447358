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
import { beginsWith, MAGIC, MAGIC_TOO_OLD } from "../proxied/wire.ts";
import type { SessionOptions } from "../../server/clients/session.ts";
import type { Tunnel } from "../proxied/tunnel.ts";
import { ProxyConnection } from "../proxied/connection.ts";
import type { Proxies } from "../proxied/proxies.ts";
import { messageOf } from "../../base/errors.ts";
import { ProxiedSession } from "./proxied_session.ts";
import { dropLargest, type MemoryBudget } from "../../server/memory/budget.ts";

export interface RespListenerOptions {
  readonly host: string;
  readonly otherHosts?: OtherHosts;
  /** 0: any free port. */
  readonly port: number;
  readonly logger: Logger;
  readonly limits: Limits;
  readonly budget: MemoryBudget;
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
  /** Without it, proxies cannot connect. */
  readonly proxies?: Proxies;
}

/** The connections of a listener. */
interface Accepted {
  readonly sessions: OpenConnections<RespSession>;
  /** The connections of proxies. Each client behind a proxy is also in `sessions`. */
  readonly proxies: Set<ProxyConnection>;
}

const IDLE_SWEEP_MS = 1000;

/** The RESP listener. Each socket has a RespSession. */
export class RespListener {
  readonly host: string;
  readonly port: number;
  readonly #clientPort: ClientPort;
  readonly #sessions: OpenConnections<RespSession>;
  readonly #proxies: ReadonlySet<ProxyConnection>;

  private constructor(port: ClientPort, host: string, { sessions, proxies }: Accepted) {
    this.#clientPort = port;
    this.#sessions = sessions;
    this.#proxies = proxies;
    this.host = host;
    this.port = port.port;
  }

  /** Starts listening. Rejects with a ListenError. */
  static async listen(
    currentServer: () => Server | undefined,
    options: RespListenerOptions,
  ): Promise<RespListener> {
    const sessions = new OpenConnections<RespSession>(
      IDLE_SWEEP_MS,
      (session) => checkTimeouts(session, options.limits),
    );
    const accepted: Accepted = { sessions, proxies: new Set() };
    const { host, otherHosts, port, path, tls, logger } = options;
    const failed = (error: Error): void =>
      logger.error("RESP listener failed", { error: error.message });
    const clientPort = await openClientPort({ host, otherHosts, port, path, tls, logger, failed }, {
      limits: options.connections,
      accept: (socket) => accept(currentServer(), options, accepted, socket),
      refusal() {
        const server = currentServer();
        if (server !== undefined) server.metrics.connectionsRejected++;
        return `-${MAXCLIENTS_REACHED}\r\n`;
      },
    });
    openAccount(options.budget, accepted.proxies);
    return new RespListener(clientPort, host, accepted);
  }

  /** New connections get this certificate. */
  renew(tls: TlsMaterial): void {
    this.#clientPort.renew?.(tls);
  }

  /** Stops accepting connections. */
  stopAccepting(): void {
    this.#sessions.stop();
    this.#clientPort.close();
  }

  /**
   * Closes each connection once its received requests are answered. Returns whether all connections
   * have ended, except one that runs SHUTDOWN and so waits for the stop.
   */
  finish(withSubscribers: boolean): boolean {
    const sessions = [...this.#sessions].filter(({ type }) => withSubscribers || type !== "pubsub");
    for (const session of sessions) session.finish();
    return sessions.every((session) =>
      session.isFinished || (session.localRunning && session.lastCommand === "shutdown")
    );
  }

  /** Closes every connection immediately. */
  closeAll(): void {
    for (const session of this.#sessions) session.dismiss(/* now */ true);
    for (const proxy of this.#proxies) proxy.destroy();
  }
}

/** Charges the buffers of proxy connections to the memory budget, which may close the largest. */
function openAccount(budget: MemoryBudget, proxies: Set<ProxyConnection>): void {
  const shrink = (bytesMax: number): number =>
    dropLargest([...proxies], bytesMax, {
      sizeOf: (proxy) => proxy.heldBytes,
      drop: (proxy) => {
        budget.onEvicted();
        proxies.delete(proxy);
        proxy.destroy();
      },
    });
  budget.open("clients", { bytes: () => shrink(Infinity), shrink });
}

function checkTimeouts(session: RespSession, { idleTimeoutMs }: Limits): void {
  const nowMs = SYSTEM_CLOCK.monotonicMs();
  const mayTimeOut = idleTimeoutMs > 0 && session.type === "normal" && session.idle &&
    session.monitor === undefined;
  if (mayTimeOut && nowMs - session.lastActiveMs > idleTimeoutMs) session.close(/* now */ true);
  else session.checkProgress(nowMs);
}

/** Serves a client, or a proxy if the first bytes are a proxy's. */
function accept(
  server: Server | undefined,
  options: RespListenerOptions,
  { sessions, proxies }: Accepted,
  socket: StreamSocket,
): void {
  const { limits } = options;
  if (server === undefined) return refuse(socket, `-${NOT_STARTED.text}\r\n`);
  server.metrics.connectionsReceived++;
  if (options.path === undefined) socket.setKeepAlive(limits.keepAliveMs > 0, limits.keepAliveMs);
  const socketOptions = sessionOptions(server, options, socket);
  const session = new RespSession(server, socket, socketOptions, options);
  const unregister = register(server, sessions, session, socket);
  const acceptResp = (tunnel: Tunnel): void => {
    const proxiedSession = new ProxiedSession(
      server,
      tunnel,
      { ...sessionOptions(server, options, tunnel), defaultConsistency: tunnel.hello.consistency },
      options,
    );
    register(server, sessions, proxiedSession, tunnel);
    tunnel.on("data", (chunk: Buffer) => proxiedSession.receive(chunk));
  };
  let proxy: ProxyConnection | undefined;
  socket.on("data", (chunk: Buffer) => {
    if (proxy !== undefined) return proxy.receive(chunk);
    const isFirstChunk = session.traffic.reads === 0;
    if (!isFirstChunk || options.proxies === undefined) return session.receive(chunk);
    if (beginsWith(chunk, MAGIC_TOO_OLD)) {
      options.proxies.node.onProxyTooOld?.(socket.remoteAddress ?? "this machine");
      socket.destroy();
      return;
    }
    if (!beginsWith(chunk, MAGIC)) return session.receive(chunk);
    unregister();
    proxy = new ProxyConnection(socket, {
      proxies: options.proxies,
      server,
      clock: SYSTEM_CLOCK,
      viewpoint: socketOptions,
      limit: options.connections.served,
      defer: (run) => queueMicrotask(run),
      acceptResp,
      onClientError: (error) =>
        options.logger.error("a client of a proxy is closed", { error: messageOf(error) }),
    });
    proxies.add(proxy);
    socket.on("close", () => proxies.delete(proxy!));
    proxy.receive(chunk.subarray(MAGIC.length));
  });
}

function sessionOptions(
  server: Server,
  { path, tls, nextSessionId }: RespListenerOptions,
  socket: StreamSocket,
): SessionOptions {
  const isRemote = path === undefined && !isLoopback(socket.remoteAddress ?? "");
  const unixAddress = path === undefined ? undefined : `${path}:0`;
  return {
    id: nextSessionId(),
    nowMs: server.monotonicMs(),
    remoteAddress: unixAddress ?? addressOf(socket.remoteAddress, socket.remotePort),
    localAddress: unixAddress ?? addressOf(socket.localAddress, socket.localPort),
    isSecure: tls !== undefined,
    isRemote,
    passwordRequired: () => server.access.needsPassword({ isRemote }),
    restriction: () => server.access.restrictionOf("default"),
    defaultConsistency: server.defaultConsistency,
    levels: server.levels,
  };
}

/** Registers a session until its socket closes, or until the returned function is called. */
export function register(
  server: Server,
  sessions: Pick<OpenConnections<RespSession>, "add" | "delete">,
  session: RespSession,
  socket: StreamSocket,
): () => void {
  const unregister = (): void => {
    session.onClose();
    server.onSessionEnded(session);
    server.access.disconnected(session);
    sessions.delete(session);
    server.sessions.delete(session.id);
  };
  sessions.add(session);
  server.sessions.set(session.id, session);
  server.access.connected(session);
  socket.on("drain", () => session.onDrain());
  socket.on("end", () => session.onInputEnd());
  socket.on("error", () => session.close(/* now */ true));
  socket.on("close", unregister);
  return unregister;
}
