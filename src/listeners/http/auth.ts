import { type Bytes, utf8Encode } from "../../base/bytes.ts";
import { isTenantPassword } from "../../commands/tenants/passwords.ts";
import type { ErrorReply } from "../../resp/reply.ts";
import { type ClientTenant, DEFAULT_CLIENT_TENANT } from "../../server/clients/client_tenant.ts";
import type { HttpOrigin } from "./origins.ts";
import type { Logins } from "../../server/features/access_control/logins.ts";
import { parseRestToken } from "../../commands/acl/rest_token.ts";
import { DEFAULT_USER_NAME } from "../../constants.ts";

/** A user whom ACL rules limit, or a tenant's client. */
export interface UserAccess {
  readonly tenant: ClientTenant;
  /** Absent for a tenant's token, to which no ACL rules apply. */
  readonly user?: Bytes;
  /** The numbers of the databases that the user may use. */
  readonly databases: readonly number[];
}

/** The permissions of a request's sender. */
export type Access = "all" | "read" | "none" | UserAccess;

/** Who has sent a request. Shards send this to each other. */
export interface HttpClient {
  readonly origin: HttpOrigin;
  /** An ACL user, or for a token from the command line its flag, such as "(readonly-token)". */
  readonly user: Bytes;
  readonly hasReadOnlyToken: boolean;
  /** Whether a page of the console sent the request for itself, and not for the prompt. */
  readonly isConsolePage?: boolean;
}

/** The result of checking a request's credentials. */
export interface Login {
  readonly access: Access;
  /** As in HttpClient. For a wrong token, the user that it claims. */
  readonly user: Bytes;
  /** "stored": a token of a user or tenant, which a change on another node can revoke. */
  readonly token: "none" | "flag" | "metrics" | "stored";
}

const FULL_LOGIN: Login = { access: "all", user: "(token)", token: "flag" };
const READONLY_LOGIN: Login = { access: "read", user: "(readonly-token)", token: "flag" };
const METRICS_LOGIN: Login = { access: "read", user: "(metrics-token)", token: "metrics" };

/** The ACL users, for HTTP requests. */
export interface HttpUsers {
  /** The permissions of requests without a token, on a node that has no tokens configured. */
  anonymousAccess(origin: HttpOrigin): Access;
  /** If a request needs a token only because it is not from loopback: the error, with a remedy. */
  whyProtected(origin: HttpOrigin): ErrorReply | undefined;
  /** The permissions for a user's or tenant's token; "none" for an unknown token. */
  accessOfToken(token: Bytes, origin: HttpOrigin): Access;
  /** The error if `rename-command` has renamed or disabled the command. */
  disabledCommandError(argv: readonly Bytes[]): ErrorReply | undefined;
  /** Reports whether this node's users are current; undefined while this node is in no cluster. */
  readonly logins?: Pick<Logins, "areUsersRecent" | "catchUp" | "beforeRefusal">;
  /** The strongest kind of change that any of the commands makes through the leader. */
  changeOf(
    commands: readonly (readonly Bytes[])[],
    tenant: ClientTenant,
  ): "none" | "data" | "users";
  /** Returns the error if the user may not run the command in `db`. */
  refusal(access: UserAccess, argv: readonly Bytes[], db: number): ErrorReply | undefined;
  /** The numbers of the databases in which the user may list and read all keys. */
  readableDatabases(access: UserAccess): "all" | ReadonlySet<number>;
}

/** The tenant of a sender. The node's own tokens are the default tenant's. */
export function senderTenant(access: Access): ClientTenant {
  return typeof access === "string" ? DEFAULT_CLIENT_TENANT : access.tenant;
}

/** Whether the sender has `--readonly-token`, or a tenant's read-only token. */
export function hasReadOnlyAccess(access: Access): boolean {
  return access === "read" || senderTenant(access).credential?.isReadOnly === true;
}

/** The database of requests that name none: the user's only one, or else 0. */
export function defaultDatabase(access: Access): number {
  return typeof access !== "string" && access.databases.length === 1 ? access.databases[0] : 0;
}

