import type { Bytes } from "../../base/bytes.ts";
import type { ErrorReply } from "../../resp/reply.ts";
import { databaseId, databaseNumber } from "../../server/features/tenants/ids.ts";
import { queryToken } from "./arguments.ts";
import {
  type Access,
  type Authorizer,
  defaultDatabase,
  hasReadOnlyAccess,
  hasTenantToken,
  type HttpClient,
  type Login,
  senderTenant,
} from "./auth.ts";
import { type CorsPolicy, pageHost } from "./cors.ts";
import { type HttpOrigin, originOf, TrustedProxies } from "./origins.ts";
import { noPermission, readOnlyTokenRefusal, TOKEN_REVOKED } from "./permissions.ts";
import type { HttpRequest } from "./protocol/request_body.ts";
import {
  parseDatabase,
  ParsedHeaders,
  type RequestOptions,
  withoutForeignPosition,
} from "./request_options.ts";
import {
  type ConnectedRequest,
  type ExecuteOptions,
  type HttpExecutor,
  HttpProblem,
  type HttpRefusal,
  type Outcome,
} from "./types.ts";

/** The sender of a request, and the response format that it asks for. */
export interface Sender {
  readonly requestOptions: RequestOptions;
  readonly client: HttpClient;
  readonly token: Login["token"];
  /** The permissions when the request began to run. */
  readonly access: Access;
  /** Returns the current permissions, for work that happens later. */
  readonly accessNow: () => Access;
  readonly connection?: ConnectedRequest["connection"];
}

/** How a command is checked. */
export interface CheckScope {
  /** The id of its database; 0 if absent. */
  readonly db?: number;
  /** Whether a read-only token may use this route, though not the command itself. */
  readonly forReaders?: boolean;
}

export interface SendersOptions {
  readonly executor: Pick<
    HttpExecutor,
    | "execute"
    | "audit"
    | "state"
    | "defaultConsistency"
    | "users"
    | "tenants"
    | "databaseCount"
    | "homes"
  >;
  readonly authorizer: Authorizer;
  readonly cors: CorsPolicy;
  /** Host names that are allowed without a token, in addition to private names. */
  readonly hostNames: readonly string[];
  readonly trustedProxies?: readonly string[];
}

/** Determines who has sent a request, and what that sender may do. */
export class Senders {
  readonly #executor: SendersOptions["executor"];
  readonly #authorizer: Authorizer;
  readonly #cors: CorsPolicy;
  readonly #hostNames: HostNames;
  readonly #proxies: TrustedProxies | undefined;

  constructor({ executor, authorizer, cors, hostNames, trustedProxies }: SendersOptions) {
    this.#proxies = trustedProxies && new TrustedProxies(trustedProxies);
    this.#executor = executor;
    this.#authorizer = authorizer;
    this.#cors = cors;
    this.#hostNames = new HostNames(cors.allowsAll ? ["*"] : hostNames);
  }

  /** Checks the credentials, the origin and the headers of a request. */
  identify(request: ConnectedRequest, query: Bytes): Sender | HttpRefusal {
    const { headers, connection } = request;
    const { clusterId, hadShards } = this.#executor.state();
    const parsed = this.#parseHeaders(request, clusterId);
    const origin = this.#originOf(request);
    const currentLogin = () =>
      this.#authorizer.loginOf(parsed.authorization, queryToken(query), origin);
    let accessNow = () => currentLogin().access;
    const { access, user, token } = currentLogin();
    if (token === "metrics" && !/^\/metrics\/?(\?|$)/.test(request.target)) return ONLY_METRICS;
    if (access === "none") {
      return hasTenantToken(parsed.authorization, queryToken(query)) ? NO_TENANT : UNAUTHORIZED;
    }
    const tenant = senderTenant(access);
    if (!tenant.traits.hasUsers) {
      // A tenant's token. After TENANT REPLACE it would log in again, but to other databases.
      accessNow = () => tenant.isValid ? access : "none";
    } else if (parsed.foreignProblem !== undefined) {
      const needsNoToken = this.#authorizer.anonymousAccess(origin) !== "none";
      if (needsNoToken) return parsed.foreignProblem;
    }
    let { requestOptions } = parsed;
    if (requestOptions instanceof HttpProblem) return requestOptions;
    if (hadShards) requestOptions = this.#forShards(requestOptions, headers, access);
    const dbNumber = parsed.database === null
      ? defaultDatabase(access)
      : parseDatabase(parsed.database, this.databaseCount(access));
    if (typeof dbNumber !== "number") return dbNumber;
    const db = databaseId(tenant.id, dbNumber);
    if (db !== requestOptions.db) requestOptions = { ...requestOptions, db };
    const isConsolePage = headers.get("balsa-console") === "page";
    const client = { origin, user, hasReadOnlyToken: hasReadOnlyAccess(access), isConsolePage };
    return this.#selectRefusal(access, db) ??
      { requestOptions, client, token, access, accessNow, connection };
  }

