import { afterAll, beforeAll, expect, test } from "bun:test";
import { cleanupAll, sleep, until } from "../harness.ts";
import { startProxy } from "../proxy/harness.ts";
import { RespClient } from "../resp_client.ts";
import { type ClusterNode, TestCluster } from "./cluster.ts";
import { field, untilField } from "./pops.ts";

const WORKERS = 50;
const TIMEOUT_MS = 500;

let cluster: TestCluster;
let leader: ClusterNode;
const ports = { follower: 0, proxy: 0 };

beforeAll(async () => {
  cluster = await TestCluster.start();
  leader = await cluster.leader();
  ports.follower = (await cluster.followers())[0].port;
  ports.proxy = (await startProxy([leader.port])).port;
});
afterAll(async () => {
  await cluster.kill();
  cleanupAll();
});

const pop = (client: RespClient, key: string, timeoutMs = TIMEOUT_MS) =>
  client.command("BRPOP", key, String(timeoutMs / 1000));

/** Runs `run` beside workers whose timeouts are spread evenly. Each has its own queue. */
async function besideWorkers(port: number, run: (jobs: unknown[]) => Promise<void>): Promise<void> {
  const jobs: unknown[] = [];
  let isOver = false;
  let timeouts = 0;
  const workers = Array.from({ length: WORKERS }, async (_, at) => {
    await sleep(at * TIMEOUT_MS / WORKERS);
    const client = await RespClient.open(port);
    while (!isOver) {
      const startMs = performance.now();
      const reply = await pop(client, `queue${at}`);
      if (reply !== null) jobs.push(reply);
      else {
        expect(performance.now() - startMs).toBeGreaterThan(TIMEOUT_MS - 5);
        timeouts++;
      }
    }
    client.close();
  });
  await until(() => timeouts >= WORKERS, "the first timeouts");
  await run(jobs).finally(() => isOver = true);
  await Promise.all(workers);
}

test.each(["follower", "proxy"] as const)(
  "idle workers at a %s share entries, and get their jobs",
  (way) =>
    besideWorkers(ports[way], async (jobs) => {
      const index = async () => await field(leader.port, "raft_applied");
      const startMs = performance.now();
      const before = await index();
      await sleep(2000);
      const perSecond = (await index() - before) / (performance.now() - startMs) * 1000;
      // Without sharing, there are 200.
      expect(perSecond).toBeWithin(1, 40);
      const pushed = Array.from({ length: WORKERS }, (_, at) => [`queue${at}`, "job"]);
      await Promise.all(pushed.map((words) => leader.command("LPUSH", ...words)));
      await until(() => jobs.length >= WORKERS, "the jobs");
      expect(jobs.sort()).toEqual(pushed.sort());
    }),
);

test("a worker that has just repeated its command can be unblocked, or leave", async () => {
  await besideWorkers(ports.follower, async () => {
    const [worker, admin] = await Promise.all([0, 1].map(() => RespClient.open(ports.follower)));
    const id = String(await worker.command("CLIENT", "ID"));
    const listed = async () => String(await admin.command("CLIENT", "LIST", "ID", id));
    const blocked = () => until(async () => /flags=b/.test(await listed()), "the wait");
    await pop(worker, "own", 3000);
    const reply = pop(worker, "own", 3000);
    await blocked();
    expect(await admin.command("CLIENT", "UNBLOCK", id, "ERROR")).toBe(1);
    expect(await reply).toMatchObject({ text: expect.stringMatching(/^UNBLOCKED/) });

    await pop(worker, "own", 3000);
    pop(worker, "own", 3000).catch(() => {});
    await blocked();
    worker.close();
    await until(async () => await listed() === "", "the close");
    expect(await admin.command("LPUSH", "own", "job")).toBe(1);
    admin.close();
  });
  await untilField(leader.port, "total_blocking_keys", 0);
  expect(await leader.command("LLEN", "own")).toBe(1);
});
