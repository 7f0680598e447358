// Finds out, by reads alone, whether a write would change nothing: see server/reads/README.md.

import type { Bytes } from "../base/bytes.ts";
import type { Reply } from "../resp/reply.ts";
import type { DataCommand } from "./command.ts";
import type { DataContext } from "./data_context.ts";

/** Whether some requests of a write can be recognized as changing nothing. */
export function mayBeNoop({ noopReply, seemsNoop }: DataCommand): boolean {
  return noopReply !== undefined || seemsNoop !== undefined;
}

/**
 * Returns the reply of a write that would change nothing, or undefined if it may have an effect. A
 * script runs as a trial, which ends at its first effect.
 */
export function noopReplyOf(
  context: DataContext,
  command: DataCommand,
  argv: readonly Bytes[],
): Reply | undefined {
  context.hasSeenExpired = false;
  if (command.runsScript) return tryScript(context, command, argv);
  const reply = command.noopReply?.(context, argv);
  // An expired key must be deleted through the log, so the write is not a no-op.
  if (reply === undefined || context.hasSeenExpired) return undefined;
  context.countReadKeys(command, argv);
  return reply;
}

function tryScript(
  context: DataContext,
  command: DataCommand,
  argv: readonly Bytes[],
): Reply | undefined {
  const trial = context.trial = { hasEffect: false };
  const reply = command.run(context, argv);
  context.trial = undefined;
  return trial.hasEffect ? undefined : reply;
}
