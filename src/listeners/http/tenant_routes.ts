import { Hono } from "hono";
import * as v from "valibot";
import { type Bytes, utf8Decode, utf8Encode } from "../../base/bytes.ts";
import { remoteEndpoint } from "../../commands/discovery/endpoints.ts";
import type { ClusterStatus } from "../../commands/server/cluster_view.ts";
import { ErrorReply, type MapReply, type Reply } from "../../resp/reply.ts";
import { hostPort, isLoopback } from "../../runtime/addresses.ts";
import type { HttpParts } from "../http_parts.ts";
import { pathArguments } from "./arguments.ts";
import { type HttpContext, type HttpEnv, orRefuse, Refused } from "./context.ts";
import { tryParseJson } from "./json.ts";
import type { TenantCredentials, TenantReport } from "./tenant_types.ts";
import { HttpProblem } from "./types.ts";

const ParameterSchema = v.union([v.string(), v.number()]);
const AddSchema = v.objectWithRest({ name: v.string() }, ParameterSchema);
const SetSchema = v.pipe(v.record(v.string(), ParameterSchema), v.minEntries(1));
const RotateSchema = v.strictObject({
  readonly: v.optional(v.boolean()),
  keep: v.optional(v.boolean()),
});
const RevokeSchema = v.strictObject({ passwords: v.picklist(["old", "readonly"]) });

/** Returns the route for a path with a tenant's name; undefined for other paths. */
export function tenantRouteOf(path: string): string | undefined {
  if (!path.startsWith("/tenants/")) return undefined;
  const match = /^\/tenants\/[^/]+(\/rotate|\/revoke)?\/?$/.exec(path);
  return match === null ? undefined : `/tenants/:name${match[1] ?? ""}`;
}

/** The routes under /tenants. Each runs one TENANT command as its sender, so ACL rules apply. */
export function tenantRoutes({ executor, commands, senders, bodies }: HttpParts): Hono<HttpEnv> {
  async function runTenantCommand(c: HttpContext, args: readonly Bytes[]): Promise<Reply> {
    const sender = orRefuse(senders.renew(c.get("sender")));
    const reply = await commands.runForReply(["TENANT", ...args], sender);
    if (reply instanceof ErrorReply) throw new Refused(withStatus(reply));
    return reply;
  }

  /** An empty body is an empty object. */
  async function readBody<Schema extends v.GenericSchema>(
    c: HttpContext,
    schema: Schema,
    example: string,
  ): Promise<v.InferOutput<Schema>> {
    const body = orRefuse(await bodies.read(c.get("incoming").body));
    const json = body.length === 0 ? {} : tryParseJson(body);
    const result = v.safeParse(schema, json, { abortEarly: true });
    if (result.success && !Array.isArray(json)) return result.output;
    throw new Refused(new HttpProblem(400, `ERR the body must be JSON such as ${example}`));
  }

  async function issueLogin(c: HttpContext, args: readonly Bytes[]): Promise<TenantCredentials> {
    const { entries } = await runTenantCommand(c, args) as MapReply;
    const { name, password, token } = Object.fromEntries(entries);
    const url = redisUrl(password, c.get("incoming").headers.get("host"), executor.cluster());
    return { name, password, url, token };
  }

  async function list(c: HttpContext, names: readonly Bytes[]): Promise<TenantReport[]> {
    return (await runTenantCommand(c, ["LIST", ...names]) as MapReply[]).map(reportOf);
  }

  return new Hono<HttpEnv>()
    .get("/tenants", async (c) => c.json(await list(c, [])))
    .post("/tenants", async (c) => {
      const example = '{"name":"shop","maxmemory":"500mb"}';
      const { name, ...limits } = await readBody(c, AddSchema, example);
      return c.json(await issueLogin(c, ["ADD", utf8Encode(name), ...argumentsOf(limits)]), 201);
    })
    .get("/tenants/:name", async (c) => c.json((await list(c, [nameOf(c)]))[0]))
    .patch("/tenants/:name", async (c) => {
      const limits = await readBody(c, SetSchema, '{"maxmemory":"500mb"}');
      await runTenantCommand(c, ["SET", nameOf(c), ...argumentsOf(limits)]);
      return c.json({ name: nameOf(c) });
    })
    .delete("/tenants/:name", async (c) => {
      await runTenantCommand(c, ["REMOVE", nameOf(c)]);
      return c.json({ name: nameOf(c) });
    })
    .post("/tenants/:name/rotate", async (c) => {
      const json = await readBody(c, RotateSchema, '{"readonly":false,"keep":true}');
      const flags = (["readonly", "keep"] as const).filter((flag) => json[flag]);
      return c.json(await issueLogin(c, ["ROTATE", nameOf(c), ...flags]));
    })
    .post("/tenants/:name/revoke", async (c) => {
      const example = '{"passwords":"old"} or {"passwords":"readonly"}';
      const { passwords } = await readBody(c, RevokeSchema, example);
      const revoked = Number(await runTenantCommand(c, ["REVOKE", nameOf(c), passwords]));
      return c.json({ name: nameOf(c), revoked });
    });
}

/** An entry of TENANT LIST as an object. */
export function reportOf({ entries }: MapReply): TenantReport {
  return Object.fromEntries(entries);
}

function nameOf(c: HttpContext): Bytes {
  return orRefuse(pathArguments(c.get("target").path))[1];
}

function argumentsOf(parameters: Readonly<Record<string, string | number>>): Bytes[] {
  return Object.entries(parameters).flat().map((arg) => utf8Encode(String(arg)));
}

function withStatus(error: ErrorReply): HttpProblem | ErrorReply {
  const text = utf8Decode(error.text);
  if (text.startsWith("NOPERM ")) return new HttpProblem(403, text);
  if (text.startsWith("ERR No such tenant ")) return new HttpProblem(404, text);
  return /^ERR Tenant \S+ already exists/.test(text) ? new HttpProblem(409, text) : error;
}

/**
 * This node's RESP port, at the host that the request was sent to. TLS is preferred. A loopback
 * host is replaced, because it is that of a reverse proxy's request or of a local administrator.
 */
function redisUrl(password: Bytes, host: Bytes | null, status: ClusterStatus | undefined): string {
  const ownMember = status?.members.find(({ id }) => id === status.nodeId);
  const isSecure = Boolean(ownMember?.clientTlsPort);
  const name = (host || "127.0.0.1").replace(/:\d*$/, "").replace(/^\[(.*)\]$/, "$1");
  const remote = status && isLoopback(name) ? remoteEndpoint(status, isSecure) : undefined;
  const port = ownMember?.clientTlsPort || (ownMember?.clientPort ?? 6379);
  const address = remote === undefined ? hostPort(name, port) : hostPort(remote.host, remote.port);
  return `${isSecure ? "rediss" : "redis"}://default:${password}@${address}`;
}
