import { spawn } from "node:child_process";
import process from "node:process";
import { nodeVersionProblem } from "../src/runtime/node_version.ts";
import { BUN_WITHOUT_FILES } from "../src/runtime/self_command.ts";

/**
 * `bunx` and `bun run` start the package on the machine's Node.js. If that Node.js is too old, runs
 * the command on Bun instead, and resolves to the exit code. Otherwise undefined.
 */
export function runOnBun(): Promise<number> | undefined {
  const { npm_config_user_agent: agent = "", npm_execpath: bun } = process.env;
  if (!agent.startsWith("bun/") || !bun) return undefined;
  if (nodeVersionProblem(process.versions) === undefined) return undefined;
  const child = spawn(bun, [...BUN_WITHOUT_FILES, ...process.argv.slice(1)], { stdio: "inherit" });
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
    // On Windows, the console sends Ctrl-C to the child too, and `kill` would end it abruptly.
    process.on(signal, () => process.platform === "win32" || child.kill(signal));
  }
  return new Promise((resolve, reject) => {
    child.on("error", reject).on("exit", (code) => resolve(code ?? 1));
  });
}
