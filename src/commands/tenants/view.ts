import type { Bytes } from "../../base/bytes.ts";
import type { ErrorReply, Reply } from "../../resp/reply.ts";
import type { TenantDefinition } from "../../storage/metadata/tenants.ts";
import type { ClientView } from "../client_view.ts";

/** A tenant's usage. The fields after `indexes` count only this node's clients, since its start. */
export interface TenantUsage {
  readonly keys: number;
  /** As `maxmemory` counts it, in bytes. */
  readonly usedBytes: number;
  readonly indexes: number;
  readonly connections: number;
  readonly commands: number;
  /** Requests that were refused before they ran. */
  readonly rejected: number;
}

/** The tenants, for AUTH and TENANT. */
export interface TenantsView {
  /** Authenticates a client as the tenant with this password. `user` is its name, or "default". */
  login(
    client: ClientView,
    user: Bytes,
    password: Bytes,
  ): ErrorReply | undefined | Promise<ErrorReply | undefined>;
  /** Switches an administrator's connection to a tenant. */
  use(client: ClientView, name: Bytes): Promise<Reply>;
  /** All tenants, once this node has applied what the client's consistency level needs. */
  list(client: ClientView): Promise<readonly TenantDefinition[] | ErrorReply>;
  usage(tenant: TenantDefinition): TenantUsage;
  /** Runs a step of CHANGE_TENANT. */
  change(args: readonly Bytes[]): Promise<Reply>;
}
