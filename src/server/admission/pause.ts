import type { ScriptSurroundings } from "../../commands/scripting/surroundings.ts";
import { DEFAULT_TENANT, type TenantId } from "../../storage/databases.ts";
import { mayWrite } from "./request_effects.ts";
import type { ClientRequest } from "../clients/request.ts";
import { Wait, type WaitQueue } from "../clients/wait_queue.ts";
import type { Rule, Verdict } from "./rule.ts";

type Mode = "none" | "write" | "all";

interface Pause {
  readonly mode: Exclude<Mode, "none">;
  /** When the pause ends, on the monotonic clock. */
  readonly untilMs: number;
}

/**
 * CLIENT PAUSE: suspends the commands of a tenant's clients for a time. The default tenant
 * administers the node, so its pause covers all tenants.
 */
export class ClientPause implements Rule {
  readonly wait: Wait = new Wait("CLIENT PAUSE is in force");
  readonly #scripting: ScriptSurroundings;
  readonly #waiting: WaitQueue;
  readonly #rulesChanged: () => void;
  readonly #pauses = new Map<TenantId, Pause>();

  constructor(scripting: ScriptSurroundings, waiting: WaitQueue, rulesChanged: () => void) {
    this.#scripting = scripting;
    this.#waiting = waiting;
    this.#rulesChanged = rulesChanged;
  }

  get isActive(): boolean {
    return this.#pauses.size > 0;
  }

  /** The number of clients that wait for the end of the pause. */
  get heldCount(): number {
    return this.#waiting.count(this.wait);
  }

  /** Which commands are suspended for all tenants. */
  get mode(): Mode {
    return this.#pauses.get(DEFAULT_TENANT)?.mode ?? "none";
  }

  /** The time until the pause of all tenants ends; 0 without such a pause. */
  leftMs(nowMs: number): number {
    return Math.max(0, (this.#pauses.get(DEFAULT_TENANT)?.untilMs ?? 0) - nowMs);
  }

  /** Which commands of a tenant are suspended. */
  modeOf(tenant: TenantId): Mode {
    const { mode } = this;
    return mode === "all" ? mode : this.#pauses.get(tenant)?.mode ?? mode;
  }

  /** Never shortens or weakens a pause in progress; "none" ends it. */
  set(untilMs: number, mode: Mode, tenant: TenantId = DEFAULT_TENANT): void {
    const former = this.#pauses.get(tenant);
    if (mode === "none") this.#pauses.delete(tenant);
    else {
      this.#pauses.set(tenant, {
        mode: former?.mode === "all" ? "all" : mode,
        untilMs: Math.max(former?.untilMs ?? 0, untilMs),
      });
    }
    this.#waiting.release(this.wait);
    this.#rulesChanged();
  }

  /** Ends the pauses whose time is over. Returns when the next one will be. */
  tick(nowMs: number): number {
    let dueMs = Infinity;
    if (!this.isActive) return dueMs;
    for (const [tenant, { untilMs }] of this.#pauses) {
      if (nowMs >= untilMs) this.set(0, "none", tenant);
      else dueMs = Math.min(dueMs, untilMs);
    }
    return dueMs;
  }

  /** CLIENT commands never wait, so that a pause can be ended. */
  check(request: ClientRequest): Verdict {
    const mode = this.modeOf(request.session.tenantId);
    if (mode === "none") return "run";
    const isPaused = mode === "write"
      ? mayWrite(this.#scripting, request)
      : !request.command.name.startsWith("client|");
    return isPaused ? this.#waiting.add(this.wait, request.session) : "run";
  }
}
