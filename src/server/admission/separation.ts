import type { DataCommand } from "../../commands/command.ts";
import { ErrorReply } from "../../resp/reply.ts";
import { withoutWrappers } from "../entries/run_as.ts";
import type { ClientRequest } from "../clients/request.ts";
import type { Session } from "../clients/session.ts";
import type { Rule, Verdict } from "./rule.ts";

/** Why a node is cut off from its cluster. An isolated node has not heard from a leader. */
export type Separation =
  | "node_removed"
  | "shard_removed"
  | "isolated"
  | "second_cluster"
  | "disk_stalled";

/** Whether the node may recover at any moment, and still has data for stale reads. */
export function isTemporary(separation: Separation | undefined): boolean {
  return separation === "isolated" || separation === "disk_stalled";
}

export const SEPARATION_TEXTS: Readonly<Record<Separation, string>> = {
  node_removed: "This node was removed from its cluster: connect to another node",
  shard_removed: "This shard was removed from its cluster: connect to another node",
  isolated: "This node cannot reach a majority: connect to another node",
  second_cluster: "This node has stopped, as part of a second cluster: balsa status has the remedy",
  disk_stalled: "The disk of this node does not respond: connect to another node",
};

/** The commands after which a client only listens: subscriptions and replication. */
const LISTENING_COMMANDS = /^([ps]?subscribe|p?sync)$/;

/** The local commands that read or change the data. RAFT.BACKUP stays available, to save it. */
const LOCAL_DATA_COMMANDS =
  /^(ft\.|search\.|tenant\|(?!use|help)|cluster\|(\w+keysinslot|slot-stats)$|(vsim|vlinks|migrate|debug|watch|(bg)?save)$)/;

/**
 * On a node that is cut off from its cluster, refuses the commands that would wait forever, and
 * messages that would reach nobody. A removed node and a second cluster refuse all commands on
 * data, because their data are outdated for good.
 */
export class SeparationRule implements Rule {
  separation: Separation | undefined;

  get isActive(): boolean {
    return this.separation !== undefined;
  }

  check(request: ClientRequest): Verdict {
    const { session, command, argv } = request;
    const separation = this.separation!;
    if (isTemporary(separation) && session.hasChosenStale) return "run";
    const { name } = command;
    const needsOtherNodes = command.path === "local"
      ? LISTENING_COMMANDS.test(name) || (name === "monitor" && !isTemporary(separation)) ||
        (name.endsWith("publish") && separation !== "shard_removed")
      : command.waiting?.mayWait(withoutWrappers(argv));
    const isOutdated = separation === "node_removed" ||
      (separation === "second_cluster" && !isBackupBarrier(request));
    const isRefused = needsOtherNodes || (isOutdated && usesData(request));
    return isRefused ? new ErrorReply(`CLUSTERDOWN ${SEPARATION_TEXTS[separation]}`) : "run";
  }

  /** An isolated node closes the connection after a CLUSTERDOWN reply. */
  rejected({ session }: ClientRequest, reply: ErrorReply): void {
    if (reply.text.startsWith("CLUSTERDOWN ") && this.#shouldDisconnect(session)) {
      session.dismiss(/* now */ false);
    }
  }

  /**
   * Like `rejected`, for a request that has timed out. A blocking command gets no reply before the
   * close, like one that is already blocked, because Celery's worker reconnects after a close but
   * exits after an error.
   */
  onTimeout({ session, command, argv }: ClientRequest<DataCommand>): void {
    if (!this.#shouldDisconnect(session)) return;
    session.dismiss(/* now */ command.waiting?.mayWait(withoutWrappers(argv)) === true);
  }

  #shouldDisconnect(session: Session): boolean {
    return isTemporary(this.separation) && !session.hasChosenStale;
  }

  /** Whether the session waits for messages or data that it cannot get here. */
  isStranded(session: Session): boolean {
    const isWaiting = session.type !== "normal" || session.tracking !== undefined ||
      session.blocked !== undefined;
    if (isTemporary(this.separation)) return isWaiting && !session.hasChosenStale;
    return this.isActive && (isWaiting || session.monitor !== undefined);
  }
}

/** Whether this is a read by which a backup or an export waits for earlier writes. */
function isBackupBarrier({ command: { name }, argv }: ClientRequest): boolean {
  const args = withoutWrappers(argv);
  return name === "dbsize" || (name === "exists" && args.length === 2 && args[1] === "");
}

function usesData({ command }: ClientRequest): boolean {
  return command.path !== "local" || command.name === "exec" ||
    LOCAL_DATA_COMMANDS.test(command.name);
}
