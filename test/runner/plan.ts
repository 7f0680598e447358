// Turns test files into jobs: decides their builds, runtimes, directories and priorities.
import { spawnSync } from "node:child_process";
import process from "node:process";
import { SIMULATOR_TUNING } from "../../src/simulator/tuning.ts";
import { LATE_OPTIMIZATION } from "../system/tuning.ts";
import { NEW_SEEDS, RELEASE_CHECK, SIMULATOR } from "./areas.ts";
import { build } from "./builds.ts";
import type { Environment, Job } from "./job.ts";
import { memoryDirectory } from "./memory_directory.ts";
import { countsOf } from "./report.ts";
import { isIn, tierOf } from "./tiers.ts";

/** The quick tests of each of these share a process, and so do those of all other folders. */
const QUICK_FOLDERS = ["commands", "node", "resp", "server", "simulator", "storage", "system"]
  .map((name) => `test/${name}`);
/**
 * These only compute, and no result of theirs depends on real time. They run beside the others at
 * a low priority, so they use the processors while those wait, and hardly delay their servers.
 */
const COMPUTING = [
  SIMULATOR,
  "test/model/**",
  "test/checker/check.test.ts",
  "test/server/state_machine/{memory,work}_limit.test.ts",
  "test/storage/{pages/tree,redis_operations_fuzz}.test.ts",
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
 * The long tier runs these on the executable of `--aot`, also those of the gate. They cover each of
 * its parts, and start many short-lived processes, which take less than half of the time there.
 */
export const AHEAD_OF_TIME = [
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
/** These compare that executable with the other builds. */
const WITH_ALL_BUILDS = ["test/system/cluster/{builds,change_build}.test.ts"];
/** These jobs start nodes as processes. Outside the long tier, their failure detectors are stretched. */
export const WITH_SERVERS = [
  "test/system",
  "test/{cli,compat,system}/**",
  "test/released/{released,rolling_upgrade}.test.ts",
];
const DETECTOR_SCALE = "10";
/** These keep the usual detectors. A released program has no switch for them. */
const WITH_USUAL_DETECTORS = ["test/released/rolling_upgrade.test.ts"];
/** These long files run like those of the gate, because their subject is no silent node. */
const LONG_AND_STRETCHED = ["test/system/shards/replace.test.ts"];
/**
 * Chromium aborts its requests when a network interface changes, and other files add bridges. So
 * these get a network namespace. Without the right to create one, no file can add a bridge either.
 */
const IN_BROWSER = ["test/console/**", "test/system/shards/console.test.ts"];
const OWN_NETWORK = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"];
const LOW_PRIORITY = ["nice", "-n", "5"];
/** It only detects a hang. Tests with a promise about time measure that themselves. */
const TEST_TIMEOUT_MS = 300_000;
const FILE_TIMEOUT_MS = 15 * 60_000;
/** For commands, and for files that get only the spare processor time. */
const LONG_TIMEOUT_MS = 45 * 60_000;
/** The simulator's new seeds are divided into jobs, so that an interruption loses few of them. */
const SEED_JOBS = 20;
const SEEDS_PER_JOB = 5;

const INHERITED: Environment = {
  ...LATE_OPTIMIZATION,
  ...process.env,
  NO_COLOR: "1",
  // With these set, `bun test` leaves the skipped tests out of its output.
  AGENT: undefined,
  CLAUDECODE: undefined,
  REPL_ID: undefined,
};
const IN_MEMORY = memoryDirectory() ?? process.env.TMPDIR;

/** Returns the name of the job that runs a file in its own tier. */
export function jobNameOf(file: string): string {
  if (tierOf(file) !== "quick") return file;
  return QUICK_FOLDERS.find((folder) => file.startsWith(`${folder}/`)) ?? "other folders";
}

/**
 * Returns the jobs that run files in their own tiers. Quick files share processes, always the same
 * ones, because loading and compiling the source would otherwise take most of their time.
 */
export function fileJobs(files: readonly string[]): Job[] {
  return [...Map.groupBy(files, jobNameOf)].map(([name, group]) => {
    const tier = tierOf(group[0]);
    if (tier === "long" && !isIn(LONG_AND_STRETCHED, name)) return longJob(name);
    const job = tier === "quick" ? testJob(name, group, {}) : gateJob(name);
    return { ...job, env: { ...detectorsOf(group[0]), ...job.env } };
  });
}

/** Returns the variable that stretches the failure detectors, if a file runs with it. */
export function detectorsOf(file: string): Record<string, string> {
  const isStretched = tierOf(file) === "long"
    ? isIn(LONG_AND_STRETCHED, file)
    : isIn(WITH_SERVERS, jobNameOf(file)) && !isIn(WITH_USUAL_DETECTORS, file);
  return isStretched ? { BALSA_TEST_DETECTOR_SCALE: DETECTOR_SCALE } : {};
}

/** Returns the jobs that the long tier has besides its files, as far as `selected` names them. */
export function furtherLongJobs(selected: readonly string[], firstSeed: number): Job[] {
  return selected.flatMap((name) => {
    if (name === NEW_SEEDS) return newSeedJobs(firstSeed);
    if (name !== RELEASE_CHECK) return { ...longJob(name), name: `${name} --aot` };
    build("BALSA_BINARY");
    return commandJob(name, ["npm", "run", "--silent", "release-check", "--", "--built"]);
  });
}

function gateJob(file: string): Job {
  const given = process.env.BALSA_TEST_BINARY ?? process.env.BALSA_BINARY;
  const servers = serversOf(file, given ?? build("BALSA_TEST_BINARY"));
  return withLoad(testJob(file, [file], servers));
}

function longJob(file: string): Job {
  const isAheadOfTime = process.env.BALSA_RUNTIME === undefined && isIn(AHEAD_OF_TIME, file);
  const servers = serversOf(file, build(isAheadOfTime ? "BALSA_TEST_AOT" : "BALSA_BINARY"));
  const aot = isIn(WITH_ALL_BUILDS, file) ? { BALSA_TEST_AOT: build("BALSA_TEST_AOT") } : {};
  const job = withLoad(testJob(file, [file], { ...servers, ...aot }));
  const hasOwnNetwork = isIn(IN_BROWSER, file) &&
    spawnSync(OWN_NETWORK[0], [...OWN_NETWORK.slice(1), "true"]).status === 0;
  return hasOwnNetwork ? { ...job, command: [...OWN_NETWORK, ...job.command] } : job;
}

/** Most servers run as an executable, which starts in a third of the time of the source. */
function serversOf(file: string, executable: string): Environment {
  const isOnDeno = isIn(SPREAD, file) && Bun.hash.crc32(file) % 8 === 6;
  return {
    BALSA_TEST_ALL: "1",
    BALSA_RUNTIME: process.env.BALSA_RUNTIME ?? (isOnDeno ? "deno" : "binary"),
    BALSA_BINARY: executable,
    BALSA_TEST_BINARY: build("BALSA_TEST_BINARY"),
    BALSA_TEST_PACKAGE: build("BALSA_TEST_PACKAGE"),
  };
}

function testJob(name: string, files: readonly string[], servers: Environment): Job {
  const timeoutMs = isIn(COMPUTING, files[0]) ? LONG_TIMEOUT_MS : TEST_TIMEOUT_MS;
  const isOnDisk = files.some((file) => isIn(ON_DISK, file));
  const flags = ["--no-orphans", `--timeout=${timeoutMs}`, "--preload=./test/runner/preload.ts"];
  return {
    name,
    load: "mixed",
    command: [process.execPath, "test", ...flags, ...files.map((file) => `./${file}`)],
    env: { ...INHERITED, ...isOnDisk ? {} : { TMPDIR: IN_MEMORY }, ...servers },
    timeoutMs: Math.max(timeoutMs, FILE_TIMEOUT_MS),
    counts: countsOf,
  };
}

function withLoad(job: Job): Job {
  if (isIn(WAITING, job.name)) return { ...job, load: "waits" };
  return isIn(COMPUTING, job.name) ? computing(job) : job;
}

function computing(job: Job): Job {
  const env = { ...job.env, ...isIn([SIMULATOR], job.name) ? SIMULATOR_TUNING : {} };
  return { ...job, load: "computes", command: [...LOW_PRIORITY, ...job.command], env };
}

/** A failure prints the command that repeats its seed. */
function newSeedJobs(firstSeed: number): Job[] {
  return Array.from({ length: SEED_JOBS }, (_, at) => {
    const seeds = [`--seed=${firstSeed + at * SEEDS_PER_JOB}`, `--seeds=${SEEDS_PER_JOB}`];
    const command = [process.execPath, "--no-orphans", "cli/main.ts", "sim", ...seeds, "--jobs=1"];
    return computing(commandJob(`${NEW_SEEDS}, part ${at + 1}`, command));
  });
}

/** A command counts as one test. */
function commandJob(name: string, command: readonly string[]): Job {
  return {
    name,
    load: "mixed",
    command,
    env: INHERITED,
    timeoutMs: LONG_TIMEOUT_MS,
    counts: (_, code) => ({ pass: Number(code === 0), skip: 0, fail: Number(code !== 0) }),
  };
}
