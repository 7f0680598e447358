import { type Bytes, utf8Encode } from "../../base/bytes.ts";
import { isTenantPassword } from "../../commands/tenants/passwords.ts";
import type { ErrorReply } from "../../resp/reply.ts";
import { type ClientTenant, DEFAULT_CLIENT_TENANT } from "../../server/clients/client_tenant.ts";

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

/** The ACL users, for HTTP requests. */
export interface HttpUsers {
  /** The permissions of requests without a token, on a node that has no tokens configured. */
  anonymous(): Access;
  /** The permissions for a user's or tenant's token; "none" for an unknown token. */
  ofToken(token: Bytes): Access;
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
export function isReader(access: Access): boolean {
  return access === "read" || senderTenant(access).credential?.isReadOnly === true;
}

/** The database of requests that name none: the user's only one, or else 0. */
export function defaultDatabase(access: Access): number {
  return typeof access !== "string" && access.databases.length === 1 ? access.databases[0] : 0;
}

export interface Tokens {
  /** Tokens with full access. */
  readonly tokens: readonly string[];
  /** Tokens with read-only access. */
  readonly readonlyTokens?: readonly string[];
}

/**
 * Checks the credentials of a request. The query parameter `_token` takes precedence over the
 * Authorization header, which is `Bearer TOKEN` in any case, or just the token. On a node without
 * tokens, requests without a known token run as the default user, if that user needs no password.
 * A request with a token of a tenant's form never does.
 */
export class Authorizer {
  readonly #full: readonly Bytes[];
  readonly #readers: readonly Bytes[];
  readonly #users: HttpUsers;

  constructor({ tokens, readonlyTokens = [] }: Tokens, users: HttpUsers) {
    this.#full = tokens.map(utf8Encode);
    this.#readers = readonlyTokens.map(utf8Encode);
    this.#users = users;
  }

  /** The permissions of requests without a token. */
  anonymous(): Access {
    return this.#full.length === 0 ? this.#users.anonymous() : "none";
  }

  accessOf(header: string | null, queryToken: Bytes | undefined): Access {
    const known = queryToken === undefined ? this.#ofHeader(header) : this.#ofToken(queryToken);
    return known ?? (hasTenantToken(header, queryToken) ? "none" : this.anonymous());
  }

  #ofHeader(header: string | null): Access | undefined {
    if (header === null) return undefined;
    const credential = bearerToken(header);
    // Runtimes decode headers as Latin-1 or as UTF-8, so both are tried.
    const asUtf8 = utf8Encode(credential);
    return this.#ofToken(asUtf8) ??
      (asUtf8 === credential ? undefined : this.#ofToken(credential));
  }

  #ofToken(candidate: Bytes): Access | undefined {
    const isFull = matchesAny(candidate, this.#full);
    if (matchesAny(candidate, this.#readers)) return isFull ? "all" : "read";
    if (isFull) return "all";
    const access = this.#users.ofToken(candidate);
    return access === "none" ? undefined : access;
  }
}

/** Whether a request has a token of a tenant's form, valid or not. */
export function hasTenantToken(header: string | null, queryToken: Bytes | undefined): boolean {
  return (queryToken !== undefined && isTenantPassword(queryToken)) ||
    (header !== null && isTenantPassword(bearerToken(header)));
}

/** The token in an Authorization header. */
export function bearerToken(header: string): string {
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
