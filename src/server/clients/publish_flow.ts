import type { RunnableCommand } from "../../commands/command.ts";
import type { Session } from "./session.ts";

/** Publishers wait while a node or shard has not confirmed this many bytes of messages. */
const UNCONFIRMED_BYTES_MAX = 4 * 1024 * 1024;
/** What a message counts besides its channel and payload. */
export const MESSAGE_BYTES = 64;

/** Slows publishers down to the speed of the slowest receiving node or shard. */
export class PublishFlow {
  /** The receivers that are behind. */
  readonly #behind = new Set<object>();
  readonly #held = new Set<Session>();
  readonly #waiting = new Set<() => void>();
  readonly #resume: (session: Session) => void;
  readonly #onHeld: () => void;

  constructor(resume: (session: Session) => void, onHeld: () => void) {
    this.#resume = resume;
    this.#onHeld = onHeld;
  }

  /** A receiver has this many bytes of messages to confirm. */
  report(receiver: object, bytes: number): void {
    if (bytes > UNCONFIRMED_BYTES_MAX) return void this.#behind.add(receiver);
    if (!this.#behind.delete(receiver) || this.#behind.size > 0) return;
    for (const session of this.#held) this.#resume(session);
    this.#held.clear();
    for (const proceed of this.#waiting) proceed();
    this.#waiting.clear();
  }

  /** Whether a command must wait, as it may publish. Its session is then resumed. */
  holdsBack(session: Session, command: RunnableCommand): boolean {
    if (this.#behind.size === 0) return false;
    const commands = command.name === "exec"
      ? session.transaction?.commands.map(({ command }) => command) ?? []
      : session.transaction === undefined
      ? [command]
      : [];
    if (!commands.some(mayPublish)) return false;
    if (!this.#held.has(session)) this.#onHeld();
    this.#held.add(session);
    return true;
  }

  /** Resolves when no receiver is behind; undefined if none is now. */
  drained(): Promise<void> | undefined {
    return this.#behind.size === 0 ? undefined : new Promise((done) => this.#waiting.add(done));
  }
}

function mayPublish(command: RunnableCommand): boolean {
  return command.path === "local" ? command.name.endsWith("publish") : command.runsScript === true;
}
