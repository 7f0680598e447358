// Makes garbage that outlives the young generation, beside 200 MB of live buffers. Prints the most
// rounds that such garbage has stayed, and whether collections were counted.
import { setTimeout } from "node:timers/promises";
import { collectionCount, limitGarbage } from "../../src/runtime/garbage.ts";

const MB = 1024 * 1024;
/** A round makes about 2 MB, which live for 8 rounds. */
const ROUNDS = 120;

const live = Array.from({ length: 200 }, () => new Uint8Array(MB));
limitGarbage();
collectionCount();
const recent: object[] = [];
let [dropped, collected, mostKept] = [0, 0, 0];
const registry = new FinalizationRegistry(() => collected++);
for (let round = 0; round < ROUNDS; round++) {
  recent.push(Array.from({ length: 30_000 }, (_, at) => ({ at, round, next: [at] })));
  registry.register(recent[recent.length - 1], undefined);
  if (recent.length > 8 && recent.shift()) dropped++;
  await setTimeout(5);
  mostKept = Math.max(mostKept, dropped - collected);
}
console.log(JSON.stringify({ mostKept, collections: collectionCount(), live: live.length }));
