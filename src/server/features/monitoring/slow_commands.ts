import { type Bytes, utf8Decode } from "../../../base/bytes.ts";
import type { Clock } from "../../../base/clock.ts";
import type { LogFields } from "../../../base/log.ts";
import type { RunnableCommand } from "../../../commands/command.ts";
import { sha1Hex } from "../../../scripting/lua_module.ts";
import type { Session } from "../../clients/session.ts";
import type { UntimedCommand } from "../../metrics/stalls.ts";

/** A client chooses the length of these names, so the log has only their beginning. */
const NAME_BYTES_MAX = 64;

interface SlowCommand {
  readonly ms: number;
  /** What the log says about it: no keys, and no values. */
  readonly describe: () => LogFields;
}

/** Sums the time of slow commands, and keeps the slowest since the loop's last timer. */
export class SlowCommands {
  totalMs = 0;
  slowest: SlowCommand | undefined;
  readonly #clock: Pick<Clock, "monotonicMs">;
  #lastTimerMs = 0;
  /** The command that the last call of `sample` has found, and when it was seen. */
  #sampled?: { readonly command: UntimedCommand; readonly firstMs: number; lastMs: number };

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** Records a command of this node's client. */
  record(session: Session, { name }: RunnableCommand, argv: readonly Bytes[], ms: number): void {
    // A command that began before the last timer has waited, like SAVE, and has not held the loop.
    if (ms > this.#clock.monotonicMs() - this.#lastTimerMs) return;
    this.totalMs += ms;
    if (ms < (this.slowest?.ms ?? 0)) return;
    const { tenant, remoteAddress, name: clientName, user } = session;
    const describe = () => ({
      command: name,
      script: scriptOf(name, argv),
      tenant: tenant.name || "default",
      client: remoteAddress || undefined,
      client_name: shortened(clientName) || undefined,
      user: shortened(user),
    });
    this.slowest = { ms, describe };
  }

  /**
   * Call it regularly during a long iteration, with the command that is being applied for another
   * node's client. Such commands are sampled, because timing each one would slow down all of them.
   */
  sample(command: UntimedCommand, tenantName: string): void {
    const nowMs = this.#clock.monotonicMs();
    const sampled = this.#sampled;
    if (sampled?.command.index !== command.index || sampled.command.position !== command.position) {
      this.#sampled = { command, firstMs: nowMs, lastMs: nowMs };
      return;
    }
    this.totalMs += nowMs - sampled.lastMs;
    sampled.lastMs = nowMs;
    const ms = nowMs - sampled.firstMs;
    if (ms < (this.slowest?.ms ?? 0)) return;
    const fields = { command: command.name, tenant: tenantName, client_node: command.node };
    this.slowest = { ms, describe: () => fields };
  }

  /** Call it at each timer, after reading `slowest`. */
  onTimer(nowMs: number): void {
    this.#lastTimerMs = nowMs;
    this.slowest = this.#sampled = undefined;
  }
}

/** The SHA-1 of the script, or the name of the function, that a command runs. */
function scriptOf(name: string, argv: readonly Bytes[]): string | undefined {
  if (/^eval(_ro)?$/.test(name)) return sha1Hex(argv[1]);
  return /^(evalsha|fcall)(_ro)?$/.test(name) ? shortened(argv[1]) : undefined;
}

function shortened(name: Bytes): string {
  return utf8Decode(name.slice(0, NAME_BYTES_MAX));
}
