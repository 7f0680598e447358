import type { RunnableCommand } from "../../commands/command.ts";
import type { DiskSpace } from "../disk/disk_space.ts";
import { SMALL_ENTRY_BYTES } from "../cluster/raft_driver.ts";
import { DISK_FULL, NO_SPACE_FOR_COMMAND } from "../errors.ts";
import { addsData, isQueued } from "./request_effects.ts";
import { SHRINK_WAIT_MS } from "../disk/disk_guard.ts";
import type { Writes } from "../writes/writes.ts";
import type { Deadlines } from "../../base/deadlines.ts";
import { PROMPT_CHECK_MS } from "../../constants.ts";
import type { ClientRequest } from "../clients/request.ts";
import { Wait, type WaitQueue } from "../clients/wait_queue.ts";
import type { Rule, Verdict } from "./rule.ts";

const WAIT_FOR_SPACE = new Wait("the free disk space does not cover all pending writes");

export interface DiskLimitOptions {
  readonly disk: DiskSpace;
  readonly writes: Pick<Writes, "waitingBytes">;
  readonly waiting: WaitQueue;
  readonly deadlines: Pick<Deadlines, "nowMs">;
}

/**
 * Decides which requests a node accepts as its disk fills. Requests that add data are refused.
 * Requests that free space are accepted, and may use the reserve. Redis makes the same distinction
 * at maxmemory.
 *
 * Many clients together, or one large command, could fill a disk before it counts as full. So
 * commands that add data also wait while the free space does not cover all pending writes.
 */
export class DiskLimit implements Rule {
  readonly #options: DiskLimitOptions;

  constructor(options: DiskLimitOptions) {
    this.#options = options;
  }

  check(request: ClientRequest): Verdict {
    const { disk, waiting, deadlines: { nowMs } } = this.#options;
    const { session, command } = request;
    if (command.path === "read") return "run";
    disk.refresh(nowMs);
    let verdict: Verdict = "run";
    if (this.#isTooFullFor(request)) verdict = DISK_FULL;
    else if (!this.#fits(request)) {
      if (waiting.waitedMs(WAIT_FOR_SPACE, session) < SHRINK_WAIT_MS) {
        disk.requestShrink();
        return waiting.add(WAIT_FOR_SPACE, session, nowMs + PROMPT_CHECK_MS);
      }
      verdict = NO_SPACE_FOR_COMMAND;
    }
    waiting.remove(WAIT_FOR_SPACE, session);
    return verdict;
  }

  #isTooFullFor(request: ClientRequest): boolean {
    const { disk } = this.#options;
    // A script may add data or free space, so it is refused only when the disk is exhausted.
    if (disk.state === "exhausted") return isWritingScript(request.command) || addsData(request);
    // Until then, a node with little free space still accepts data if the cluster does.
    return !disk.acceptsData && addsData(request);
  }

  #fits(request: ClientRequest): boolean {
    const { session, command } = request;
    const { writes, disk } = this.#options;
    if (isQueued(request)) return true;
    const bytes = session.transaction?.bytes ?? request.bytes;
    // Assume that each other voter has as many pending writes as this node.
    if (disk.hasSpaceFor(writes.waitingBytes * disk.votersCount + bytes)) return true;
    // A small request that adds no data may use the disk's reserve, because it may free space.
    if (bytes > SMALL_ENTRY_BYTES) return false;
    return !isWritingScript(command) && !addsData(request);
  }
}

function isWritingScript(command: RunnableCommand): boolean {
  return command.path === "write" && command.runsScript === true;
}
