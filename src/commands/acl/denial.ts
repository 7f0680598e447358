import type { Bytes } from "../../base/bytes.ts";
import { ErrorReply } from "../../resp/reply.ts";

/** Why a user may not run a command: the command itself, a key or a channel is not allowed. */
export interface Denial {
  readonly reason: "command" | "key" | "channel";
  /** The full name of the command, or the name of the key or channel. */
  readonly object: Bytes;
  /** Index of the key or channel in the request; 0 for the command. */
  readonly at: number;
}

/** The NOPERM error for a denial. */
export function denialReply({ reason, object }: Denial): ErrorReply {
  const what = {
    command: `run the '${object}' command`,
    key: "access one of the keys used as arguments",
    channel: "access one of the channels used as arguments",
  };
  return new ErrorReply(`NOPERM this user has no permissions to ${what[reason]}`);
}
