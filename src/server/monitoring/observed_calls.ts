import type { Bytes } from "../../base/bytes.ts";
import type { Command, RunnableCommand } from "../../commands/command.ts";
import type { CallOutlet } from "../../commands/scripting/surroundings.ts";
import type { ErrorReply, Reply } from "../../resp/reply.ts";
import type { Answers } from "../clients/answers.ts";
import { CallTimer } from "../metrics/call_timer.ts";
import type { Monitors } from "./monitors.ts";
import type { ClientView } from "../../commands/client_view.ts";
import type { Session } from "../clients/session.ts";

/** Counts the commands that scripts call for this node's clients, and reports them to monitors. */
export class ObservedCalls implements CallOutlet {
  caller: ClientView | undefined;
  readonly #answers: Answers;
  readonly #monitors: Monitors;
  readonly #timer: CallTimer;

  /** `nowMs`: milliseconds of a monotonic clock. */
  constructor(answers: Answers, monitors: Monitors, nowMs: () => number) {
    this.#answers = answers;
    this.#monitors = monitors;
    this.#timer = new CallTimer(nowMs);
  }

  begins(): void {
    this.#timer.start();
  }

  ran(command: RunnableCommand, argv: readonly Bytes[], db: number, reply: Reply): void {
    this.report(command, argv, db, this.#timer.lap(), reply);
  }

  report(
    command: RunnableCommand,
    argv: readonly Bytes[],
    db: number,
    durationMs: number,
    reply: Reply,
  ): void {
    this.#monitors.feedCalled(command, argv, db);
    this.#answers.audit?.ran(this.caller as Session, command, argv, reply, db);
    this.#answers.calledByScript(this.caller as Session, command, argv, durationMs, reply);
  }

  refused(command: Command | undefined, reply: ErrorReply): void {
    this.#answers.metrics.countRejected(command, reply);
  }

  release(): void {}
}
