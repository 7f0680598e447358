import { afterAll, expect, test } from "bun:test";
import { join } from "node:path";
import { cleanupAll, scratchDirectory, sleep, until } from "../harness.ts";
import { RespClient } from "../resp_client.ts";
import { type ClusterNode, TestCluster } from "../cluster/cluster.ts";
import { restoredKeys } from "./backed_up.ts";

const LONG = 240_000;
const WRITERS = 4;
const MOMENTS = 6;
/** The time of day in the log is that of the leader, who notices a difference of less only late. */
const EXACT_MS = 100;

afterAll(cleanupAll);

/** When a write was first sent, and when it was acknowledged, in Unix milliseconds. */
interface Write {
  readonly key: string;
  readonly sentMs: number;
  ackedMs: number;
}

/** Writes key after key, each until a node confirms it. */
async function write(nodes: readonly ClusterNode[], writer: number, isOver: () => boolean) {
  const writes: Write[] = [];
  let client: RespClient | undefined;
  for (let turn = writer; !isOver();) {
    const write: Write = {
      key: `${writer}:${writes.length}`,
      sentMs: Date.now(),
      ackedMs: Infinity,
    };
    writes.push(write);
    while (write.ackedMs === Infinity) {
      try {
        client ??= await RespClient.open(nodes[turn % nodes.length].port);
        if (await client.command("SET", write.key, "x") === "OK") write.ackedMs = Date.now();
        else await sleep(20);
      } catch {
        client?.close();
        client = undefined;
        turn++;
        await sleep(20);
      }
    }
  }
  client?.close();
  return writes;
}

test("with its leader killed, a backup gives each moment as the clients saw it", async () => {
  const url = `file://${join(scratchDirectory(), "place")}`;
  const cluster = await TestCluster.start({ args: ["--backup-to", url] });
  const startMs = Date.now();
  let isOver = false;
  const writing = Promise.all(
    Array.from({ length: WRITERS }, (_, i) => write(cluster.nodes, i, () => isOver)),
  );
  const backedUp = async () => {
    const leader = await cluster.findLeader();
    const info = await leader?.info("persistence");
    const applied = Number((await leader?.info())?.raft_applied);
    return Number(info?.backup_index) >= applied && Number(info?.backup_snapshot_index) > 0;
  };
  await until(async () =>
    Number(
      (await (await cluster.leader()).info("persistence"))
        ?.backup_snapshot_index,
    ) > 0, "a snapshot in the backup");
  const firstMs = Date.now();
  for (let round = 0; round < 2; round++) {
    await sleep(2500);
    const leader = await cluster.leader();
    await leader.kill9();
    await cluster.leader();
    await sleep(500);
    leader.start();
  }
  await sleep(1000);
  isOver = true;
  const writes = (await writing).flat();
  const lastMs = writes.reduce((ms, { sentMs }) => Math.max(ms, sentMs), 0) - EXACT_MS;
  await until(backedUp, "all writes in the backup");
  await cluster.stop();
  expect(writes.length).toBeGreaterThan(100);

  for (let i = 0; i <= MOMENTS; i++) {
    const timeMs = i === MOMENTS ? Infinity : firstMs + (i + 0.5) / MOMENTS * (lastMs - firstMs);
    const until = timeMs === Infinity ? "latest" : { timeMs };
    const keys = new Set(await restoredKeys(url, { until }));
    const moment = `${timeMs - startMs} ms after the start`;
    const lost = writes.filter(({ key, ackedMs }) => ackedMs < timeMs - EXACT_MS && !keys.has(key));
    const early = writes.filter(({ key, sentMs }) => sentMs > timeMs + EXACT_MS && keys.has(key));
    expect({ moment, lost, early }).toEqual({ moment, lost: [], early: [] });
  }
}, LONG);
