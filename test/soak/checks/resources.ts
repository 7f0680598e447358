// Memory and descriptors of the servers.
import { readdirSync, readFileSync } from "node:fs";
import { basename } from "node:path";
import { DATABASES_MAX, LOG_DESCRIPTORS_MAX } from "../../../src/storage/log/rotation.ts";
import { descriptorTargets } from "../../descriptors.ts";
import { sleep } from "../../system/harness.ts";
import type { Machine } from "../machine.ts";
import { lastingProblem, type Run } from "../run.ts";
import { Growth } from "./growth.ts";

/** Servers first give back what the load took. */
const SETTLE_MS = 30_000;
const WINDOW_MS = 45_000;
/** Garbage alone can grow for minutes. */
const WINDOWS_MAX = 7;
/** Threads and connections that start on demand keep up to this many of a kind. */
const MORE_DESCRIPTORS_MAX = 24;
/** A proxy closes its bulk connections a minute after their last use, by a clock that may lag. */
const RELEASE_MS = 90_000;

/** `stepMax`: by how much the lowest value of a window may exceed that of the one before. */
const RESOURCES = [
  { unit: "MB", read: anonymousMb, stepMax: 0.75 },
  { unit: "descriptors", read: descriptorsOf, stepMax: 0 },
];

function anonymousMb({ pid }: Machine): number {
  return Number(/RssAnon:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "latin1"))?.[1]) / 1024;
}

function descriptorsOf({ pid }: Machine): number {
  return readdirSync(`/proc/${pid}/fd`).length;
}

/**
 * Watches the servers until each resource has stopped rising, and reports those that do not.
 * Clients are idle meanwhile: under load, caches and compiled code grow faster than most leaks.
 */
export async function expectLevel(run: Run): Promise<void> {
  const { cluster, journal, watchers } = run;
  run.isIdle = true;
  for (const watcher of watchers) watcher.isPaused = true;
  await sleep(SETTLE_MS);
  let rising = cluster.processes.flatMap((machine) =>
    RESOURCES.map((resource) => ({ ...resource, machine, growth: new Growth(resource) }))
  );
  for (let i = 0; i < WINDOWS_MAX && rising.length > 0; i++) {
    const floors = new Map<Growth, number>();
    for (const endMs = performance.now() + WINDOW_MS; performance.now() < endMs; await sleep(250)) {
      rising = rising.filter(({ machine }) => machine.state === "running");
      for (const { machine, read, growth } of rising) {
        floors.set(growth, Math.min(floors.get(growth) ?? Infinity, read(machine)));
      }
    }
    for (const [growth, floor] of floors) growth.add(floor);
    if (i === 0) continue;
    rising = rising.filter(({ growth }) => !growth.isLevel);
    const figures = rising.map(({ machine, growth, unit }) =>
      `${machine.name} ${Math.round(growth.values[i])} ${unit}`
    );
    journal.note(`  still rising: ${figures.join(", ") || "nothing"}`);
  }
  run.isIdle = false;
  for (const watcher of watchers) watcher.isPaused = false;
  for (const { machine, unit, growth } of rising) {
    journal.fail(
      "resources",
      `${machine.name} keeps growing: ${growth.values.map(Math.round).join(", ")} ${unit}`,
    );
  }
}

/** The log's files are counted apart, because their number follows the size of the log. */
function kindOf(target: string): string {
  if (target.startsWith("socket:")) return "sockets";
  return /\/log(-\d+)?\.db(-wal|-shm)?$/.test(target) ? "files of the log" : "other descriptors";
}

/** Counts the descriptors before any load, and returns the check for when all clients have left. */
export function watchDescriptors({ cluster, journal }: Run): () => Promise<void> {
  const byKind = ({ pid }: Machine) => Object.groupBy(descriptorTargets(pid), kindOf);
  const machines = cluster.processes.map((machine) => ({ machine, before: byKind(machine) }));
  return async () => {
    for (const { machine, before } of machines) {
      const problem = await lastingProblem(RELEASE_MS, () => {
        for (const [kind, targets = []] of Object.entries(byKind(machine))) {
          const first = before[kind]?.length ?? 0;
          const databases = new Set(targets.filter((each) => each.endsWith(".db"))).size;
          const max = kind === "files of the log"
            ? databases * LOG_DESCRIPTORS_MAX / DATABASES_MAX
            : first + MORE_DESCRIPTORS_MAX;
          if (targets.length <= max) continue;
          const names = targets.map((each) => basename(each)).sort().join(" ");
          return `${machine.name} has ${targets.length} ${kind} without clients, and began with ${first}: ${names}`;
        }
        return undefined;
      });
      if (problem !== undefined) journal.fail("resources", problem);
    }
  };
}