  /** As `identify`, but also accepts a token that another node has just issued, and logs a wrong one. */
  async identifyLatest(request: HttpRequest, query: Bytes): Promise<Sender | HttpRefusal> {
    const { users, tenants, audit } = this.#executor;
    let sender = this.identify(request, query);
    if (sender !== NO_TENANT && sender !== UNAUTHORIZED) return sender;
    const origin = this.#originOf(request);
    const { user, token } = this.#authorizer.loginOf(
      request.headers.get("authorization"),
      queryToken(query),
      origin,
    );
    if (token !== "none") {
      // Catch up with the cluster's tenants or users, and try the token again.
      const error =
        await (sender === NO_TENANT ? tenants.catchUp() : users.logins?.beforeRefusal());
      sender = error ?? this.identify(request, query);
      if (sender !== NO_TENANT && sender !== UNAUTHORIZED) return sender;
      audit.loginFailed({ origin, user, hasReadOnlyToken: false });
    }
    const reason = sender === UNAUTHORIZED ? users.whyProtected(origin) : undefined;
    return reason === undefined ? sender : new HttpProblem(401, reason.text);
  }

  /** Returns the sender of a request that has waited for a position. Its tenant may have moved. */
  afterPosition(sender: Sender, { headers }: HttpRequest): Sender | HttpRefusal {
    if (!this.#executor.state().hadShards) return this.renew(sender);
    const requestOptions = this.#forShards(sender.requestOptions, headers, sender.access);
    return this.renew({ ...sender, requestOptions });
  }

  #forShards(
    options: RequestOptions,
    headers: HttpRequest["headers"],
    access: Access,
  ): RequestOptions {
    const table = this.#executor.homes?.shards.table;
    const { id } = senderTenant(access);
    if (!table?.isHomeOf(id)) return withoutForeignPosition(options, headers, "elsewhere");
    const hasMoved = table.staysOf(id).at(-1)!.index > 0;
    return withoutForeignPosition(options, headers, hasMoved ? "shifted" : "same");
  }

  #originOf({ origin = UNKNOWN_ORIGIN, headers }: ConnectedRequest): HttpOrigin {
    return this.#proxies?.clientOf(origin, headers.get("x-forwarded-for")) ?? origin;
  }

  /**
   * Runs a sender's commands. If this node's users may be out of date, a write first waits until
   * they are current, unless it has no token and changes only data. Reads run immediately, and
   * their token is checked again afterwards.
   */
  execute(
    sender: Sender,
    commands: readonly (readonly Bytes[])[],
    options: ExecuteOptions,
  ): Promise<Outcome> {
    const run = () => this.#executor.execute(commands, options);
    if (this.#isConfirmed(sender)) return run();
    const refuse = (error: ErrorReply): Outcome => ({
      replies: commands.map(() => error),
      position: { index: this.#executor.state().index, position: 0 },
    });
    const change = this.#executor.users.changeOf(commands, senderTenant(sender.access));
    if (change === "data" && sender.token === "none") return run();
    if (change !== "none") {
      return this.confirm(sender).then((error) => {
        if (error !== undefined) return refuse(error);
        return this.#executor.execute(commands, { ...options, user: options.userNow?.() });
      });
    }
    return run().then((outcome) => {
      const error = this.#checkRevoked(sender);
      return error === undefined ? outcome : refuse(error);
    });
  }

  /** Waits until the users are current. Resolves to the error if that fails, or the token is revoked. */
  async confirm(sender: Sender): Promise<ErrorReply | undefined> {
    if (this.#isConfirmed(sender)) return undefined;
    return await this.#executor.users.logins?.catchUp(sender.connection) ??
      this.#checkRevoked(sender);
  }

  /**
   * Whether the sender's login needs no recheck: its token is a flag's, or the users are current.
   */
  #isConfirmed({ token }: Sender): boolean {
    return token === "flag" || this.#executor.users.logins?.areUsersRecent() !== false;
  }

  /** The error if the sender's token is no longer valid, which is logged as a failed login. */
  #checkRevoked({ accessNow, client }: Sender): ErrorReply | undefined {
    if (accessNow() !== "none") return undefined;
    this.#executor.audit.loginFailed(client);
    return TOKEN_REVOKED;
  }

  /** How many databases the sender's tenant has. */
  databaseCount(access: Access): number {
    return senderTenant(access).traits.databaseCount(this.#executor.databaseCount());
  }

  /** Returns the sender of a request that has waited, with the permissions that it has now. */
  renew(sender: Sender): Sender | HttpRefusal {
    const access = sender.accessNow();
    if (access === "none") return UNAUTHORIZED;
    return this.#selectRefusal(access, sender.requestOptions.db) ?? { ...sender, access };
  }

  /** The error if a command is disabled, or the sender's token, tenant or user may not run it. */
  refusal(
    access: Access,
    argv: readonly Bytes[],
    { db = 0, forReaders }: CheckScope = {},
  ): ErrorReply | undefined {
    if (access === "none") return noPermission(argv[0]);
    const { users } = this.#executor;
    return users.disabledCommandError(argv) ??
      (hasReadOnlyAccess(access) && !forReaders ? readOnlyTokenRefusal(argv) : undefined) ??
      (typeof access === "string" ? undefined : users.refusal(access, argv, db));
  }

  /** As `refusal`, for an actual attempt by a sender: a missing permission is logged. */
  checkAndAudit(
    { access, client }: Sender,
    argv: readonly Bytes[],
    scope: CheckScope = {},
  ): ErrorReply | undefined {
    const refusal = this.refusal(access, argv, scope);
    if (refusal?.text.startsWith("NOPERM")) {
      this.#executor.audit.denied(client, access, argv, scope.db ?? 0);
    }
    return refusal;
  }

  /**
   * Choosing a database needs the permission for SELECT. Each command is also checked separately.
   */
  #selectRefusal(access: Access, db: number): ErrorReply | undefined {
    const dbNumber = databaseNumber(db);
    if (dbNumber === 0 || dbNumber === defaultDatabase(access)) return undefined;
    return this.refusal(access, ["select", `${dbNumber}`], { forReaders: true });
  }

  /** Parses the headers, with a cache, because a client's requests mostly repeat their headers. */
  #parseHeaders({ headers, connection }: ConnectedRequest, clusterId: string): ParsedHeaders {
    // Behind a proxy, ignore this node's default, so that the proxy's routing never weakens the
    // level.
    const attempt = connection?.attempt;
    const defaultConsistency = attempt ? attempt.consistency : this.#executor.defaultConsistency();
    const cached = headers.handlerCache;
    if (
      cached instanceof ParsedHeaders && cached.clusterId === clusterId &&
      cached.defaultConsistency === defaultConsistency
    ) {
      return cached;
    }
    const foreign = this.#foreignProblem(headers);
    const parsed = new ParsedHeaders(headers, foreign, clusterId, defaultConsistency);
    return headers.handlerCache = parsed;
  }

  /** Why a server that asks for no token refuses the request: for its origin or its host name. */
  #foreignProblem(headers: HttpRequest["headers"]): HttpProblem | undefined {
    if (this.#cors.isForeign(headers)) return FOREIGN_ORIGIN;
    const host = pageHost(headers) ?? headers.get("host");
    return this.#hostNames.allows(host) ? undefined : FOREIGN_HOST;
  }
}

