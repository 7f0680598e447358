import { spawn } from "node:child_process";
import process from "node:process";
import { selfCommand } from "../../src/runtime/self_command.ts";
import { READY_TEXT } from "./banner.ts";

/**
 * `redis-server --daemonize yes`: runs the node as a detached process, and shows its output until
 * it is ready. Resolves to the exit code.
 */
export function daemonize(args: readonly string[]): Promise<number> {
  const self = selfCommand();
  const childArgs = [...self.args, "redis-server", ...args, "--daemonize", "no"];
  const child = spawn(self.program, childArgs, {
    detached: true,
    stdio: ["ignore", "pipe", "pipe"],
  });
  child.stderr.pipe(process.stderr);
  return new Promise((resolve, reject) => {
    let output = "";
    child.stdout.setEncoding("utf8").on("data", (text: string) => {
      process.stdout.write(text);
      output += text;
      if (output.includes(READY_TEXT)) resolve(0);
    });
    child.on("error", reject).on("close", (code) => resolve(code || 1));
  });
}
