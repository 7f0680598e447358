// Drops 16 MB of old buffers beside 64 MB of live ones, and then makes only short-lived garbage.
// Prints whether the buffers were collected.
import process from "node:process";
import { setTimeout } from "node:timers/promises";
import { checkGarbage, limitGarbage } from "../../src/runtime/garbage.ts";

const MB = 1024 * 1024;
const buffers = (count: number): Uint8Array[] =>
  Array.from({ length: count }, () => new Uint8Array(MB).fill(1));

// Collections are paced by both clocks. With the real ones, the result would depend on the load.
let nowMs = 0;
performance.now = () => nowMs;
process.cpuUsage = () => ({ user: nowMs * 1000, system: 0 });

/** Makes the engine collect its young generation. */
async function work(rounds: number): Promise<void> {
  for (let round = 0; round < rounds; round++) {
    Array.from({ length: 100_000 }, (_, at) => [at]);
    nowMs += 50;
    await setTimeout(50);
    checkGarbage();
  }
}

const live = buffers(64);
limitGarbage(64 * MB, () => live.length * MB);
await work(10);
const dropped = buffers(16);
const first = new WeakRef(dropped[0]);
await work(10);
dropped.length = 0;
const others = buffers(8);
await work(40);
console.log(first.deref() === undefined ? "collected" : "kept", live.length + others.length);
