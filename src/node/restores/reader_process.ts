import type { Buffer } from "node:buffer";
import { type ChildProcess, spawn } from "node:child_process";
import { leaveDeletedDirectory } from "../../runtime/working_directory.ts";
import type { Bytes } from "../../base/bytes.ts";
import { RequestDecoder } from "../../resp/decoder.ts";
import type { SelfCommand } from "../../runtime/self_command.ts";
import type { RestoreOrder, RestoreTask } from "./task.ts";

/** The subcommand of the child process. It is internal, so `balsa --help` does not show it. */
const READER_COMMAND = "read-backup-for-node";

/** How much of the end of the child's standard error is quoted in an error message. */
const QUOTED_CHARS = 500;

/** The process that reads a backup: a second instance of this program, with memory of its own. */
export class ReaderProcess {
  readonly #child: ChildProcess;
  readonly #exitReason: Promise<string>;
  #stderrTail = "";

  constructor({ program, args }: SelfCommand, task: RestoreTask) {
    leaveDeletedDirectory();
    const child = spawn(program, [...args, READER_COMMAND], { stdio: "pipe", windowsHide: true });
    this.#child = child;
    child.stdin.on("error", () => {}); // The process may have ended already.
    child.stderr.setEncoding("utf8").on("data", (text: string) => {
      this.#stderrTail = (this.#stderrTail + text).slice(-QUOTED_CHARS);
    });
    this.#exitReason = new Promise((resolve) => {
      child.on("error", (error) => resolve(error.message));
      child.on("close", (code, signal) =>
        resolve(
          signal === "SIGKILL"
            ? "it was killed, perhaps because this machine has too little memory"
            : this.#stderrTail.trim() || `it ended with ${signal ?? `code ${code}`}`,
        ));
    });
    this.#writeLine(JSON.stringify(task));
  }

  /** The messages of the process, until it is stopped. Throws if it exits by itself. */
  async *messages(): AsyncGenerator<Bytes[]> {
    const decoder = new RequestDecoder();
    for await (const chunk of this.#child.stdout!) {
      decoder.push(chunk as Buffer);
      for (let message = decoder.next(); message !== undefined; message = decoder.next()) {
        yield message;
      }
    }
    throw new Error(`the process that reads the backup has failed: ${await this.#exitReason}`);
  }

  sendOrder(order: RestoreOrder, numbers: readonly number[] = []): void {
    this.#writeLine([order, ...numbers].join(" "));
  }

  /** Stops the process. Its directory remains. */
  async end(): Promise<void> {
    this.#child.kill("SIGKILL");
    await this.#exitReason;
  }

  #writeLine(text: string): void {
    this.#child.stdin?.write(`${text}\n`);
  }
}
