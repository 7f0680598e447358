import { mkdirSync, readFileSync, writeFileSync } from "node:fs";

const PERIOD_US = 100_000;

/** Limits a process to a share of a core, by a cgroup of version 1 or 2. Returns its path. */
export function limitProcessor(pid: number, share: number): string {
  const own = readFileSync("/proc/self/cgroup", "latin1");
  const v1 = /:cpu(?:,\w+)?:(.*)/.exec(own)?.[1];
  const parent = v1 === undefined ? /^0::(.*)/m.exec(own)![1] : `/cpu${v1}`;
  const path = `/sys/fs/cgroup${parent}/balsa-bench-${pid}`;
  const quotaUs = Math.round(share * PERIOD_US);
  mkdirSync(path, { recursive: true });
  if (v1 === undefined) writeFileSync(`${path}/cpu.max`, `${quotaUs} ${PERIOD_US}`);
  else writeFileSync(`${path}/cpu.cfs_quota_us`, `${quotaUs}`);
  writeFileSync(`${path}/cgroup.procs`, `${pid}`);
  return path;
}
