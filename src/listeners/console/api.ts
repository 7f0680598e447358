import { Hono } from "hono";
import * as v from "valibot";
import { MODULE_TYPES } from "../../commands/module_types.ts";
import { ErrorReply, type MapReply, type Reply, Status } from "../../resp/reply.ts";
import { VERSION_NAME } from "../../server/clients/versions.ts";
import { isDiagnostic, type PeerCommands } from "../../server/features/monitoring/peer_commands.ts";
import { senderTenant } from "../http/auth.ts";
import { type HttpContext, type HttpEnv, orRefuse, Refused, send } from "../http/context.ts";
import { tryParseJson } from "../http/json.ts";
import type { Sender } from "../http/senders.ts";
import { reportOf } from "../http/tenant_routes.ts";
import {
  HttpProblem,
  type HttpRefusal,
  NO_BACKUPS,
  NO_CLUSTER,
  NOT_FOR_TENANTS,
} from "../http/types.ts";
import type { HttpParts } from "../http_parts.ts";
import type {
  Argv,
  EarlierValuesRequest,
  EarlierValuesState,
  SessionInfo,
  VersionsRequest,
} from "./api_types.ts";
import { type Configuration, configure } from "./configure.ts";
import { edit, type EditOptions } from "./edit.ts";

const BytesSchema = v.pipe(v.string(), v.check((text) => !/[\u0100-\uffff]/.test(text)));
const ArgvSchema = v.pipe(v.array(BytesSchema), v.minLength(1));
/** A command on a key. Its length is limited because a script passes it on Lua's stack. */
const KeyArgvSchema = v.pipe(v.array(BytesSchema), v.minLength(2), v.maxLength(4000));
const IndexSchema = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
const NameSchema = v.pipe(v.string(), v.maxLength(64));

