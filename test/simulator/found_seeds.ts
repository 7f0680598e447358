import process from "node:process";
import { loadSqlite } from "../../src/storage/sqlite/load.ts";
import { simulate } from "../../src/simulator/simulation.ts";
import { readSeeds, TICKS } from "./planting/stored_seeds.ts";

// Runs the seeds that find the planted bugs, without the patches. Usage: bun run found-seeds. Exit
// code 1 if one fails.

const real = await loadSqlite();
const bugsBySeed = Map.groupBy(readSeeds(), ([, seed]) => seed);

let failed = 0;
for (const [seed, bugs] of [...bugsBySeed].sort(([a], [b]) => a - b)) {
  const { violation } = await simulate({ seed, ticks: TICKS, real });
  const [[name]] = bugs;
  const more = bugs.length > 1 ? ` and ${bugs.length - 1} more` : "";
  console.log(`${violation === undefined ? "ok    " : "FAILED"} ${seed}: ${name}${more}`);
  if (violation === undefined) continue;
  failed++;
  console.log(violation);
}
process.exit(failed === 0 ? 0 : 1);
