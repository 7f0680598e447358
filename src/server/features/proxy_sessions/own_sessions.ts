import type { ProxySessionRecord, ProxySessionTable } from "./table.ts";
import type { Bytes } from "../../../base/bytes.ts";
import type { Durability } from "../../../commands/client_view.ts";
import type { Resume, Settle } from "./session_commands.ts";
import { PROXY_SESSION_NAME } from "../blocked_clients/waiting_commands.ts";
import { ErrorReply, type Reply } from "../../../resp/reply.ts";
import type { OwnPopsOptions } from "../pops/own_pops.ts";
import type { SettingsTable } from "../../../storage/metadata/settings.ts";
import type { RunStep } from "../../clients/inner_session.ts";

/** Confirmations and ends of sessions are batched for this long. */
const GATHER_MS = 50;
/** The most confirmations and ends in one logged command. */
const STEPS_MAX = 1000;

export interface OwnProxySessionsOptions extends Pick<OwnPopsOptions, "clock" | "send"> {
  readonly table: ProxySessionTable;
  readonly settings: Pick<SettingsTable, "timelines">;
  readonly runStep: RunStep;
}

interface DueStep {
  readonly step: Settle;
  readonly durability: Durability;
  readonly done: (isApplied: boolean) => void;
}

/** Logs the fences, confirmations and ends of the proxy sessions on this node. */
export class OwnProxySessions {
  readonly #options: OwnProxySessionsOptions;
  readonly #dueSteps: DueStep[] = [];

  constructor(options: OwnProxySessionsOptions) {
    this.#options = options;
  }

  /** A number that changes whenever writes may have been lost. */
  get timeline(): number {
    return this.#options.settings.timelines.skippedVersions;
  }

  /** The number of a session's last write that this node has applied. */
  lastWriteOf(id: Bytes): number {
    return this.#options.table.find(id)?.last ?? 0;
  }

  /** Waits until this node has applied every acknowledged write. Resolves to false on failure. */
  async catchUp(): Promise<boolean> {
    return await this.#linearizableRead(() => 1) === 1;
  }

  /** Resolves to the session once its earlier attempts are fenced; to undefined if that fails. */
  async resume(step: Resume): Promise<ProxySessionRecord | undefined> {
    const { send, table } = this.#options;
    // With `disk`, the writes behind the kept replies become durable too, even `memory` writes.
    const reply = await send([PROXY_SESSION_NAME, JSON.stringify(step)], "disk");
    const record = reply instanceof ErrorReply ? undefined : table.find(step.id);
    return record?.attempt === step.attempt ? record : undefined;
  }

  /** Resolves to whether the step was applied. */
  settle(step: Settle, durability: Durability): Promise<boolean> {
    if (this.#dueSteps.length === 0) this.#options.clock.after(GATHER_MS, () => this.#sendDue());
    return new Promise((done) => this.#dueSteps.push({ step, durability, done }));
  }

  /** Like `settle`, for an unauthenticated client. An invented ID must not cause a log entry. */
  async settleIfKnown(step: Settle): Promise<boolean> {
    const { table } = this.#options;
    const found = await this.#linearizableRead(() => Number(table.find(step.id) !== undefined));
    return found === 1 ? await this.settle(step, "disk") : found === 0;
  }

  #linearizableRead(run: () => Reply): Promise<Reply> {
    const read = { name: "session", arity: 1, path: "read", isStep: true, run } as const;
    return this.#options.runStep(read, ["session"]);
  }

  /** Whether the ticket of a later command has already recorded a confirmation. */
  #isRecorded({ kind, id, attempt, confirmed }: Settle): boolean {
    const record = kind === "confirm" ? this.#options.table.find(id) : undefined;
    if (record?.attempt !== attempt || record.tail <= confirmed) return false;
    const isLater = ({ number }: { readonly number: number }) => number > confirmed;
    return record.pops.every(isLater) && record.replies.every(isLater);
  }

  #sendDue(): void {
    const { recorded = [], open = [] } = Object.groupBy(
      this.#dueSteps.splice(0),
      ({ step }) => this.#isRecorded(step) ? "recorded" : "open",
    );
    for (const { done } of recorded) done(true);
    while (open.length > 0) {
      const due = open.splice(0, STEPS_MAX);
      const argv = [PROXY_SESSION_NAME].concat(due.map(({ step }) => JSON.stringify(step)));
      const level = due.some(({ durability }) => durability === "disk") ? "disk" : "memory";
      void this.#options.send(argv, level).then((reply) => {
        for (const { done } of due) done(!(reply instanceof ErrorReply));
      });
    }
  }
}
