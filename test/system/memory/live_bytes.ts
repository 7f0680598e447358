/** Preloaded into a node on Bun: at SIGUSR2, it prints the bytes that survive a collection. */

import { heapStats } from "bun:jsc";
import process from "node:process";
import { collectGarbage, privateBytes } from "../../../src/runtime/memory.ts";

process.on("SIGUSR2", () => {
  collectGarbage();
  console.log(`live ${heapStats().heapSize} resident ${privateBytes()}`);
});
