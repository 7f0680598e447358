import type { Bytes } from "../../base/bytes.ts";
import type { RunnableCommand } from "../../commands/command.ts";
import { ErrorReply } from "../../resp/reply.ts";
import { withoutUser } from "../entries/run_as.ts";

/** What was removed from the cluster: this node, or its whole shard. */
export type Removal = "node" | "shard";

const LISTENING = /^([ps]?subscribe|monitor|p?sync)$/;

export function removedText(removal: Removal): string {
  return `This ${removal} was removed from its cluster: connect to another node`;
}

/** Refuses what would wait for ever, and messages that could reach nobody. */
export function removalRefusal(
  removal: Removal,
  command: RunnableCommand,
  argv: readonly Bytes[],
): ErrorReply | undefined {
  const isRefused = command.path === "local"
    ? LISTENING.test(command.name) || (removal === "node" && command.name.endsWith("publish"))
    : command.waiting?.mayWait(withoutUser(argv));
  return isRefused ? new ErrorReply(`CLUSTERDOWN ${removedText(removal)}`) : undefined;
}
