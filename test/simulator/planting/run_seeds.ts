import process from "node:process";
import { simulate } from "../../../src/simulator/simulation.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import { shardsFor, TICKS } from "./stored_seeds.ts";

// Runs seeds for a planted bug until one fails, and reports that one as `balsa sim` does. It takes
// any order of seeds, and saves the second run with which `balsa sim` gets a trace.
// Usage: bun run_seeds.ts NAME SEED….

const [name, ...seeds] = process.argv.slice(2);
const options = { ticks: TICKS, shards: shardsFor(name), real: await loadSqlite() };
for (const seed of seeds.map(Number)) {
  const { violation } = await simulate({ ...options, seed });
  // A void run finds no bug.
  if (violation === undefined || violation.isPremise) continue;
  console.log(`seed ${seed}: ${violation.invariant}\n  ${violation.detail}`);
  process.exit(1);
}
console.log("no violation");
process.exit(0);
