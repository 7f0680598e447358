import { expect, test } from "bun:test";
import { limitedGroups } from "../../src/runtime/memory.ts";

const V2 = "30 1 0:26 / /c rw - cgroup2 cgroup2 rw\n";
const V1 = "31 1 0:27 /docker/x /m rw - cgroup cgroup rw,memory\n";

test.each<[string, string, string, Record<string, string>, number]>([
  ["a slice", "0::/a/b\n", V2, { "/c/a/memory.max": "5\n", "/c/a/b/memory.max": "max\n" }, 5],
  ["the lowest", "0::/a/b\n", V2, { "/c/a/memory.max": "5\n", "/c/a/b/memory.high": "3\n" }, 3],
  ["a container", "0::/\n", V2, { "/c/memory.max": "7\n" }, 7],
  ["version 1", "4:memory:/docker/x/y\n0::/\n", V2 + V1, { "/m/memory.limit_in_bytes": "9\n" }, 9],
  ["another's mount", "4:memory:/z\n", V1, { "/m/memory.limit_in_bytes": "9\n" }, Infinity],
  ["a hidden parent", "4:memory:/docker/x\n", V1, {
    "/m/memory.stat": "rss 1\nhierarchical_memory_limit 8\n",
  }, 8],
  ["no cgroups", "", "", {}, Infinity],
])("limitedGroups: %s", (_, own, mounts, limits, bytes) => {
  const files: Record<string, string> = {
    "/proc/self/cgroup": own,
    "/proc/self/mountinfo": mounts,
    ...limits,
  };
  const groups = limitedGroups((path) => files[path] ?? "");
  expect(Math.min(...groups.map(({ limitBytes }) => limitBytes))).toBe(bytes);
});

test.each([
  ["0::/\n", "anon 50\nfile 30\nshmem 7\nsock 3\nactive_anon 50\nslab_reclaimable 9\n"],
  ["4:memory:/docker/x\n", "rss 1\nshmem 7\ntotal_cache 30\ntotal_rss 53\ntotal_shmem 7\n"],
])("the pages of files are available, and other memory is not: %#", (own, stat) => {
  const files: Record<string, string> = {
    cgroup: own,
    mountinfo: V2 + V1,
    "memory.max": "100",
    "memory.stat": stat,
  };
  const [group] = limitedGroups((path) => files[path.split("/").at(-1)!] ?? "");
  expect(group.availableBytes()).toBe(40);
});
