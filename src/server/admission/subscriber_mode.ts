import type { RunnableCommand } from "../../commands/command.ts";
import { err, type ErrorReply } from "../../resp/reply.ts";
import type { Session } from "../clients/session.ts";

/** The error for a command that a RESP2 connection may not run while it is subscribed. */
export function notForSubscriber(
  { type, protocol }: Session,
  command: RunnableCommand,
): ErrorReply | undefined {
  if (type !== "pubsub" || protocol !== 2 || command.allowedWhileSubscribed) return undefined;
  return err(
    `Can't execute '${command.name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are ` +
      "allowed in this context",
  );
}
