import { ErrorReply } from "../resp/reply.ts";
import type { SettingsTable } from "../storage/metadata/settings.ts";

/** The error for a command with the flag `denyOom` above maxmemory. */
export const OUT_OF_MEMORY = new ErrorReply(
  "OOM command not allowed when used memory > 'maxmemory'.",
);

/**
 * The parameter that overrides the memory limit of a command. With 0, the limit is derived from the
 * member with the least memory.
 */
const COMMAND_MEMORY = "command-memory-limit";
/**
 * The replicated setting that holds the effective limit. Only the leader can set it, so that a
 * command passes or fails the limit on all nodes alike.
 */
export const COMMAND_MEMORY_IN_EFFECT = "\0command-memory-limit";

/** The limit in bytes that the log has set; Infinity until the log sets one. */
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

/** A collection that needs more than this fraction of the limit is copied in parts. */
export const WHOLE_VALUE_SHARE = 1 / 8;

/** The message for data of another server that is too large to copy. `what` names the data. */
export function tooLargeToCopy(what: string, limitBytes: number): string {
  return `${what} needs more memory than '${COMMAND_MEMORY}' (${limitBytes} bytes): give each ` +
    "node more memory, raise the limit with CONFIG SET, or load a dump with balsa import --data";
}

/** Whether an error is that of `tooMuchMemory`. */
export function isTooMuchMemory({ text }: ErrorReply): boolean {
  return text.startsWith("OOM command needs more memory");
}

/**
 * The reply to a command if earlier commands of the same log entry have used up the memory limit.
 */
export const NO_MEMORY_NOW: ErrorReply = new ErrorReply(
  `TRYAGAIN commands that ran together have used up '${COMMAND_MEMORY}': nothing was written. ` +
    "Send fewer large changes at a time",
);
