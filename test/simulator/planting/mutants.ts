import { spawn } from "node:child_process";
import { availableParallelism } from "node:os";
import process from "node:process";
import { parseArgs } from "node:util";
import { patchesIn, ROOT, ScratchCopy } from "./scratch_copy.ts";
import { search } from "./search.ts";
import {
  MUTANTS_FOLDER,
  readSeeds,
  readTests,
  shardsFor,
  storeSeed,
  TICKS,
} from "./stored_seeds.ts";
import { inconclusive, type Run, testVerdict, type Verdict, Verdicts } from "./verdicts.ts";

// Applies each patch of mutants/ to a scratch copy of the program and shows the seed or test that
// finds it, as many at a time as there are processors.
// Usage: bun run mutants [--seeds N] [--update] [NAME…].
// Exit code 1 unless a named invariant fails for each of them.

/** Limit for a mutant that keeps the simulator from ending. */
const TIME_OUT_MS = 1_200_000;

async function runBun(cwd: string, args: readonly string[]): Promise<Run> {
  const child = spawn(process.execPath, args, {
    cwd,
    // Servers must run from the patched source.
    env: { ...process.env, NO_COLOR: "1", BALSA_RUNTIME: "bun", BALSA_TEST_EXHAUSTIVE: "1" },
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

function simulate(
  path: string,
  shards: number | undefined,
  firstSeed: number,
  seeds: number,
): Promise<Run> {
  const args = ["--seed", firstSeed, "--seeds", seeds, "--ticks", TICKS].map(String);
  if (shards !== undefined) args.push("--shards", String(shards));
  return runBun(path, ["cli/main.ts", "sim", "--jobs", "1", ...args]);
}

/** Whether a run without a patch passes. Bugs with the same `key` share it. */
async function passes(key: string, run: () => Promise<Run>): Promise<boolean> {
  if (!controls.has(key)) controls.set(key, run());
  return (await controls.get(key)!).status === 0;
}

async function judgeByTest(path: string, file: string, title: string): Promise<Verdict> {
  const args = ["test", "--timeout", "120000", `./${file}`, "-t", title];
  const verdict = testVerdict(await runBun(path, args));
  if (verdict.kind !== "found") return verdict;
  if (await passes(`${file} ${title}`, () => runBun(ROOT, args))) return verdict;
  return inconclusive(`"${title}" also fails without the patch`);
}

async function judge(name: string, patch: string, copy: ScratchCopy): Promise<Verdict> {
  const problem = copy.plant(patch);
  if (problem !== undefined) return inconclusive(`the patch does not apply: ${problem}`);
  const test = tests.get(name);
  if (test !== undefined) return judgeByTest(copy.path, ...test);
  const shards = shardsFor(name);
  const verdict = await search(simulate.bind(null, copy.path, shards), stored.get(name), lastSeed);
  if (verdict.kind !== "found") return verdict;
  // A seed that fails without a bug would seem to find each of them.
  const seed = verdict.seed!;
  if (!await passes(`${seed} ${shards}`, () => simulate(ROOT, shards, seed, 1))) {
    return inconclusive(`seed ${seed} also fails without the patch`);
  }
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
const tests = readTests();
const left = patchesIn(MUTANTS_FOLDER, positionals);
/** The runs without a patch. */
const controls = new Map<string, Promise<Run>>();
const verdicts = new Verdicts();

/** Takes one patch after the other until none is left. */
async function work(): Promise<void> {
  const copy = new ScratchCopy(["cli", "test"]);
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
