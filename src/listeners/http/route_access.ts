import type { MiddlewareHandler } from "hono";
import type { Bytes } from "../../base/bytes.ts";
import { pathArguments } from "./arguments.ts";
import { senderTenant } from "./auth.ts";
import { type HttpEnv, orRefuse, Refused } from "./context.ts";
import type { CheckScope, Senders } from "./senders.ts";
import { type HttpExecutor, NOT_FOR_TENANTS } from "./types.ts";

/** The permissions that a route requires. */
export interface RouteAccess extends Pick<CheckScope, "forReaders"> {
  /**
   * The command that the sender must be able to run, or:
   * - "public": the route needs no token;
   * - "in path": its path is the command;
   * - "each": the request decides, and the route passes each command to `Senders`.
   */
  readonly command: readonly Bytes[] | "public" | "in path" | "each";
  /** A further command that must be enabled. The route checks it for each key or database. */
  readonly alsoEnabled?: Bytes;
  /** Whether the route accepts a tenant's token, and confines it to its tenant. */
  readonly forTenants?: true;
}

export const BACKUP_COMMAND: readonly Bytes[] = ["raft.backup"];

const COMMANDS: RouteAccess = { command: "each", forTenants: true };
const INFO: RouteAccess = { command: ["info"], forReaders: true };
const BACKUP: RouteAccess = { command: BACKUP_COMMAND };
const TENANT: RouteAccess = { command: "each", alsoEnabled: "tenant" };

/** By path. A route without an entry cannot be mounted. */
export const ROUTE_ACCESS: Readonly<Record<string, RouteAccess>> = {
  "/health": { command: "public" },
  "/ready": { command: "public" },
  "/": COMMANDS,
  "/*": COMMANDS,
  "/pipeline": COMMANDS,
  "/multi-exec": COMMANDS,
  "/cluster": INFO,
  "/shards": INFO,
  "/metrics": INFO,
  "/history": INFO,
  "/backup": BACKUP,
  "/backups": BACKUP,
  "/backups/restore": BACKUP,
  "/backups/restore/write": { ...BACKUP, alsoEnabled: "restore" },
  "/backups/restore/cancel": BACKUP,
  "/tenants": TENANT,
  "/tenants/:name": TENANT,
  "/tenants/:name/rotate": TENANT,
  "/tenants/:name/revoke": TENANT,
  "/changes": { ...COMMANDS, alsoEnabled: "scan" },
  "/subscribe/:channels": { command: "in path", forReaders: true, forTenants: true },
  "/monitor": { command: ["monitor"], forTenants: true },
  "/console/api/commands": COMMANDS,
  "/console/api/versions": COMMANDS,
  "/console/api/edit": COMMANDS,
  "/console/api/session": COMMANDS,
  "/console/api/configure": { command: "each" },
  "/console/api/nodes": { command: "each" },
  "/console/api/earlier-values": { ...BACKUP, alsoEnabled: "dump" },
};

/** The middleware that checks what a route declares. Throws for a route without a declaration. */
export function guardOf(
  path: string,
  senders: Senders,
  { users }: Pick<HttpExecutor, "users">,
): MiddlewareHandler<HttpEnv> {
  if (!Object.hasOwn(ROUTE_ACCESS, path)) {
    throw new Error(`Cannot mount ${path}: it is not in ROUTE_ACCESS`);
  }
  const { command, alsoEnabled, forReaders, forTenants } = ROUTE_ACCESS[path];
  return async (c, next) => {
    if (command === "public") return await next();
    const { sender, target } = c.var;
    if (!forTenants && !senderTenant(sender.access).traits.administersNode) {
      throw new Refused(NOT_FOR_TENANTS);
    }
    if (alsoEnabled !== undefined) orRefuse(users.disabledCommandError([alsoEnabled]));
    if (command !== "each") {
      const argv = command === "in path" ? orRefuse(pathArguments(target.path)) : command;
      orRefuse(senders.checkAndAudit(sender, argv, { forReaders }));
    }
    await next();
  };
}
