import type { Bytes } from "../../base/bytes.ts";
import type { RunnableCommand } from "../../commands/command.ts";
import { COMMAND_BYTES_MAX } from "../../constants.ts";

/** A command queued after MULTI. */
export interface QueuedCommand {
  readonly command: RunnableCommand;
  readonly argv: readonly Bytes[];
  readonly db: number;
}

/** Limit for the size of a queue, as EXEC makes one command of it. */
export const QUEUED_BYTES_MAX = COMMAND_BYTES_MAX - 1024;

/** The commands that a session has queued since MULTI. */
export class Transaction {
  readonly commands: QueuedCommand[] = [];
  bytes = 0;
  /** A command was refused: EXEC will fail. */
  isBroken = false;

  get hasWrites(): boolean {
    return this.commands.some(({ command }) => command.path === "write");
  }

  push(queued: QueuedCommand, bytes: number): void {
    // EXEC will fail, so no command of the queue will run.
    if (this.isBroken) return;
    this.commands.push(queued);
    this.bytes += bytes;
  }
}
