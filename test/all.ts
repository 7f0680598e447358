// Runs each test file once, in a process of its own, with servers on several runtimes. Ends with the
// slowest files and with counts in the format of `bun test`.
// Usage: bun test/all.ts [--quick COMMAND] [--check COMMAND]… [--update-timings] [PATH…]
//   PATH               only the files whose path contains it
//   --quick COMMAND    leaves the quick tests (test/quick.toml) to this command, `npm test`
//   --check COMMAND    adds a command that must succeed, which counts as one test
//   --update-timings   records the duration of each file in test/timings.json
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { memoryDirectory } from "./memory_directory.ts";
import { type Queued, runQueue } from "./queue.ts";
import { type Counts, countsOf, endOfFailures, linesToShow } from "./report.ts";
import { LATE_OPTIMIZATION } from "./system/tuning.ts";

const ROOT = fileURLToPath(new URL("..", import.meta.url).href);
const QUICK = join(ROOT, "test/quick.toml");
const TIMINGS = join(ROOT, "test/timings.json");
/** Many tests wait for timers, so more files run at a time than CI has processors. */
const PLACES = 3;
/**
 * These only compute, and no result of theirs depends on real time. They run beside the others at
 * a low priority, so they use the processors while those wait, and hardly delay their servers.
 */
const COMPUTING = [
  "test/simulator/{coverage,proxy,seeds}.test.ts",
  "test/model/**",
  "test/checker/check.test.ts",
  "test/server/state_machine/{memory,work}_limit.test.ts",
  "test/storage/redis_operations_fuzz.test.ts",
  "test/released/{conversion,same_counts,same_results}.test.ts",
];
/** These mostly wait, for timeouts or slowed disks. */
const WAITING = [
  "test/listeners/http/unread.test.ts",
  "test/system/applications/failover.test.ts",
  "test/system/backups/s3_server.test.ts",
  "test/system/client_faults/short.test.ts",
  "test/system/clients/{descriptors,wall_clock}.test.ts",
  "test/system/cluster/{isolation,lost_memory_writes,memory_durability,memory_requests,replicas}.test.ts",
  "test/system/deploy/first_cluster.test.ts",
  "test/system/disks/slow_reads.test.ts",
  "test/system/http/changes.test.ts",
  "test/system/proxy/{nearest,operating,waits}.test.ts",
];
/**
 * These depend on a real disk: its fsyncs, its file cache, mounts, or limits on memory. The others
 * keep their files in memory, which saves a seventh of the processor time. A killed process leaves
 * the same files there as on a disk.
 */
const ON_DISK = [
  "test/{chaos,soak}/**",
  "test/{runtime,storage}/**",
  "test/system/{deploy,disks,memory}/**",
  "test/system/commands/{memory_limit,small_container,stalls}.test.ts",
];
/**
 * A checksum of the path selects one in eight of these files for Deno, where a test takes two to
 * three times the processor time. In the other folders, tests choose their runtimes.
 */
const SPREAD = ["test/system/{access,clients,eviction,replication,search,shards,tenants}/**"];
/**
 * These run on the executable of `--aot`. They cover each of its parts, and start many short-lived
 * processes, which take less than half of the processor time there.
 */
const AHEAD_OF_TIME = [
  "test/cli/data/export_servers.test.ts",
  "test/console/pages.test.ts",
  "test/released/released.test.ts",
  "test/system/backups/s3_server.test.ts",
  "test/system/cluster/{change_secret,members,new_certificates,tls_between_nodes}.test.ts",
  "test/system/damage/single_node.test.ts",
  "test/system/http/cluster.test.ts",
  "test/system/proxy/{binary,command,sessions}.test.ts",
  "test/system/search/{backups,upstash_cluster}.test.ts",
  "test/system/shards/{moves,recoveries,remedies,restore_cuts,shard_command}.test.ts",
  "test/system/tenants/{cluster,move,move_restore}.test.ts",
];
/**
 * Chromium aborts its requests when a network interface changes, and other files add bridges. So
 * these get a network namespace. Without the right to create one, no file can add a bridge either.
 */
const IN_BROWSER = ["test/console/**", "test/system/shards/console.test.ts"];
const OWN_NETWORK = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"];
/** It compares that executable with the other builds. */
const BUILDS = "test/system/cluster/builds.test.ts";
/** It only detects a hang. Tests with a promise about time measure that themselves. */
const TEST_TIMEOUT_MS = 300_000;
/** A file that runs this long hangs where no test's timeout applies. It is killed, and fails. */
const HANG_TIMEOUT_MS = 15 * 60_000;
/** The same for commands, and for files that get only the spare processor time. */
const LONG_TIMEOUT_MS = 45 * 60_000;
/** Faster files are not recorded in test/timings.json. */
const RECORDED_MS_MIN = 5000;
const SLOWEST_SHOWN = 15;

