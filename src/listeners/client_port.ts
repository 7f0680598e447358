// Opens the ports and Unix sockets for clients, with or without TLS, and enforces the connection
// limits. The RESP listener, the HTTP listener and the proxy all use it.

import { Buffer } from "node:buffer";
import { SYSTEM_CLOCK } from "../base/clock.ts";
import type { Logger } from "../base/log.ts";
import { RepeatedLines } from "../base/repeated_lines.ts";
import { ListenError } from "../runtime/listen_error.ts";
import { bind } from "../sockets/node.ts";
import { closeAfter, listenTcp } from "../sockets/tcp.ts";
import { TlsServer } from "../sockets/tls.ts";
import type { ListenOptions, SocketListener, StreamSocket, TlsMaterial } from "../sockets/types.ts";
import { CONNECTION_BYTES, type ConnectionLimits } from "./connection_limit.ts";
import { asksForEvents } from "./http/protocol/event_request.ts";
import { allIpv6Addresses } from "../runtime/addresses.ts";

/** The idle time before the first TCP keepalive probe. */
const KEEP_ALIVE_MS = 300_000;
const HANDSHAKE_TIMEOUT_MS = 10_000;
/** How long a refused client has to finish its TLS handshake and read the error. */
const REFUSED_TIMEOUT_MS = 2000;

/** What a listener does with new connections. */
export interface Admission {
  readonly limits: ConnectionLimits;
  accept(socket: StreamSocket): void;
  /** Called for each connection over the limit. Returns the error bytes to send to it. */
  refusal(): string;
  /** Whether clients may ask for event streams of HTTP. Such a client is closed without an error. */
  readonly servesEvents?: boolean;
  /** Closes an idle connection in favour of a new one. Returns false if there is none. */
  evict?(): boolean;
}

/** Where clients connect. With a certificate, they speak TLS. */
export interface ClientPortOptions
  extends Pick<ListenOptions, "host" | "port" | "path" | "ipv6Only" | "failed"> {
  readonly tls?: TlsMaterial;
  /** For refused certificates. */
  readonly logger?: Logger;
  readonly otherHosts?: OtherHosts;
}

/**
 * Additional addresses with the same port. Addresses that the machine does not have are skipped.
 */
export interface OtherHosts {
  readonly hosts: readonly string[];
  /** Whether "::", here or as the first address, takes no IPv4 clients. */
  readonly isIpv6Only?: boolean;
  onUnavailable(host: string, error: ListenError): void;
}

/** A listening port or Unix socket for clients. */
export interface ClientPort extends SocketListener {
  /** Only with TLS: sets the certificate for new connections. Open connections are unaffected. */
  renew?(tls: TlsMaterial): void;
}

/** Listens for clients. Rejects with a ListenError. */
export async function openClientPort(
  { otherHosts, ...options }: ClientPortOptions,
  admission: Admission,
): Promise<ClientPort> {
  const [first, ...others] = options.path !== undefined
    ? [{ host: options.host }]
    : [options.host, ...otherHosts?.hosts ?? []]
      .flatMap((host) => host === "::" && otherHosts?.isIpv6Only ? allIpv6Addresses() : [{ host }]);
  const listeners = [await openAddress({ ...options, ...first }, admission)];
  const [{ port }] = listeners;
  for (const other of others) {
    try {
      listeners.push(await openAddress({ ...options, ...other, port }, admission));
    } catch (error) {
      if (error instanceof ListenError && error.code !== "EADDRINUSE") {
        otherHosts!.onUnavailable(other.host, error);
        continue;
      }
      for (const each of listeners) each.close();
      throw error;
    }
  }
  return listeners.length === 1 ? listeners[0] : {
    port,
    renew: (tls) => listeners.forEach((each) => each.renew?.(tls)),
    close(onClosed) {
      let openCount = listeners.length;
      const onEachClosed = () => --openCount === 0 && onClosed?.();
      for (const each of listeners) each.close(onEachClosed);
    },
  };
}

async function openAddress(
  { tls, logger, ...address }: ClientPortOptions,
  admission: Admission,
): Promise<ClientPort> {
  const options = {
    ...address,
    keepAliveMs: KEEP_ALIVE_MS,
    allowHalfOpen: true,
    catchesExceptions: true,
  };
  try {
    if (tls !== undefined) return await listenTls(options, admission, tls, logger);
    return await listenTcp(options, (socket) => {
      const verdict = admit(admission, socket, CONNECTION_BYTES.plain);
      if (verdict === "served") return admission.accept(socket);
      refuseOverLimit(socket, admission, admission.refusal());
      if (verdict === "dropped") socket.destroy();
    });
  } catch (error) {
    throw new ListenError(address.path ?? address.host, address.port, error);
  }
}

/**
 * Counts a new connection against the limits. A "refused" connection stays open briefly to receive
 * an error. A "dropped" one is not counted, and must be closed immediately.
 */
function admit(
  admission: Admission,
  socket: StreamSocket,
  bytes: number,
): "served" | "refused" | "dropped" {
  const { served, refused } = admission.limits;
  if (!served.isFull || admission.evict?.()) {
    served.add(socket, bytes);
    return "served";
  }
  if (refused.isFull) return "dropped";
  refused.add(socket);
  closeAfter(socket, REFUSED_TIMEOUT_MS);
  return "refused";
}

/** Like `refuse`, but spares an EventSource the error status, after which it would not try again. */
function refuseOverLimit(socket: StreamSocket, { servesEvents }: Admission, error: string): void {
  if (!servesEvents) return refuse(socket, error);
  let request: Buffer | undefined = Buffer.alloc(0);
  closeAfter(socket, REFUSED_TIMEOUT_MS);
  socket.on("error", () => {});
  socket.on("data", (chunk: Buffer) => {
    if (request === undefined) return;
    request = Buffer.concat([request, chunk]);
    const wantsEvents = asksForEvents(request);
    if (wantsEvents === undefined) return;
    request = undefined;
    if (!wantsEvents) socket.write(error, "latin1");
    socket.end();
  });
}

/** Sends an error, and closes the connection soon even if the client does not. */
export function refuse(socket: StreamSocket, error: string): void {
  socket.on("error", () => {});
  // Unread input would reset the connection, and the client could lose the error.
  socket.on("data", () => {});
  closeAfter(socket, REFUSED_TIMEOUT_MS);
  socket.write(error, "latin1");
  socket.end();
}

async function listenTls(
  options: ListenOptions,
  admission: Admission,
  tls: TlsMaterial,
  logger: Logger | undefined,
): Promise<ClientPort> {
  const logLines = logger && new RepeatedLines(logger, SYSTEM_CLOCK);
  const server = new TlsServer(tls, {
    ...options,
    failed({ remoteAddress: from }, reason) {
      // Log only certificate errors. Port scanners and load balancer checks fail for other reasons.
      if (!/certificate/i.test(reason)) return;
      logLines?.log("warn", "the TLS handshake of a client failed", { from, reason }, String(from));
    },
    begin(socket) {
      const verdict = admit(admission, socket, CONNECTION_BYTES.tls);
      const error = verdict === "served" ? undefined : admission.refusal();
      if (verdict === "dropped") return undefined;
      const timer = closeAfter(socket, HANDSHAKE_TIMEOUT_MS);
      return (secure) => {
        timer.cancel();
        if (error === undefined) admission.accept(secure);
        else refuseOverLimit(secure, admission, error);
      };
    },
  });
  return {
    ...await bind(server.listener, options),
    renew: (material) => server.renew(material),
  };
}
