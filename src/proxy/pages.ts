// The HTTP pages that a proxy serves itself instead of relaying them: /health, /ready and /metrics.

import type { Buffer } from "node:buffer";
import { minOf } from "../base/arrays.ts";
import { type Bytes, utf8Encode } from "../base/bytes.ts";
import type { Nodes } from "./nodes.ts";
import type { ShardNodes } from "./shard_nodes.ts";
import { errorResponse, httpResponse } from "./refusals.ts";

const OWN_REQUEST = /^(GET|HEAD) \/(health|ready|metrics)\/?[ ?]/;
/** The start of a request that is enough to match `OWN_REQUEST`. */
export const OWN_REQUEST_BYTES = 16;
/** A request for /health tries a new connection to each node, if the last try is this old. */
const VERIFIED_MS = 5000;

/** Counters since the start of the proxy. */
export class ProxyCounts {
  connections = 0;
  moves = 0;
  movedSubscribers = 0;
  refusals = 0;
  dropped = 0;
}

/** The state of a set of TLS files. */
export interface CertificateStatus {
  readonly problems: readonly string[];
  /** The Unix time of the first expiry, or Infinity. */
  readonly expiresMs: number;
}

export interface PageSources {
  /** The nodes at which a new client begins. */
  readonly nodes: Nodes;
  readonly shards: Pick<ShardNodes, "listed" | "problems">;
  readonly portProblems: readonly string[];
  readonly counts: ProxyCounts;
  readonly clients: number;
  readonly heldBytes: number;
  /** Whether a new client would be served. */
  readonly isReady: boolean;
  readonly isDraining: boolean;
  /** Those for the nodes and those for the clients, where TLS is used. */
  readonly certificates: readonly CertificateStatus[];
}

/** The response if a request is for the proxy's own /health, /ready or, if served, /metrics. */
export function ownResponse(
  request: Buffer,
  sources: PageSources,
  servesMetrics: boolean,
): Bytes | undefined {
  const [, method, page] = OWN_REQUEST.exec(request.toString("latin1", 0, OWN_REQUEST_BYTES)) ?? [];
  if (page === undefined || (page === "metrics" && !servesMetrics)) return undefined;
  const response = responseOf(page, sources);
  return method === "HEAD" ? response.slice(0, response.indexOf("\r\n\r\n") + 4) : response;
}

function responseOf(page: string, sources: PageSources): Bytes {
  const { nodes } = sources;
  if (page === "metrics") {
    return httpResponse("200 OK", "text/plain; version=0.0.4", metricsOf(sources));
  }
  if (page === "health") {
    for (const node of listedNodes(sources)) node.tryNewConnection(VERIFIED_MS);
  }
  const isStopping = page === "ready" && sources.isDraining;
  if (isStopping || !sources.isReady) {
    const reason = isStopping ? "the proxy stops" : `no node serves (${nodes.reasons})`;
    return errorResponse("http", `not ready: ${reason}`);
  }
  const problems = page === "health" ? problemsOf(sources) : [];
  const body = problems.length > 0
    ? { status: "warning", problems }
    : { status: page === "ready" ? page : "ok" };
  return httpResponse("200 OK", "application/json", utf8Encode(JSON.stringify(body)));
}

/** Problems that may stop a working proxy later, for example after a failover. */
export function problemsOf({ nodes, shards, portProblems, certificates }: PageSources): string[] {
  const serving = shards.listed.filter((each) => each.isServing || each === nodes);
  return [
    ...nodes.isServing ? shards.problems : [],
    ...serving.flatMap(failoverProblems),
    ...portProblems,
    ...certificates.flatMap(({ problems }) => problems),
  ];
}

function listedNodes({ shards }: PageSources): Nodes["all"] {
  return shards.listed.flatMap(({ all }) => all);
}

function failoverProblems(nodes: Nodes): string[] {
  const voters = nodes.best?.report?.voters ?? 0;
  const serving = countOf(nodes.all.filter(({ serves, report }) => serves && !report!.isReplica));
  const tooFew = serving < voters;
  const relevantNodes = nodes.all.filter(({ serves }) => serves || tooFew);
  return [
    ...tooFew ? [`only ${serving} of ${voters} voters could serve this proxy in a failover`] : [],
    ...relevantNodes.flatMap((node) => nodes.problemOf(node) ?? []),
  ];
}

/** Counts distinct nodes, because a node may have several addresses. */
function countOf(nodes: Nodes["all"]): number {
  return new Set(nodes.map(({ report }) => `${report!.clusterId} ${report!.nodeId}`)).size;
}

function metricsOf(sources: PageSources): string {
  const { counts, clients, heldBytes, certificates } = sources;
  const nodes = listedNodes(sources);
  const expiresMs = minOf(certificates.map((each) => each.expiresMs), Infinity);
  const bulk = nodes.reduce(
    (sum, { connection }) => sum + (connection?.bulkConnections ?? 0),
    0,
  );
  const rows: readonly (readonly [name: string, value: number, help: string])[] = [
    ["clients", clients, "Open connections of clients"],
    ["buffered_bytes", heldBytes, "Unanswered requests and unread replies"],
    ["serving_nodes", countOf(nodes.filter(({ serves }) => serves)), "Nodes that can serve"],
    ["bulk_connections", bulk, "Further connections to distant nodes, for large values"],
    ["problems", problemsOf(sources).length, "Problems that /health lists"],
    [
      "certificate_expiry_timestamp_seconds",
      expiresMs / 1000,
      "When the first certificate expires",
    ],
    ["connections_total", counts.connections, "Accepted connections"],
    ["moves_total", counts.moves, "Connections that lost their node"],
    [
      "moved_subscribers_total",
      counts.movedSubscribers,
      "Subscribers that have lost their node",
    ],
    ["refused_requests_total", counts.refusals, "Requests that no node answered in time"],
    ["dropped_clients_total", counts.dropped, "Clients closed at --buffer-mb"],
  ];
  return rows.filter(([, value]) => value < Infinity).map(([suffix, value, help]) => {
    const name = `balsa_proxy_${suffix}`;
    const type = suffix.endsWith("_total") ? "counter" : "gauge";
    return `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n${name} ${value}\n`;
  }).join("");
}
