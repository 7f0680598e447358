import { crc32 } from "node:zlib";
import type { Bytes } from "../../base/bytes.ts";
import { sleep, SYSTEM_CLOCK } from "../../base/clock.ts";
import type { ClusterStatus } from "../../commands/server/cluster_view.ts";
import type { HttpResponse } from "../http/protocol/response.ts";
import type { HttpResponses } from "../http/response.ts";
import { type HttpExecutor, HttpProblem } from "../http/types.ts";

/** Proxies end requests that take much longer. */
const WAIT_MAX_MS = 30_000;
/** How often a waiting request looks for a change. An election takes longer. */
const POLL_MS = 100;
const WRONG_WAIT = new HttpProblem(400, "ERR wait is not a time in milliseconds");

/**
 * Answers GET /cluster. With `?state=STATE&wait=MS`, a request whose `state` is still the present
 * one is held until it changes, or for that time. So a page sees an election at once, and asks an
 * idle node rarely.
 */
export class ClusterPage {
  readonly #executor: Pick<HttpExecutor, "cluster">;
  readonly #responses: HttpResponses;
  #isStopping = false;

  constructor(executor: Pick<HttpExecutor, "cluster">, responses: HttpResponses) {
    this.#executor = executor;
    this.#responses = responses;
  }

  answer(query: Bytes): HttpResponse | Promise<HttpResponse> {
    const parameters = new URLSearchParams(query);
    const wait = parameters.get("wait") ?? "0";
    if (!/^\d{1,9}$/.test(wait)) return this.#responses.problem(WRONG_WAIT);
    const known = parameters.get("state");
    const status = this.#executor.cluster();
    if (wait === "0" || status === undefined || stateOf(status) !== known) {
      return this.#respond(status);
    }
    return this.#changed(known, Math.min(Number(wait), WAIT_MAX_MS));
  }

  /** Answers the requests that wait. */
  stop(): void {
    this.#isStopping = true;
  }

  async #changed(known: string, waitMs: number): Promise<HttpResponse> {
    const endMs = SYSTEM_CLOCK.monotonicMs() + waitMs;
    for (;;) {
      await sleep(SYSTEM_CLOCK, POLL_MS);
      const status = this.#executor.cluster();
      const isOver = this.#isStopping || SYSTEM_CLOCK.monotonicMs() >= endMs;
      if (isOver || status === undefined || stateOf(status) !== known) return this.#respond(status);
    }
  }

  #respond(status: ClusterStatus | undefined): HttpResponse {
    return this.#responses.cluster(status && { ...status, state: stateOf(status) });
  }
}

/** Changes with the leader, the members, their connections and the health problems. */
function stateOf({ term, leader, role, version, members, problems = [] }: ClusterStatus): string {
  const known = members.map((member) => [
    member.id,
    member.address,
    member.role,
    member.isConnected,
    member.isDiskFull,
    member.state,
  ]);
  const codes = problems.map(({ code, node }) => [code, node]);
  return crc32(JSON.stringify([term, leader, role, version, known, codes])).toString(16);
}
