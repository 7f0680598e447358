import { err, ErrorReply } from "../../resp/reply.ts";
import type { Denial } from "./denial.ts";

/** `denialReply` of Redis 7.0. */
export function legacyDenialReply({ reason, object }: Denial): ErrorReply {
  const what = reason === "command"
    ? `run the '${object}' command`
    : `access one of the ${reason}s used as arguments`;
  return new ErrorReply(`NOPERM this user has no permissions to ${what}`);
}

/** `scriptDenialReply` of Redis 7.0. */
export function legacyScriptDenialReply({ reason }: Denial): ErrorReply {
  let what = "publish to the channel mentioned in the command";
  if (reason === "command") what = "run this command or subcommand";
  if (reason === "key") what = "access at least one of the keys mentioned in the command arguments";
  return err(`The user executing the script can't ${what}`);
}
