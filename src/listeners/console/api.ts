import type { Buffer } from "node:buffer";
import * as v from "valibot";
import type { Bytes } from "../../base/bytes.ts";
import { ALL_DATABASES } from "../../commands/acl/databases.ts";
import { MODULE_TYPES } from "../../commands/module_types.ts";
import { decodeText } from "../../base/decode_text.ts";
import { parseRestToken } from "../../commands/acl/rest_token.ts";
import type { HttpResponse } from "../http/protocol/response.ts";
import { ErrorReply, type Reply } from "../../resp/reply.ts";
import { VERSION_NAME } from "../../server/clients/versions.ts";
import { isDiagnostic, type PeerCommands } from "../../server/monitoring/peer_commands.ts";
import { type Access, type Authorizer, bearerToken } from "../http/auth.ts";
import type { HttpCommands, Sender } from "../http/commands.ts";
import { boundsProblem } from "../http/json.ts";
import { noPermission, refusedToReaders } from "../http/permissions.ts";
import type { HttpResponses } from "../http/response.ts";
import { type HttpExecutor, HttpProblem } from "../http/types.ts";
import type {
  Argv,
  EarlierValuesRequest,
  EarlierValuesState,
  SessionInfo,
  VersionsRequest,
} from "./api_types.ts";
import { type Configuration, configure } from "./configure.ts";
import { edit } from "./edit.ts";

const PREFIX = "/console/api/";
export const API_PAGES = [
  "commands",
  "versions",
  "edit",
  "configure",
  "session",
  "nodes",
  "earlier-values",
]
  .map((name) => PREFIX + name);

const BytesSchema = v.pipe(v.string(), v.check((text) => !/[\u0100-\uffff]/.test(text)));
const ArgvSchema = v.pipe(v.array(BytesSchema), v.minLength(1));
/** Lua's stack limits the arguments of a call. */
const KeyArgvSchema = v.pipe(v.array(BytesSchema), v.minLength(2), v.maxLength(4000));
const index = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
const name = v.pipe(v.string(), v.maxLength(64));

const CommandsSchema = v.strictObject({
  commands: v.array(ArgvSchema),
  isAtomic: v.optional(v.boolean()),
});
const EditSchema = v.strictObject({
  conditions: v.array(v.strictObject({
    read: KeyArgvSchema,
    path: v.optional(v.array(index)),
    reply: BytesSchema,
    isNegated: v.optional(v.boolean()),
  })),
  writes: v.pipe(v.array(KeyArgvSchema), v.minLength(1)),
  before: v.array(KeyArgvSchema),
  after: v.array(KeyArgvSchema),
});
const VersionsSchema = v.strictObject({
  kind: v.picklist(["key", "user", "setting"]),
  names: v.array(BytesSchema),
});
const ConfigureSchema = v.strictObject({
  command: v.pipe(v.array(BytesSchema), v.minLength(3)),
  version: index,
  password: v.optional(BytesSchema),
});
const NodesSchema = v.strictObject({
  command: v.pipe(ArgvSchema, v.check((argv) => isDiagnostic(argv))),
});
const EarlierValuesSchema = v.strictObject({
  client: name,
  search: name,
  key: BytesSchema,
  spanMs: index,
});

/** Finds the earlier values of keys in the continuous backup. */
export interface EarlierValues {
  /** Starts the search unless it runs, and returns its state. */
  find(request: EarlierValuesRequest, db: number): EarlierValuesState | HttpProblem;
}

/** What the console needs from its node, besides commands. */
export interface ConsoleServices {
  /** Undefined while this node is in no cluster. */
  readonly peers: () => Pick<PeerCommands, "runOnAll"> | undefined;
  readonly configuration: Configuration;
  /** Absent without backups. */
  readonly earlierValues?: EarlierValues;
}

export interface ConsoleApiOptions {
  readonly executor: HttpExecutor;
  readonly commands: HttpCommands;
  readonly responses: HttpResponses;
  readonly authorizer: Authorizer;
  readonly services: ConsoleServices;
}

/** Answers the requests under /console/api/, which only the console of the same release sends. */
export class ConsoleApi {
  readonly #options: ConsoleApiOptions;

  constructor(options: ConsoleApiOptions) {
    this.#options = options;
  }

