import { crc32 } from "node:zlib";
import { sleep, SYSTEM_CLOCK } from "../../base/clock.ts";
import type { ClusterStatus } from "../../commands/server/cluster_view.ts";
import type { HttpExecutor } from "./types.ts";

/** The longest wait of a long poll. HTTP proxies end requests that take much longer. */
const WAIT_MAX_MS = 30_000;
/** How often a waiting request looks for a change. An election takes longer. */
const POLL_MS = 100;

/**
 * The status for GET /cluster, with long polling. With `?state=STATE&wait=MS`, a request waits
 * until the state differs from `STATE`, or for `MS`. So a page sees an election immediately, and
 * polls an idle node rarely.
 */
export class ClusterWatch {
  readonly #executor: Pick<HttpExecutor, "cluster">;
  #isStopping = false;

  constructor(executor: Pick<HttpExecutor, "cluster">) {
    this.#executor = executor;
  }

  /** Returns undefined while the node is in no cluster. */
  async status(
    knownState: string | undefined,
    waitMs: number,
  ): Promise<ClusterStatus & { readonly state: string } | undefined> {
    const endMs = SYSTEM_CLOCK.monotonicMs() + Math.min(waitMs, WAIT_MAX_MS);
    for (;;) {
      const status = this.#executor.cluster();
      if (status === undefined) return undefined;
      const state = stateHash(status);
      const isOver = this.#isStopping || SYSTEM_CLOCK.monotonicMs() >= endMs;
      if (isOver || state !== knownState) return { ...status, state };
      await sleep(SYSTEM_CLOCK, POLL_MS);
    }
  }

  /** Answers the requests that wait. */
  stop(): void {
    this.#isStopping = true;
  }
}

/** A hash that changes with the leader, the members, their connections and the health problems. */
function stateHash({ term, leader, role, version, members, problems = [] }: ClusterStatus): string {
  const memberFields = members.map((member) => [
    member.id,
    member.address,
    member.role,
    member.isConnected,
    member.isDiskFull,
    member.state,
  ]);
  const codes = problems.map(({ code, node }) => [code, node]);
  return crc32(JSON.stringify([term, leader, role, version, memberFields, codes])).toString(16);
}
