// Fragments V8's heap twice in quick succession. Prints the megabytes of the heap before and after
// each collection of a process that exceeds its limit.
import process from "node:process";
import { collectAll } from "../../src/runtime/give_back.ts";

const heapMb = () => process.memoryUsage().heapTotal / 2 ** 20;
const kept: object[] = [];

function fragment(): void {
  const all = Array.from({ length: 3000 }, () => Array(2500).fill(0.5));
  // This moves them to the old generation.
  collectAll(Infinity);
  kept.push(all.filter((_, at) => at % 10 === 0));
}

const rounds = [0, 1].map(() => {
  fragment();
  const before = heapMb();
  collectAll(0);
  return { before, after: heapMb() };
});
console.log(JSON.stringify({ rounds, kept: kept.length }));
