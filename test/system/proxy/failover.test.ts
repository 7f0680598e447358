import { afterAll, beforeAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "@upstash/redis";
import {
  balsaCommand,
  cleanupAll,
  DEFAULT_RUNTIME,
  type Runtime,
  type Server,
  sleep,
  until,
} from "../harness.ts";
import { release, stallable } from "../cluster/stalled_log.ts";
import { metricOf, startProxy, StrictClients } from "./harness.ts";
import { consuming, counting, producing } from "../../../src/simulator/workload/exchanges.ts";
import { type ClusterNode, TestCluster } from "../cluster/cluster.ts";
import { untilField } from "../cluster/pops.ts";

let cluster: TestCluster;
const clients = new StrictClients();
const proxies: Server[] = [];
const allServe = () =>
  until(
    async () =>
      (await Promise.all(proxies.map((each) => metricOf(each, "serving_nodes")))).every((count) =>
        count === 3
      ),
    "three nodes",
  );

// The nodes and the proxies run on all runtimes that are installed.
beforeAll(async () => {
  const runtimes = [DEFAULT_RUNTIME, "deno", "node"].map((each) =>
    balsaCommand(each as Runtime) ? each as Runtime : DEFAULT_RUNTIME
  );
  cluster = await TestCluster.start({
    runtimes,
    args: ["--token", "t", "--log-writer", "worker"],
    env: await stallable(),
  });
  for (const [at, runtime] of runtimes.entries()) {
    const proxy = await startProxy([cluster.nodes[at].port], ["--request-timeout=60s"], runtime);
    proxies.push(proxy);
    await clients.converse(proxy.port, counting(`n${at}`), 2 + at % 2);
    await clients.converse(proxy.port, producing(`jobs${at}`));
    await clients.converse(proxy.port, consuming(`jobs${at}`), 3 - at % 2);
    const redis = new Redis({
      url: `http://127.0.0.1:${proxy.httpPort}`,
      token: "t",
      retry: { retries: 0 },
    });
    const key = `http${at}`;
    let n = 0;
    clients.repeat(async () => {
      expect(await redis.incr(key)).toBe(++n);
      expect(await redis.pipeline().get(key).incr(key).get(key).exec()).toEqual([n, ++n, n]);
      expect(await redis.multi().incr(key).get(key).exec()).toEqual([++n, n]);
    });
  }
}, 120_000);

afterAll(() => {
  clients.stop();
  cleanupAll();
});

type Fault = (leader: ClusterNode) => Promise<unknown> | void;
const FAULTS: Record<string, Fault> = {
  "stops": (node) => node.stop(),
  "is killed": (node) => node.kill9(),
  "is frozen": (node) => node.signal("SIGSTOP"),
  "hangs on its disk": (node) => writeFileSync(join(node.data, "stall"), ""),
  "is killed after a snapshot, and then the next one": async (node) => {
    await node.kill9WhenDurable();
    await (await cluster.leader()).kill9();
    node.start();
  },
};

for (const delivery of ["at-most-once", "at-least-once"]) {
  for (const [name, fault] of Object.entries(FAULTS)) {
    test(`each command runs once when the leader ${name}: ${delivery}`, async () => {
      await allServe();
      const leader = await cluster.leader();
      expect(await leader.command("CONFIG", "SET", "pop-delivery", delivery)).toBe("OK");
      await clients.goOn();
      await fault(leader);
      await clients.goOn();
      release(cluster.nodes);
      for (const node of cluster.nodes) {
        if (node.isRunning) node.signal("SIGCONT");
        else node.start();
      }
      await clients.goOn();
    });
  }
}

test("clients wait while the majority is frozen", async () => {
  await allServe();
  const followers = await cluster.followers();
  for (const node of followers) node.signal("SIGSTOP");
  await sleep(4500);
  const response = fetch(`http://127.0.0.1:${proxies[0].httpPort}/incr/late?_token=t`);
  await sleep(2000);
  for (const node of followers) node.signal("SIGCONT");
  expect(await (await response).json()).toEqual({ result: 1 });
  await clients.goOn();
});

test("stopped proxies leave no blocked command and no held element", async () => {
  await allServe();
  clients.stop();
  for (const proxy of proxies) expect((await proxy.stop()).code).toBe(0);
  for (const { port } of cluster.nodes) {
    await untilField(port, "held_elements", 0);
    await untilField(port, "blocked_clients", 0);
  }
  await cluster.converged();
});
