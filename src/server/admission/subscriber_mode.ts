import { err } from "../../resp/reply.ts";
import type { Gate } from "./gates.ts";

/** Refuses the commands that a RESP2 connection may not run while it is subscribed. */
export function subscriberGate(connections: { readonly hasHadSubscriber: boolean }): Gate {
  return {
    get isActive() {
      return connections.hasHadSubscriber;
    },
    refusal({ session: { type, protocol }, command }) {
      if (type !== "pubsub" || protocol !== 2 || command.allowedWhileSubscribed) return undefined;
      return err(
        `Can't execute '${command.name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are ` +
          "allowed in this context",
      );
    },
  };
}
