#!/usr/bin/env -S deno run --allow-all
// Runs the project's own Bun, and installs it if need be. Deno and Node.js can run this file.
import { spawn, spawnSync } from "node:child_process";
import { constants } from "node:os";
import process from "node:process";

/** `deno task` would parse the link in node_modules/.bin as JavaScript. */
const BUN = "node_modules/bun/bin/bun.exe";
const SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"];
const PARENT_CHECK_MS = 500;

if (spawnSync(BUN, ["--version"]).status !== 0) {
  // npm has the package without its executable after --ignore-scripts.
  const install = process.versions.deno ? "install" : "node_modules/bun/install.js";
  if (spawnSync(process.execPath, [install], { stdio: "inherit" }).status !== 0) {
    console.error("Bun is not installed: run npm install");
    process.exit(1);
  }
}

const child = spawn(BUN, process.argv.slice(2), { stdio: "inherit" });
// On Windows, the console sends Ctrl-C to the child too, and `kill` would end it at once.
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
