import { afterAll, expect } from "bun:test";
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { testWhere } from "../../machine.ts";
import { cleanupAll, launch, type Launched, ROOT, sleep } from "../harness.ts";
import { type SentinelStore, startBalsaStore, startRedisStore } from "./sentinel_stores.ts";

/**
 * Applications that are set up for Redis Sentinel, through a kill of the leader. With
 * BALSA_TEST_STORE=redis they run on a redis-server with replicas and Sentinels.
 */

const SECONDS = 10;
const KILL_AFTER_MS = 3000;
const LONG = 240_000;
const FOLDER = join(ROOT, "test/system/applications");
/** Debian's packages are for Debian's Python. */
const PYTHON = process.env.BALSA_PYTHON ?? "/usr/bin/python3";
const FETCHERS = 4;
/** What Sidekiq and Celery log when they have started, and after a job. */
const WORKER_READY = /Running in ruby|celery@\S+ ready/;
const JOB_DONE = /INFO: done|succeeded in/;

afterAll(cleanupAll);

interface Outcome {
  readonly sent: number;
  /** Errors after which the client tried again. */
  readonly repeated: number;
  readonly missing: readonly number[];
}

/**
 * Runs a client, and perhaps a worker beside it, while the master is killed. The client waits until
 * at most `lostMax` of its jobs are not done, or for a minute.
 */
async function throughKill(
  client: readonly string[],
  worker?: readonly string[],
  lostMax = 0,
): Promise<Outcome> {
  const start = process.env.BALSA_TEST_STORE === "redis" ? startRedisStore : startBalsaStore;
  const store: SentinelStore = await start();
  const env = {
    PORTS: store.ports.join(" "),
    SECONDS: `${SECONDS}`,
    LOST_MAX: `${lostMax}`,
    PYTHONPATH: FOLDER,
  };
  const run = (words: readonly string[]): Launched => launch(words, "", env);
  const working = worker && run(worker);
  await working?.waitFor(WORKER_READY);
  const asking = run(client);
  await asking.waitFor(/sending/);
  // Celery stops polling if a connection closes before its first BRPOP, with Redis too.
  await working?.waitFor(JOB_DONE);
  await sleep(KILL_AFTER_MS);
  await store.killMaster();
  await asking.server.exited;
  const lines = asking.output().trim().split("\n");
  await working?.server.stop();
  await store.stop();
  const text = working?.output() ?? "";
  if (!lines.at(-1)?.startsWith("{")) throw new Error(`${asking.output()}\n${text}`);
  const outcome = JSON.parse(lines.at(-1)!);
  if (process.env.BALSA_TEST_KEEP === "1" || outcome.missing.length > lostMax) {
    console.log(outcome, text);
  }
  return outcome;
}

/** Whether a command succeeds. */
function works(program: string, ...args: readonly string[]): boolean {
  return spawnSync(program, args).status === 0;
}

testWhere(works("sidekiq", "--version"), "Sidekiq")("Sidekiq does its jobs", async () => {
  const app = join(FOLDER, "sidekiq_jobs.rb");
  const worker = ["sidekiq", "-r", app, "-c", `${FETCHERS}`];
  const client = ["ruby", join(FOLDER, "sidekiq_client.rb")];
  const { sent, missing } = await throughKill(client, worker, FETCHERS);
  expect(sent).toBeGreaterThan(10);
  // Sidekiq takes jobs by BRPOP. Each fetcher loses the job whose reply the kill cuts off.
  expect(missing.length).toBeLessThanOrEqual(FETCHERS);
}, LONG);

testWhere(works(PYTHON, "-c", "import celery, redis"), "Celery")(
  "Celery does its tasks",
  async () => {
    const worker = [
      PYTHON,
      "-m",
      "celery",
      "-A",
      "celery_tasks",
      "worker",
      "-c",
      "2",
      "-l",
      "info",
    ];
    const client = [PYTHON, join(FOLDER, "celery_client.py")];
    const { sent, missing } = await throughKill(client, worker, 1);
    expect(sent).toBeGreaterThan(10);
    // The worker has one BRPOP, whose reply the kill may cut off.
    expect(missing.length).toBeLessThanOrEqual(1);
  },
  LONG,
);

const HAS_PHPREDIS = works("php", "-r", "exit(class_exists('RedisSentinel') ? 0 : 1);");
testWhere(HAS_PHPREDIS, "phpredis")("phpredis finds all that it has written", async () => {
  const { sent, missing } = await throughKill(["php", join(FOLDER, "phpredis_client.php")]);
  expect(sent).toBeGreaterThan(10);
  expect(missing).toEqual([]);
}, LONG);
