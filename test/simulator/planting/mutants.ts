import { spawn } from "node:child_process";
import { appendFileSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { availableParallelism } from "node:os";
import { dirname, join } from "node:path";
import process from "node:process";
import { parseArgs } from "node:util";
import { SIMULATOR_TUNING } from "../../../src/simulator/tuning.ts";
import { detectorsOf } from "../../runner/plan.ts";
import { patchesIn, ROOT, ScratchCopy } from "./scratch_copy.ts";
import { search, seedsToTry } from "./search.ts";
import { MUTANTS_FOLDER, readSeeds, readTests, shardsFor, storeSeed } from "./stored_seeds.ts";
import { inconclusive, type Run, testVerdict, type Verdict, Verdicts } from "./verdicts.ts";

// Applies each patch of mutants/ to a scratch copy of the program and shows the seed or test that
// finds it, as many at a time as there are processors.
// Usage: bun run mutants [--seeds N] [--update] [--resume] [NAME…].
// Exit code 1 unless a named invariant fails for each of them.

/** Limit for a mutant that keeps the simulator from ending. */
const TIME_OUT_MS = 1_200_000;
/** The names of the bugs that were found, one on each line. `--resume` skips them. */
const FOUND_PATH = join(ROOT, "dist/mutants_found.txt");
/** A seed that finds a bug in the same folder counts as much as this many other findings. */
const NEIGHBOR_WEIGHT = 10;

async function runBun(
  cwd: string,
  args: readonly string[],
  variables: Readonly<Record<string, string>> = {},
): Promise<Run> {
  const child = spawn(process.execPath, args, {
    cwd,
    // Servers must run from the patched source.
    env: { ...variables, ...process.env, NO_COLOR: "1", BALSA_RUNTIME: "bun" },
    stdio: ["ignore", "pipe", "pipe"],
    timeout: TIME_OUT_MS,
  });
  let stdout = "";
  let stderr = "";
  child.stdout.setEncoding("utf8").on("data", (text: string) => stdout += text);
  child.stderr.setEncoding("utf8").on("data", (text: string) => stderr += text);
  const status = await new Promise<number | null>((resolve) => child.on("close", resolve));
  return { stdout, stderr, status };
}

function simulate(path: string, name: string, seeds: readonly number[]): Promise<Run> {
  const args = ["test/simulator/planting/run_seeds.ts", name, ...seeds.map(String)];
  return runBun(path, args, SIMULATOR_TUNING);
}

/** The stored seeds of the bugs with the same number of shards, each as often as it counts. */
function findersFor(name: string, patch: string): number[] {
  const seeds = readSeeds();
  return patchesIn(MUTANTS_FOLDER, []).flatMap(([other, path]) => {
    const seed = seeds.get(other);
    if (seed === undefined || shardsFor(other) !== shardsFor(name)) return [];
    return Array(dirname(path) === dirname(patch) ? NEIGHBOR_WEIGHT : 1).fill(seed);
  });
}

/** Whether a run without a patch passes. Bugs with the same `key` share it. */
async function passes(key: string, run: () => Promise<Run>): Promise<boolean> {
  if (!controls.has(key)) controls.set(key, run());
  return (await controls.get(key)!).status === 0;
}

/** Runs the test as its tier does, so a bug that is found here also fails that tier. */
async function judgeByTest(path: string, file: string, title: string): Promise<Verdict> {
  const args = ["test", "--timeout", "120000", `./${file}`, "-t", title];
  const run = (cwd: string) => runBun(cwd, args, detectorsOf(file));
  const verdict = testVerdict(await run(path));
  if (verdict.kind !== "found") return verdict;
  if (await passes(`${file} ${title}`, () => run(ROOT))) return verdict;
  return inconclusive(`"${title}" also fails without the patch`);
}

async function judge(name: string, patch: string, copy: ScratchCopy): Promise<Verdict> {
  const problem = copy.plant(patch);
  if (problem !== undefined) return inconclusive(`the patch does not apply: ${problem}`);
  const test = tests.get(name);
  if (test !== undefined) return judgeByTest(copy.path, ...test);
  const seeds = seedsToTry(stored.get(name), findersFor(name, patch), lastSeed);
  const verdict = await search(simulate.bind(null, copy.path, name), seeds);
  if (verdict.kind !== "found") return verdict;
  // A seed that fails without a bug would seem to find each of them.
  const seed = verdict.seed!;
  if (!await passes(`${seed} ${shardsFor(name)}`, () => simulate(ROOT, name, [seed]))) {
    return inconclusive(`seed ${seed} also fails without the patch`);
  }
  if (seed === stored.get(name)) return verdict;
  if (values.update) storeSeed(name, seed);
  return { ...verdict, detail: `${verdict.detail} (new seed)` };
}

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    seeds: { type: "string", default: "200" },
    update: { type: "boolean" },
    resume: { type: "boolean" },
  },
});
if (!/^\d+$/.test(values.seeds)) throw new Error(`--seeds takes a count: ${values.seeds}`);
const lastSeed = Number(values.seeds);
const stored = readSeeds();
const tests = readTests();
mkdirSync(dirname(FOUND_PATH), { recursive: true });
if (!values.resume && positionals.length === 0) rmSync(FOUND_PATH, { force: true });
const earlier = values.resume ? readFileSync(FOUND_PATH, { encoding: "utf8", flag: "a+" }) : "";
const skipped = new Set(earlier.split("\n").filter((name) => name !== ""));
if (skipped.size > 0) console.log(`${skipped.size} bugs were found before, and are skipped`);
const left = patchesIn(MUTANTS_FOLDER, positionals).filter(([name]) => !skipped.has(name));
/** The runs without a patch. */
const controls = new Map<string, Promise<Run>>();
const verdicts = new Verdicts();

/** Takes one patch after the other until none is left. */
async function work(): Promise<void> {
  const copy = new ScratchCopy(["cli", "test"]);
  try {
    for (let next = left.shift(); next !== undefined; next = left.shift()) {
      const [name, patch] = next;
      const verdict = await judge(name, patch, copy);
      verdicts.add(name, verdict);
      if (verdict.kind === "found") appendFileSync(FOUND_PATH, `${name}\n`);
    }
  } finally {
    copy.remove();
  }
}

await Promise.all(Array.from({ length: availableParallelism() }, work));
process.exitCode = verdicts.finish();
