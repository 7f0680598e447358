import { ErrorReply } from "../resp/reply.ts";
import type { SettingsTable } from "../storage/metadata/settings.ts";

/**
 * The parameter that overrides the limit for the memory of a command; 0: by the smallest member.
 */
export const COMMAND_MEMORY = "command-memory-limit";
/** The limit in effect, among the replicated settings. The leader sets it, and no client can. */
export const COMMAND_MEMORY_IN_EFFECT = "\0command-memory-limit";

/** The limit in bytes that the log has set; Infinity until it has one. */
export function commandMemoryBytes(settings: SettingsTable): number {
  return Number(settings.find(COMMAND_MEMORY_IN_EFFECT) ?? Infinity);
}

/** The reply to a command that needs more than the limit. */
export function tooMuchMemory(
  limitBytes: number,
  remedy: string = "Split the command",
): ErrorReply {
  return new ErrorReply(
    `OOM command needs more memory than '${COMMAND_MEMORY}' (${limitBytes} bytes): nothing was ` +
      `written. ${remedy}, or give each node more memory`,
  );
}

/** A collection that takes more than this share of the limit is copied in parts. */
export const WHOLE_VALUE_SHARE = 1 / 8;

/** Why data of another server cannot be copied, and the remedy. `what` names them. */
export function tooLargeToCopy(what: string, limitBytes: number): string {
  return `${what} needs more memory than '${COMMAND_MEMORY}' (${limitBytes} bytes): give each ` +
    "node more memory, raise the limit with CONFIG SET, or load a dump with balsa import --data";
}

/** Whether an error is that of `tooMuchMemory`. */
export function isTooMuchMemory({ text }: ErrorReply): boolean {
  return text.startsWith("OOM command needs more memory");
}

/**
 * The reply to a command for which the commands before it in its entry have left too little memory.
 */
export const NO_MEMORY_NOW: ErrorReply = new ErrorReply(
  `TRYAGAIN commands that ran together have used up '${COMMAND_MEMORY}': nothing was written. ` +
    "Send fewer large changes at a time",
);
