// Makes garbage that outlives the young generation, beside 200 MB of live buffers. Prints the most
// rounds that such garbage has stayed, and whether collections were counted.
import { readdirSync, readFileSync } from "node:fs";
import process from "node:process";
import { setTimeout } from "node:timers/promises";
import { garbageCollectionCount, limitGarbage } from "../../src/runtime/garbage.ts";

const MB = 1024 * 1024;
/** A round makes about 2 MB, which live for 8 rounds. */
const ROUNDS = 120;

const THREADS = "/proc/self/task";

/** Whether another thread than this one runs, or waits for a processor. */
function isBusy(id: string): boolean {
  try {
    return id !== `${process.pid}` && /\) R /.test(readFileSync(`${THREADS}/${id}/stat`, "latin1"));
  } catch {
    // The thread has ended.
    return false;
  }
}

const live = Array.from({ length: 200 }, () => new Uint8Array(MB));
limitGarbage();
garbageCollectionCount();
const recent: object[] = [];
let [dropped, collected, mostKept] = [0, 0, 0];
const registry = new FinalizationRegistry(() => collected++);
for (let round = 0; round < ROUNDS; round++) {
  recent.push(Array.from({ length: 30_000 }, (_, at) => ({ at, round, next: [at] })));
  registry.register(recent[recent.length - 1], undefined);
  if (recent.length > 8 && recent.shift()) dropped++;
  // On a busy machine, the rounds would outrun the collector's threads.
  do await setTimeout(5); while (readdirSync(THREADS).some(isBusy));
  mostKept = Math.max(mostKept, dropped - collected);
}
console.log(JSON.stringify({ mostKept, collections: garbageCollectionCount(), live: live.length }));
