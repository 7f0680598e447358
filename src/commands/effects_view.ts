import type { Bytes } from "../base/bytes.ts";
import type { Reply } from "../resp/reply.ts";
import type { StreamId } from "../storage/streams/id.ts";
import type { DataCommand } from "./command.ts";
import type { DataContext } from "./data_context.ts";
import type { Waiting } from "./waiting_part.ts";

/** The fields of a command's entry that decide what Redis replicas receive. */
export type Replicated = Pick<
  DataCommand,
  "name" | "rewrite" | "changesExpiryOnly" | "changesFunctions"
>;

/** The streams of the tenants that have Redis replicas. */
export interface TenantEffects {
  /** The stream of the tenant that a database belongs to, if it has one. */
  of(db: number): EffectsView | undefined;
  /** A command of the log has finished, including all commands that it called. */
  endCommand(context: DataContext): void;
}

/**
 * Builds one tenant's stream for Redis replicas. It receives each write command that runs in the
 * tenant, including those that scripts and EXEC run.
 */
export interface EffectsView {
  /** Reports that a command has run in this database. */
  onCommandRun(
    context: DataContext,
    db: number,
    command: Replicated,
    argv: readonly Bytes[],
    reply: Reply | Waiting,
  ): void;
  /**
   * Replaces the commands that replicas would receive for a key's changes so far with `commands`.
   */
  replace(db: number, key: Bytes, commands: readonly (readonly Bytes[])[]): void;
  /** The running command has trimmed this entry from its stream by DELREF or ACKED. */
  onEntryTrimmed(id: StreamId): void;
  /** The stream cannot express a change, so replicas need a full sync. */
  cannotReplicate(reason: string): void;
  /**
   * Whether a rewrite may build `bytes` of commands. If not, replicas need a full sync. The size
   * must be the same on every node.
   */
  admits(bytes: number): boolean;
  /** Forces a SELECT before the next command, even if its database is already selected. */
  forceSelect(): void;
  /** Adds a command that changes no data. */
  add(command: readonly Bytes[]): void;
}

/** Calls `run`, which executes the command, and reports the command to `context.effects`. */
export function withEffects<R extends Reply | Waiting>(
  context: DataContext,
  command: Replicated,
  argv: readonly Bytes[],
  run: () => R,
): R {
  const { effects, db } = context;
  if (effects === undefined) return run();
  context.hasSeenExpired = false;
  const reply = run();
  // The memory is not counted, because not every node builds the replication stream. Neither is a
  // tenant's work, because a replica must not make a write exceed `max-work`.
  const { work } = context.ops;
  const report = () => effects.onCommandRun(context, db, command, argv, reply);
  if (work.isCalibrated) work.unmetered(report);
  else work.memory.uncounted(report);
  return reply;
}
