import { DataContext } from "../../commands/data_context.ts";
import type { TenantId } from "../../storage/databases.ts";
import type { LocalBlocking } from "../features/blocked_clients/waiting_commands.ts";
import type { OwnMessages } from "../clients/answers.ts";
import type { Notifications } from "../features/pubsub/notifications.ts";
import type { Session } from "../clients/session.ts";
import type { LocalPops } from "../features/pops/pop_commands.ts";
import type { GroupClients } from "../group_clients.ts";
import type { StreamEffects } from "../features/replication/stream_effects.ts";
import type { Writes } from "../writes/writes.ts";

/**
 * The state machine's interface to the parts of this node that are not replicated, mainly the
 * clients that wait for replies. `buildMachine` in group_parts.ts supplies the members.
 */
export interface LocalReplies extends Pick<GroupClients, "reply">, Pick<Writes, "settle"> {
  readonly node: number;
  readonly incarnation: number;
  readonly blocking: LocalBlocking;
  readonly pops: LocalPops;
  readonly notifications: Notifications;
  readonly ownMessages?: OwnMessages;
  /** Makes the streams for replicas that speak Redis's protocol. */
  readonly effects?: StreamEffects;
  /** Milliseconds of a monotonic clock. */
  monotonicMs(): number;
  /**
   * The entry used up its memory allowance before the end of a segment. `isOwn`: this node must
   * resend the rest.
   */
  onDeferred?(isOwn: boolean): void;
  /** An expiry pass took this long. */
  recordExpiryPass(durationMs: number): void;
  /** A command has made its changes. `session`: its session, if that is on this node. */
  onCommandApplied(session?: Session): void;
  readonly polls?: DataContext["polls"];
  readonly countForTenant?: DataContext["countForTenant"];
  /** A command of a tenant is applied, so its data may grow. */
  onTenantWrite?(tenant: TenantId): void;
  /** Reports the work units of a tenant's writes in an entry, which are equal on every node. */
  chargeTenantWork?(tenant: TenantId, units: number): void;
}
