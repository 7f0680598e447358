import type { Bytes } from "../../base/bytes.ts";
import type { ErrorReply } from "../../resp/reply.ts";
import { databaseId, databaseNumber } from "../../server/tenants/ids.ts";
import { queryToken } from "./arguments.ts";
import {
  type Access,
  type Authorizer,
  defaultDatabase,
  hasTenantToken,
  senderTenant,
} from "./auth.ts";
import { type CorsPolicy, pageHost } from "./cors.ts";
import { HostNames } from "./host_names.ts";
import { noPermission } from "./permissions.ts";
import type { HttpRequest } from "./protocol/request_body.ts";
import {
  parseDatabase,
  ParsedHeaders,
  type RequestOptions,
  withoutPosition,
} from "./request_options.ts";
import { type ConnectedRequest, type HttpExecutor, HttpProblem, type Refusal } from "./types.ts";

/** The sender of a request, and the response format that it asks for. */
export interface Sender {
  readonly requestOptions: RequestOptions;
  /** The permissions when the request began to run. */
  readonly access: Access;
  /** The permissions at the time of the call, for whatever happens later. */
  readonly accessNow: () => Access;
  readonly connection?: ConnectedRequest["connection"];
}

export interface SendersOptions {
  readonly executor: Pick<
    HttpExecutor,
    "state" | "defaultConsistency" | "users" | "tenants" | "databaseCount"
  >;
  readonly authorizer: Authorizer;
  readonly cors: CorsPolicy;
  /** Host names that are allowed without a token, in addition to private names. */
  readonly hostNames: readonly string[];
}

/** Determines who has sent a request, and what that sender may do. */
export class Senders {
  readonly #executor: SendersOptions["executor"];
  readonly #authorizer: Authorizer;
  readonly #cors: CorsPolicy;
  readonly #hostNames: HostNames;

  constructor({ executor, authorizer, cors, hostNames }: SendersOptions) {
    this.#executor = executor;
    this.#authorizer = authorizer;
    this.#cors = cors;
    this.#hostNames = new HostNames(cors.allowsAll ? ["*"] : hostNames);
  }

  /** Checks the credentials, the origin and the headers of a request. */
  identify({ headers, connection }: ConnectedRequest, query: Bytes): Sender | Refusal {
    const { clusterId, isSharded } = this.#executor.state();
    const parsed = this.#parsed(headers, clusterId);
    let accessNow = () => this.#authorizer.accessOf(parsed.authorization, queryToken(query));
    const access = accessNow();
    if (access === "none") {
      return hasTenantToken(parsed.authorization, queryToken(query)) ? NO_TENANT : UNAUTHORIZED;
    }
    const tenant = senderTenant(access);
    if (!tenant.traits.hasUsers) {
      // After TENANT REPLACE the token is still valid, but for other databases.
      accessNow = () => tenant.isValid ? access : "none";
    } else if (parsed.foreign !== undefined && this.#authorizer.anonymous() !== "none") {
      return parsed.foreign;
    }
    let { requestOptions } = parsed;
    if (requestOptions instanceof HttpProblem) return requestOptions;
    if (isSharded) requestOptions = withoutPosition(requestOptions, headers);
    const number = parsed.database === null
      ? defaultDatabase(access)
      : parseDatabase(parsed.database, this.databaseCount(access));
    if (typeof number !== "number") return number;
    const db = databaseId(tenant.id, number);
    if (db !== requestOptions.db) requestOptions = { ...requestOptions, db };
    return this.#selectRefusal(access, db) ?? { requestOptions, access, accessNow, connection };
  }

  /** As `identify`, but also accepts a tenant's token that another node has just issued. */
  async identifyLatest(request: HttpRequest, query: Bytes): Promise<Sender | Refusal> {
    const sender = this.identify(request, query);
    if (sender !== NO_TENANT) return sender;
    return await this.#executor.tenants.catchUp() ?? this.identify(request, query);
  }

  /** How many databases the sender's tenant has. */
  databaseCount(access: Access): number {
    return senderTenant(access).traits.databaseCount(this.#executor.databaseCount());
  }

  /** Returns the sender of a request that has waited, with the permissions that it has now. */
  renew(sender: Sender): Sender | Refusal {
    const access = sender.accessNow();
    if (access === "none") return UNAUTHORIZED;
    return this.#selectRefusal(access, sender.requestOptions.db) ?? { ...sender, access };
  }

  /** The error if ACL rules forbid a command that does not depend on the selected database. */
  refusal(access: Access, argv: readonly Bytes[]): ErrorReply | undefined {
    if (access === "none") return noPermission(argv[0]);
    return typeof access === "string" ? undefined : this.#executor.users.refusal(access, argv, 0);
  }

  /** The error if the sender may not copy all data. */
  backupRefusal(access: Access): ErrorReply | undefined {
    return access === "read" ? noPermission("raft.backup") : this.refusal(access, ["raft.backup"]);
  }

  /** Choosing a database needs the permission for SELECT. Each command is checked besides. */
  #selectRefusal(access: Access, db: number): ErrorReply | undefined {
    const number = databaseNumber(db);
    if (number === 0 || number === defaultDatabase(access)) return undefined;
    return this.refusal(access, ["select", `${number}`]);
  }

  /** Returns what the headers report. A client's next request mostly has the same headers. */
  #parsed(headers: HttpRequest["headers"], clusterId: string): ParsedHeaders {
    const defaultConsistency = this.#executor.defaultConsistency();
    const known = headers.derived;
    if (
      known instanceof ParsedHeaders && known.clusterId === clusterId &&
      known.defaultConsistency === defaultConsistency
    ) {
      return known;
    }
    const foreign = this.#cors.isForeign(headers)
      ? FOREIGN_ORIGIN
      : this.#hostNames.allows(pageHost(headers) ?? headers.get("host"))
      ? undefined
      : FOREIGN_HOST;
    return headers.derived = new ParsedHeaders(headers, foreign, clusterId, defaultConsistency);
  }
}

export const UNAUTHORIZED = new HttpProblem(401, "WRONGPASS invalid or missing auth token");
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