export interface Tokens {
  /** Tokens with full access. Without any, only ACL users can authenticate. */
  readonly tokens: readonly string[];
  /** Tokens with read-only access. */
  readonly readonlyTokens?: readonly string[];
  /** Tokens for /metrics alone. */
  readonly metricsTokens?: readonly string[];
}

/**
 * Checks the credentials of a request. The query parameter `_token` takes precedence over the
 * Authorization header, which is `Bearer TOKEN` (case-insensitive), or just the token. On a node
 * without tokens, requests without a known token run as the default user, if that user needs no
 * password. A request whose token has a tenant token's format never runs as the default user.
 */
export class Authorizer {
  readonly #fullTokens: readonly Bytes[];
  readonly #readonlyTokens: readonly Bytes[];
  readonly #metricsTokens: readonly Bytes[];
  readonly #users: HttpUsers;

  constructor({ tokens, readonlyTokens = [], metricsTokens = [] }: Tokens, users: HttpUsers) {
    this.#fullTokens = tokens.map(utf8Encode);
    this.#readonlyTokens = readonlyTokens.map(utf8Encode);
    this.#metricsTokens = metricsTokens.map(utf8Encode);
    this.#users = users;
  }

  /** The permissions of requests without a token. */
  anonymousAccess(origin: HttpOrigin): Access {
    return this.#fullTokens.length === 0 ? this.#users.anonymousAccess(origin) : "none";
  }

  loginOf(header: string | null, queryToken: Bytes | undefined, origin: HttpOrigin): Login {
    const login = queryToken === undefined
      ? this.#loginOfHeader(header, origin)
      : this.#loginOfToken(queryToken, origin);
    if (login && (login.access !== "none" || hasTenantToken(header, queryToken))) return login;
    // The token is missing or unknown. Fall back to the default user, or else report the failure.
    const access = this.anonymousAccess(origin);
    return login && access === "none" ? login : { access, user: DEFAULT_USER_NAME, token: "none" };
  }

  #loginOfHeader(header: string | null, origin: HttpOrigin): Login | undefined {
    if (header === null) return undefined;
    const credential = bearerToken(header);
    // Runtimes decode headers as Latin-1 or as UTF-8, so both are tried.
    const asUtf8 = utf8Encode(credential);
    const login = this.#loginOfToken(asUtf8, origin);
    return login.access !== "none" || asUtf8 === credential
      ? login
      : this.#loginOfToken(credential, origin);
  }

  #loginOfToken(candidate: Bytes, origin: HttpOrigin): Login {
    if (matchesAny(candidate, this.#fullTokens)) return FULL_LOGIN;
    if (matchesAny(candidate, this.#readonlyTokens)) return READONLY_LOGIN;
    if (matchesAny(candidate, this.#metricsTokens)) return METRICS_LOGIN;
    const user = parseRestToken(candidate)?.user ?? DEFAULT_USER_NAME;
    return { access: this.#users.accessOfToken(candidate, origin), user, token: "stored" };
  }
}

/** Whether a request has a token in the format of a tenant's token, valid or not. */
export function hasTenantToken(header: string | null, queryToken: Bytes | undefined): boolean {
  return (queryToken !== undefined && isTenantPassword(queryToken)) ||
    (header !== null && isTenantPassword(bearerToken(header)));
}

/** The token in an Authorization header. */
function bearerToken(header: string): string {
  return BEARER.test(header) ? header.slice("Bearer ".length).trimStart() : header;
}

const BEARER = /^bearer /i;

function matchesAny(candidate: Bytes, expected: readonly Bytes[]): boolean {
  let matched = 0;
  for (const token of expected) matched |= equalInConstantTime(candidate, token);
  return matched === 1;
}

/** Returns 1 if both are equal, else 0. The time depends only on the candidate's length. */
export function equalInConstantTime(candidate: Bytes, token: Bytes): 0 | 1 {
  let difference = candidate.length ^ token.length;
  if (token.length === 0) return 0;
  for (let index = 0; index < candidate.length; index++) {
    difference |= candidate.charCodeAt(index) ^ token.charCodeAt(index % token.length);
  }
  return difference === 0 ? 1 : 0;
}