/** A test file, or a command of `--quick` or `--check`. */
interface Job extends Queued {
  readonly name: string;
  readonly command: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly timeoutMs: number;
  counts(output: string, exitCode: number): Counts;
}

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    quick: { type: "string" },
    check: { type: "string", multiple: true },
    "update-timings": { type: "boolean" },
  },
});
const recorded = new Map<string, number>(Object.entries(JSON.parse(readFileSync(TIMINGS, "utf8"))));
const files = selectFiles();
if (files.length === 0) {
  console.error(`No test file has ${positionals.join(" or ")} in its path`);
  process.exit(2);
}
const environment = {
  ...LATE_OPTIMIZATION,
  ...process.env,
  NO_COLOR: "1",
  BALSA_TEST_ALL: "1",
  BALSA_RUNTIME: process.env.BALSA_RUNTIME ?? "binary",
  BALSA_BINARY: process.env.BALSA_BINARY ?? makeExecutable("balsa"),
  BALSA_TEST_BINARY: process.env.BALSA_TEST_BINARY ?? makeExecutable("test-balsa", "--for-tests"),
  BALSA_TEST_PACKAGE: process.env.BALSA_TEST_PACKAGE ?? makePackage(),
  BALSA_TEST_AOT: process.env.BALSA_TEST_AOT ??
    (files.some((file) => file === BUILDS || isAheadOfTime(file))
      ? makeExecutable("aot-balsa", "--aot", "--output", "dist/aot-balsa")
      : undefined),
};
const inMemory = { ...environment, TMPDIR: memoryDirectory() ?? process.env.TMPDIR };
const canOwnNetwork = spawnSync(OWN_NETWORK[0], [...OWN_NETWORK.slice(1), "true"]).status === 0;
let totalCpuMs = 0;
const total: Counts = { pass: 0, skip: 0, fail: 0 };
const durations = new Map<string, number>();

const jobs = [
  ...values.quick === undefined ? [] : [quickJob(values.quick)],
  ...(values.check ?? []).map(checkJob),
  ...files.map(fileJob),
];
await runQueue(jobs, PLACES, run);
console.log("\nslowest files");
for (const [file, ms] of slowestFirst(durations).slice(0, SLOWEST_SHOWN)) {
  console.log(`${seconds(ms).padStart(7)}  ${file}`);
}
console.log(`\nall: ${seconds(performance.now())}, processor ${seconds(totalCpuMs)}`);
console.log(`\n ${total.pass} pass\n ${total.skip} skip\n ${total.fail} fail`);
if (values["update-timings"]) writeTimings();
process.exitCode = total.fail === 0 ? 0 : 1;

/** Returns the files to run, the slowest first so that none of them runs alone at the end. */
function selectFiles(): string[] {
  const quick = Bun.TOML.parse(readFileSync(QUICK, "utf8")) as {
    test: { pathIgnorePatterns: string[] };
  };
  return [...new Bun.Glob("test/**/*.test.ts").scanSync(ROOT)]
    .filter((file) => values.quick === undefined || isIn(quick.test.pathIgnorePatterns, file))
    .filter((file) => positionals.length === 0 || positionals.some((part) => file.includes(part)))
    .sort()
    .sort((a, b) => (recorded.get(b) ?? 0) - (recorded.get(a) ?? 0));
}

function isIn(patterns: readonly string[], file: string): boolean {
  return patterns.some((pattern) => new Bun.Glob(pattern).match(file));
}

function runtimeOf(file: string): string {
  const isOnDeno = isIn(SPREAD, file) && Bun.hash.crc32(file) % 8 === 6;
  return process.env.BALSA_RUNTIME ?? (isOnDeno ? "deno" : "binary");
}

function isAheadOfTime(file: string): boolean {
  return process.env.BALSA_RUNTIME === undefined && runtimeOf(file) === "binary" &&
    isIn(AHEAD_OF_TIME, file);
}

