import type { Bytes } from "../../base/bytes.ts";
import type { RunnableCommand } from "../../commands/command.ts";
import type { ScriptSurroundings } from "../../commands/scripting/surroundings.ts";
import { mayWrite } from "./replica_limit.ts";
import type { Session } from "../clients/session.ts";

/** CLIENT PAUSE: holds back the commands of all clients for a time. */
export class ClientPause {
  readonly #scripting: ScriptSurroundings;
  readonly #resume: (session: Session) => void;
  readonly #held = new Set<Session>();
  #mode: "none" | "write" | "all" = "none";
  /** When the pause ends, on the monotonic clock. */
  #untilMs = 0;

  /** `resume` makes a session retry its waiting command, asynchronously. */
  constructor(scripting: ScriptSurroundings, resume: (session: Session) => void) {
    this.#scripting = scripting;
    this.#resume = resume;
  }

  /** The number of clients that wait for the end of the pause. */
  get heldCount(): number {
    return this.#held.size;
  }

  /** Which commands are held back. */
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
    for (const session of this.#held) this.#resume(session);
    this.#held.clear();
  }

  /** Ends the pause when its time is over. Returns when that will be. */
  tick(nowMs: number): number {
    if (this.#mode !== "none" && nowMs >= this.#untilMs) this.set(0, "none");
    return this.#mode === "none" ? Infinity : this.#untilMs;
  }

  /** Whether a command must wait. CLIENT commands never do, so that a pause can be ended. */
  holdsBack(session: Session, command: RunnableCommand, argv: readonly Bytes[]): boolean {
    if (this.#mode === "none") return false;
    const isHeld = this.#mode === "write"
      ? mayWrite(this.#scripting, session, command, argv)
      : !command.name.startsWith("client|");
    if (isHeld) this.#held.add(session);
    return isHeld;
  }
}
