import type { Bytes } from "../../base/bytes.ts";
import type { ClientView } from "../../commands/client_view.ts";
import type { Command, RunnableCommand } from "../../commands/command.ts";
import type {
  CallObserver,
  CallOutlet,
  ScriptSurroundings,
} from "../../commands/scripting/surroundings.ts";
import { ErrorReply, type Reply } from "../../resp/reply.ts";
import { ITEM_BYTES } from "../../storage/meters/memory_meter.ts";
import { CallTimer } from "../metrics/metrics.ts";

/** Beyond this many calls or bytes, buffered calls are reported even if the read may run again. */
const HELD_CALLS_MAX = 10_000;
const HELD_BYTES_MAX = 4 * 1024 * 1024;

/**
 * Buffers the calls of a script in a read until the read's result is final. A deferred read runs
 * again in the log, and its calls must not be reported twice.
 */
export class HeldCalls implements CallObserver {
  caller: ClientView | undefined;
  readonly #scripting: ScriptSurroundings;
  readonly #timer: CallTimer;
  #reports: ((outlet: CallOutlet) => void)[] = [];
  #heldBytes = 0;

  /** `nowMs`: milliseconds of a monotonic clock. */
  constructor(scripting: ScriptSurroundings, nowMs: () => number) {
    this.#scripting = scripting;
    this.#timer = new CallTimer(nowMs);
  }

  onCallStart(): void {
    this.#timer.start();
  }

  onCallEnd(command: RunnableCommand, argv: readonly Bytes[], db: number, reply: Reply): void {
    const durationMs = this.#timer.lap();
    // The reply may be large, and only errors matter.
    const errorReply = reply instanceof ErrorReply ? reply : null;
    for (const { length } of argv) this.#heldBytes += ITEM_BYTES + length;
    this.#hold((outlet) => outlet.report(command, argv, db, durationMs, errorReply));
  }

  onCallRefused(command: Command | undefined, reply: ErrorReply): void {
    this.#hold((outlet) => outlet.onCallRefused(command, reply));
  }

  #hold(report: (outlet: CallOutlet) => void): void {
    this.#reports.push(report);
    if (this.#reports.length >= HELD_CALLS_MAX || this.#heldBytes > HELD_BYTES_MAX) this.release();
  }

  release(): void {
    if (this.#reports.length === 0) return;
    const { calls } = this.#scripting.outlets;
    if (calls !== undefined) {
      calls.caller = this.caller;
      this.#reports.forEach((report) => report(calls));
    }
    this.drop();
  }

  /** Discards the buffered calls, because the read will run again. */
  drop(): void {
    if (this.#reports.length > 0) this.#reports = [];
    this.#heldBytes = 0;
  }
}
