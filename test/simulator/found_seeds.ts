import process from "node:process";
import { loadSqlite } from "../../src/storage/sqlite/load.ts";
import { simulate } from "../../src/simulator/simulation.ts";
import { readSeeds, shardsFor, TICKS } from "./planting/stored_seeds.ts";

// Runs the seeds that find the planted bugs, without the patches. Usage: bun run found-seeds. Exit
// code 1 if one fails.

const real = await loadSqlite();
const bugsBySeed = Map.groupBy(readSeeds(), ([name, seed]) => `${seed} ${shardsFor(name)}`);

let failed = 0;
for (const bugs of bugsBySeed.values()) {
  const [[name, seed]] = bugs;
  const { violation } = await simulate({ seed, ticks: TICKS, shards: shardsFor(name), real });
  const more = bugs.length > 1 ? ` and ${bugs.length - 1} more` : "";
  console.log(`${violation === undefined ? "ok    " : "FAILED"} ${seed}: ${name}${more}`);
  if (violation === undefined) continue;
  failed++;
  console.log(violation);
}
process.exit(failed === 0 ? 0 : 1);
