import { type Bytes, utf8Encode } from "../../base/bytes.ts";
import type { ErrorReply } from "../../resp/reply.ts";

/** A user whom ACL rules limit. */
export interface UserAccess {
  readonly user: Bytes;
  /** The databases that the rules give the user. */
  readonly databases: readonly number[];
}

/** The permissions of a request's sender. */
export type Access = "all" | "read" | "none" | UserAccess;

/** The ACL users, for HTTP requests. */
export interface HttpUsers {
  /** The permissions of requests without a token, on a node that has no tokens configured. */
  anonymous(): Access;
  /** The permissions for a user's token; "none" for an unknown token. */
  ofToken(token: Bytes): Access;
  /** Returns the error if the user may not run the command in `db`. */
  refusal(access: UserAccess, argv: readonly Bytes[], db: number): ErrorReply | undefined;
  /** Whether the user may list and read all keys of a database. */
  readsAllKeys(access: UserAccess, db: number): boolean;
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
    if (queryToken !== undefined) return this.#ofToken(queryToken) ?? this.anonymous();
    if (header === null) return this.anonymous();
    const credential = bearerToken(header);
    // Runtimes decode headers as Latin-1 or as UTF-8, so both are tried.
    const asUtf8 = utf8Encode(credential);
    return this.#ofToken(asUtf8) ??
      (asUtf8 === credential ? undefined : this.#ofToken(credential)) ?? this.anonymous();
  }

  #ofToken(candidate: Bytes): Access | undefined {
    const isFull = matchesAny(candidate, this.#full);
    if (matchesAny(candidate, this.#readers)) return isFull ? "all" : "read";
    if (isFull) return "all";
    const access = this.#users.ofToken(candidate);
    return access === "none" ? undefined : access;
  }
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
