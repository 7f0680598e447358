import { spawn } from "node:child_process";
import process from "node:process";
import { createInterface } from "node:readline";
import { RUNTIME_NAME } from "../runtime/runtime.ts";
import { selfCommand } from "../runtime/self_command.ts";
import { withoutRefusedOptions } from "../runtime/start_settings.ts";
import { loadSqlite } from "../storage/sqlite/load.ts";
import { addResult, addTotals, failureReport, noTotals, type Totals } from "./report.ts";
import { simulate, type SimulationOptions, type SimulationResult } from "./simulation.ts";
import { SIMULATOR_TUNING } from "./tuning.ts";

export interface ManyOptions {
  readonly firstSeed: number;
  readonly seeds: number;
  readonly ticks: number;
  readonly nodes: number | undefined;
  readonly shards?: number;
  /** The number of processes at a time. */
  readonly jobs: number;
  /** Called after every few seeds. */
  readonly progress: (totals: Totals) => void;
}

export interface ManyResult {
  readonly totals: Totals;
  /** What went wrong, as text to print; undefined: nothing. */
  readonly failure: string | undefined;
}

/** The number of seeds that a child process runs between two reports. */
const SEEDS_PER_REPORT = 5;

/** Runs one seed, and keeps its whole trace. */
export async function traceSeed(
  options: Pick<SimulationOptions, "seed" | "ticks" | "nodes" | "shards">,
): Promise<SimulationResult> {
  return await simulate({ ...options, real: await loadSqlite(), isTraced: true });
}

/** Runs seeds in this process, until one fails. Void runs are only counted. */
export async function runSeeds(options: ManyOptions): Promise<ManyResult> {
  const { firstSeed, seeds, ticks, nodes, shards, progress } = options;
  const real = await loadSqlite();
  const totals = noTotals();
  for (let seed = firstSeed; seed < firstSeed + seeds; seed++) {
    const result = await simulate({ seed, ticks, nodes, shards, real }).catch((error) => {
      throw new Error(`Seed ${seed}: the simulator itself fails`, { cause: error });
    });
    addResult(totals, result);
    if (result.violation !== undefined && !result.violation.isPremise) {
      // Runs the seed again, with each message in the trace.
      const tracedResult = await simulate({ seed, ticks, nodes, shards, real, isTraced: true });
      return { totals, failure: failureReport(tracedResult, options) };
    }
    progress(totals);
  }
  return { totals, failure: undefined };
}

/** One line of a child's report. */
type Report = { readonly totals: Totals } | { readonly failure: string };

/** Runs a share of the seeds as a child of `runMany`. Reports go to stdout as lines of JSON. */
export async function runAsChild(options: Omit<ManyOptions, "progress" | "jobs">): Promise<number> {
  const end = options.firstSeed + options.seeds;
  // The child ends with its parent.
  process.stdin.on("end", () => process.exit(1)).resume();
  try {
    for (let firstSeed = options.firstSeed; firstSeed < end; firstSeed += SEEDS_PER_REPORT) {
      const seeds = Math.min(SEEDS_PER_REPORT, end - firstSeed);
      const result = await runSeeds({ ...options, firstSeed, seeds, jobs: 1, progress: () => {} });
      console.log(JSON.stringify({ totals: result.totals }));
      await new Promise((resolve) => setImmediate(resolve));
      if (result.failure === undefined) continue;
      console.log(JSON.stringify({ failure: result.failure }));
      return 1;
    }
    return 0;
  } finally {
    process.stdin.destroy();
  }
}

/** Runs seeds in several processes, until one fails. */
export async function runMany(options: ManyOptions): Promise<ManyResult> {
  const jobs = Math.min(options.jobs, options.seeds);
  if (jobs <= 1) return await runSeeds(options);
  const totals = noTotals();
  const seedsPerJob = Math.ceil(options.seeds / jobs);
  let firstFailure: string | undefined;
  const children = Array.from({ length: jobs }, (_, i) => {
    const firstSeed = options.firstSeed + i * seedsPerJob;
    const seeds = Math.min(seedsPerJob, options.firstSeed + options.seeds - firstSeed);
    return seeds <= 0 ? undefined : startChild({ ...options, firstSeed, seeds }, (report) => {
      if ("failure" in report) {
        firstFailure ??= report.failure;
        for (const child of children) child?.stop();
      } else {
        addTotals(totals, report.totals);
        options.progress(totals);
      }
    });
  });
  await Promise.all(children.map((child) => child?.ended));
  return { totals, failure: firstFailure };
}

function startChild(
  { firstSeed, seeds, ticks, nodes, shards }: ManyOptions,
  report: (report: Report) => void,
): { readonly ended: Promise<void>; stop(): void } {
  const { program, args } = selfCommand();
  const simArgs = ["sim", "--child", "--seed", String(firstSeed), "--seeds", String(seeds)];
  simArgs.push("--ticks", String(ticks));
  if (nodes !== undefined) simArgs.push("--nodes", String(nodes));
  if (shards !== undefined) simArgs.push("--shards", String(shards));
  const tuning = RUNTIME_NAME === "bun" ? withoutRefusedOptions(SIMULATOR_TUNING) : {};
  const child = spawn(program, [...args, ...simArgs], {
    env: { ...tuning, ...process.env },
    stdio: ["pipe", "pipe", "inherit"],
  });
  let isDone = false;
  createInterface({ input: child.stdout }).on("line", (line) => {
    const parsed = JSON.parse(line) as Report;
    if ("failure" in parsed) isDone = true;
    report(parsed);
  });
  const ended = new Promise<void>((resolve) => {
    child.on("close", (code) => {
      if (code !== 0 && !isDone) {
        report({ failure: `seeds ${firstSeed} and on: the process ended with ${code}` });
      }
      resolve();
    });
  });
  return {
    ended,
    stop: () => {
      isDone = true;
      child.kill();
    },
  };
}
