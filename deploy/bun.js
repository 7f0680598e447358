#!/usr/bin/env -S deno run --allow-all
// Runs the project's own Bun, and installs it if need be. Deno and Node.js can run this file.
import { spawnSync } from "node:child_process";
import process from "node:process";
import { runChild } from "./exec/run_child.js";

/** `deno task` would parse the link in node_modules/.bin as JavaScript. */
const BUN = "node_modules/bun/bin/bun.exe";

if (spawnSync(BUN, ["--version"]).status !== 0) {
  // npm has the package without its executable after --ignore-scripts.
  const install = process.versions.deno ? "install" : "node_modules/bun/install.js";
  if (spawnSync(process.execPath, [install], { stdio: "inherit" }).status !== 0) {
    console.error("Bun is not installed: run npm install");
    process.exit(1);
  }
}

runChild(BUN, process.argv.slice(2));
