import { type Bytes, utf8Encode } from "../../base/bytes.ts";
import type { Consistency, Durability } from "../../commands/client_view.ts";
import { isStale, parseConsistency, parseDurability } from "../../commands/levels.ts";
import {
  IDEMPOTENCY_KEY_BYTES_MAX,
  IDEMPOTENCY_TTL_DEFAULT_MS,
  IDEMPOTENCY_TTL_MAX_MS,
} from "../../constants.ts";
import type { HttpRequest } from "./protocol/request_body.ts";
import { HttpProblem, type Position } from "./types.ts";

/** The reply format that a client requests; `resp2` is the RESP2 encoding. */
export type ReplyFormat = "json" | "base64" | "resp2";

/** The request of an Idempotency-Key header. */
export interface Idempotency {
  readonly key: Bytes;
  /** How long the reply is stored, in decimal digits. */
  readonly ttlMs: Bytes;
}

/** How a request is run and answered, according to its headers. */
export interface RequestOptions {
  readonly format: ReplyFormat;
  /** Undefined: the level of the tenant or the cluster. */
  readonly consistency: Consistency | undefined;
  readonly durability: Durability | undefined;
  /** The log index that this node must have applied before the request runs. */
  readonly minIndex: number;
  readonly idempotency: Idempotency | undefined;
  /** The id of the commands' database. It depends on the sender, so `Senders` sets it. */
  readonly db: number;
}

/** The values from a request's headers, which do not depend on its path. */
export class ParsedHeaders {
  readonly authorization: Bytes | null;
  /** Why the request is refused on a server that asks for no token. */
  readonly foreignProblem: HttpProblem | undefined;
  readonly requestOptions: RequestOptions | HttpProblem;
  /** The header Balsa-Database. */
  readonly database: Bytes | null;
  readonly clusterId: string;
  readonly defaultConsistency: Consistency | undefined;

  constructor(
    headers: HttpRequest["headers"],
    foreign: HttpProblem | undefined,
    clusterId: string,
    defaultConsistency: Consistency | undefined,
  ) {
    this.authorization = headers.get("authorization");
    this.foreignProblem = foreign;
    this.requestOptions = parseRequestOptions(headers, clusterId, defaultConsistency);
    this.database = headers.get("balsa-database");
    this.clusterId = clusterId;
    this.defaultConsistency = defaultConsistency;
  }
}

/**
 * Parses the headers. `clusterId` identifies the sync tokens of this cluster. `defaultConsistency`
 * is the consistency of requests that ask for none.
 */
function parseRequestOptions(
  headers: HttpRequest["headers"],
  clusterId: string,
  defaultConsistency?: Consistency,
): RequestOptions | HttpProblem {
  const format = replyFormat(headers);
  if (format instanceof HttpProblem) return format;
  const consistency = consistencyOf(headers) ?? defaultConsistency;
  if (consistency instanceof HttpProblem) return consistency;
  const minIndex = minIndexOf(headers, consistency, clusterId);
  if (minIndex instanceof HttpProblem) return minIndex;
  const idempotency = idempotencyOf(headers);
  if (idempotency instanceof HttpProblem) return idempotency;
  const header = headers.get("balsa-durability");
  const durability = header === null ? undefined : parseDurability(header);
  if (header !== null && durability === undefined) {
    return new HttpProblem(400, `ERR unsupported Balsa-Durability: ${header} (disk or memory)`);
  }
  return { format, consistency, durability, minIndex, idempotency, db: 0 };
}

/**
 * How the positions of a tenant relate to this node's log: they are those of the log, they differ
 * by an offset because the tenant has moved here, or they are on other shards.
 */
export type TenantPositions = "same" | "shifted" | "elsewhere";

/**
 * The options in a cluster with shards. A request with a position that this node cannot wait for
 * reads linearizably instead. A sync token has the position of a log, and not that of its tenant.
 */
export function withoutForeignPosition(
  options: RequestOptions,
  headers: HttpRequest["headers"],
  positions: TenantPositions,
): RequestOptions {
  const hasIndex = Number(headers.get("balsa-min-index")) > 0;
  const hasToken = Boolean(headers.get("upstash-sync-token"));
  const mayWait = hasIndex
    ? positions === "same" && !hasToken
    : !hasToken || (positions !== "elsewhere" && options.minIndex > 0);
  return mayWait ? options : { ...options, consistency: "linearizable", minIndex: 0 };
}

