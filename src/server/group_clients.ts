import type { Blocking } from "./blocked_clients/blocking.ts";
import type { LocalBlocking } from "./blocked_clients/waiting_commands.ts";
import type { RunStep } from "./clients/inner_session.ts";
import type { Pending } from "./clients/session.ts";
import type { ReadsOptions } from "./reads/reads.ts";
import type { LocalReplies } from "./state_machine/state_machine.ts";

/** All that a Raft group knows of this node's clients. */
export interface GroupClients extends
  Pick<
    LocalReplies,
    "pops" | "notifications" | "ownMessages" | "reply" | "expired" | "applied" | "tenantWorked"
  >,
  Pick<ReadsOptions, "unread" | "complete" | "giveUp" | "toLog" | "countForTenant"> {
  readonly blocking: LocalBlocking & Pick<Blocking, "waitsInSnapshot">;
  /** Runs a command of the group itself as that of a client. */
  readonly runStep: RunStep;
  /** A command has timed out, or was lost, and its reply is about to be sent. */
  timedOut(pending: Pending): void;
  /** Whether a client's command waits for an eviction. */
  isEvictionAwaited(): boolean;
  /** Counts bytes received from the Redis server that the cluster follows. */
  countSourceBytes(bytes: number): void;
  /** The node begins to apply entries. */
  entriesBegin(): void;
  /** It has applied them. `bytes` is their size. */
  entriesApplied(bytes: number): void;
  /** A snapshot has replaced the state, so any key may have changed. */
  snapshotInstalled(): void;
}
