import type { Buffer } from "node:buffer";
import type { Bytes } from "../base/bytes.ts";
import type { Nodes } from "./nodes.ts";
import { httpResponse } from "./refusals.ts";

const OWN_REQUEST = /^(GET|HEAD) \/(health|ready|metrics)\/?[ ?]/;

/** What a proxy has done since its start. */
export class ProxyCounts {
  connections = 0;
  moves = 0;
  movedSubscribers = 0;
  refusals = 0;
  dropped = 0;
}

export interface PageSources {
  readonly nodes: Nodes;
  readonly counts: ProxyCounts;
  readonly clients: number;
  readonly heldBytes: number;
}

/** The response if a request is for the proxy's own /health, /ready or /metrics. */
export function ownResponse(request: Buffer, sources: PageSources): Bytes | undefined {
  const [, method, page] = OWN_REQUEST.exec(request.toString("latin1", 0, 16)) ?? [];
  if (page === undefined) return undefined;
  const response = responseOf(page, sources);
  return method === "HEAD" ? response.slice(0, response.indexOf("\r\n\r\n") + 4) : response;
}

function responseOf(page: string, sources: PageSources): Bytes {
  const { nodes } = sources;
  if (page === "metrics") {
    return httpResponse("200 OK", "text/plain; version=0.0.4", metricsOf(sources));
  }
  if (nodes.isServing) {
    return httpResponse(
      "200 OK",
      "application/json",
      `{"status":"${page === "ready" ? page : "ok"}"}`,
    );
  }
  const body = JSON.stringify({ error: `not ready: no node serves (${nodes.reasons})` });
  return httpResponse("503 Service Unavailable", "application/json", body);
}

function metricsOf({ nodes, counts, clients, heldBytes }: PageSources): string {
  const serving = new Set(
    nodes.all.filter((each) => nodes.serves(each)).map(({ report }) => report!.nodeId),
  );
  const rows: readonly (readonly [name: string, value: number, help: string])[] = [
    ["clients", clients, "Open connections of clients"],
    ["buffered_bytes", heldBytes, "Unanswered requests and unread replies"],
    ["serving_nodes", serving.size, "Nodes that can serve"],
    ["connections_total", counts.connections, "Accepted connections"],
    ["moves_total", counts.moves, "Connections that lost their node"],
    [
      "moved_subscribers_total",
      counts.movedSubscribers,
      "Subscribers that may have missed messages",
    ],
    ["refused_requests_total", counts.refusals, "Requests that no node answered in time"],
    ["dropped_clients_total", counts.dropped, "Clients closed at --buffer-mb"],
  ];
  return rows.map(([suffix, value, help]) => {
    const [name, type] = [`balsa_proxy_${suffix}`, suffix.endsWith("_total") ? "counter" : "gauge"];
    return `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n${name} ${value}\n`;
  }).join("");
}
