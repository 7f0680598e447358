import type { Bytes } from "../../base/bytes.ts";
import type { RunnableCommand } from "../../commands/command.ts";
import { NODE_LIMITS, NODE_LIMITS_OPTION } from "../../commands/streams/trim.ts";
import { encodingLimits } from "../../storage/collections/encoding_limits.ts";

/**
 * Returns XADD and XTRIM as they go to the log: with this node's stream-node-max-*, unless these
 * have their defaults. Trimming depends on them, so they must be the same wherever it is applied.
 */
export function withNodeLimits(
  command: RunnableCommand,
  argv: readonly Bytes[],
): readonly Bytes[] {
  const { streamNodeEntries: entries, streamNodeBytes: bytes } = encodingLimits;
  if (entries === NODE_LIMITS.entries && bytes === NODE_LIMITS.bytes) return argv;
  if (command.path === "local" || !command.usesNodeLimits) return argv;
  return [argv[0], argv[1], NODE_LIMITS_OPTION, `${entries}`, `${bytes}`, ...argv.slice(2)];
}
