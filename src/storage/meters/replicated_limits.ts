import { SCRIPT_TEXTS_BYTES_MAX } from "../../constants.ts";

/**
 * The limits of what every node has in memory, in a cluster with this `command-memory-limit`. They
 * decide the results of logged commands, so a change needs a new version of the state machine.
 */
export const REPLICATED_LIMITS = {
  /** For each of: the scripts of one origin, the users, and the definitions of indexes. */
  texts: (commandBytes: number): number =>
    Math.min(SCRIPT_TEXTS_BYTES_MAX, Math.max(SCRIPT_TEXTS_BYTES_MAX / 8, commandBytes / 4)),
  pops: (commandBytes: number): number => commandBytes,
  blocked: (commandBytes: number): number => commandBytes,
  /** For the records of sessions, and again for their replies. */
  sessions: (commandBytes: number): number => commandBytes,
} as const;
