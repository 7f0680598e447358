import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply, type Reply, unknownOutcome } from "../../resp/reply.ts";
import { USERS_DB } from "../../server/clients/versions.ts";
import { runIfUnchanged } from "../http/transaction.ts";
import type { ConfigureRequest } from "./api_types.ts";
import type { EditOptions } from "./edit.ts";

/** The users and settings of a node, as far as the console compares them. */
export interface Configuration {
  versionOf(kind: "user" | "setting", name: Bytes): number;
  /** CONFIG SET, if the parameter still has this version. Resolves to null otherwise. */
  setIfUnchanged(name: Bytes, value: Bytes, version: number): Promise<Reply>;
}

/**
 * Changes a user or a setting if its version still matches. For the reply, see ConfigureRequest.
 */
export async function configure(
  { command, version, password }: ConfigureRequest,
  { execute, db, refusal }: EditOptions,
  configuration: Configuration,
): Promise<Reply> {
  const [container, subcommand, name, ...rest] = command;
  const isSetting = container === "CONFIG" && subcommand === "SET" && rest.length === 1;
  const isUser = container === "ACL" &&
    (subcommand === "SETUSER" || (subcommand === "DELUSER" && rest.length === 0));
  if (!isSetting && !isUser) return err("a change of a user or setting cannot have this command");
  const tokenCommand = password === undefined ? undefined : ["ACL", "RESTTOKEN", name, password];
  // Both are checked first, as the change may revoke the sender's own permissions.
  const refused = refusal(command) ?? (tokenCommand && refusal(tokenCommand));
  if (refused !== undefined) return refused;
  if (isSetting) return await configuration.setIfUnchanged(name, rest[0], version);
  const watched = [{ db: USERS_DB, key: name, version }];
  const replies = await runIfUnchanged(execute, [command], { db, watched });
  if (replies === null || replies instanceof ErrorReply) return replies;
  if (tokenCommand === undefined || replies[0] instanceof ErrorReply) return replies[0];
  const [tokenReply] = (await execute([tokenCommand])).replies;
  return tokenReply instanceof ErrorReply
    ? unknownOutcome(`The user was changed, but no token was made: ${tokenReply.text}`)
    : tokenReply;
}
