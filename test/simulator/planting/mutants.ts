import { spawn } from "node:child_process";
import { availableParallelism } from "node:os";
import process from "node:process";
import { parseArgs } from "node:util";
import { patchesIn, ROOT, ScratchCopy } from "./scratch_copy.ts";
import { search } from "./search.ts";
import { MUTANTS_FOLDER, readSeeds, shardsFor, storeSeed, TICKS } from "./stored_seeds.ts";
import { inconclusive, type Run, type Verdict, Verdicts } from "./verdicts.ts";

// Applies each patch of mutants/ to a scratch copy of the program and shows the seed that finds it,
// as many at a time as there are processors. Usage: bun run mutants [--seeds N] [--update] [NAME…].
// Exit code 1 unless a named invariant fails for each of them.

/** Limit for a mutant that keeps the simulator from ending. */
const TIME_OUT_MS = 1_200_000;

async function simulate(
  path: string,
  shards: number | undefined,
  firstSeed: number,
  seeds: number,
): Promise<Run> {
  const args = ["--seed", firstSeed, "--seeds", seeds, "--ticks", TICKS].map(String);
  if (shards !== undefined) args.push("--shards", String(shards));
  const child = spawn(process.execPath, ["cli/main.ts", "sim", "--jobs", "1", ...args], {
    cwd: path,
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

async function judge(name: string, patch: string, copy: ScratchCopy): Promise<Verdict> {
  const problem = copy.plant(patch);
  if (problem !== undefined) return inconclusive(`the patch does not apply: ${problem}`);
  const shards = shardsFor(name);
  const verdict = await search(simulate.bind(null, copy.path, shards), stored.get(name), lastSeed);
  if (verdict.kind !== "found") return verdict;
  // A seed that fails without a bug would seem to find each of them.
  const seed = verdict.seed!;
  const run = `${seed} ${shards}`;
  if (!controls.has(run)) controls.set(run, simulate(ROOT, shards, seed, 1));
  const { status } = await controls.get(run)!;
  if (status !== 0) return inconclusive(`seed ${seed} also fails without the patch`);
  if (seed === stored.get(name)) return verdict;
  if (values.update) storeSeed(name, seed);
  return { ...verdict, detail: `${verdict.detail} (new seed)` };
}

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { seeds: { type: "string", default: "200" }, update: { type: "boolean" } },
});
if (!/^\d+$/.test(values.seeds)) throw new Error(`--seeds takes a count: ${values.seeds}`);
const lastSeed = Number(values.seeds);
const stored = readSeeds();
const left = patchesIn(MUTANTS_FOLDER, positionals);
/** The runs without a patch, by seed and shards. */
const controls = new Map<string, Promise<Run>>();
const verdicts = new Verdicts();

/** Takes one patch after the other until none is left. */
async function work(): Promise<void> {
  const copy = new ScratchCopy(["cli"]);
  try {
    for (let next = left.shift(); next !== undefined; next = left.shift()) {
      const [name, patch] = next;
      verdicts.add(name, await judge(name, patch, copy));
    }
  } finally {
    copy.remove();
  }
}

await Promise.all(Array.from({ length: availableParallelism() }, work));
process.exitCode = verdicts.finish();
