import { type Bytes, utf8Encode } from "../../base/bytes.ts";
import { isForReadOnlyToken } from "../../commands/command.ts";
import { findCommand, resolve } from "../../commands/table.ts";
import { ErrorReply } from "../../resp/reply.ts";

/** The reply for a token that was accepted only because this node's users were out of date. */
export const TOKEN_REVOKED: ErrorReply = new ErrorReply("WRONGPASS invalid or missing auth token");

/** Returns the error for a command that a read-only token may not use; undefined if it may. */
export function readOnlyTokenRefusal(argv: readonly Bytes[]): ErrorReply | undefined {
  const command = resolve(argv);
  // The command is invalid, and every client gets the same error for it later.
  if (command instanceof ErrorReply) return undefined;
  const [name] = command.name.split("|");
  const isAllowed = isForReadOnlyToken(command, findCommand(name));
  return isAllowed ? undefined : noPermission(name);
}

/** Redis's error for a command that the user may not run. */
export function noPermission(name: string): ErrorReply {
  return new ErrorReply(
    `NOPERM this user has no permissions to run the '${utf8Encode(name)}' command ` +
      "or its subcommand",
  );
}
