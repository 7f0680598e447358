import type { Bytes } from "../../base/bytes.ts";
import { NODE_LIMITS, NODE_LIMITS_OPTION } from "../../commands/streams/trim.ts";
import { encodingLimits } from "../../storage/collections/encoding_limits.ts";

/**
 * Adds this node's stream-node-max-* settings to XADD and XTRIM for the log, unless the settings
 * have their defaults. Trimming depends on them, so all nodes must use the same values.
 */
export function withNodeLimits(argv: readonly Bytes[]): readonly Bytes[] {
  const { streamNodeEntries: entries, streamNodeBytes: bytes } = encodingLimits;
  if (entries === NODE_LIMITS.entries && bytes === NODE_LIMITS.bytes) return argv;
  return [argv[0], argv[1], NODE_LIMITS_OPTION, `${entries}`, `${bytes}`, ...argv.slice(2)];
}
