// The port for monitoring and probes. It serves the proxy's own pages, and relays nothing.

import { Buffer } from "node:buffer";
import {
  type ClientPort,
  type ClientPortOptions,
  openClientPort,
} from "../listeners/client_port.ts";
import { ConnectionLimit } from "../listeners/connection_limit.ts";
import { closeAfter } from "../sockets/tcp.ts";
import type { StreamSocket } from "../sockets/types.ts";
import { OWN_REQUEST_BYTES, ownResponse, type PageSources } from "./pages.ts";
import { errorResponse, httpResponse } from "./refusals.ts";

/** The port has its own limit, so that a proxy at `--maxclients` can still be monitored. */
const CONNECTIONS_MAX = 16;
/** The time for a request and its response. */
const CONNECTION_MS = 5000;
const NOT_FOUND = JSON.stringify({ error: "this port serves only /metrics, /health and /ready" });

export type MetricsAddress = Pick<ClientPortOptions, "host" | "otherHosts" | "port">;

/** Rejects with a ListenError. */
export function openMetricsPort(
  options: MetricsAddress & Pick<ClientPortOptions, "failed">,
  sources: PageSources,
): Promise<ClientPort> {
  return openClientPort(options, {
    limits: {
      served: new ConnectionLimit(() => CONNECTIONS_MAX),
      refused: new ConnectionLimit(() => 0),
    },
    accept: (socket) => answer(socket, sources),
    refusal: () => errorResponse("http", "too many connections"),
  });
}

/** Answers the first request of a connection, and closes the connection. */
function answer(socket: StreamSocket, sources: PageSources): void {
  let head = Buffer.alloc(0);
  closeAfter(socket, CONNECTION_MS);
  socket.on("error", () => socket.destroy());
  socket.on("end", () => head.length < OWN_REQUEST_BYTES && socket.destroy());
  socket.on("data", (chunk: Buffer) => {
    if (head.length >= OWN_REQUEST_BYTES) return;
    head = Buffer.concat([head, chunk.subarray(0, OWN_REQUEST_BYTES)]);
    if (head.length < OWN_REQUEST_BYTES) return;
    const response = ownResponse(head, sources, /* servesMetrics */ true) ??
      httpResponse("404 Not Found", "application/json", NOT_FOUND);
    socket.write(response, "latin1");
    socket.end();
  });
}