function fileJob(file: string): Job {
  const computes = isIn(COMPUTING, file);
  const testMs = computes ? LONG_TIMEOUT_MS : TEST_TIMEOUT_MS;
  const command = [process.execPath, "test", "--no-orphans", "--timeout", `${testMs}`, `./${file}`];
  if (canOwnNetwork && isIn(IN_BROWSER, file)) command.unshift(...OWN_NETWORK);
  return {
    name: file,
    load: computes ? "computes" : isIn(WAITING, file) ? "waits" : "mixed",
    places: 1,
    command: computes ? ["nice", "-n", "5", ...command] : command,
    env: {
      ...isIn(ON_DISK, file) ? environment : inMemory,
      BALSA_RUNTIME: runtimeOf(file),
      BALSA_BINARY: isAheadOfTime(file) ? environment.BALSA_TEST_AOT : environment.BALSA_BINARY,
    },
    timeoutMs: computes ? LONG_TIMEOUT_MS : HANG_TIMEOUT_MS,
    counts: countsOf,
  };
}

/** The quick tests keep two processors busy, so they take all places. */
function quickJob(line: string): Job {
  return { ...checkJob(line), places: PLACES, env: environment, counts: countsOf };
}

function checkJob(line: string): Job {
  return {
    name: line,
    load: "mixed",
    places: 1,
    command: ["sh", "-c", `exec ${line}`],
    env: process.env,
    timeoutMs: LONG_TIMEOUT_MS,
    counts: (_, exitCode) => ({
      pass: Number(exitCode === 0),
      skip: 0,
      fail: Number(exitCode !== 0),
    }),
  };
}

/** Most servers run as an executable, which starts in a third of the time. */
function makeExecutable(name: string, ...flags: readonly string[]): string {
  const { status, stderr } = spawnSync("./compile.sh", ["--with", "bun", ...flags], { cwd: ROOT });
  if (status !== 0) throw new Error(`compile.sh: ${stderr}`);
  return join(ROOT, "dist", name);
}

/** Servers on Deno and Node.js run the bundle of the npm package, with the switches for tests. */
function makePackage(): string {
  const folder = join(ROOT, "dist/test-package");
  const words = ["deploy/package/build.ts", folder, "--for-tests"];
  const { status, stderr } = spawnSync(process.execPath, words, { cwd: ROOT });
  if (status !== 0) throw new Error(`deploy/package/build.ts: ${stderr}`);
  return folder;
}

/** Runs a job and adds its counts to the total. Prints each failure at once, and skips at the end. */
async function run(job: Job): Promise<void> {
  const startMs = performance.now();
  const child = Bun.spawn(["sh", "-c", 'exec "$@" 2>&1', "sh", ...job.command], {
    cwd: ROOT,
    env: job.env,
    stdio: ["ignore", "pipe", "inherit"],
    timeout: job.timeoutMs,
    killSignal: "SIGKILL",
  });
  let unshown = "";
  for await (const text of child.stdout.pipeThrough(new TextDecoderStream())) {
    unshown += text;
    const end = endOfFailures(unshown);
    if (end === 0) continue;
    console.log([`in ${job.name}:`, ...linesToShow(unshown.slice(0, end), { fail: 1 })].join("\n"));
    unshown = unshown.slice(end);
  }
  const counts = job.counts(unshown, await child.exited);
  const ms = performance.now() - startMs;
  total.pass += counts.pass;
  total.skip += counts.skip;
  total.fail += counts.fail;
  durations.set(job.name, ms);
  const signal = child.signalCode === null ? "" : `, ended by ${child.signalCode}`;
  const cpuMs = Number(child.resourceUsage()?.cpuTime.total ?? 0) / 1000;
  totalCpuMs += cpuMs;
  const runtime = job.env.BALSA_RUNTIME === "deno" ? "on Deno, " : "";
  const build = isAheadOfTime(job.name) ? "ahead of time, " : "";
  const times = `${runtime}${build}${seconds(ms)}, processor ${seconds(cpuMs)}`;
  console.log(`${counts.fail === 0 ? "ok    " : "FAILED"} ${job.name} (${times}${signal})`);
  for (const line of linesToShow(unshown, counts)) console.log(line);
}

function slowestFirst(timings: ReadonlyMap<string, number>): [string, number][] {
  return [...timings].sort(([, a], [, b]) => b - a);
}

function seconds(ms: number): string {
  return `${Math.round(ms / 1000)} s`;
}

function writeTimings(): void {
  const kept = slowestFirst(new Map([...recorded, ...durations]))
    .filter(([file, ms]) => ms >= RECORDED_MS_MIN && existsSync(join(ROOT, file)))
    .map(([file, ms]) => [file, Math.round(ms / 1000) * 1000]);
  writeFileSync(TIMINGS, `${JSON.stringify(Object.fromEntries(kept), undefined, 2)}\n`);
}