/** Parses the headers Upstash-Encoding and Upstash-Response-Format. */
function replyFormat(headers: HttpRequest["headers"]): ReplyFormat | HttpProblem {
  const encoding = headers.get("upstash-encoding");
  // The second spelling is from the examples in Upstash's documentation.
  const responseFormat = headers.get("upstash-response-format") ??
    headers.get("upstash-reponse-format");
  if (encoding !== null && encoding.toLowerCase() !== "base64") {
    return new HttpProblem(400, `ERR unsupported Upstash-Encoding: ${encoding}`);
  }
  if (responseFormat === null || responseFormat.toLowerCase() === "json") {
    return encoding === null ? "json" : "base64";
  }
  if (responseFormat.toLowerCase() !== "resp2") {
    return new HttpProblem(400, `ERR unsupported Upstash-Response-Format: ${responseFormat}`);
  }
  return encoding === null ? "resp2" : ENCODING_WITH_RESP2;
}

/** Whether a request has chosen stale reads. The default of a read replica does not count. */
export function asksForStale(headers: HttpRequest["headers"]): boolean {
  const level = consistencyOf(headers);
  return typeof level === "string" && isStale(level);
}

/** Parses the header Balsa-Consistency. */
function consistencyOf(headers: HttpRequest["headers"]): Consistency | HttpProblem | undefined {
  const header = headers.get("balsa-consistency");
  if (header === null) return undefined;
  return parseConsistency(header) ?? new HttpProblem(
    400,
    `ERR unsupported Balsa-Consistency: ${header} (linearizable, lease, stale or stale 500ms)`,
  );
}

/** Parses the header Balsa-Database. SELECT is refused, as each request has its own session. */
export function parseDatabase(header: Bytes, count: number): number | HttpProblem {
  if (/^\d{1,5}$/.test(header.trim()) && Number(header) < count) return Number(header);
  return new HttpProblem(
    400,
    `ERR Balsa-Database is not a number from 0 to ${count - 1}: ${header}`,
  );
}

/**
 * Returns the higher index of Balsa-Min-Index and the sync token. The token is ignored for
 * linearizable reads, as they see all earlier writes anyway.
 */
function minIndexOf(
  headers: HttpRequest["headers"],
  consistency: Consistency | undefined,
  clusterId: string,
): number | HttpProblem {
  const header = headers.get("balsa-min-index");
  let minIndex = 0;
  if (header !== null) {
    if (!/^\d{1,15}$/.test(header.trim())) {
      return new HttpProblem(400, `ERR Balsa-Min-Index is not the index of an entry: ${header}`);
    }
    minIndex = Number(header);
  }
  if (consistency === undefined || consistency === "linearizable") return minIndex;
  const token = headers.get("upstash-sync-token");
  return token === null ? minIndex : Math.max(minIndex, indexOfSyncToken(token, clusterId));
}

/**
 * Parses `Idempotency-Key: key`, also with quotes as in the IETF draft, and Balsa-Idempotency-Ttl.
 */
function idempotencyOf(headers: HttpRequest["headers"]): Idempotency | undefined | HttpProblem {
  const header = headers.get("idempotency-key");
  if (header === null) return undefined;
  const trimmed = header.trim();
  const key = utf8Encode(/^".*"$/.test(trimmed) ? trimmed.slice(1, -1) : trimmed);
  if (key === "" || key.length > IDEMPOTENCY_KEY_BYTES_MAX) {
    return new HttpProblem(
      400,
      `ERR Idempotency-Key must have 1 to ${IDEMPOTENCY_KEY_BYTES_MAX} bytes`,
    );
  }
  const ttl = headers.get("balsa-idempotency-ttl")?.trim() ?? String(IDEMPOTENCY_TTL_DEFAULT_MS);
  if (!/^[1-9]\d{0,14}$/.test(ttl) || Number(ttl) > IDEMPOTENCY_TTL_MAX_MS) {
    return new HttpProblem(
      400,
      `ERR Balsa-Idempotency-Ttl must be milliseconds from 1 to ${IDEMPOTENCY_TTL_MAX_MS}`,
    );
  }
  return { key, ttlMs: ttl };
}

const ENCODING_WITH_RESP2 = new HttpProblem(
  400,
  "ERR Upstash-Encoding cannot be used with Upstash-Response-Format: resp2",
);

/** The number of characters of the cluster ID in a token. */
const TAG_LENGTH = 8;

/**
 * Returns the Upstash-Sync-Token for a position: `CLUSTER-INDEX-POSITION`. It differs after each
 * write, even for writes in the same log entry.
 */
export function syncToken(clusterId: string, { index, position }: Position): string {
  return `${clusterId.slice(0, TAG_LENGTH)}-${index}-${position}`;
}

/**
 * Returns the index of a token from this cluster; 0, which waits for nothing, for any other text.
 */
function indexOfSyncToken(token: string, clusterId: string): number {
  const [tag, index, position, ...extraParts] = token.trim().split("-");
  const isOurs = tag !== "" && tag === clusterId.slice(0, TAG_LENGTH) && extraParts.length === 0;
  if (!isOurs || position === undefined || !/^\d{1,15}$/.test(index)) return 0;
  return Number(index);
}
