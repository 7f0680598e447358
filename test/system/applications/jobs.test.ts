// Job frameworks behind the proxies of the manual's cluster, all through the same faults.
// A sender enqueues the numbers from 0 on until the key `stop` exists, and then prints "sent N". It
// catches no error. Each job appends its number to the list `done:FRAMEWORK`.
import { afterAll, beforeAll, expect } from "bun:test";
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { testWhere } from "../../machine.ts";
import { bunPath, cleanupAll, launch, type Launched, ROOT, until } from "../harness.ts";
import { ManualCluster } from "../manual_cluster.ts";
import type { RespClient } from "../resp_client.ts";

interface Framework {
  readonly name: string;
  readonly isInstalled: boolean;
  readonly worker: readonly string[];
  readonly sender: readonly string[];
}

/** Debian's packages are for Debian's Python. */
const PYTHON = process.env.BALSA_PYTHON ?? "/usr/bin/python3";
const POLL_MS = 100;

const pathOf = (file: string) => join(ROOT, "test/system/applications/jobs", file);
const works = (program: string, ...args: string[]) => spawnSync(program, args).status === 0;
const roles = (...words: string[]) => ({ worker: [...words, "work"], sender: [...words, "send"] });

const FRAMEWORKS: readonly Framework[] = [
  {
    name: "Sidekiq",
    isInstalled: works("sidekiq", "--version"),
    worker: ["sidekiq", "-r", pathOf("sidekiq_app.rb")],
    sender: ["ruby", pathOf("sidekiq_app.rb")],
  },
  {
    name: "Celery",
    isInstalled: works(PYTHON, "-c", "import celery, redis"),
    ...roles(PYTHON, "-B", pathOf("celery_app.py")),
  },
  {
    name: "RQ",
    isInstalled: works(PYTHON, "-c", "import rq"),
    ...roles(PYTHON, "-B", pathOf("rq_app.py")),
  },
  { name: "BullMQ", isInstalled: true, ...roles(bunPath(), pathOf("bullmq_app.mjs")) },
];

const running = new Map<string, { readonly worker: Launched; readonly sender: Launched }>();
let observer: RespClient;

async function doneBy(name: string): Promise<number[]> {
  return (await observer.command("LRANGE", `done:${name}`, "0", "-1") as string[]).map(Number);
}

/** Throws with the output of the framework's processes. */
async function untilDone(name: string, count: number): Promise<void> {
  const { worker, sender } = running.get(name)!;
  const isDone = async () => new Set(await doneBy(name)).size >= count;
  await until(isDone, `${count} jobs of ${name}`, undefined, POLL_MS).catch((error) => {
    throw new Error(`${error}\n${sender.output()}\n${worker.output().slice(-4000)}`);
  });
}

async function moreJobs(): Promise<void> {
  await Promise.all(
    [...running.keys()].map(async (name) => untilDone(name, (await doneBy(name)).length + 3)),
  );
}

beforeAll(async () => {
  const cluster = await ManualCluster.start({ proxyArgs: ["--request-timeout=60s"] });
  observer = await cluster.connect();
  const start = (words: readonly string[], proxy: number) =>
    launch(words, "", { REDIS_URL: cluster.urlOf(cluster.proxies[proxy]) });
  for (const { name, worker, sender } of FRAMEWORKS.filter(({ isInstalled }) => isInstalled)) {
    running.set(name, { worker: start(worker, 0), sender: start(sender, 1) });
  }
  await moreJobs();
  for (const fault of ["killLeader", "freezeLeader", "rollingRestart"] as const) {
    await cluster[fault]();
    await moreJobs();
    await cluster.heal();
  }
  await observer.command("SET", "stop", "1");
}, 400_000);

afterAll(async () => {
  // A killed worker would leave its child processes.
  await Promise.all([...running.values()].map(({ worker }) => worker.server.stop()));
  cleanupAll();
});

for (const { name, isInstalled } of FRAMEWORKS) {
  testWhere(isInstalled, name)(
    `${name} does each job once through a kill, a freeze and a rolling restart`,
    async () => {
      const { sender } = running.get(name)!;
      expect((await sender.server.exited).code, sender.output()).toBe(0);
      const sent = Number(/^sent (\d+)/m.exec(sender.output())![1]);
      await untilDone(name, sent);
      expect((await doneBy(name)).sort((a, b) => a - b)).toEqual([...Array(sent).keys()]);
    },
  );
}
