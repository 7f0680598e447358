import type { DataCommand } from "../../commands/command.ts";
import { OUT_OF_MEMORY } from "../../commands/memory_limit.ts";
import type { ScriptSurroundings } from "../../commands/scripting/surroundings.ts";
import { ErrorReply } from "../../resp/reply.ts";
import { tenantOf } from "../../storage/databases.ts";
import { isScriptWithoutFlags, needsSpace } from "../reads/script_reads.ts";
import type { Session } from "../clients/session.ts";
import { addsData } from "./adds_data.ts";
import { asFull } from "../entries/run_as.ts";
import type { Writes } from "../writes/writes.ts";
import type { DataLimits } from "../eviction/data_limits.ts";
import type { Deadlines } from "../../base/deadlines.ts";
import { PROMPT_CHECK_MS } from "../../constants.ts";
import { type ClientRequest, requestOf } from "../clients/request.ts";
import type { WaitQueue } from "../clients/wait_queue.ts";
import type { Gate } from "./gates.ts";

const SCRIPT_OUT_OF_MEMORY = new ErrorReply(
  "OOM allow-oom flag is not set on the script, can not run it when used memory > 'maxmemory'",
);

export interface MemoryLimitOptions {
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
export class MemoryLimit implements Gate {
  readonly #options: MemoryLimitOptions;

  constructor(options: MemoryLimitOptions) {
    this.#options = options;
  }

  get isActive(): boolean {
    return this.#options.limits.isInUse;
  }

  /** The error for a command that adds data beyond the limit; undefined if it may run or wait. */
  refusal(request: ClientRequest): ErrorReply | undefined {
    const { limits, scripting, waiting } = this.#options;
    const { session } = request;
    if (limits.of(session.tenantId).length === 0) return undefined;
    const isScript = needsSpace(scripting, request);
    if (!isScript && !addsData(request)) return undefined;
    const state = this.#stateOf(session.db);
    if (state !== "full" && !(state === "evicting" && this.#isOverdue(session))) return undefined;
    waiting.remove(this, session);
    return limits.explained(session.tenantId, isScript ? SCRIPT_OUT_OF_MEMORY : OUT_OF_MEMORY);
  }

  /** Whether a command must wait for an eviction. Its session is resumed to retry. */
  holdsBack(request: ClientRequest): boolean {
    const { limits, scripting, waiting, deadlines } = this.#options;
    const { session, command } = request;
    if (limits.of(session.tenantId).length === 0) return false;
    // Commands after MULTI run with EXEC.
    if (session.transaction !== undefined && command.name !== "exec") return false;
    const mayAdd = addsData(request) ||
      needsSpace(scripting, request) ||
      isScriptWithoutFlags(scripting, request);
    const state = mayAdd ? this.#stateOf(session.db) : "free";
    if (state === "free" || state === "full" || this.#isOverdue(session)) {
      waiting.remove(this, session);
      return false;
    }
    waiting.add(this, session, deadlines.nowMs + PROMPT_CHECK_MS);
    return true;
  }

  /** Returns a script without flags with the out-of-memory mark; undefined if it needs no mark. */
  restricted(request: ClientRequest): ClientRequest | undefined {
    const { session, command, argv } = request;
    const { limits, scripting } = this.#options;
    if (
      limits.of(session.tenantId).length === 0 ||
      !isScriptWithoutFlags(scripting, request)
    ) {
      return undefined;
    }
    const state = this.#stateOf(session.db);
    return state === "full" || state === "evicting"
      ? requestOf(session, ...asFull(command as DataCommand, argv))
      : undefined;
  }

  #isOverdue(session: Session): boolean {
    return this.#options.waiting.waitedMs(this, session) >= this.#options.requestTimeoutMs;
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
