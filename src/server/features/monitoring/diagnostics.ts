import type { Bytes } from "../../../base/bytes.ts";
import type { Clock } from "../../../base/clock.ts";
import type { OptionalServices } from "../../../base/optional_services.ts";
import type { RunnableCommand } from "../../../commands/command.ts";
import type { Reply } from "../../../resp/reply.ts";
import type { CommandObserver } from "../../clients/answers.ts";
import type { Session } from "../../clients/session.ts";
import type { Limits } from "../../limits.ts";
import { MOVED_NAME } from "../../writes/moved_key.ts";
import { EXEC_NAME } from "../../writes/transaction_entry.ts";
import { HotKeys } from "./hot_keys.ts";
import { latencyEventOf, LatencyMonitor } from "./latency_monitor.ts";
import type { StallCause } from "../../metrics/stalls.ts";
import { SlowCommands } from "./slow_commands.ts";
import { LargeCommandLogs, SlowLog } from "./slow_log.ts";

/** With more arguments, a command of the category `fast` may be the cause of a stall too. */
const FAST_ARGUMENTS_MAX = 1000;

/** What SLOWLOG, COMMANDLOG, LATENCY and HOTKEYS record of the commands that run. */
export class Diagnostics implements CommandObserver {
  readonly slowLog: SlowLog = new SlowLog();
  readonly latencyMonitor: LatencyMonitor = new LatencyMonitor();
  readonly hotKeys: HotKeys;
  readonly largeCommands: LargeCommandLogs;
  readonly slowCommands: SlowCommands;
  readonly #limits: Limits;
  readonly #clock: Clock;
  readonly #services: Pick<OptionalServices, "stop">;
  #isStopped = false;

  constructor(limits: Limits, clock: Clock, services: Pick<OptionalServices, "stop">) {
    this.slowCommands = new SlowCommands(clock);
    this.hotKeys = new HotKeys(clock);
    this.largeCommands = new LargeCommandLogs(limits, clock);
    this.#limits = limits;
    this.#clock = clock;
    this.#services = services;
  }

  ran(
    session: Session,
    command: RunnableCommand,
    argv: readonly Bytes[],
    durationMs: number,
    reply: Reply,
  ): void {
    if (this.#isStopped) return;
    // Catch errors here and not with `services.run`, to avoid a closure for every command.
    try {
      this.hotKeys.recordCommand(session.protocol, command, argv, durationMs, reply);
      if (durationMs >= 1) {
        const event = latencyEventOf(command);
        if (event === "command" || argv.length > FAST_ARGUMENTS_MAX) {
          this.slowCommands.record(session, command, argv, durationMs);
        }
        this.#addEvent(event, durationMs);
      }
      // The commands of an EXEC are reported one by one, and MIGRATE reports itself.
      if (argv[0] === EXEC_NAME || argv[0] === MOVED_NAME) return;
      this.#logIfSlow(session, argv, durationMs);
      this.largeCommands.recordCommand(session, argv, reply);
    } catch (error) {
      this.#isStopped = true;
      this.#services.stop("slow log, latency monitor and hot keys", error);
    }
  }

  calledByScript(session: Session, argv: readonly Bytes[], durationMs: number): void {
    this.#logIfSlow(session, argv, durationMs);
  }

  expired(durationMs: number): void {
    this.#addEvent("expire-cycle", durationMs);
  }

  recordStall(cause: StallCause, durationMs: number): void {
    // Commands and expiry cycles have already reported their own duration.
    if (cause !== "command" && cause !== "expire-cycle") this.#addEvent(cause, durationMs);
  }

  #addEvent(name: string, durationMs: number): void {
    if (durationMs < this.#limits.latencyEventMs) return;
    this.latencyMonitor.add(name, durationMs, this.#clock.wallMs());
  }

  #logIfSlow(session: Session, argv: readonly Bytes[], durationMs: number): void {
    const { slowLogUs } = this.#limits;
    if (slowLogUs < 0 || durationMs * 1000 < slowLogUs) return;
    this.slowLog.add(session, argv, durationMs, this.#clock.wallMs(), this.#limits);
  }
}