export const UNAUTHORIZED = new HttpProblem(401, TOKEN_REVOKED.text);
const UNKNOWN_ORIGIN = originOf({});
const ONLY_METRICS = new HttpProblem(
  403,
  "NOPERM The token of --metrics-token can only read /metrics",
);
const NO_TENANT = new HttpProblem(401, "WRONGPASS no tenant has this token");
const FOREIGN_HOST = new HttpProblem(
  403,
  "ERR without a token this server is not served under the name in the header Host: " +
    "name it with --http-host-names, use its address, or set --token",
);
const FOREIGN_ORIGIN = new HttpProblem(
  403,
  "ERR this origin may not call a server that asks for no token",
);

/**
 * Top-level names that public DNS does not resolve, so only the operator of the client's network
 * can assign them: for this machine, containers, homes and offices.
 */
const PRIVATE_TLDS: ReadonlySet<string> = new Set([
  "localhost",
  "local",
  "localdomain",
  "internal",
  "intranet",
  "private",
  "corp",
  "home",
  "lan",
]);
const PRIVATE_NAME = /\.home\.arpa$/;
const IP_ADDRESS = /^(?:[\d.]+|\[[\da-f:.%]+\])$/;

/**
 * Checks the host name of requests to a server without a token. With DNS rebinding, any web page
 * can point its own name to this machine, and the browser then treats the server as the page's own
 * origin. The Host header reveals this.
 */
class HostNames {
  readonly #allowedNames: ReadonlySet<string>;
  /** The last checked name, as clients repeat it with each request. */
  #lastHost: Bytes | null = null;
  #isLastAllowed = true;

  /** `names` are allowed in addition to IP addresses and private names; "*": any name. */
  constructor(names: readonly string[]) {
    this.#allowedNames = new Set(names.map(normalized));
  }

  /** Whether a request with this Host header is allowed. A missing header is allowed. */
  allows(host: Bytes | null): boolean {
    if (host !== this.#lastHost) {
      this.#lastHost = host;
      this.#isLastAllowed = this.#isAllowed(host);
    }
    return this.#isLastAllowed;
  }

  #isAllowed(host: Bytes | null): boolean {
    if (host === null || host === "" || this.#allowedNames.has("*")) return true;
    const name = normalized(host.replace(/:\d*$/, ""));
    if (IP_ADDRESS.test(name) || this.#allowedNames.has(name)) return true;
    const lastDot = name.lastIndexOf(".");
    return lastDot < 0 || PRIVATE_TLDS.has(name.slice(lastDot + 1)) || PRIVATE_NAME.test(name);
  }
}

function normalized(name: string): string {
  return name.trim().toLowerCase().replace(/\.$/, "");
}
