import type { Bytes } from "../base/bytes.ts";
import { ErrorReply, type Reply } from "../resp/reply.ts";
import type { DataCommand, RunnableCommand } from "./command.ts";
import type { DataContext } from "./data_context.ts";
import { runNoted } from "./effects_view.ts";

/** The answer to a client's write while the cluster follows another server. */
export const READ_ONLY = new ErrorReply(
  "READONLY You can't write against a read only replica.",
);

/** Runs a command of the log, unless the cluster is a replica: its node may not have known yet. */
export function runIfAllowed(
  context: DataContext,
  command: DataCommand,
  argv: readonly Bytes[],
): Reply {
  const isRefused = context.isReplica && isRefusedAtReplica(command, argv);
  return isRefused ? READ_ONLY : runNoted(context, command, argv);
}

/** Whether a replica refuses a client's request, as it may change keys or functions. */
export function isRefusedAtReplica(command: RunnableCommand, argv: readonly Bytes[]): boolean {
  if (command.path !== "write") return command.refusedOnReplica === true;
  return command.refusedOnReplica !== false && command.onlyReads?.(argv) !== true;
}
