import type { Bytes } from "../../base/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import type { Reply } from "../../resp/reply.ts";
import { encodedBytes } from "../../resp/reply_slices.ts";
import type { Session } from "../clients/session.ts";
import type { Limits, SizeLogLimits } from "../limits.ts";
import { CommandLog } from "./slow_log.ts";

/** The logs of COMMANDLOG for commands with large requests, and with large replies. */
export class LargeCommandLogs {
  readonly requests: CommandLog = new CommandLog();
  readonly replies: CommandLog = new CommandLog();
  readonly #limits: Limits;
  readonly #clock: Clock;

  constructor(limits: Limits, clock: Clock) {
    this.#limits = limits;
    this.#clock = clock;
  }

  /** Logs a command that ran, if it was large. */
  ran(session: Session, argv: readonly Bytes[], reply: Reply): void {
    const { largeRequests, largeReplies } = this.#limits;
    if (largeRequests.bytes >= 0) {
      this.#measured(this.requests, largeRequests, session, argv, encodedBytes(argv, 2));
    }
    if (largeReplies.bytes >= 0) {
      const bytes = encodedBytes(reply, session.protocol);
      this.#measured(this.replies, largeReplies, session, argv, bytes);
    }
  }

  #measured(
    log: CommandLog,
    limits: SizeLogLimits,
    session: Session,
    argv: readonly Bytes[],
    bytes: number,
  ): void {
    if (bytes < limits.bytes) return;
    const kept = { entriesMax: limits.entriesMax, words: this.#limits.slowLogWords };
    log.keep(session, argv, bytes, this.#clock.wallMs(), kept);
  }
}
