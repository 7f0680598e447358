import { Buffer } from "node:buffer";
import { closeSync, openSync, readFileSync, readSync } from "node:fs";
import { totalmem } from "node:os";
import { posix } from "node:path";
import process from "node:process";
import { getHeapStatistics } from "node:v8";
import { minOf } from "../base/arrays.ts";
import { RUNTIME_NAME } from "./runtime.ts";

/** Bytes of memory that this process may use: the machine's, or less by its cgroups or ulimit. */
export function memoryBytes(): number {
  const constrained = process.constrainedMemory?.() || Infinity;
  const limits = limitedGroups().map(({ limitBytes }) => limitBytes);
  return minOf(limits, Math.min(constrained, totalmem(), ulimitBytes()));
}

let groups: readonly LimitedGroup[] | undefined;

/**
 * The available memory of the machine and the cgroups, including the reclaimable page cache.
 * Infinity except on Linux.
 */
export function availableBytes(): number {
  const kb = Number(/^MemAvailable: +(\d+)/m.exec(readOrEmpty("/proc/meminfo"))?.[1] ?? Infinity);
  groups ??= limitedGroups();
  return minOf(groups.map((group) => group.availableBytes()), kb * 1024);
}

/** The lower one of `ulimit -d` and `ulimit -v`, as Linux reports them; Infinity without either. */
function ulimitBytes(): number {
  const found = readOrEmpty("/proc/self/limits").matchAll(
    /^Max (?:data size|address space) +(\d+)/gm,
  );
  return minOf([...found].map(([, bytes]) => Number(bytes)), Infinity);
}

/** Bytes that the runtime holds for values, garbage included. */
export function runtimeBytes(): number {
  const { heapTotal, external } = process.memoryUsage();
  return heapTotal + external;
}

/**
 * Runs a garbage collection on Bun, which would otherwise let hundreds of megabytes of buffers
 * accumulate. Node.js and Deno count buffers, and collect early enough by themselves.
 */
export function collectGarbage(): void {
  const { Bun } = globalThis as { Bun?: { gc(force: boolean): void } };
  Bun?.gc(/* force */ true);
}

/** The runtime's heap limit. V8 has one, however large the machine. */
export function heapLimitBytes(): number {
  if (RUNTIME_NAME === "bun") return Infinity;
  // The reported limit includes up to 192 MB for the young generation, on top of this flag's value.
  const flags = RUNTIME_NAME === "node" ? [process.env.NODE_OPTIONS, ...process.execArgv] : [];
  const mib = /.*--max[-_]old[-_]space[-_]size=(\d+)/s.exec(flags.join(" "))?.[1];
  return Math.min(getHeapStatistics().heap_size_limit, Number(mib) * 2 ** 20 || Infinity);
}

/** The bytes that count toward `heapLimitBytes`, garbage included. */
export function heapBytes(): number {
  return RUNTIME_NAME === "bun" ? 0 : getHeapStatistics().used_heap_size;
}

/** The descriptor of /proc/self/status; -1 where that file cannot be read. */
let statusFile: number | undefined;
const statusBuffer = Buffer.allocUnsafeSlow(4096);

/**
 * The resident bytes of this process. On Linux this excludes file-backed pages, which the kernel
 * can drop, and includes page tables, which take 5 MB on Deno.
 */
export function privateBytes(): number {
  try {
    statusFile ??= openSync("/proc/self/status", "r");
  } catch {
    statusFile = -1;
  }
  const length = statusFile < 0 ? 0 : readSync(statusFile, statusBuffer, 0, statusBuffer.length, 0);
  const text = statusBuffer.toString("latin1", 0, length);
  const [, anonKb, pageTablesKb = 0] = /RssAnon:\s*(\d+)(?:.*?VmPTE:\s*(\d+))?/s.exec(text) ?? [];
  if (anonKb === undefined) return process.memoryUsage.rss();
  return (Number(anonKb) + Number(pageTablesKb)) * 1024;
}

/** `privateBytes` for a worker thread. Closes the status file, which would outlive the thread. */
export function privateBytesOnce(): number {
  const bytes = privateBytes();
  if (statusFile! >= 0) closeSync(statusFile!);
  statusFile = undefined;
  return bytes;
}

/** The memory limit files of cgroup v2 and v1. Above `memory.high`, a process is throttled. */
const LIMIT_FILES = ["memory.max", "memory.high", "memory.limit_in_bytes"];

/** The lines of `memory.stat` that count unreclaimable memory, in cgroup v2 and v1. */
const UNRECLAIMABLE = {
  2: /^(?:anon|shmem|sock|kernel_stack|pagetables|slab_unreclaimable) (\d+)/gm,
  1: /^total_(?:rss|shmem) (\d+)/gm,
} as const;

/** A cgroup with a memory limit. */
interface LimitedGroup {
  readonly limitBytes: number;
  /** The limit, less what the kernel cannot reclaim from the group's processes. */
  availableBytes(): number;
}

/**
 * The cgroups that limit this process's memory: its own and its ancestors, such as a systemd slice.
 * The runtimes read only the process's own cgroup. `read` returns a file's text.
 */
export function limitedGroups(read: (path: string) => string = readOrEmpty): LimitedGroup[] {
  const ownGroups = read("/proc/self/cgroup");
  // A line for the memory controller of cgroup v1 takes precedence over the line of cgroup v2.
  const v1Path = /^\d+:(?:[^:]*,)?memory(?:,[^:]*)?:(.*)$/m.exec(ownGroups)?.[1];
  const ownPath = v1Path ?? /^0::(.*)$/m.exec(ownGroups)?.[1];
  if (ownPath === undefined) return [];
  const type = v1Path === undefined ? / - cgroup2 / : / - cgroup \S+ \S*\bmemory\b/;
  const used = UNRECLAIMABLE[v1Path === undefined ? 2 : 1];
  const found: LimitedGroup[] = [];
  for (const mount of read("/proc/self/mountinfo").split("\n").filter((line) => type.test(line))) {
    // In a container, the root of the mount may be a cgroup below the system's root.
    const [root, mountPoint] = mount.split(" ").slice(3, 5).map(unescaped);
    const names = posix.relative(root, ownPath).split("/").filter(Boolean);
    if (names[0] === "..") continue;
    for (let depth = 0; depth <= names.length; depth++) {
      const directory = posix.join(mountPoint, ...names.slice(0, depth));
      const stat = () => read(`${directory}/memory.stat`);
      // Version 1 also reports the limit of parents that the mount hides.
      const limitBytes = LIMIT_FILES.reduce(
        (bytes, file) => Math.min(bytes, Number(read(`${directory}/${file}`)) || Infinity),
        Number(/^hierarchical_memory_limit (\d+)/m.exec(stat())?.[1] ?? Infinity),
      );
      const availableBytes = () =>
        [...stat().matchAll(used)].reduce((left, [, bytes]) => left - Number(bytes), limitBytes);
      // Without a limit, the value is Infinity, or in version 1 a number near 2^63.
      if (limitBytes <= Number.MAX_SAFE_INTEGER) found.push({ limitBytes, availableBytes });
    }
  }
  return found;
}

function unescaped(path: string): string {
  return path.replace(/\\([0-7]{3})/g, (_, octal) => String.fromCharCode(parseInt(octal, 8)));
}

/** The text of a file, or "" if this system does not have it. */
function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return "";
  }
}
