import type { ErrorReply } from "../../resp/reply.ts";
import type { ClientRequest } from "../clients/request.ts";
import type { Wait, WaitQueue } from "../clients/wait_queue.ts";

/**
 * A rule's decision: the request may run, must wait, or is rejected with an error. A request that
 * waits stays in its session, and passes all rules again when the session is resumed.
 */
export type Verdict = "run" | Wait | ErrorReply;

/**
 * When a rule is consulted:
 * - "arrival": for each request of a client, before it is routed.
 * - "read": before a data command begins as a read.
 * - "log": before a data command goes to the log.
 *
 * The last two also apply to the commands that the node makes itself, such as the one for an EXEC.
 */
export type Stage = "arrival" | "read" | "log";

/** A reason for which a request may have to wait, or may be rejected. */
export interface Rule {
  /** Default: "arrival" alone. */
  readonly stages?: readonly Stage[];
  /** A rule is skipped while this is false. `Rules.review` must be called when it becomes true. */
  readonly isActive?: boolean;
  /** The sessions with this wait are resumed when the rule becomes inactive. */
  readonly wait?: Wait;
  /**
   * A rule that returns a `Wait` must also ensure that the session is resumed later. A rule may
   * record what it sees, but must allow for a later rule that delays or rejects the request.
   */
  check(request: ClientRequest, stage: Stage): Verdict;
  /** Called when a rejection by any rule has been delivered. */
  rejected?(request: ClientRequest, reply: ErrorReply): void;
}

/** An ordered list of rules. Only the active ones are consulted, so an unused feature is free. */
export class Rules {
  /** The active rules of each stage, in order. */
  readonly active: Record<Stage, readonly Rule[]> = { arrival: [], read: [], log: [] };
  readonly #all: readonly Rule[];
  readonly #waiting: WaitQueue;
  /** Whether each rule was active at the last review. */
  readonly #wasActive: boolean[];

  constructor(all: readonly Rule[], waiting: WaitQueue) {
    this.#all = all;
    this.#waiting = waiting;
    this.#wasActive = all.map(() => false);
    this.review();
  }

  /** Returns the first verdict of a stage that is not "run". */
  check(request: ClientRequest, stage: Stage): Verdict {
    const { active } = this;
    // This is `active[stage]`, without a lookup by a variable key for each request.
    const rules = stage === "arrival" ? active.arrival : stage === "log" ? active.log : active.read;
    for (let at = 0; at < rules.length; at++) {
      const verdict = rules[at].check(request, stage);
      if (verdict !== "run") return verdict;
    }
    return "run";
  }

  /** Reports a delivered rejection to the rules that observe rejections. */
  rejected(request: ClientRequest, reply: ErrorReply): void {
    for (const rule of this.active.arrival) rule.rejected?.(request, reply);
  }

  /** Updates `active`, and resumes the sessions that wait for a rule that is no longer active. */
  review(): void {
    let hasChanged = false;
    for (let at = 0; at < this.#all.length; at++) {
      const rule = this.#all[at];
      const isActive = rule.isActive !== false;
      if (isActive === this.#wasActive[at]) continue;
      this.#wasActive[at] = isActive;
      hasChanged = true;
      if (!isActive && rule.wait !== undefined) this.#waiting.release(rule.wait);
    }
    if (!hasChanged) return;
    const active = this.#all.filter((_, at) => this.#wasActive[at]);
    for (const stage of ["arrival", "read", "log"] as const) {
      this.active[stage] = active.filter(({ stages = ["arrival"] }) => stages.includes(stage));
    }
  }
}
