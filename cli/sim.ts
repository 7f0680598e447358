import { availableParallelism } from "node:os";
import process from "node:process";
import type { SimulationOptions } from "../src/simulator/options.ts";
import { type FlagTable, parseCommandLine, switchFlag } from "./flags.ts";
import { UsageError } from "./usage_error.ts";
import * as kinds from "./value_kinds.ts";

const SEED_MAX = 2 ** 31;

const SIM_FLAGS = {
  seed: {
    kind: kinds.integer("N", 0, SEED_MAX),
    defaultText: "random",
    help: "first seed, or the only one",
    notInEnvironment: true,
  },
  seeds: {
    kind: kinds.integer("N", 1, 10_000_000),
    defaultText: "1 with --seed, else 20",
    help: "number of consecutive seeds",
    notInEnvironment: true,
  },
  ticks: {
    kind: kinds.integer("N", 100, 100_000_000),
    default: 20_000,
    help: "virtual milliseconds of fault injection per seed",
    notInEnvironment: true,
  },
  nodes: {
    kind: kinds.integer("N", 3, 7),
    defaultText: "chosen by the seed",
    help: "initial number of nodes: 3..7",
    notInEnvironment: true,
  },
  shards: {
    kind: kinds.integer("N", 2, 256),
    defaultText: "one Raft group",
    help: "simulate this many shards, and moves of slots between them",
    notInEnvironment: true,
  },
  jobs: {
    kind: kinds.integer("N", 1, 256),
    default: availableParallelism(),
    defaultText: "one per core",
    help: "number of parallel processes",
    notInEnvironment: true,
  },
  trace: switchFlag("print every step"),
  child: switchFlag("internal: report to a parent process as JSON"),
} as const satisfies FlagTable;

const VOID_EXIT_CODE = 3;

/** The time between two progress lines. */
const PROGRESS_MS = 2000;

const HELP = `Usage: balsa sim [--seed N] [--seeds N] [--ticks N] [--nodes 3..7] [--shards N]

Runs clusters of this program in one process, in virtual time, with networks, disks and
clocks that fail, and checks data and replies after every step. The same seed always gives
the same run.

Exit code 0: no violation. Exit code 1: a violation, with its seed and the end of its trace.
Exit code 3: all runs are void, or more than one and over 1 % of them. A run is void if the
simulator has broken a premise of its own, such as that a majority keeps its data.`;

/** `balsa sim`. Returns the exit code: 1 for a violation, and 3 for too many void runs. */
export async function sim(args: readonly string[]): Promise<number> {
  const { settings, positionals } = parseCommandLine(SIM_FLAGS, {
    args,
    environment: process.env,
    helpText: HELP,
  });
  if (positionals.length > 0) throw new UsageError(`sim takes flags only: ${positionals[0]}`);
  const { ticks, nodes, shards, jobs } = settings;
  const isSeedGiven = settings.seed !== undefined;
  // A random seed is in the lower half, so that the seeds after it are valid for --seed too.
  const firstSeed = settings.seed ?? Math.floor(Math.random() * SEED_MAX / 2);
  const seeds = settings.seeds ?? (isSeedGiven ? 1 : 20);
  if (settings.trace) return await printTrace({ seed: firstSeed, ticks, nodes, shards });
  const { runAsChild, runMany } = await import("../src/simulator/many.ts");
  if (settings.child) return await runAsChild({ firstSeed, seeds, ticks, nodes, shards });
  const { hasTooManyVoidRuns, summary } = await import("../src/simulator/report.ts");
  console.log(`seeds ${firstSeed}..${firstSeed + seeds - 1}, ${ticks} ticks each`);
  const startMs = performance.now();
  let lastPrintedMs = startMs;
  const result = await runMany({
    firstSeed,
    seeds,
    ticks,
    nodes,
    shards,
    jobs,
    progress: (totals) => {
      if (performance.now() - lastPrintedMs < PROGRESS_MS) return;
      lastPrintedMs = performance.now();
      const seconds = Math.round((lastPrintedMs - startMs) / 1000);
      console.log(`${totals.seeds} of ${seeds} seeds, ${totals.ticks} ticks, ${seconds} s`);
    },
  });
  console.log(summary(result.totals));
  const seconds = ((performance.now() - startMs) / 1000).toFixed(1);
  if (result.failure !== undefined) {
    console.log(`\n${result.failure}`);
    console.log(`FAILED after ${seconds} s`);
    return 1;
  }
  if (hasTooManyVoidRuns(result.totals)) {
    console.log(`VOID after ${seconds} s: the simulator has broken its own premises`);
    return VOID_EXIT_CODE;
  }
  console.log(`no violation, ${seconds} s`);
  return 0;
}

async function printTrace(options: Omit<SimulationOptions, "real">): Promise<number> {
  const { traceSeed } = await import("../src/simulator/many.ts");
  const { trace, violation } = await traceSeed(options);
  console.log(trace.lines.join("\n"));
  console.log(`hash ${trace.hash.toString(16).padStart(8, "0")}`);
  if (violation === undefined) return 0;
  console.log(`${violation.invariant}: ${violation.detail}`);
  return violation.isPremise ? VOID_EXIT_CODE : 1;
}