  /** `authorization` is the request's header. */
  async answer(
    page: string,
    body: Buffer,
    sender: Sender,
    authorization: string | null,
  ): Promise<HttpResponse> {
    const { executor: { execute }, commands, responses, services } = this.#options;
    const { access, requestOptions: { db } } = sender;
    const refusal = (argv: Argv) => this.#refusal(access, argv, db);
    const parsed = <Schema extends v.GenericSchema>(
      schema: Schema,
      run: (request: v.InferOutput<Schema>) => HttpResponse | Promise<HttpResponse>,
    ) => {
      const result = v.safeParse(schema, jsonOf(body), { abortEarly: true });
      return result.success ? run(result.output) : responses.problem(MALFORMED);
    };
    switch (page.slice(PREFIX.length)) {
      case "commands":
        return await parsed(
          CommandsSchema,
          (request) =>
            request.isAtomic
              ? commands.transaction(request.commands, sender, "resp2")
              : commands.pipeline(request.commands, sender),
        );
      case "versions":
        return await parsed(
          VersionsSchema,
          async (request) => responses.reply(await this.#versions(request, sender), "resp2"),
        );
      case "configure":
        return await parsed(ConfigureSchema, async (request) => {
          const reply = await configure(request, { execute, db, refusal }, services.configuration);
          return responses.reply(reply, "resp2");
        });
      case "edit":
        return await parsed(EditSchema, async (request) => {
          const reply = await edit(request, { execute, db, refusal });
          return responses.reply(reply, "resp2");
        });
      case "session":
        return await parsed(CommandsSchema, (request) => {
          const refusals = request.commands.map((argv) => refusal(argv)?.text ?? null);
          const moduleTypes = MODULE_TYPES
            .map(({ name, label, summaryCommand }) => ({ name, label, summaryCommand }));
          const identity = this.#identity(access, authorization);
          const databases = typeof access === "string" ? ALL_DATABASES : access.databases;
          const session: SessionInfo = { ...identity, refusals, databases, moduleTypes };
          return responses.text(JSON.stringify(session));
        });
      case "nodes":
        return await parsed(NodesSchema, ({ command }) => this.#onAllNodes(command, access));
      default:
        return await parsed(EarlierValuesSchema, (request) => this.#earlier(request, sender));
    }
  }

  #refusal(access: Access, argv: Argv, db = 0): ErrorReply | undefined {
    if (access === "all") return undefined;
    if (access === "none") return noPermission(argv[0]);
    if (access === "read") return refusedToReaders(argv);
    return this.#options.executor.users.refusal(access, argv, db);
  }

  async #versions({ kind, names }: VersionsRequest, sender: Sender): Promise<Reply> {
    const { executor, services: { configuration } } = this.#options;
    const { access, requestOptions: { db } } = sender;
    for (const name of names) {
      const refused = this.#refusal(access, [...READS_OF_KIND[kind], name], db);
      if (refused !== undefined) return refused;
    }
    if (kind !== "key") return names.map((name) => configuration.versionOf(kind, name));
    const reads = names.map((key) => [VERSION_NAME, key]);
    const { replies } = await executor.execute(reads, { db, readsVersions: true });
    return replies.find((reply) => reply instanceof ErrorReply) ?? replies;
  }

  #identity(access: Access, authorization: string | null): Pick<SessionInfo, "kind" | "user"> {
    const { executor: { users }, authorizer } = this.#options;
    if (access === "read") return { kind: "readonly_token", user: "" };
    const token = bearerToken(authorization ?? "");
    if (token !== "" && users.ofToken(token) !== "none") {
      return { kind: "user", user: parseRestToken(token)?.user ?? DEFAULT_USER };
    }
    return authorizer.anonymous() === "none"
      ? { kind: "token", user: "" }
      : { kind: "anonymous", user: DEFAULT_USER };
  }

  /** Answers with each member's ID and its reply in RESP2, or nil if it gave none. */
  async #onAllNodes(command: Argv, access: Access): Promise<HttpResponse> {
    const { executor, responses, services } = this.#options;
    const refused = this.#refusal(access, command);
    if (refused !== undefined) return responses.reply(refused, "resp2");
    const status = executor.cluster();
    const peers = services.peers();
    if (status === undefined || peers === undefined) return responses.cluster(undefined);
    const ids = status.members.map(({ id }) => id);
    const replies = await peers.runOnAll(status.nodeId, ids, command);
    return responses.reply(ids.map((id, i) => [id, replies[i] ?? null]), "resp2");
  }

  #earlier(request: EarlierValuesRequest, { access, requestOptions }: Sender): HttpResponse {
    const { responses, services: { earlierValues } } = this.#options;
    const refused = this.#refusal(access, ["raft.backup"]) ??
      this.#refusal(access, ["dump", request.key], requestOptions.db);
    if (refused !== undefined) return responses.reply(refused, "json");
    const state = earlierValues?.find(request, requestOptions.db) ?? NO_BACKUPS;
    return state instanceof HttpProblem
      ? responses.problem(state)
      : responses.text(JSON.stringify(state));
  }
}

/** Parses a body; undefined if it is not JSON or exceeds the bounds. */
function jsonOf(body: Buffer): unknown {
  try {
    const text = decodeText(body);
    return boundsProblem(text) === undefined ? JSON.parse(text) : undefined;
  } catch {
    return undefined;
  }
}

/** The commands whose permission the read of a version needs. */
const READS_OF_KIND = { key: ["TYPE"], user: ["ACL", "GETUSER"], setting: ["CONFIG", "GET"] };
const DEFAULT_USER: Bytes = "default";
const MALFORMED = new HttpProblem(400, "ERR malformed request: reload the console");
const NO_BACKUPS = new HttpProblem(404, "ERR this node keeps no backups: see --backup-to");