const CommandsSchema = v.strictObject({
  commands: v.array(ArgvSchema),
  isAtomic: v.optional(v.boolean()),
});
const EditSchema = v.strictObject({
  conditions: v.array(v.strictObject({
    read: KeyArgvSchema,
    path: v.optional(v.array(IndexSchema)),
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
  version: IndexSchema,
  password: v.optional(BytesSchema),
});
const NodesSchema = v.strictObject({
  command: v.pipe(ArgvSchema, v.check((argv) => isDiagnostic(argv))),
});
const EarlierValuesSchema = v.strictObject({
  client: NameSchema,
  search: NameSchema,
  key: BytesSchema,
  spanMs: IndexSchema,
});

/** Finds the earlier values of keys in the continuous backup. */
export interface EarlierValues {
  /** Starts the search unless it is already running, and returns its state. */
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

export interface ConsoleApiOptions extends HttpParts {
  /** Absent without a console. */
  readonly services: ConsoleServices | undefined;
}

/** The routes under /console/api/, which only the console of the same release uses. */
export function consoleApiRoutes(options: ConsoleApiOptions): Hono<HttpEnv> {
  const { commands, responses, senders, bodies } = options;
  const api = new ConsoleApi(options);
  const app = new Hono<HttpEnv>().basePath("/console/api");
  const sendResp2 = (c: HttpContext, reply: Reply) => send(c, responses.reply(reply, "resp2"));

  /** Waits until the users are current, and returns the sender with its current permissions. */
  async function confirmedSender(c: HttpContext): Promise<Sender> {
    orRefuse(await senders.confirm(c.get("sender")));
    return orRefuse(senders.renew(c.get("sender")));
  }

  /** Adds a route whose body is JSON of a schema. */
  function post<Schema extends v.GenericSchema>(
    path: string,
    schema: Schema,
    run: (
      c: HttpContext,
      request: v.InferOutput<Schema>,
      services: ConsoleServices,
    ) => Response | Promise<Response>,
  ): void {
    app.post(path, async (c) => {
      const services = orRefuse(options.services ?? NO_CONSOLE);
      const body = orRefuse(await bodies.read(c.get("incoming").body));
      c.set("sender", orRefuse(senders.renew(c.get("sender"))));
      const result = v.safeParse(schema, tryParseJson(body), { abortEarly: true });
      if (!result.success) throw new Refused(MALFORMED);
      return await run(c, result.output, services);
    });
  }

  post("/commands", CommandsSchema, async (c, request) => {
    const response = request.isAtomic
      ? commands.transaction(request.commands, c.get("sender"), "resp2")
      : commands.pipeline(request.commands, c.get("sender"));
    return send(c, await response);
  });
  post("/versions", VersionsSchema, async (c, request, { configuration }) => {
    return sendResp2(c, await api.versions(request, c.get("sender"), configuration));
  });
  post("/configure", ConfigureSchema, async (c, request, { configuration }) => {
    const sender = await confirmedSender(c);
    const reply = await configure(request, api.scopeOf(sender), configuration);
    // Only settings need an audit record here. A user change runs as a command, which logs its own.
    const [container, , target] = request.command;
    const isUnknown = reply instanceof ErrorReply && reply.text.startsWith("UNKNOWN ");
    if (container === "CONFIG" && (reply instanceof Status || isUnknown)) {
      const fields = { command: "CONFIG SET", error: isUnknown ? "UNKNOWN" : undefined, target };
      options.executor.audit.record("settings changed", sender.client, fields);
    }
    return sendResp2(c, reply);
  });
  post("/edit", EditSchema, async (c, request) => {
    return sendResp2(c, await edit(request, api.scopeOf(await confirmedSender(c))));
  });
  post("/session", CommandsSchema, async (c, request) => {
    const session = api.session(request.commands, c.get("sender"));
    return c.json(await api.withAllShards(session));
  });
  post("/nodes", NodesSchema, async (c, { command }, { peers }) => {
    return sendResp2(c, await api.runOnAllNodes(command, c.get("sender"), peers()));
  });
  post("/earlier-values", EarlierValuesSchema, (c, request, { earlierValues }) => {
    return c.json(orRefuse(api.findEarlierValues(request, c.get("sender"), earlierValues)));
  });
  return app;
}

/** Answers the console's requests, within the permissions of their senders. */
class ConsoleApi {
  readonly #options: Pick<ConsoleApiOptions, "executor" | "senders">;

  constructor(options: ConsoleApiOptions) {
    this.#options = options;
  }

  /** The sender's database, and how commands are checked and run in it. */
  scopeOf(sender: Sender): EditOptions {
    const { executor, senders } = this.#options;
    const { access, client, requestOptions: { db, durability } } = sender;
    const tenant = senderTenant(access);
    return {
      db,
      refusal: (argv) => senders.checkAndAudit(sender, argv, { db }),
      execute: (commands, how) =>
        executor.execute(commands, { ...how, client, tenant, durability }),
    };
  }

  /** Who the sender is, and which of `commands` are refused. */
  session(commands: readonly Argv[], sender: Sender): SessionInfo {
    const { access, requestOptions: { db } } = sender;
    const refusals = commands.map((argv) =>
      this.#options.senders.refusal(access, argv, { db })?.text ?? null
    );
    const moduleTypes = MODULE_TYPES
      .map(({ name, label, summaryCommand }) => ({ name, label, summaryCommand }));
    const databaseCount = this.#options.senders.databaseCount(access);
    const hasAllDatabases = typeof access === "string" || access.databases.length === databaseCount;
    const databases = hasAllDatabases ? undefined : access.databases;
    const identity = this.#identity(sender);
    return { ...identity, refusals, databaseCount, databases, moduleTypes };
  }

  /** Adds a tenant's usage on all shards to its session, or the reason why the usage is unknown. */
  async withAllShards(session: SessionInfo): Promise<SessionInfo> {
    const { executor } = this.#options;
    if (session.tenant === undefined || !executor.state().isSharded) return session;
    const [reply] = (await executor.execute([["TENANT", "LIST", session.tenant.name]])).replies;
    return reply instanceof ErrorReply
      ? { ...session, usageError: reply.text }
      : { ...session, tenant: reportOf((reply as MapReply[])[0]) };
  }

  async versions(
    { kind, names }: VersionsRequest,
    sender: Sender,
    configuration: Configuration,
  ): Promise<Reply> {
    const { execute, db, refusal } = this.scopeOf(sender);
    // These versions are hashes of the cluster's users and settings.
    if (kind !== "key" && !senderTenant(sender.access).traits.administersNode) {
      throw new Refused(NOT_FOR_TENANTS);
    }
    for (const name of names) {
      const refused = refusal([...READS_OF_KIND[kind], name]);
      if (refused !== undefined) return refused;
    }
    if (kind !== "key") return names.map((name) => configuration.versionOf(kind, name));
    const reads = names.map((key) => [VERSION_NAME, key]);
    const { replies } = await execute(reads, { db, readsVersions: true });
    return replies.find((reply) => reply instanceof ErrorReply) ?? replies;
  }

  #identity(
    { access, token, client: { user } }: Sender,
  ): Pick<SessionInfo, "kind" | "user" | "tenant"> {
    const { tenants } = this.#options.executor;
    const tenant = senderTenant(access);
    if (!tenant.traits.hasUsers) {
      return { kind: "tenant", user: "", tenant: tenants.report(tenant) };
    }
    if (access === "read") return { kind: "readonly_token", user: "" };
    if (token === "flag") return { kind: "token", user: "" };
    return { kind: token === "none" ? "anonymous" : "user", user };
  }

  /** Returns each member's ID and its reply, or nil if it gave none. */
  async runOnAllNodes(
    command: Argv,
    sender: Sender,
    peers: Pick<PeerCommands, "runOnAll"> | undefined,
  ): Promise<Reply> {
    const refused = this.#options.senders.checkAndAudit(sender, command);
    if (refused !== undefined) return refused;
    const status = this.#options.executor.cluster();
    if (status === undefined || peers === undefined) throw new Refused(NO_CLUSTER);
    const ids = status.members.map(({ id }) => id);
    const replies = await peers.runOnAll(status.nodeId, ids, command);
    return ids.map((id, i) => [id, replies[i] ?? null]);
  }

  findEarlierValues(
    request: EarlierValuesRequest,
    sender: Sender,
    values: EarlierValues | undefined,
  ): EarlierValuesState | HttpRefusal {
    const { db } = sender.requestOptions;
    return this.#options.senders.checkAndAudit(sender, ["dump", request.key], { db }) ??
      values?.find(request, db) ?? NO_BACKUPS;
  }
}

/** The command whose permission is needed to read each kind of version. */
const READS_OF_KIND = { key: ["TYPE"], user: ["ACL", "GETUSER"], setting: ["CONFIG", "GET"] };
const MALFORMED = new HttpProblem(400, "ERR malformed request: reload the console");
const NO_CONSOLE = new HttpProblem(404, "ERR this node has no console: see --console");
