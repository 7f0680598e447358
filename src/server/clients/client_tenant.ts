import type { Bytes } from "../../base/bytes.ts";
import type { RunnableCommand } from "../../commands/command.ts";
import type { NodeView } from "../../commands/local_context.ts";
import type { ErrorReply } from "../../resp/reply.ts";
import { DEFAULT_TENANT, type TenantId } from "../../storage/databases.ts";
import type { Credential } from "../../storage/metadata/tenants.ts";
import { type TenantTraits, traitsOf } from "../../storage/tenant_traits.ts";
import type { CommandObserver } from "./answers.ts";
import type { ClientRequest } from "./request.ts";
import type { Session } from "./session.ts";

/** The tenant of a session or an HTTP request, and how the client has entered it. */
export interface ClientTenant extends Pick<CommandObserver, "ran"> {
  readonly id: TenantId;
  /** Empty for the default tenant. */
  readonly name: Bytes;
  readonly traits: TenantTraits;
  /** The tenant password with which the client logged in; absent for a user of the cluster. */
  readonly credential?: Credential;
  /** False once the tenant is removed or replaced, or the password revoked. */
  readonly isValid: boolean;
  /** The log index at which the tenant was last replaced; 0 if it never was. */
  readonly replacedAt: number;
  /** The error if the client may not run a command, whichever ACL user it is. */
  refusal(command: RunnableCommand, argv: readonly Bytes[]): ErrorReply | undefined;
  /** Call when a request has passed all rules, and has begun. */
  admitted(request: ClientRequest): void;
  rejected(session: Session, command: RunnableCommand | undefined, reply: ErrorReply): void;
  /** Removes a session from the tenant's count of connections. */
  release(session: Session): void;
  /** What the local commands of a session see of `node`. */
  viewOf(node: NodeView, session: Session): NodeView;
  /**
   * Counts an event stream as a connection of the tenant, until the returned function is called.
   */
  openStream(): (() => void) | ErrorReply;
}

/**
 * The default tenant, in which every client starts. It has ACL users instead of limits. It sees the
 * whole node, and its statistics are the node's.
 */
export const DEFAULT_CLIENT_TENANT: ClientTenant = {
  id: DEFAULT_TENANT,
  name: "",
  traits: traitsOf(DEFAULT_TENANT),
  isValid: true,
  replacedAt: 0,
  refusal: () => undefined,
  admitted() {},
  ran() {},
  rejected() {},
  release() {},
  viewOf: (node) => node,
  openStream: () => () => {},
};
