// Runs each test file once, in a process of its own, with servers on every runtime. Ends with the
// slowest files and with counts in the format of `bun test`.
// Usage: bun test/all.ts [--rest] [--update-timings] [PATH…]
//   PATH               only the files whose path contains it
//   --rest             only the files that `npm test` leaves out (test/quick.toml)
//   --update-timings   records the duration of each file in test/timings.json
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { memoryDirectory } from "./memory_directory.ts";
import { type Counts, countsOf, linesToShow } from "./report.ts";

const ROOT = fileURLToPath(new URL("..", import.meta.url).href);
const QUICK = join(ROOT, "test/quick.toml");
const TIMINGS = join(ROOT, "test/timings.json");
/** Many tests wait for timers, so more files run at a time than CI has processors. */
const CONCURRENCY = 3;
/**
 * These only compute, and no result of theirs depends on real time. They run beside the others at
 * a low priority, so they use the processors while those wait, and delay none of their servers.
 */
const BACKGROUND = [
  "test/simulator/{coverage,seeds}.test.ts",
  "test/model/**",
  "test/checker/check.test.ts",
  "test/server/state_machine/{memory,work}_limit.test.ts",
  "test/storage/redis_operations_fuzz.test.ts",
].map((pattern) => new Bun.Glob(pattern));
/**
 * These depend on a real disk: its fsyncs, its file cache, mounts, or limits on memory. The others
 * keep their files in memory, which saves a seventh of the processor time. A killed process leaves
 * the same files there as on a disk.
 */
const ON_DISK = [
  "test/chaos/**",
  "test/{runtime,storage}/**",
  "test/system/{deploy,disks}/**",
  "test/system/commands/{memory_limit,small_container,stalls}.test.ts",
].map((pattern) => new Bun.Glob(pattern));
const TEST_TIMEOUT_MS = 120_000;
/** A file that runs this long hangs where no test's timeout applies. It is killed, and fails. */
const HANG_TIMEOUT_MS = 15 * 60_000;
const BACKGROUND_TIMEOUT_MS = 30 * 60_000;
/** Faster files are not recorded in test/timings.json. */
const RECORDED_MS_MIN = 5000;
const SLOWEST_SHOWN = 15;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { rest: { type: "boolean" }, "update-timings": { type: "boolean" } },
});
const recorded = new Map<string, number>(Object.entries(JSON.parse(readFileSync(TIMINGS, "utf8"))));
const files = selectFiles();
if (files.length === 0) {
  console.error(`No test file has ${positionals.join(" or ")} in its path`);
  process.exit(2);
}
const environment = {
  ...process.env,
  NO_COLOR: "1",
  BALSA_TEST_ALL: "1",
  BALSA_RUNTIME: process.env.BALSA_RUNTIME ?? "binary",
  BALSA_BINARY: process.env.BALSA_BINARY ?? makeExecutable("balsa"),
  BALSA_TEST_BINARY: process.env.BALSA_TEST_BINARY ?? makeExecutable("test-balsa", "--for-tests"),
  BALSA_TEST_PACKAGE: process.env.BALSA_TEST_PACKAGE ?? makePackage(),
};
const inMemory = { ...environment, TMPDIR: memoryDirectory() ?? process.env.TMPDIR };
const total: Counts = { pass: 0, skip: 0, fail: 0 };
const durations = new Map<string, number>();

const background = files.filter(isBackground);
const others = files.filter((file) => !isBackground(file));

await Promise.all([
  runEach(() => background.shift()),
  ...Array.from({ length: CONCURRENCY }, () => runEach(() => others.shift() ?? background.shift())),
]);
console.log("\nslowest files");
for (const [file, ms] of slowestFirst(durations).slice(0, SLOWEST_SHOWN)) {
  console.log(`${seconds(ms).padStart(7)}  ${file}`);
}
console.log(`\n ${total.pass} pass\n ${total.skip} skip\n ${total.fail} fail`);
if (values["update-timings"]) writeTimings();
process.exitCode = total.fail === 0 ? 0 : 1;

/** Returns the files to run, the slowest first so that none of them runs alone at the end. */
function selectFiles(): string[] {
  const quick = Bun.TOML.parse(readFileSync(QUICK, "utf8")) as {
    test: { pathIgnorePatterns: string[] };
  };
  const rest = quick.test.pathIgnorePatterns.map((pattern) => new Bun.Glob(pattern));
  return [...new Bun.Glob("test/**/*.test.ts").scanSync(ROOT)]
    .filter((file) => !values.rest || rest.some((glob) => glob.match(file)))
    .filter((file) => positionals.length === 0 || positionals.some((part) => file.includes(part)))
    .sort()
    .sort((a, b) => (recorded.get(b) ?? 0) - (recorded.get(a) ?? 0));
}

function isBackground(file: string): boolean {
  return BACKGROUND.some((glob) => glob.match(file));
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

async function runEach(next: () => string | undefined): Promise<void> {
  for (let file = next(); file !== undefined; file = next()) await run(file);
}

/** Runs one file, adds its counts to the total, and prints what failed or was skipped. */
async function run(file: string): Promise<void> {
  const startMs = performance.now();
  const [priority, testMs, fileMs] = isBackground(file)
    ? [["nice", "-n", "10"], BACKGROUND_TIMEOUT_MS, BACKGROUND_TIMEOUT_MS]
    : [[], TEST_TIMEOUT_MS, HANG_TIMEOUT_MS];
  const words = ["test", "--no-orphans", "--timeout", `${testMs}`, `./${file}`];
  const child = Bun.spawn([...priority, process.execPath, ...words], {
    cwd: ROOT,
    env: ON_DISK.some((glob) => glob.match(file)) ? environment : inMemory,
    stdio: ["ignore", "pipe", "pipe"],
    timeout: fileMs,
    killSignal: "SIGKILL",
  });
  const streams = [child.stdout, child.stderr].map((stream) => new Response(stream).text());
  const output = (await Promise.all(streams)).join("");
  const status = await child.exited;
  const ms = performance.now() - startMs;
  const counts = countsOf(output, status);
  total.pass += counts.pass;
  total.skip += counts.skip;
  total.fail += counts.fail;
  durations.set(file, ms);
  const signal = child.signalCode === null ? "" : `, ended by ${child.signalCode}`;
  const cpuMs = Number(child.resourceUsage()?.cpuTime.total ?? 0) / 1000;
  const times = `${seconds(ms)}, processor ${seconds(cpuMs)}`;
  console.log(`${counts.fail === 0 ? "ok    " : "FAILED"} ${file} (${times}${signal})`);
  for (const line of linesToShow(output, counts)) console.log(line);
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
