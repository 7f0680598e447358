// The recorded times of jobs. They order the queue, and keep the gate within its budget.
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { ROOT } from "../repository.ts";
import type { Result } from "./job.ts";

export type Timing = Pick<Result, "seconds" | "processorSeconds">;
export type Timings = ReadonlyMap<string, Timing>;

/** The times on the reference machine, which docs/internals/testing.md names. */
export const RECORDED: string = join(ROOT, "test/timings.json");
/** The latest times on this machine. */
export const MEASURED: string = join(ROOT, "dist/timings.json");
/** The speed of a machine is judged by at least this many jobs that take a few seconds. */
const COMPARED_MIN = 5;
const COMPARED_SECONDS_MIN = 3;

/** Returns no timings if the file is missing. */
export function readTimings(path: string): Timings {
  mkdirSync(dirname(path), { recursive: true });
  const text = readFileSync(path, { encoding: "utf8", flag: "a+" });
  return new Map(Object.entries(JSON.parse(text || "{}")));
}

export function writeTimings(path: string, timings: Timings): void {
  const lines = [...timings.keys()].sort().map((name) => {
    const { seconds, processorSeconds } = timings.get(name)!;
    const wall = `"seconds": ${Math.ceil(seconds)}`;
    return `  "${name}": { ${wall}, "processorSeconds": ${Number(processorSeconds.toFixed(1))} }`;
  });
  writeFileSync(path, `{\n${lines.join(",\n")}\n}\n`);
}

/**
 * Converts measured times to the reference machine, by the median ratio of the jobs that both have.
 * A few jobs that have grown do not change that ratio. Throws if there are too few such jobs.
 */
export function onReferenceMachine(measured: Timings, recorded: Timings): Timings {
  const ratios = [...measured].flatMap(([name, { processorSeconds }]) => {
    const before = recorded.get(name)?.processorSeconds ?? 0;
    return before >= COMPARED_SECONDS_MIN ? before / processorSeconds : [];
  }).sort((a, b) => a - b);
  if (ratios.length < COMPARED_MIN) {
    throw new Error("Cannot judge this machine's speed by so few files: run npm test first");
  }
  const ratio = ratios[Math.floor(ratios.length / 2)];
  return new Map([...measured].map(([name, { seconds, processorSeconds }]) => [
    name,
    { seconds, processorSeconds: processorSeconds * ratio },
  ]));
}
