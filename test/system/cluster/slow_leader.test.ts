// Real processes with TLS and a proxy. The simulator's slow_nodes.test.ts checks the times.
import { afterEach, expect, test } from "bun:test";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { statusOf } from "../../../cli/admin/cluster_client.ts";
import { SLOW_NODE_MS } from "../../../src/base/failure_detectors.ts";
import { HANDSHAKE_TIMEOUT_MS } from "../../../src/transport/peer_connection.ts";
import { testWhere } from "../../machine.ts";
import { slowReads } from "../disks/slow_reads.ts";
import { cleanupAll, DEFAULT_RUNTIME, scratchDirectory, sleep, until } from "../harness.ts";
import { ManualCluster } from "../manual_cluster.ts";
import type { ClusterNode } from "./cluster.ts";

const LOOP = "local x = 0 for i = 1, tonumber(ARGV[1]) do x = x + i end return 1";
const ROUNDS = "10000000";
const SUM = "local n = 0 for i = 1, ARGV[1] do n = n + redis.call('STRLEN', 'k' .. i) end " +
  "return redis.call('INCRBY', 'total', n)";
const KEYS = 1000;
/** Each value has a page of its own. */
const VALUE = "v".repeat(2500);

afterEach(cleanupAll);

async function makeLeader(cluster: ManualCluster, node: ClusterNode): Promise<void> {
  await until(async () => {
    if (await cluster.leader() === node) return true;
    await node.command("RAFT.TRANSFER_LEADER", (await node.info())!.raft_node_id);
    return false;
  }, "the first node to lead");
  await cluster.allServe();
}

/** Returns the codes of the problems that a node reports about another one. */
async function codesAbout(id: string, observer: ClusterNode): Promise<string[]> {
  const { problems } = statusOf(await observer.command("RAFT.CLUSTER", "STATUS") as never);
  return problems!.filter(({ node }) => `${node}` === id).map(({ code }) => code);
}

test.each([...new Set([DEFAULT_RUNTIME, "deno"] as const)])(
  "on %s, a leader sends keepalives during a long read, is replaced, and runs that read once",
  async (runtime) => {
    const cluster = await ManualCluster.start({
      runtimes: [runtime, DEFAULT_RUNTIME, DEFAULT_RUNTIME],
      proxies: [DEFAULT_RUNTIME],
    });
    const [node, other] = cluster.nodes;
    await makeLeader(cluster, node);
    // Until then, nodes replace the connections that both have dialed, and open control ones.
    await sleep(HANDSHAKE_TIMEOUT_MS);
    const [reader, writer] = [await cluster.connect(), await cluster.connect()];
    // Signs of life must also follow a large reply.
    await writer.command("SET", "page", "v".repeat(100_000));
    let scriptMs = Infinity;
    for (let count = 0; count < 3; count++) {
      const startMs = performance.now();
      await node.command("EVAL_RO", LOOP, "0", ROUNDS);
      scriptMs = Math.min(scriptMs, performance.now() - startMs);
    }
    // A transaction is one iteration of the event loop, in which each script stays within its limit.
    const readFor = async (ms: number) => {
      const scripts = Array(Math.ceil(ms / scriptMs)).fill(["EVAL_RO", LOOP, "0", ROUNDS]);
      const replies = await reader.pipeline([["GET", "page"], ["MULTI"], ...scripts, ["EXEC"]]);
      expect(replies.at(-1)).toEqual(scripts.map(() => 1));
    };
    // Stalls without a break would count together.
    await sleep(1000);
    await makeLeader(cluster, node);
    const { raft_node_id } = (await node.info())!;

    const cache = await cluster.connect();
    await cache.pipeline([["HELLO", "3"], ["CLIENT", "TRACKING", "ON"], ["GET", "n"]]);
    expect((await node.info("clients"))!.tracking_clients).toBe("1");

    let isRead = false;
    const read = readFor(4 * SLOW_NODE_MS).finally(() => isRead = true);
    const codes = new Set<string>();
    await sleep(1000);
    const write = writer.command("INCR", "n").then((reply) => [reply, isRead]);
    // The stalled node cannot invalidate the cache, so the proxy must.
    const push = cache.read().then((reply) => [reply, isRead]);
    for (; !isRead; await sleep(100)) {
      for (const code of await codesAbout(raft_node_id, other)) codes.add(code);
    }
    await read;
    expect(await write).toEqual([1, false]);
    expect(await push).toEqual([["invalidate", null], false]);
    // Only keepalives that arrive during the read tell a follower that the leader is slow.
    expect(codes).toContain("member_slow");
    expect(codes).not.toContain("member_down");
    const stats = await Promise.all(cluster.nodes.map((each) => each.info("commandstats")));
    expect(stats.map((each) => each!.cmdstat_eval_ro !== undefined)).toEqual([true, false, false]);
    expect(await reader.command("GET", "n")).toBe("1");
    await cluster.kill();
  },
);

testWhere(process.platform === "linux" && process.arch === "x64", "Linux on x86-64")(
  "the other nodes finish a script that waits for the leader's disk, and name that disk",
  async () => {
    const cluster = await ManualCluster.start({ proxies: [DEFAULT_RUNTIME] });
    const [node, other] = cluster.nodes;
    const client = await cluster.connect();
    await client.pipeline(Array.from({ length: KEYS }, (_, at) => ["SET", `k${at + 1}`, VALUE]));
    await cluster.converged();
    await node.stop();
    const slow = join(scratchDirectory(), "slow");
    node.start(await slowReads({ readMs: 50, onlyWhile: slow }));
    await cluster.allServe();
    await makeLeader(cluster, node);
    await sleep(HANDSHAKE_TIMEOUT_MS);
    const { raft_node_id } = (await node.info())!;
    writeFileSync(slow, "");
    expect(await client.command("EVAL", SUM, "0", `${KEYS}`)).toBe(KEYS * VALUE.length);
    expect(await other.command("INCR", "n")).toBe(1);
    const isNamed = async () => (await codesAbout(raft_node_id, other)).includes("disk_slow");
    await until(isNamed, "health to name the disk");
    rmSync(slow);
    await cluster.allServe();
    expect(await node.command("GET", "total")).toBe(`${KEYS * VALUE.length}`);
    await cluster.kill();
  },
);
