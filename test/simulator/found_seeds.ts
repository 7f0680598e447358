import process from "node:process";
import { loadSqlite } from "../../src/storage/sqlite/load.ts";
import { simulate } from "../../src/simulator/simulation.ts";

// Runs the seeds of bugs that the simulator has found. Usage: bun run found-seeds. Exit code 1 if one
// fails.

const real = await loadSqlite();

/** Seeds of bugs that the simulator has found, each as it was fixed: see README.md. */
const FOUND = [
  { seed: 105, ticks: 5000, what: "a learner refuses a leader that it has not heard of" },
  { seed: 184, ticks: 5000, what: "commands wait for ever behind one that came another way" },
  { seed: 183, ticks: 5000, what: "an id is given to a node that has spoken under it before" },
  { seed: 135, ticks: 8000, what: "an older snapshot of the present leader is not installed" },
  { seed: 13000512, ticks: 10_000, what: "a read overtakes a large command of its connection" },
  { seed: 13001011, ticks: 10_000, what: "a large command is answered before a small one" },
  {
    seed: 20007624,
    ticks: 10_000,
    what: "a snapshot that was given up is back in another's place",
  },
  {
    seed: 31000036,
    ticks: 10_000,
    what: "what waits behind a large command is answered before it",
  },
  { seed: 32000688, ticks: 10_000, what: "a node goes on whose log can be written no more" },
  { seed: 1, ticks: 8000, what: "a large command that waited holds back its connection" },
  { seed: 28, ticks: 10_000, what: "a new leader keeps what a node that has left waits for" },
  { seed: 74, ticks: 10_000, what: "a command that was given up waits within a snapshot" },
  { seed: 14, ticks: 8000, what: "who has left for good waits for data for ever" },
  { seed: 90000341, ticks: 8000, what: "WAIT counts a voter that joins behind what it asks for" },
  { seed: 91000383, ticks: 8000, what: "a vote is given while a leader's lease stands on it" },
  { seed: 208, ticks: 5000, what: "an installed snapshot is lost with the power at a later time" },
  { seed: 106, ticks: 8000, what: "a read that waits is answered twice" },
  { seed: 68, ticks: 8000, what: "who has joined is removed for what it was before" },
  {
    seed: 113000010,
    ticks: 10_000,
    what: "an EXEC that was given up lets what waits be overtaken",
  },
  {
    seed: 160001487,
    ticks: 10_000,
    what: "what follows a large command is given up before it",
  },
  {
    seed: 210007887,
    ticks: 3000,
    what: "the last piece of a large command behind its node's removal is never answered",
  },
  {
    seed: 131000180,
    ticks: 10_000,
    what: "who joined and left in what is not applied yet waits for data for ever",
  },
  {
    seed: 125005144,
    ticks: 10_000,
    what: "a node that asks again to join is given hundreds of ids, which vote for nobody",
  },
  {
    seed: 114005016,
    ticks: 10_000,
    what: "a leader is refused that joined behind what is in doubt",
  },
  { seed: 114105043, ticks: 10_000, what: "ids that nobody has are waited for" },
  { seed: 110005236, ticks: 10_000, what: "leadership goes to one that lacks what is added last" },
  { seed: 993100, ticks: 3000, what: "a stream of replicas that a snapshot has ended is kept" },
  { seed: 95000032, ticks: 20_000, what: "WAIT counts on old voters that the leader has left" },
  { seed: 863408495, ticks: 20_000, what: "log time is taken from a node that missed a guess" },
  { seed: 243424011, ticks: 8000, what: "keys expire early by a node that missed a guess" },
  { seed: 800611266, ticks: 20_000, what: "stalls in turn hold a request for ever" },
  { seed: 128860715, ticks: 20_000, what: "log time is taken from a peer that heard it late" },
  { seed: 5159, ticks: 4000, what: "a node joins while a removal is expected to be refused" },
  { seed: 25, ticks: 8000, what: "a voter that restarts is not cut off before a refused removal" },
];

let failed = 0;
for (const { seed, ticks, what } of FOUND) {
  const { violation } = await simulate({ seed, ticks, real });
  if (violation !== undefined) failed++;
  console.log(`${violation === undefined ? "ok    " : "FAILED"} ${seed}: ${what}`);
  if (violation !== undefined) console.log(violation);
}
process.exit(failed === 0 ? 0 : 1);
