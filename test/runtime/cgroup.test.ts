import { expect, test } from "bun:test";
import { cgroupLimitBytes } from "../../src/runtime/cgroup.ts";

const V2 = "30 1 0:26 / /c rw - cgroup2 cgroup2 rw\n";
const V1 = "31 1 0:27 /docker/x /m rw - cgroup cgroup rw,memory\n";

test.each<[string, string, string, Record<string, string>, number]>([
  ["a slice", "0::/a/b\n", V2, { "/c/a/memory.max": "5\n", "/c/a/b/memory.max": "max\n" }, 5],
  ["the lowest", "0::/a/b\n", V2, { "/c/a/memory.max": "5\n", "/c/a/b/memory.high": "3\n" }, 3],
  ["a container", "0::/\n", V2, { "/c/memory.max": "7\n" }, 7],
  ["version 1", "4:memory:/docker/x/y\n0::/\n", V2 + V1, { "/m/memory.limit_in_bytes": "9\n" }, 9],
  ["another's mount", "4:memory:/z\n", V1, { "/m/memory.limit_in_bytes": "9\n" }, Infinity],
  ["no cgroups", "", "", {}, Infinity],
])("cgroupLimitBytes: %s", (_, own, mounts, limits, bytes) => {
  const files: Record<string, string> = {
    "/proc/self/cgroup": own,
    "/proc/self/mountinfo": mounts,
    ...limits,
  };
  expect(cgroupLimitBytes((path) => files[path] ?? "")).toBe(bytes);
});
