// Lets a child process stand in for this one. Deno and Node.js can run this file.
import { spawn } from "node:child_process";
import { constants } from "node:os";
import process from "node:process";

const SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"];
const PARENT_CHECK_MS = 500;

/**
 * Runs a program, passes signals on to it, and exits with its exit code.
 * @param {string} program
 * @param {string[]} args
 */
export function runChild(program, args) {
  const child = spawn(program, args, { stdio: "inherit" });
  // On Windows, the console sends Ctrl-C to the child too, and `kill` would end it immediately.
  const forward = (signal) => process.platform === "win32" || child.kill(signal);
  for (const signal of SIGNALS) process.on(signal, () => forward(signal));
  child.on("exit", (code, signal) => process.exit(code ?? 128 + constants.signals[signal]));

  // Some shells end at a signal without passing it on.
  const parent = process.ppid;
  const watch = setInterval(() => {
    if (process.ppid === parent) return;
    clearInterval(watch);
    forward("SIGTERM");
  }, PARENT_CHECK_MS);
}
