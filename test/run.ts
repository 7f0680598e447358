// Runs the tests of a tier. `npm test`, .ci/run and .ci/long call it.
import { availableParallelism, constants } from "node:os";
import { isAbsolute, join, relative } from "node:path";
import process from "node:process";
import { parseArgs } from "node:util";
import { messageOf } from "../src/base/errors.ts";
import { ROOT } from "./repository.ts";
import {
  affectedBy,
  changedFiles,
  NEW_SEEDS,
  RELEASE_CHECK,
  selectsEverything,
} from "./runner/areas.ts";
import { type Job, type Result, runJob } from "./runner/job.ts";
import { Journal, keyOf } from "./runner/journal.ts";
import {
  AHEAD_OF_TIME,
  fileJobs,
  furtherLongJobs,
  jobNameOf,
  WITH_SERVERS,
} from "./runner/plan.ts";
import { runQueue } from "./runner/queue.ts";
import { pauseServers, startBusyLoops } from "./runner/stress.ts";
import { summaryOf } from "./runner/summary.ts";
import { filesOf, isIn, type Tier } from "./runner/tiers.ts";
import { MEASURED, readTimings, RECORDED, writeTimings } from "./runner/timings.ts";

const USAGE = `Usage: bun test/run.ts quick|gate|long|all [OPTION…] [PATH…]
\`npm test --\`, .ci/run, .ci/long and \`npm run test:all --\` name the tier, and pass on the rest.

  PATH            only the files whose path contains it
  --changed       only the files of the areas that this branch has changed
  --since COMMIT  the same, for the changes since a commit
  --list          prints the selected files, and runs nothing
  --restart       ignores the results of an interrupted run of the long tier
  --stress        repeats the files that start servers beside busy loops, and pauses the servers
  --repeat N      with --stress: how often each file runs (3)
  --busy-loops N  with --stress: their number (one for each core)`;

const LONGER_TIERS =
  `These were the quick tests. The longer tiers install what they need, on Debian:
  .ci/run   adds the simulator, released data, Redis as a reference and real clusters
  .ci/long  runs the rest: full-size loads, upgrades, packaging, browsers, other projects' clients`;

const TIERS: Readonly<Record<string, readonly Tier[]>> = {
  quick: ["quick"],
  gate: ["gate"],
  long: ["long"],
  all: ["quick", "gate", "long"],
};

/** These variables change what a test does, so a run with other values is another run. */
const SETTINGS = /^BALSA_|^(REDIS8|VALKEY)$/;

// Without a handler, the temporary files would stay.
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
  process.on(signal, () => process.exit(128 + constants.signals[signal]));
}
try {
  process.exit(await main());
} catch (error) {
  console.error(messageOf(error));
  process.exit(2);
}

