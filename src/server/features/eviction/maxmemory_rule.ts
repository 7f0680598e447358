import type { DataCommand } from "../../../commands/command.ts";
import { OUT_OF_MEMORY } from "../../../commands/memory_limit.ts";
import type { ScriptSurroundings } from "../../../commands/scripting/surroundings.ts";
import { ErrorReply } from "../../../resp/reply.ts";
import { tenantOf } from "../../../storage/databases.ts";
import { isScriptWithoutFlags, needsSpace } from "../../reads/script_reads.ts";
import { addsData, isQueued } from "../../admission/request_effects.ts";
import { asAboveMaxmemory } from "../../entries/run_as.ts";
import type { Writes } from "../../writes/writes.ts";
import type { DataLimits } from "./data_limits.ts";
import type { Deadlines } from "../../../base/deadlines.ts";
import { PROMPT_CHECK_MS } from "../../../constants.ts";
import { type ClientRequest, requestOf } from "../../clients/request.ts";
import { Wait, type WaitQueue } from "../../clients/wait_queue.ts";
import type { Rule, Verdict } from "../../admission/rule.ts";

const SCRIPT_OUT_OF_MEMORY = new ErrorReply(
  "OOM allow-oom flag is not set on the script, can not run it when used memory > 'maxmemory'",
);

export interface MaxmemoryRuleOptions {
  readonly limits: DataLimits;
  readonly scripting: ScriptSurroundings;
  readonly writes: Pick<Writes, "waitingBytesOf">;
  readonly waiting: WaitQueue;
  readonly deadlines: Pick<Deadlines, "nowMs">;
  /** How long a command waits for an eviction. */
  readonly requestTimeoutMs: number;
}

/**
 * Enforces maxmemory for a node's clients. Above the limit, a command that adds data waits while
 * the leader evicts keys, and is refused if no key can be evicted.
 *
 * The calls of a script without flags are not known in advance. If nothing can be evicted, the
 * script is logged with an out-of-memory mark, because memory use differs between nodes, and all
 * must decide alike. Its calls that add data are then rejected, unless the script has already
 * written something.
 */
export class MaxmemoryRule implements Rule {
  readonly wait: Wait = new Wait("keys must be evicted, or earlier writes may reach maxmemory");
  readonly #options: MaxmemoryRuleOptions;

  constructor(options: MaxmemoryRuleOptions) {
    this.#options = options;
  }

  get isActive(): boolean {
    return this.#options.limits.isInUse;
  }

  /** Whether a client's command waits for an eviction. */
  get isEvictionAwaited(): boolean {
    return this.#options.waiting.count(this.wait) > 0;
  }

  /** Makes the waiting commands try again. Call when entries have been applied. */
  retry(): void {
    this.#options.waiting.retry(this.wait);
  }

  check(request: ClientRequest): Verdict {
    const { limits, scripting, waiting, deadlines, requestTimeoutMs } = this.#options;
    const { session } = request;
    if (limits.of(session.tenantId).length === 0) return "run";
    const isScriptWithFlags = needsSpace(scripting, request);
    const willAdd = isScriptWithFlags || addsData(request);
    const mayAdd = willAdd || isScriptWithoutFlags(scripting, request);
    const state = mayAdd ? this.#stateOf(session.db) : "free";
    const isOverdue = waiting.waitedMs(this.wait, session) >= requestTimeoutMs;
    if ((state === "settling" || state === "evicting") && !isOverdue && !isQueued(request)) {
      return waiting.add(this.wait, session, deadlines.nowMs + PROMPT_CHECK_MS);
    }
    waiting.remove(this.wait, session);
    const isFull = state === "full" || (state === "evicting" && isOverdue);
    if (!willAdd || !isFull) return "run";
    const error = isScriptWithFlags ? SCRIPT_OUT_OF_MEMORY : OUT_OF_MEMORY;
    return limits.withRemedy(session.tenantId, error);
  }

  /** Returns a script without flags with the out-of-memory mark; undefined if it needs no mark. */
  markIfFull(request: ClientRequest): ClientRequest | undefined {
    const { session, command, argv } = request;
    const { limits, scripting } = this.#options;
    const hasLimit = limits.of(session.tenantId).length > 0;
    if (!hasLimit || !isScriptWithoutFlags(scripting, request)) return undefined;
    const state = this.#stateOf(session.db);
    return state === "full" || state === "evicting"
      ? requestOf(session, ...asAboveMaxmemory(command as DataCommand, argv))
      : undefined;
  }

  /**
   * The worst state of the `maxmemory` limits that cover a database:
   * - "free": below the limit.
   * - "settling": below the limit, but the writes in progress may exceed it.
   * - "evicting": above the limit, and an eviction may make space.
   * - "full": above the limit, and commands that add data are refused.
   */
  #stateOf(db: number): "free" | "settling" | "evicting" | "full" {
    const { limits, writes } = this.#options;
    let state: "free" | "settling" | "evicting" = "free";
    for (const limit of limits.of(tenantOf(db))) {
      if (limit.db !== undefined && limit.db !== db) continue;
      const waitingBytes = writes.waitingBytesOf(limit.tenant);
      const usedBytes = limits.usedBytes(limit);
      if (usedBytes > limit.maxBytes) {
        if (limits.refusesWrites(limit)) return "full";
        state = "evicting";
      } else if (state === "free" && waitingBytes > 0) {
        const bytes = limits.usedBytes(limit, waitingBytes);
        if (bytes > limit.maxBytes) state = "settling";
      }
    }
    return state;
  }
}
