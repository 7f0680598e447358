// Each recipe of docs/recipes.md, through a kill of the leader.
import { afterAll, afterEach, beforeAll, expect, test } from "bun:test";
import { TestCluster } from "../cluster/cluster.ts";
import { bunPath, cleanupAll, freePort, launch, type Launched, until } from "../harness.ts";

let cluster: TestCluster;
const urls: string[] = [];
const running: Launched[] = [];

beforeAll(async () => {
  cluster = await TestCluster.start();
  await cluster.stop();
  for (const node of cluster.nodes) {
    const port = await freePort();
    urls.push(`http://127.0.0.1:${port}`);
    node.args = [...node.args, "--http-port", `${port}`];
  }
  await restart();
});
afterEach(async () => {
  for (const each of running.splice(0)) await each.server.kill9();
  await restart();
});
afterAll(cleanupAll);

async function restart(): Promise<void> {
  for (const node of cluster.nodes) if (!node.isRunning) node.start();
  for (const node of cluster.nodes) await node.ready();
}

function run(name: string, env: Record<string, string> = {}): Launched {
  const NODES = cluster.nodes.map(({ host, port }) => `${host}:${port}`).join();
  const example = launch([bunPath(), `examples/${name}`], "", { NODES, URLS: urls.join(), ...env });
  running.push(example);
  return example;
}

function numbersOf(example: Launched, pattern: RegExp): number[] {
  return [...example.output().matchAll(pattern)].map(([, number]) => Number(number));
}

/** Kills the leader after some lines of each example, and waits for more lines. */
async function killLeaderDuring(examples: readonly Launched[], line: RegExp, count = 20) {
  const more = () =>
    Promise.all(examples.map((example) => {
      const before = numbersOf(example, line).length;
      return until(() => numbersOf(example, line).length >= before + count, `lines of ${line}`);
    }));
  await more();
  await (await cluster.leader()).kill9();
  await more();
}

const upTo = (count: number) => Array.from({ length: count }, (_, i) => i + 1);

test("no fencing token is given out twice", async () => {
  const holders = [run("fenced_lock.ts"), run("fenced_lock.ts")];
  await killLeaderDuring(holders, /token (\d+)\n/g);
  for (const { server } of holders) expect((await server.stop()).code).toBe(0);
  const tokens = holders.map((holder) => numbersOf(holder, /token (\d+)\n/g));
  for (const each of tokens) expect(each).toEqual(each.toSorted((a, b) => a - b));
  expect(new Set(tokens.flat()).size).toBe(tokens.flat().length);
});

test("the elected process stays the only leader, until it stops", async () => {
  const first = run("leader_election.ts", { LEASE_MS: "600000" });
  await first.waitFor(/leading/);
  const second = run("leader_election.ts");
  await killLeaderDuring([first, second], /(leading|standing by)\n/g, 3);
  expect(first.output()).not.toMatch(/lost|standing by/);
  expect(second.output()).not.toContain("leading");
  await first.server.stop();
  await second.waitFor(/leading/);
});

test("BullMQ runs every accepted job", async () => {
  const queue = run("queue.ts");
  await killLeaderDuring([queue], /sent (\d+)\n/g);
  process.kill(queue.server.pid, "SIGTERM");
  expect((await queue.server.exited).code).toBe(0);
  expect(new Set(numbersOf(queue, /sent (\d+)\n/g))).toEqual(
    new Set(numbersOf(queue, /accepted (\d+)\n/g)),
  );
});

test("the rate limiter counts each request once", async () => {
  const leader = cluster.nodes.indexOf(await cluster.leader());
  // The requests go to the node that is killed.
  const limiter = run("rate_limiter.ts", { URLS: [urls[leader], ...urls].join() });
  await killLeaderDuring([limiter], /request (\d+) /g);
  await limiter.waitFor(/denied/);
  expect(numbersOf(limiter, /request (\d+) allowed/g)).toEqual(upTo(100));
});
