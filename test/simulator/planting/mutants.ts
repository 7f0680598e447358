import { spawn } from "node:child_process";
import { availableParallelism } from "node:os";
import process from "node:process";
import { patchesIn, ROOT, ScratchCopy } from "./scratch_copy.ts";
import { inconclusive, type Run, simulatorVerdict, type Verdict, Verdicts } from "./verdicts.ts";

// Applies each patch of mutants/ to a scratch copy of the program and shows the seed that finds it,
// as many at a time as there are processors. First the same seeds run without a bug, as a seed that
// fails then would find each of them. Usage: bun run mutants [NAME…]. Exit code 1 unless a
// named invariant fails for each of them.

const SEEDS_MAX = 200;
const TICKS = 8000;
/** Limit for a mutant that keeps the simulator from ending. */
const TIME_OUT_MS = 1_200_000;

async function simulate(path: string, jobs: number): Promise<Run> {
  const args = ["--seed", "1", "--seeds", String(SEEDS_MAX), "--ticks", String(TICKS)];
  const child = spawn(process.execPath, ["cli/main.ts", "sim", "--jobs", String(jobs), ...args], {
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

async function judge(patch: string, copy: ScratchCopy): Promise<Verdict> {
  const problem = copy.plant(patch);
  if (problem !== undefined) return inconclusive(`the patch does not apply: ${problem}`);
  return simulatorVerdict(await simulate(copy.path, 1));
}

const left = patchesIn("test/simulator/planting/mutants", process.argv.slice(2));
const verdicts = new Verdicts();

/** Takes one patch after the other until none is left. */
async function work(): Promise<void> {
  const copy = new ScratchCopy(["cli", "test/checker", "test/simulator"]);
  try {
    for (let next = left.shift(); next !== undefined; next = left.shift()) {
      const [name, patch] = next;
      verdicts.add(name, await judge(patch, copy));
    }
  } finally {
    copy.remove();
  }
}

const sound = await simulate(ROOT, availableParallelism());
if (sound.status !== 0) {
  throw new Error(
    `The simulator fails without a bug:\n${sound.stdout.slice(-2000)}${sound.stderr}`,
  );
}
await Promise.all(Array.from({ length: availableParallelism() }, work));
process.exitCode = verdicts.finish();
