// Memory and descriptors of the servers.
import { readdirSync, readFileSync } from "node:fs";
import { sleep } from "../../system/harness.ts";
import type { Machine } from "../machine.ts";
import { lastingProblem, type Run } from "../run.ts";

const PARTS = 5;
/** A shorter time shows only how caches and compiled code grow. */
const LEVEL_MS_MIN = 90_000;
/** Threads and connections that start on demand keep some. */
const MORE_DESCRIPTORS_MAX = 40;

const RESOURCES = [
  { unit: "MB", read: anonymousMb, perMinuteMax: 1.5 },
  { unit: "descriptors", read: descriptorsOf, perMinuteMax: 3 },
];

function anonymousMb({ pid }: Machine): number {
  return Number(/RssAnon:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "latin1"))?.[1]) / 1024;
}

function descriptorsOf({ pid }: Machine): number {
  return readdirSync(`/proc/${pid}/fd`).length;
}

/** The lowest sample of each fifth of a series, which leaves out garbage. */
export function floorsOf(samples: readonly number[]): number[] {
  const size = samples.length / PARTS;
  return Array.from(
    { length: PARTS },
    (_, i) => Math.min(...samples.slice(i * size, (i + 1) * size)),
  );
}

/** Whether each floor exceeds the one before it by more than `step`. */
export function keepsRising(floors: readonly number[], step: number): boolean {
  return floors.slice(1).every((floor, i) => floor - floors[i] > step);
}

/** Waits for `durationMs`, in which no resource of a running server may keep rising. */
export async function expectLevel({ cluster, journal }: Run, durationMs: number): Promise<void> {
  if (durationMs < LEVEL_MS_MIN) {
    journal.note("  too short to check for leaks");
    return await sleep(durationMs);
  }
  let series = cluster.machines.flatMap((machine) =>
    RESOURCES.map((resource) => ({ ...resource, machine, samples: [] as number[] }))
  );
  for (const endMs = performance.now() + durationMs; performance.now() < endMs; await sleep(250)) {
    series = series.filter(({ machine }) => machine.state === "running");
    for (const { machine, read, samples } of series) samples.push(read(machine));
  }
  for (const { machine, unit, samples, perMinuteMax } of series) {
    const floors = floorsOf(samples);
    const text = `${floors.map((floor) => Number(floor.toFixed(1))).join(", ")} ${unit}`;
    if (keepsRising(floors, perMinuteMax * durationMs / 60_000 / PARTS)) {
      journal.fail("resources", `${machine.name} keeps growing: ${text}`);
    } else journal.note(`  ${machine.name} had ${text}`);
  }
}

/** Counts the descriptors before any load, and returns the check for when all clients have left. */
export function watchDescriptors({ cluster, journal }: Run): () => Promise<void> {
  const counts = cluster.machines.map((machine) => ({ machine, before: descriptorsOf(machine) }));
  return async () => {
    for (const { machine, before } of counts) {
      const problem = await lastingProblem(60_000, () => {
        const count = descriptorsOf(machine);
        if (count <= before + MORE_DESCRIPTORS_MAX) return undefined;
        return `${machine.name} has ${count} descriptors without clients, and began with ${before}`;
      });
      if (problem !== undefined) journal.fail("resources", problem);
    }
  };
}
