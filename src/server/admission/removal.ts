import { ErrorReply } from "../../resp/reply.ts";
import { withoutUser } from "../entries/run_as.ts";
import type { ClientRequest } from "../clients/request.ts";
import type { Gate } from "./gates.ts";

/** What was removed from the cluster: this node, or its whole shard. */
export type Removal = "node" | "shard";

const LISTENING = /^([ps]?subscribe|monitor|p?sync)$/;

export function removedText(removal: Removal): string {
  return `This ${removal} was removed from its cluster: connect to another node`;
}

/** Refuses what would wait for ever, and messages that could reach nobody. */
export class RemovalGate implements Gate {
  /** Set while this node or its shard is no part of the cluster. */
  removal: Removal | undefined;

  get isActive(): boolean {
    return this.removal !== undefined;
  }

  refusal({ command, argv }: ClientRequest): ErrorReply | undefined {
    const removal = this.removal!;
    const isRefused = command.path === "local"
      ? LISTENING.test(command.name) || (removal === "node" && command.name.endsWith("publish"))
      : command.waiting?.mayWait(withoutUser(argv));
    return isRefused ? new ErrorReply(`CLUSTERDOWN ${removedText(removal)}`) : undefined;
  }
}
