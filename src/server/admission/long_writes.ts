import type { Clock } from "../../base/clock.ts";
import type { RunnableCommand } from "../../commands/command.ts";
import type { Pending, Session } from "../clients/session.ts";

/** A command with fewer arguments is slow only by accident, as during garbage collection. */
const ARGUMENTS_MIN = 1024;
/** A command that was applied in less time delays no other client. */
const LONG_MS = 15;
const PAUSE_MS_MAX = 250;
/** A client that has not written for this long does not count as active. */
const ACTIVE_MS = 1000;

export interface LongWritesOptions {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly raft: { readonly hasOtherVoters: boolean };
}

/**
 * Lets a client pause after a long write while others write to the cluster. The other nodes apply
 * it after the leader, and answer nothing meanwhile. Without a pause, the writes of others would
 * wait for them and then for the client's next command. It is twice as long as the write took: once
 * for the other nodes, and once for the other clients.
 */
export class LongWrites {
  readonly #options: LongWritesOptions;
  readonly #resume: (session: Session) => void;
  /** The sessions that pause, and until when. */
  readonly #pausing = new Map<Session, number>();
  /** The session of the last applied command; undefined if it is on another node. */
  #latest: Session | undefined;
  #sharedUntilMs = -Infinity;
  #nowMs = 0;

  /** `resume` makes a session retry its waiting command, asynchronously. */
  constructor(options: LongWritesOptions, resume: (session: Session) => void) {
    this.#options = options;
    this.#resume = resume;
  }

  /** A command was applied. `session`: its session, if that is on this node. */
  applied(session: Session | undefined): void {
    if (session !== this.#latest) this.#sharedUntilMs = this.#nowMs + ACTIVE_MS;
    this.#latest = session;
  }

  /** A command of this node's client took `durationMs` to apply. */
  took({ session, argv }: Pick<Pending, "session" | "argv">, durationMs: number): void {
    if (durationMs < LONG_MS || argv.length < ARGUMENTS_MIN) return;
    const { raft, clock } = this.#options;
    if (!raft.hasOtherVoters || this.#nowMs >= this.#sharedUntilMs) return;
    this.#pausing.set(session, clock.monotonicMs() + Math.min(2 * durationMs, PAUSE_MS_MAX));
  }

  /** Whether the session's writes must wait. It is resumed when the pause ends. */
  holdsBack(session: Session, { path }: Pick<RunnableCommand, "path">): boolean {
    return this.#pausing.size > 0 && path === "write" && this.#pausing.has(session);
  }

  /** `nowMs` is monotonic time. */
  tick(nowMs: number): void {
    this.#nowMs = nowMs;
    for (const [session, untilMs] of this.#pausing) {
      if (untilMs > nowMs) continue;
      this.#pausing.delete(session);
      this.#resume(session);
    }
  }
}
