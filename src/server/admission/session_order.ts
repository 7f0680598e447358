// The rules that keep a session's replies in order, and bound its commands in progress. A session
// that waits for one of them is resumed when its earlier commands have been answered.

import type { DataCommand } from "../../commands/command.ts";
import { PIPELINE_DEPTH_MAX } from "../../constants.ts";
import type { ClientRequest } from "../clients/request.ts";
import type { Session } from "../clients/session.ts";
import { Wait } from "../clients/wait_queue.ts";
import type { Reads } from "../reads/reads.ts";
import type { Rule, Stage, Verdict } from "./rule.ts";

/**
 * A session may always have this many commands in progress. The node's total is checked whenever a
 * session's count reaches a multiple of this number.
 */
const BACKLOG_STEP = 16;
/** The limit for the commands of all longer pipelines together. Each takes about a kilobyte. */
export const BACKLOG_MAX = 8192;

const LOCAL_COMMAND = new Wait("a local command is in progress, and may change the session");
const NODE_BACKLOG = new Wait("all pipelines together have too many commands in progress");
const BLOCKING_COMMAND = new Wait("the command may block, which would delay earlier replies");
const PIPELINE_LIMIT = new Wait("the session has too many commands or bytes in progress");
const LEASE_READS = new Wait("the session's earlier reads at the level `lease` must finish first");
const EARLIER_READS = new Wait("the session's earlier reads must not see this write");

/** Makes a data command wait for the commands that its session already has in progress. */
export class SessionOrder implements Rule {
  readonly stages: readonly Stage[] = ["read", "log"];
  readonly #reads: Pick<Reads, "mayFollow">;
  /** The sessions that had a long pipeline at the last check of the node's backlog. */
  readonly #longPipelines = new Set<Session>();

  constructor(reads: Pick<Reads, "mayFollow">) {
    this.#reads = reads;
  }

  check({ session, command, argv }: ClientRequest<DataCommand>, stage: Stage): Verdict {
    if (session.localRunning) return LOCAL_COMMAND;
    const inProgress = session.pendingLog + session.pendingReads;
    if (inProgress > 0) {
      if (inProgress % BACKLOG_STEP === 0 && this.#isBacklogFull(session)) return NODE_BACKLOG;
      if (command.waiting?.mayWait(argv)) return BLOCKING_COMMAND;
    }
    if (stage === "log") return session.isLogFull ? PIPELINE_LIMIT : "run";
    if (session.pendingReads >= PIPELINE_DEPTH_MAX) return PIPELINE_LIMIT;
    return this.#reads.mayFollow(session) ? "run" : LEASE_READS;
  }

  /** Returns a session's part of the backlog, and stops tracking the session if it has none. */
  updateBacklog(session: Session): number {
    // Deferred reads do not count, so that a client that reads no replies delays only itself.
    const count = session.pendingLog + session.pendingReads - session.deferredReads.length;
    if (count >= BACKLOG_STEP) return count;
    this.#longPipelines.delete(session);
    return 0;
  }

  /** Bounds the commands in progress on a node whose log or disk does not keep up with its clients. */
  #isBacklogFull(session: Session): boolean {
    this.#longPipelines.add(session);
    let total = 0;
    for (const each of this.#longPipelines) {
      total += this.updateBacklog(each);
      if (total >= BACKLOG_MAX) return true;
    }
    return false;
  }
}

/**
 * Moves a session's waiting reads to the log ahead of its next logged command. If they cannot move,
 * that command waits for them.
 */
export function earlierReadsRule(reads: Pick<Reads, "moveWaitingToLog">): Rule {
  return {
    stages: ["log"],
    check: ({ session }) =>
      session.pendingReads === 0 || reads.moveWaitingToLog(session) ? "run" : EARLIER_READS,
  };
}
