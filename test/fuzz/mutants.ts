import { spawnSync } from "node:child_process";
import process from "node:process";
import { patchesIn, ScratchCopy } from "../simulator/planting/scratch_copy.ts";
import { inconclusive, type Run, testVerdict, Verdicts } from "../simulator/planting/verdicts.ts";

// Applies each patch of mutants/, which plants a bug in code that reads external bytes, and shows
// the property that fails. Usage: bun run fuzz-mutants [NAME…]. Exit code 1 unless a property
// fails for each of them.

const FILES = ["wire", "storage", "http"].map((name) => `test/fuzz/${name}.test.ts`);

function fuzz(cwd: string): Run {
  return spawnSync(process.execPath, ["test", "--timeout", "60000", ...FILES], {
    cwd,
    env: { ...process.env, NO_COLOR: "1" },
    encoding: "utf8",
    timeout: 300_000,
    maxBuffer: 1 << 28,
  });
}

const patches = patchesIn("test/fuzz/mutants", process.argv.slice(2));
const copy = new ScratchCopy(["cli", "test"]);
const verdicts = new Verdicts();
try {
  // A test that fails without a bug would seem to find each of them.
  const { status, stderr } = fuzz(copy.path);
  if (status !== 0) throw new Error(`The tests fail without a bug:\n${stderr.slice(-2000)}`);
  for (const [name, patch] of patches) {
    const problem = copy.plant(patch);
    if (problem === undefined) verdicts.add(name, testVerdict(fuzz(copy.path)));
    else verdicts.add(name, inconclusive(`the patch does not apply: ${problem}`));
  }
} finally {
  copy.remove();
}
process.exitCode = verdicts.finish();
