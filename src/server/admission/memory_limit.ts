import type { Bytes } from "../../base/bytes.ts";
import { OUT_OF_MEMORY } from "../../commands/deny_oom.ts";
import type { DataCommand, RunnableCommand } from "../../commands/command.ts";
import type { ScriptSurroundings } from "../../commands/scripting/surroundings.ts";
import { limitError } from "../../commands/tenants/limits.ts";
import { ErrorReply } from "../../resp/reply.ts";
import { tenantOf } from "../../storage/databases.ts";
import type { TenantsTable } from "../../storage/metadata/tenants.ts";
import { isScriptWithoutFlags, needsSpace } from "../reads/script_reads.ts";
import type { Session } from "../clients/session.ts";
import { addsData } from "./adds_data.ts";
import { asFull } from "../entries/run_as.ts";
import type { Writes } from "../writes/writes.ts";
import type { DataLimits } from "../eviction/data_limits.ts";

const NOT_FOR_FULL = new ErrorReply(
  "OOM allow-oom flag is not set on the script, can not run it when used memory > 'maxmemory'",
);

export interface MemoryLimitOptions {
  readonly limits: DataLimits;
  readonly scripting: ScriptSurroundings;
  readonly writes: Pick<Writes, "waitingBytesOf">;
  readonly tenants: Pick<TenantsTable, "withId">;
  /** Makes a session retry its waiting command, later in this turn or in the next. */
  readonly resume: (session: Session) => void;
  /** How long a command waits for an eviction. */
  readonly requestTimeoutMs: number;
}

/**
 * Enforces maxmemory for a node's clients. Above it, a command that adds data waits while the
 * leader evicts keys, and is refused if no key can be evicted.
 *
 * The calls of a script without flags are not known in advance. If nothing can be evicted, it goes
 * into the log with a mark, since memory use differs between nodes. Its calls that add data are
 * then rejected, unless the script has already written something.
 */
export class MemoryLimit {
  readonly #options: MemoryLimitOptions;
  /** The sessions that wait for an eviction, with their deadlines. */
  readonly #held = new Map<Session, number>();

  constructor(options: MemoryLimitOptions) {
    this.#options = options;
  }

  /** The number of clients that wait for evictions. */
  get heldCount(): number {
    return this.#held.size;
  }

  /** The error for a command that adds data beyond the limit; undefined if it may run or wait. */
  refusal(
    session: Session,
    command: RunnableCommand,
    argv: readonly Bytes[],
    nowMs: number,
  ): ErrorReply | undefined {
    const { limits, scripting } = this.#options;
    if (limits.of(session.tenant).length === 0) return undefined;
    const isScript = needsSpace(scripting, session.tenant, command, argv);
    if (!isScript && !addsData(session, command, argv)) return undefined;
    const state = this.#stateOf(session.db);
    const isOverdue = (this.#held.get(session) ?? Infinity) <= nowMs;
    if (state !== "full" && !(state === "evicting" && isOverdue)) return undefined;
    this.#held.delete(session);
    const error = isScript ? NOT_FOR_FULL : OUT_OF_MEMORY;
    const tenant = this.#options.tenants.withId(session.tenant);
    return tenant ? limitError(error.text.replace(/\.$/, ""), tenant, "maxmemory") : error;
  }

  /** Whether a command must wait for an eviction. Its session is resumed to retry. */
  holdsBack(
    session: Session,
    command: RunnableCommand,
    argv: readonly Bytes[],
    nowMs: number,
  ): boolean {
    const { limits, scripting, requestTimeoutMs } = this.#options;
    if (limits.of(session.tenant).length === 0) return false;
    // Commands after MULTI run with EXEC.
    if (session.transaction !== undefined && command.name !== "exec") return false;
    const mayAdd = addsData(session, command, argv) ||
      needsSpace(scripting, session.tenant, command, argv) ||
      isScriptWithoutFlags(scripting, session.tenant, command, argv);
    const state = mayAdd ? this.#stateOf(session.db) : "free";
    const isOverdue = (this.#held.get(session) ?? Infinity) <= nowMs;
    if (state === "free" || state === "full" || isOverdue) {
      this.#held.delete(session);
      return false;
    }
    if (!this.#held.has(session)) this.#held.set(session, nowMs + requestTimeoutMs);
    return true;
  }

  /** A script without flags, marked as sent above maxmemory; undefined if it needs no mark. */
  marked(
    session: Session,
    command: RunnableCommand,
    argv: readonly Bytes[],
  ): readonly [DataCommand, readonly Bytes[]] | undefined {
    const { limits, scripting } = this.#options;
    if (
      limits.of(session.tenant).length === 0 ||
      !isScriptWithoutFlags(scripting, session.tenant, command, argv)
    ) {
      return undefined;
    }
    const state = this.#stateOf(session.db);
    return state === "full" || state === "evicting"
      ? asFull(command as DataCommand, argv)
      : undefined;
  }

  /** Entries were applied, or time has passed: sessions that wait may try again. */
  resumeWaiting(): void {
    if (this.#held.size === 0) return;
    for (const session of this.#held.keys()) {
      if (session.closed) this.#held.delete(session);
      else this.#options.resume(session);
    }
  }

  /** "settling": below the limit, but the writes in progress may exceed it. */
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
