import type { Bytes } from "../base/bytes.ts";
import type { ErrorReply, Reply } from "../resp/reply.ts";
import { STATE_VERSION_NEWEST } from "../state_versions.ts";
import { type DataCommand, isRefusedAtReplica, READ_ONLY } from "./command.ts";
import type { DataContext } from "./data_context.ts";
import { withEffects } from "./effects_view.ts";
import { commandAt } from "./since.ts";
import { runMetered } from "./tenants/metered.ts";

/**
 * The error for a client's logged write if its tenant is a replica of a Redis server. Admission
 * checks this too, but the tenant may have become a replica since then.
 */
export function refusalAtReplica(
  context: DataContext,
  command: DataCommand,
  argv: readonly Bytes[],
): ErrorReply | undefined {
  return context.isReplica && isRefusedAtReplica(command, argv) ? READ_ONLY : undefined;
}

/** Runs a data command. Meters a tenant's work, and reports the effects for Redis replicas. */
export function runCommand(
  context: DataContext,
  command: DataCommand,
  argv: readonly Bytes[],
): Reply {
  if (context.expireKeysOf !== undefined && command.path === "write" && !context.isLocal) {
    context.expireKeysOf(command, argv);
  }
  context.countReadKeys(command, argv);
  if (context.effects === undefined) return runHandler(context, command, argv);
  return withEffects(context, command, argv, () => runHandler(context, command, argv));
}

function runHandler(context: DataContext, command: DataCommand, argv: readonly Bytes[]): Reply {
  if (context.version < STATE_VERSION_NEWEST) command = commandAt(context.version, command);
  const isMetered = context.ops.work.isCalibrated;
  return isMetered ? runMetered(context, command, argv) : command.run(context, argv);
}