async function main(): Promise<number> {
  const { values, positionals: [tierName, ...given] } = parseArgs({
    allowPositionals: true,
    options: {
      changed: { type: "boolean" },
      since: { type: "string" },
      list: { type: "boolean" },
      restart: { type: "boolean" },
      stress: { type: "boolean" },
      repeat: { type: "string", default: "3" },
      "busy-loops": { type: "string", default: `${availableParallelism()}` },
      help: { type: "boolean", short: "h" },
    },
  });
  if (values.help) {
    console.log(USAGE);
    return 0;
  }
  const tiers = TIERS[tierName];
  if (tiers === undefined) throw new Error(USAGE);
  if (!/^[1-9]\d*$/.test(values.repeat)) throw new Error(`--repeat takes a count from 1`);
  if (!/^\d+$/.test(values["busy-loops"])) throw new Error(`--busy-loops takes a count`);

  const paths = given.map((path) => (isAbsolute(path) ? relative(ROOT, path) : path))
    .map((path) => path.replace(/^\.\//, ""));
  const isWanted = (name: string) =>
    (paths.length === 0 || paths.some((part) => name.includes(part))) &&
    (!values.stress || isIn(WITH_SERVERS, jobNameOf(name)));
  let files = filesOf(...tiers).filter(isWanted);
  let further = tiers.includes("long") ? furtherNames(tiers).filter(isWanted) : [];
  const unmatched = paths.find((part) =>
    ![...files, ...further].some((name) => name.includes(part))
  );
  if (unmatched !== undefined) throw new Error(explainUnmatched(unmatched, tiers));
  const selectsChanged = values.changed || values.since !== undefined;
  if (selectsChanged) {
    const changed = changedFiles(values.since);
    if (changed.length === 0) throw new Error("Nothing has changed: name a commit with --since");
    [files, further] = [affectedBy(changed, files), affectedBy(changed, further)];
    const widest = changed.find(selectsEverything);
    console.error(
      widest === undefined
        ? `Selected ${files.length + further.length} test files for ${changed.length} changed files`
        : `Selected every test file, because ${widest} belongs to no area`,
    );
  }
  if (values.list) {
    console.log([...files, ...further].join("\n"));
    return 0;
  }

  const settings = Object.entries(process.env).filter(([name]) => SETTINGS.test(name)).sort();
  const journal = tiers.includes("long") && !values.stress
    ? new Journal(join(ROOT, "dist/journals"), keyOf([files, further, settings]), values.restart)
    : undefined;
  const jobs = [...fileJobs(files), ...furtherLongJobs(further, journal?.firstSeed ?? 1)];
  const results = values.stress
    ? await stress(jobs, Number(values.repeat), Number(values["busy-loops"]))
    : await runOnce(jobs, journal);
  // The quick files share jobs, so a selection would give a job too short a time.
  const isWhole = ({ name }: Result) =>
    (paths.length === 0 && !selectsChanged) || files.includes(name);
  if (!values.stress) storeTimings(results.filter(isWhole));
  const { lines, hasPassed } = summaryOf(results);
  if (tierName === "quick") console.log(`\n${LONGER_TIERS}`);
  console.log(`\n${lines.join("\n")}`);
  return hasPassed ? 0 : 1;
}

function explainUnmatched(path: string, tiers: readonly Tier[]): string {
  const matches = (file: string) => file.includes(path);
  if (filesOf(...tiers).some(matches)) return `Cannot stress ${path}: these tests start no servers`;
  return filesOf(...TIERS.all).some(matches)
    ? `Cannot find ${path} in this tier. To run it: npm run test:all -- ${path}`
    : `Cannot find a test file with ${path} in its path`;
}

/** The jobs of the long tier that are not its own files. */
function furtherNames(tiers: readonly Tier[]): string[] {
  const canChooseBuild = process.env.BALSA_RUNTIME === undefined && !tiers.includes("gate");
  const onAot = canChooseBuild ? filesOf("gate").filter((file) => isIn(AHEAD_OF_TIME, file)) : [];
  return [...onAot, RELEASE_CHECK, NEW_SEEDS];
}

/** Runs each job that the journal does not have yet. */
async function runOnce(jobs: readonly Job[], journal: Journal | undefined): Promise<Result[]> {
  const results = [...journal?.results ?? []];
  if (results.length > 0) {
    console.log(`Continuing an interrupted run, in which ${results.length} of ${jobs.length} ran`);
  }
  const left = jobs.filter((job) => !results.some(({ name }) => name === job.name));
  await runSlowestFirst(left, async (job) => {
    const result = await runJob(job);
    results.push(result);
    journal?.add(result);
  });
  journal?.finish();
  return results;
}

function storeTimings(results: readonly Result[]): void {
  const passed = results.filter(({ counts }) => counts.fail === 0);
  const timings = passed.map((result) => [result.name, result] as const);
  writeTimings(MEASURED, new Map([...readTimings(MEASURED), ...timings]));
}

async function stress(jobs: readonly Job[], times: number, busyLoops: number): Promise<Result[]> {
  if (process.platform !== "linux") throw new Error("--stress needs Linux");
  startBusyLoops(busyLoops);
  const results: Result[] = [];
  for (let left = times; left > 0; left--) {
    await runSlowestFirst(jobs, async (job) => {
      const pause = pauseServers(Number(job.env.BALSA_TEST_DETECTOR_SCALE ?? 1));
      results.push(await runJob(job, pause));
    });
  }
  return results;
}

/** The slowest jobs start first, so that none of them runs alone at the end. */
function runSlowestFirst(jobs: readonly Job[], run: (job: Job) => Promise<void>): Promise<void> {
  const recorded = readTimings(RECORDED);
  const secondsOf = ({ name }: Job) => recorded.get(name)?.seconds ?? 0;
  // Many tests wait for timers, so one more job runs than there are processors.
  const places = availableParallelism() + 1;
  return runQueue(jobs.toSorted((a, b) => secondsOf(b) - secondsOf(a)), places, run);
}
