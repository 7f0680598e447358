import { afterAll, beforeAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "@upstash/redis";
import {
  balsaCommand,
  cleanupAll,
  DEFAULT_RUNTIME,
  type Runtime,
  sleep,
  until,
} from "../harness.ts";
import { sample } from "../../sample.ts";
import { release, stallable } from "../cluster/stalled_log.ts";
import { StrictClients } from "./harness.ts";
import { consuming, counting, producing } from "../../../src/simulator/workload/exchanges.ts";
import type { ClusterNode } from "../cluster/cluster.ts";
import { ManualCluster } from "../manual_cluster.ts";

let cluster: ManualCluster;
const clients = new StrictClients(500);

// The nodes and the proxies run on all runtimes that are installed.
beforeAll(async () => {
  const runtimes = [DEFAULT_RUNTIME, "deno", "node"].map((each) =>
    balsaCommand(each as Runtime) ? each as Runtime : DEFAULT_RUNTIME
  );
  cluster = await ManualCluster.start({
    runtimes,
    args: ["--log-writer", "worker"],
    env: await stallable(),
    proxies: runtimes,
    proxyArgs: ["--request-timeout=60s"],
  });
  clients.password = cluster.password;
  for (const [at, proxy] of cluster.proxies.entries()) {
    await clients.converse(proxy.port, counting(`n${at}`), 2 + at % 2);
    await clients.converse(proxy.port, producing(`jobs${at}`));
    await clients.converse(proxy.port, consuming(`jobs${at}`), 3 - at % 2);
    const redis = new Redis({
      url: `http://127.0.0.1:${proxy.httpPort}`,
      token: cluster.password,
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
}, 300_000);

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

for (const [turn, delivery] of ["at-most-once", "at-least-once"].entries()) {
  for (const [name, fault] of sample(Object.entries(FAULTS), 2, turn)) {
    test(`each command runs once when the leader ${name}: ${delivery}`, async () => {
      await cluster.allServe();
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
  await cluster.allServe();
  const followers = await cluster.followers();
  for (const node of followers) node.signal("SIGSTOP");
  await sleep(4500);
  const [{ httpPort }] = cluster.proxies;
  const response = fetch(`http://127.0.0.1:${httpPort}/incr/late?_token=${cluster.password}`);
  await sleep(2000);
  for (const node of followers) node.signal("SIGCONT");
  expect(await (await response).json()).toEqual({ result: 1 });
  await clients.goOn();
});

test("stopped proxies leave no blocked command and no held element", async () => {
  await cluster.allServe();
  clients.stop();
  for (const proxy of cluster.proxies) expect((await proxy.stop()).code).toBe(0);
  for (const node of cluster.nodes) {
    for (const name of ["held_elements", "blocked_clients"]) {
      await until(async () => (await node.info("default"))?.[name] === "0", `no ${name}`);
    }
  }
  await cluster.converged();
});
