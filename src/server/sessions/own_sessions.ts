import type { SessionRecord, SessionTable } from "./table.ts";
import type { Durability } from "../../commands/client_view.ts";
import type { Resume, Settle } from "./session_commands.ts";
import { SESSION_NAME } from "../blocked_clients/waiting_commands.ts";
import { ErrorReply } from "../../resp/reply.ts";
import type { OwnPopsOptions } from "../pops/own_pops.ts";
import type { RunStep } from "../clients/inner_session.ts";

/** Confirmations and ends of sessions are gathered this long, and up to this number. */
const GATHER_MS = 50;
const STEPS_MAX = 1000;

export interface OwnSessionsOptions extends Pick<OwnPopsOptions, "clock" | "send"> {
  readonly table: SessionTable;
  readonly runStep: RunStep;
}

interface Due {
  readonly step: Settle;
  readonly durability: Durability;
  readonly done: (isApplied: boolean) => void;
}

/** Brings the steps of the sessions on this node into the log. */
export class OwnSessions {
  readonly #options: OwnSessionsOptions;
  readonly #due: Due[] = [];

  constructor(options: OwnSessionsOptions) {
    this.#options = options;
  }

  /** Resolves to the session once its earlier attempts are fenced; to undefined if that fails. */
  async resume(step: Resume): Promise<SessionRecord | undefined> {
    const { send, table } = this.#options;
    // The kept replies are then durable too, whatever wrote them.
    const reply = await send([SESSION_NAME, JSON.stringify(step)], "disk");
    const record = reply instanceof ErrorReply ? undefined : table.find(step.id);
    return record?.attempt === step.attempt ? record : undefined;
  }

  /** Resolves to whether the step was applied. */
  settle(step: Settle, durability: Durability): Promise<boolean> {
    if (this.#due.length === 0) this.#options.clock.after(GATHER_MS, () => this.#sendDue());
    return new Promise((done) => this.#due.push({ step, durability, done }));
  }

  /** As `settle`, for a client that has not logged in: a made-up ID must cause no entry. */
  async settleIfKnown(step: Settle): Promise<boolean> {
    const { runStep, table } = this.#options;
    const run = () => Number(table.find(step.id) !== undefined);
    const found = await runStep({ name: "session", arity: 1, path: "read", isStep: true, run }, [
      "session",
    ]);
    return found === 1 ? await this.settle(step, "disk") : found === 0;
  }

  #sendDue(): void {
    while (this.#due.length > 0) {
      const due = this.#due.splice(0, STEPS_MAX);
      const argv = [SESSION_NAME].concat(due.map(({ step }) => JSON.stringify(step)));
      const level = due.some(({ durability }) => durability === "disk") ? "disk" : "memory";
      void this.#options.send(argv, level).then((reply) => {
        for (const { done } of due) done(!(reply instanceof ErrorReply));
      });
    }
  }
}
