import { readFileSync } from "node:fs";
import { posix } from "node:path";

/** The files with a memory limit in versions 2 and 1. Above `memory.high`, a process is stalled. */
const LIMIT_FILES = ["memory.max", "memory.high", "memory.limit_in_bytes"];

/**
 * The lowest memory limit of this process's cgroup and of its parents, such as a systemd slice;
 * Infinity without one. The runtimes read only the process's own. `read` returns a file's text.
 */
export function cgroupLimitBytes(read: (path: string) => string = readOrEmpty): number {
  const groups = read("/proc/self/cgroup");
  const first = /^\d+:(?:[^:]*,)?memory(?:,[^:]*)?:(.*)$/m.exec(groups)?.[1];
  const own = first ?? /^0::(.*)$/m.exec(groups)?.[1];
  if (own === undefined) return Infinity;
  const type = first === undefined ? / - cgroup2 / : / - cgroup \S+ \S*\bmemory\b/;
  let bytes = Infinity;
  for (const mount of read("/proc/self/mountinfo").split("\n").filter((line) => type.test(line))) {
    // In a container, the root of the mount may be a cgroup below the system's root.
    const [root, point] = mount.split(" ").slice(3, 5).map(unescaped);
    const names = posix.relative(root, own).split("/");
    if (names[0] === "..") continue;
    for (let depth = 0; depth <= names.length; depth++) {
      const directory = posix.join(point, ...names.slice(0, depth));
      for (const file of LIMIT_FILES) {
        bytes = Math.min(bytes, Number(read(`${directory}/${file}`)) || Infinity);
      }
    }
  }
  return bytes;
}

function unescaped(path: string): string {
  return path.replace(/\\([0-7]{3})/g, (_, octal) => String.fromCharCode(parseInt(octal, 8)));
}

function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return "";
  }
}
