import type { ScriptSurroundings } from "../../commands/scripting/surroundings.ts";
import { mayWrite } from "./request_effects.ts";
import type { ClientRequest } from "../clients/request.ts";
import { Wait, type WaitQueue } from "../clients/wait_queue.ts";
import type { Rule, Verdict } from "./rule.ts";

/** CLIENT PAUSE: suspends the commands of all clients for a time. */
export class ClientPause implements Rule {
  readonly wait: Wait = new Wait("CLIENT PAUSE is in force");
  readonly #scripting: ScriptSurroundings;
  readonly #waiting: WaitQueue;
  readonly #rulesChanged: () => void;
  #mode: "none" | "write" | "all" = "none";
  /** When the pause ends, on the monotonic clock. */
  #untilMs = 0;

  constructor(scripting: ScriptSurroundings, waiting: WaitQueue, rulesChanged: () => void) {
    this.#scripting = scripting;
    this.#waiting = waiting;
    this.#rulesChanged = rulesChanged;
  }

  get isActive(): boolean {
    return this.#mode !== "none";
  }

  /** The number of clients that wait for the end of the pause. */
  get heldCount(): number {
    return this.#waiting.count(this.wait);
  }

  /** Which commands are suspended. */
  get mode(): "none" | "write" | "all" {
    return this.#mode;
  }

  /** The time until the pause ends; 0 without a pause. */
  leftMs(nowMs: number): number {
    return Math.max(0, this.#untilMs - nowMs);
  }

  /** Never shortens or weakens a pause in progress; "none" ends it. */
  set(untilMs: number, mode: "none" | "write" | "all"): void {
    this.#untilMs = mode === "none" ? 0 : Math.max(this.#untilMs, untilMs);
    if (mode === "write" && this.#mode === "all") return;
    this.#mode = mode;
    this.#waiting.release(this.wait);
    this.#rulesChanged();
  }

  /** Ends the pause when its time is over. Returns when that will be. */
  tick(nowMs: number): number {
    if (this.#mode !== "none" && nowMs >= this.#untilMs) this.set(0, "none");
    return this.#mode === "none" ? Infinity : this.#untilMs;
  }

  /** CLIENT commands never wait, so that a pause can be ended. */
  check(request: ClientRequest): Verdict {
    const isPaused = this.#mode === "write"
      ? mayWrite(this.#scripting, request)
      : !request.command.name.startsWith("client|");
    return isPaused ? this.#waiting.add(this.wait, request.session) : "run";
  }
}
