import { ErrorReply } from "../resp/reply.ts";
import type { SettingsTable } from "../storage/beside_keys/settings.ts";

/** The parameter that overrides the limit for the memory of a command; 0: by the smallest member. */
export const COMMAND_MEMORY = "command-memory-limit";
/** The limit in effect, among the replicated settings. The leader sets it, and no client can. */
export const COMMAND_MEMORY_IN_EFFECT = "\0command-memory-limit";
/** The version of the state machine from which on writes have this limit. */
export const COMMAND_MEMORY_VERSION = 5;

/** The limit in bytes that the log has set; Infinity until it has one. */
export function commandMemoryBytes(settings: SettingsTable): number {
  return Number(settings.find(COMMAND_MEMORY_IN_EFFECT) ?? Infinity);
}

/** The reply to a command that needs more than the limit. */
export function tooMuchMemory(limitBytes: number): ErrorReply {
  return new ErrorReply(
    `OOM command needs more memory than '${COMMAND_MEMORY}' (${limitBytes} bytes): nothing was ` +
      "written. Split the command, or give each node more memory",
  );
}

/** The reply to a command for which the commands before it in its entry have left too little. */
export const NO_MEMORY_NOW: ErrorReply = new ErrorReply(
  `TRYAGAIN commands that ran together have used up '${COMMAND_MEMORY}': nothing was written. ` +
    "Send fewer large changes at a time",
);
