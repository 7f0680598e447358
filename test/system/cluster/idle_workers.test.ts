import { afterAll, beforeAll, expect, test } from "bun:test";
import { cleanupAll, sleep, until } from "../harness.ts";
import { startProxy } from "../proxy/harness.ts";
import { RespClient } from "../resp_client.ts";
import { type ClusterNode, TestCluster } from "./cluster.ts";
import { field, untilField } from "./pops.ts";

const WORKERS = 50;
const TIMEOUT_MS = 500;
/** With stretched failure detectors, replacing a frozen leader may take the usual timeout. */
const PATIENT = ["--request-timeout=60s"];

let cluster: TestCluster;
let leader: ClusterNode;
const ports = { leader: 0, follower: 0, proxy: 0 };

beforeAll(async () => {
  cluster = await TestCluster.start({ args: PATIENT });
  leader = await cluster.leader();
  ports.leader = leader.port;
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

const applied = () => field(leader.port, "raft_applied");

async function expectJobsArrive(jobs: unknown[]): Promise<void> {
  const pushed = Array.from({ length: WORKERS }, (_, at) => [`queue${at}`, "job"]);
  await Promise.all(pushed.map((words) => leader.command("LPUSH", ...words)));
  await until(() => jobs.length >= WORKERS, "the jobs");
  expect(jobs.sort()).toEqual(pushed.sort());
}

/** Opens a client that is blocked by a command, once the leader counts it. */
async function blockedBy(port: number, ...argv: string[]): Promise<{ reply: Promise<unknown> }> {
  const before = await field(leader.port, "blocked_clients");
  const client = await RespClient.open(port);
  const reply = client.command(...argv).finally(() => client.close());
  await untilField(leader.port, "blocked_clients", before + 1);
  return { reply };
}

test.each(["leader", "proxy"] as const)(
  "idle workers at a %s cause no entry, also beside other writes, and get their jobs",
  (way) =>
    besideWorkers(ports[way], async (jobs) => {
      const before = await applied();
      for (let writes = 0; writes < 4; writes++) {
        await leader.command("INCR", "beats");
        await sleep(TIMEOUT_MS / 2);
      }
      expect(await applied() - before).toBe(4);
      await expectJobsArrive(jobs);
    }),
);

test("idle workers at a follower share entries, and get their jobs", () =>
  besideWorkers(ports.follower, async (jobs) => {
    const startMs = performance.now();
    const before = await applied();
    await sleep(2000);
    await until(async () => await applied() > before, "an entry");
    const perSecond = (await applied() - before) / (performance.now() - startMs) * 1000;
    // Without sharing, there are 200.
    expect(perSecond).toBeLessThan(60);
    await expectJobsArrive(jobs);
  }));

test.each([
  "BLPOP none other 0.02",
  "BLMOVE none beats LEFT RIGHT 0.02",
  "BRPOPLPUSH none beats 0.02",
  "BLMOVEM none beats LEFT RIGHT 0.02",
  "BLMPOP 0.02 1 none LEFT",
  "BZPOPMIN none 0.02",
  "BZMPOP 0.02 1 none MIN",
])("%s times out without an entry", async (line) => {
  const before = await applied();
  expect(await leader.command(...line.split(" "))).toBeNull();
  expect(await applied()).toBe(before);
});

test.each(
  [
    ["a push at the leader", "leader", ["RPUSH", "ordered", "1", "2", "3"]],
    ["a push at a follower", "follower", ["RPUSH", "ordered", "1", "2", "3"]],
    ["a script", "follower", ["EVAL", "redis.call('RPUSH', 'ord' .. 'ered', 1, 2, 3)", "0"]],
  ] as const,
)("%s serves the waiting clients in order, in its own step", async (_, way, argv) => {
  const first = await blockedBy(ports.proxy, "BLPOP", "ordered", "0");
  const second = await blockedBy(ports.leader, "BLPOP", "other", "ordered", "0");
  const last = await blockedBy(ports.leader, "BLPOP", "moved", "0");
  const mover = await blockedBy(ports.leader, "BLMOVE", "ordered", "moved", "LEFT", "LEFT", "0");
  expect(await field(leader.port, "total_blocking_keys")).toBe(3);
  const client = await RespClient.open(ports[way]);
  const [, left] = await Promise.all([
    client.command(...argv),
    client.command("EXISTS", "ordered", "moved"),
  ]);
  client.close();
  expect(left).toBe(0);
  expect(await Promise.all([first, second, mover, last].map(({ reply }) => reply)))
    .toEqual([["ordered", "1"], ["ordered", "2"], "3", ["moved", "3"]]);
});

test("a wait that enters the log keeps its timeout", async () => {
  const blocked = () => field(leader.port, "blocked_clients");
  const worker = await RespClient.open(leader.port);
  const startMs = performance.now();
  let endMs: number | undefined;
  const reply = worker.command("BLPOP", "none", "3").finally(() => endMs = performance.now());
  await until(async () => endMs !== undefined || await blocked() === 1, "the wait");
  await sleep(2000);
  await leader.command("EVAL", "redis.call('INCR', 'beats')", "0");
  // This timeout is due after the first one, unless the first one has begun again.
  expect(await leader.command("BLPOP", "other", "1.5")).toBeNull();
  // The entry that ends the first wait is applied before this write.
  await leader.command("INCR", "beats");
  expect(await blocked()).toBe(0);
  expect(await reply).toBeNull();
  expect(endMs! - startMs).toBeGreaterThan(2995);
  worker.close();
});

test.each(["leader", "follower"] as const)(
  "a worker at a %s can be unblocked, or leave",
  async (way) => {
    await besideWorkers(ports[way], async () => {
      const [worker, admin] = await Promise.all([0, 1].map(() => RespClient.open(ports[way])));
      const id = String(await worker.command("CLIENT", "ID"));
      const listed = async () => String(await admin.command("CLIENT", "LIST", "ID", id));
      const blocked = () => until(async () => /flags=b/.test(await listed()), "the wait");
      const reply = pop(worker, "own", 600_000);
      await blocked();
      expect(await admin.command("CLIENT", "UNBLOCK", id, "ERROR")).toBe(1);
      expect(await reply).toMatchObject({ text: expect.stringMatching(/^UNBLOCKED/) });

      pop(worker, "own", 600_000).catch(() => {});
      await blocked();
      worker.close();
      await until(async () => await listed() === "", "the close");
      expect(await admin.command("LPUSH", "own", "job")).toBe(1);
      admin.close();
    });
    await untilField(leader.port, "total_blocking_keys", 0);
    expect(await leader.command("LPOP", "own")).toBe("job");
  },
);

test("clients keep their order when their leader hands over", async () => {
  const waits = [];
  for (let at = 0; at < 3; at++) waits.push(await blockedBy(ports.leader, "BLPOP", "kept", "0"));
  const [next] = await cluster.followers();
  await cluster.lead(next);
  await untilField(next.port, "total_blocking_keys", 1);
  await next.command("RPUSH", "kept", "1", "2", "3");
  expect(await Promise.all(waits.map(({ reply }) => reply)))
    .toEqual([["kept", "1"], ["kept", "2"], ["kept", "3"]]);
});

test.each(["kill", "freeze", "stop"] as const)(
  "workers behind a proxy keep their order through a %s of the leader",
  async (fault) => {
    await cluster.formed();
    leader = await cluster.leader();
    const proxy = await startProxy(cluster.nodes.map(({ port }) => port), PATIENT);
    const workers: RespClient[] = [];
    for (let left = 5; left > 0; left--) {
      const worker = await RespClient.open(proxy.port);
      workers.unshift(worker);
      // A proxy that has just started may use a follower until it has found the leader.
      const isAtLeader = async () => /^raft_role:leader/m.test(`${await worker.command("INFO")}`);
      await until(isAtLeader, "a connection to the leader");
    }
    // The last worker to connect is the first to wait.
    const replies = [];
    for (const worker of workers) {
      replies.push(worker.command("BLPOP", fault, "0"));
      await untilField(leader.port, "blocked_clients", replies.length);
    }
    const survivors = cluster.nodes.filter((node) => node !== leader);
    if (fault === "freeze") leader.signal("SIGSTOP");
    else await (fault === "kill" ? leader.kill9() : leader.stop());
    await until(async () => {
      const counts = await Promise.all(survivors.map(({ port }) => field(port, "blocked_clients")));
      return counts[0] + counts[1] === workers.length;
    }, "the moved workers");
    expect(await survivors[0].command("RPUSH", fault, "0", "1", "2", "3", "4")).toBe(5);
    const jobs = await Promise.all(replies);
    await proxy.kill9();
    await leader.kill9();
    leader.start();
    await leader.ready();
    expect(jobs).toEqual(workers.map((_, at) => [fault, `${at}`]));
  },
);
