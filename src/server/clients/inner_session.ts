import type { Bytes } from "../../base/bytes.ts";
import type { DataCommand } from "../../commands/command.ts";
import type { Reply } from "../../resp/reply.ts";
import { Session } from "./session.ts";

/** Submits a data command of a session. Returns false if its commands in progress come first. */
export type Submit = (session: Session, command: DataCommand, argv: readonly Bytes[]) => boolean;

/** Runs one data command without a client, in database 0 by default. Resolves to its reply. */
export type RunStep = (command: DataCommand, argv: readonly Bytes[], db?: number) => Promise<Reply>;

/** A data command, with its arguments in the log. */
export type InnerCall = readonly [command: DataCommand, argv: readonly Bytes[]];

/** A session without a client, in which the node runs data commands for its own purposes. */
export class InnerSession extends Session {
  readonly queryBufferBytes = 0;
  readonly outputBufferBytes = 0;
  readonly outputBlocked = false;
  readonly #submit: Submit;
  #calls: readonly InnerCall[] = [];
  #next = 0;
  #replies: Reply[] = [];
  #resolve: (replies: readonly Reply[]) => void = () => {};

  /** `nowMs`: on the monotonic clock. */
  constructor(submit: Submit, db: number, nowMs: number) {
    super({ id: 0, nowMs, remoteAddress: "", localAddress: "", passwordRequired: () => false });
    this.#submit = submit;
    this.db = db;
  }

  /** Runs one or more commands in order. The commands of the last call must be done. */
  run(calls: readonly InnerCall[]): Promise<readonly Reply[]> {
    return new Promise((resolve) => {
      this.#calls = calls;
      this.#next = 0;
      this.#replies = [];
      this.#resolve = resolve;
      this.#submitCalls();
    });
  }

  override deliver(reply: Reply): void {
    this.#replies.push(reply);
  }

  override flush(): void {
    if (this.#replies.length === this.#calls.length) this.#resolve(this.#replies);
  }

  override resume(): void {
    this.#submitCalls();
  }

  override close(): void {
    this.closed = true;
  }

  #submitCalls(): void {
    while (this.#next < this.#calls.length && this.#submit(this, ...this.#calls[this.#next])) {
      this.#next++;
    }
  }
}
