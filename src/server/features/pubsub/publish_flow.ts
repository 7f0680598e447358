import type { RunnableCommand } from "../../../commands/command.ts";
import type { ClientRequest } from "../../clients/request.ts";
import { Wait, type WaitQueue } from "../../clients/wait_queue.ts";
import type { Rule, Verdict } from "../../admission/rule.ts";

/** Publishers wait while a node or shard has not confirmed this many bytes of messages. */
export const UNCONFIRMED_BYTES_MAX: number = 4 * 1024 * 1024;
/** The overhead of a message besides its channel and payload. */
export const MESSAGE_BYTES = 64;

export interface PublishFlowOptions {
  readonly waiting: WaitQueue;
  readonly rulesChanged: () => void;
  /** Called when a session begins to wait. */
  readonly onHeld: () => void;
}

/** Slows publishers down to the speed of the slowest receiving node or shard. */
export class PublishFlow implements Rule {
  readonly wait: Wait = new Wait("a node or shard lags behind the published messages");
  /** The receivers that are behind. */
  readonly #laggingReceivers = new Set<object>();
  /** The callers of `drained` that wait. */
  readonly #drainWaiters = new Set<() => void>();
  readonly #options: PublishFlowOptions;

  constructor(options: PublishFlowOptions) {
    this.#options = options;
  }

  get isActive(): boolean {
    return this.#laggingReceivers.size > 0;
  }

  /** Records how many bytes of messages a receiver has yet to confirm. */
  report(receiver: object, bytes: number): void {
    const wasActive = this.isActive;
    if (bytes > UNCONFIRMED_BYTES_MAX) this.#laggingReceivers.add(receiver);
    else this.#laggingReceivers.delete(receiver);
    if (this.isActive === wasActive) return;
    this.#options.rulesChanged();
    for (const proceed of this.#drainWaiters) proceed();
    this.#drainWaiters.clear();
  }

  /** Makes a command wait if it may publish. */
  check({ session, command }: ClientRequest): Verdict {
    const { waiting, onHeld } = this.#options;
    const { transaction } = session;
    const publishes = transaction === undefined
      ? mayPublish(command)
      : command.name === "exec" && transaction.commands.some((each) => mayPublish(each.command));
    if (!publishes) return "run";
    if (!waiting.has(this.wait, session)) onHeld();
    return waiting.add(this.wait, session);
  }

  /** Resolves when no receiver is behind; undefined if none is now. */
  drained(): Promise<void> | undefined {
    return this.isActive ? new Promise((done) => this.#drainWaiters.add(done)) : undefined;
  }
}

function mayPublish(command: RunnableCommand): boolean {
  return command.path === "local" ? command.name.endsWith("publish") : command.runsScript === true;
}
