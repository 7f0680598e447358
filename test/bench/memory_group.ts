import { existsSync, mkdirSync, readFileSync, rmdirSync } from "node:fs";
import { CLUSTER_TUNING, PROCESS_TUNING } from "../system/tuning.ts";

const MIB = 1024 * 1024;
const EXIT_MS_MAX = 10_000;

/** A memory cgroup, and the command prefix that starts a program in it. */
export interface MemoryGroup {
  readonly path: string;
  readonly wrapper: readonly string[];
}

let made = 0;

/**
 * Creates a cgroup (version 1 or 2) below this process's own; undefined where that is not possible.
 */
export function makeGroup(limitMb: number): MemoryGroup | undefined {
  const own = readFileSync("/proc/self/cgroup", "latin1").split("\n");
  const v1 = own.map((line) => line.split(":")).find(([, names]) => names === "memory");
  const base = v1 === undefined
    ? `/sys/fs/cgroup${own.find((line) => line.startsWith("0::"))?.slice(3) ?? ""}`
    : `/sys/fs/cgroup/memory${v1[2]}`;
  const path = `${base}/balsa-bench-${process.pid}-${++made}`;
  try {
    mkdirSync(path);
  } catch {
    return undefined;
  }
  const limits = v1 === undefined ? ["memory.max", "memory.swap.max"] : ["memory.limit_in_bytes"];
  const set = limits.map((name) =>
    `[ ! -e ${path}/${name} ] || echo ${
      name.includes("swap") ? 0 : limitMb * MIB
    } > ${path}/${name}`
  );
  // The tuning changes how much memory a server takes.
  const asUsual = `unset ${Object.keys({ ...PROCESS_TUNING, ...CLUSTER_TUNING }).join(" ")}`;
  const script = [...set, `echo $$ > ${path}/cgroup.procs`, asUsual, 'exec "$@"'].join("; ");
  return { path, wrapper: ["sh", "-c", script, "sh"] };
}

/** Removes a cgroup. Waits for processes that were killed to exit, and throws if one keeps running. */
export function removeGroup(path: string): void {
  const threads = `${path}/${existsSync(`${path}/tasks`) ? "tasks" : "cgroup.threads"}`;
  const endMs = performance.now() + EXIT_MS_MAX;
  while (readFileSync(threads, "latin1") !== "" && performance.now() < endMs) {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
  }
  rmdirSync(path);
}

/** How often the kernel killed a process of the group because of its memory. */
export function killsIn({ path }: MemoryGroup): number {
  const file = existsSync(`${path}/memory.events`) ? "memory.events" : "memory.oom_control";
  const match = /^oom_kill (\d+)$/m.exec(readFileSync(`${path}/${file}`, "latin1"));
  return Number(match?.[1] ?? 0);
}
