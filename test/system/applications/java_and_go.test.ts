// Spring Boot on Lettuce, Jedis, Redisson, go-redis and rueidis, through one round of faults.
import { afterAll, beforeAll, expect, test } from "bun:test";
import { describeWhere, serverPath } from "../../machine.ts";
import { cleanupAll, freePort, launch, scratchDirectory, sleep, until } from "../harness.ts";
import { ManualCluster } from "../manual_cluster.ts";
import { GO, JARS, NEEDS_GO, NEEDS_JARS, type Step, type Way, Workloads } from "./workloads.ts";

const TEST_MS = 600_000;
/** A loaded machine exceeds the default timeouts even without a fault. 0 keeps them. */
const TIMEOUT_MS = Number(process.env.CLIENT_TIMEOUT_MS ?? 60_000);
/** Longer than the default timeouts of Jedis, Redisson and go-redis. */
const FREEZE_MS = 6000;
/** Without its watchdog, a lock of Redisson ends after this time. */
const LEASE_MS = 30_000;

/** The faults hit the server that the first instance of each application uses. */
interface Store {
  readonly ways: readonly Way[];
  readonly caFile?: string;
  kill(): Promise<unknown>;
  freeze(): Promise<unknown>;
  heal(): Promise<unknown>;
  restart(): Promise<unknown>;
}

describeWhere(JARS !== "" && GO !== "", JARS === "" ? NEEDS_JARS : NEEDS_GO)("Java and Go", () => {
  let store: Store;
  let workloads: Workloads;
  let lockedMs: number;

  beforeAll(async () => {
    store = await (process.env.BALSA_TEST_STORE === "redis" ? startControl() : startCluster());
    workloads = await Workloads.start(store.ways, store.caFile);
    await workloads.goOn(store.ways);
    lockedMs = performance.now();
  }, TEST_MS);
  afterAll(cleanupAll);

  /**
   * All workloads must recover. Direct clients may fail as they do with Redis, but get no wrong
   * data. Those of the proxy notice nothing, except that a plain PUBLISH may be lost in a move.
   */
  async function findHarm(): Promise<Step[]> {
    await workloads.goOn(store.ways);
    const failures = workloads.takeFailures();
    const kinds = failures.map(({ way, workload, outcome }) => `${way} ${workload}: ${outcome}`);
    if (kinds.length > 0) console.log([...new Set(kinds)].sort().join(", "));
    return failures.filter(({ way, workload, outcome }) =>
      way === "direct"
        ? outcome === "wrong"
        : !(outcome === "missed" && workload === "spring-listener")
    );
  }

  const expectNoHarm = async () => expect(await findHarm()).toEqual([]);

  test("applications work", () => expectNoHarm(), TEST_MS);

  test.each(["kill", "freeze"] as const)("they survive a %s of the leader", async (fault) => {
    await store[fault]();
    const proxied = store.ways.filter(({ name }) => name === "proxy");
    await Promise.all([workloads.goOn(proxied), sleep(fault === "freeze" ? FREEZE_MS : 1000)]);
    await store.heal();
    await expectNoHarm();
  }, TEST_MS);

  test("they survive a rolling restart", async () => {
    await store.restart();
    await expectNoHarm();
  }, TEST_MS);

  test("Redisson's watchdog has kept its lock beyond the lease", async () => {
    await until(() => performance.now() > lockedMs + LEASE_MS, "the end of the first lease");
    await expectNoHarm();
  }, TEST_MS);
});

async function startCluster(): Promise<Store> {
  const cluster = await ManualCluster.start();
  const [first, second] = await cluster.leaderFirst();
  const [near, far] = cluster.proxies.map((proxy) => cluster.urlOf(proxy));
  const id = (await first.info())!.raft_node_id;
  const firstLeads = async () => {
    const leader = await cluster.leader();
    if (leader === first) return true;
    await leader.command("RAFT.TRANSFER_LEADER", id);
    return false;
  };
  const lead = () => until(firstLeads, "the first node to lead", undefined, 500);
  return {
    ways: [
      {
        name: "direct",
        urls: [cluster.urlOf(first), cluster.urlOf(second)],
        timeoutMs: TIMEOUT_MS,
      },
      { name: "proxy", urls: [near, far], timeoutMs: TIMEOUT_MS },
    ],
    caFile: cluster.caFile,
    kill: () => cluster.killLeader(),
    freeze: () => cluster.freezeLeader(),
    heal: () => cluster.heal().then(lead),
    restart: () => cluster.rollingRestart(),
  };
}

/** One durable Redis 8.8, which shows what the libraries do by themselves. */
async function startControl(): Promise<Store> {
  const [port, data] = [await freePort(), scratchDirectory()];
  const flags = `--bind 127.0.0.1 --port ${port} --appendonly yes --appendfsync always`.split(" ");
  // Spring Session sets this once, and Redis forgets it in a restart.
  flags.push("--notify-keyspace-events", "Egx");
  const start = async () => {
    const running = launch([serverPath("REDIS8"), ...flags, "--dir", data], data, {});
    await running.waitFor(/Ready to accept/);
    return running.server;
  };
  const url = `redis://127.0.0.1:${port}`;
  let server = await start();
  let isFrozen = false;
  return {
    ways: [{ name: "direct", urls: [url, url], timeoutMs: TIMEOUT_MS }],
    kill: () => server.kill9(),
    freeze: () => Promise.resolve(isFrozen = process.kill(server.pid, "SIGSTOP")),
    heal: async () => {
      if (isFrozen) process.kill(server.pid, "SIGCONT");
      else server = await start();
      isFrozen = false;
    },
    restart: async () => server = await server.stop().then(start),
  };
}
