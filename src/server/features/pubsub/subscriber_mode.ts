import { err } from "../../../resp/reply.ts";
import type { Rule, Verdict } from "../../admission/rule.ts";
import type { ClientRequest } from "../../clients/request.ts";

/** Rejects the commands that a RESP2 connection may not run while it is subscribed. */
export class SubscriberMode implements Rule {
  /** Set when the first client subscribes. */
  isActive = false;

  check({ session: { type, protocol }, command }: ClientRequest): Verdict {
    if (type !== "pubsub" || protocol !== 2 || command.allowedWhileSubscribed) return "run";
    return err(
      `Can't execute '${command.name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are ` +
        "allowed in this context",
    );
  }
}
