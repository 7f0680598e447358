import { readdirSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { orThrow } from "../system/cluster/cluster.ts";
import { DEFAULT_RUNTIME, sleep } from "../system/harness.ts";
import { ManualCluster } from "../system/manual_cluster.ts";
import { RespClient } from "../system/resp_client.ts";
import { deployRedis, processorSeconds, writtenBytes } from "./overview/deployments.ts";
import { table } from "./report.ts";

/** A client repeats its command after this pause. */
type Worker = readonly [pauseMs: number, ...command: string[]];

const PROMOTE = `local due = redis.call('ZRANGEBYSCORE', KEYS[1], 0, ARGV[1])
for _, id in ipairs(due) do
  redis.call('ZREM', KEYS[1], id)
  redis.call('LPUSH', KEYS[2], id)
end
return #due`;

const WAITING: readonly Worker[] = Array(8).fill([0, "BRPOP", "jobs", "2"]);
const LOADS: Readonly<Record<string, readonly Worker[]>> = {
  "no clients": [],
  "eight workers wait": WAITING,
  "two schedulers poll with a script": Array(2)
    .fill([250, "EVAL", PROMOTE, "2", "later", "jobs", "1"]),
  "20 jobs a second": [...WAITING, [50, "LPUSH", "jobs", "j".repeat(300)]],
};

/** Measures the manual's cluster and three Redis nodes at the same time, under light loads. */
export async function benchIdle(seconds: number): Promise<string> {
  const cluster = await ManualCluster.start({ proxies: [DEFAULT_RUNTIME] });
  const redis = await deployRedis(3, {});
  const balsa = { pids: [...cluster.nodes, ...cluster.proxies].map(({ pid }) => pid) };
  const connections = [() => cluster.connect(), async () => RespClient.open(await redis.port())];
  const backups = fileURLToPath(cluster.backupUrl);
  const totals = (): number[] => [
    ...[balsa, redis].map((side) => 100 * processorSeconds(side)),
    ...[balsa, redis].map((side) => writtenBytes(side) / 1000),
    readdirSync(backups, { recursive: true }).length,
  ];
  const rows: string[][] = [];
  for (const [name, workers] of Object.entries(LOADS)) {
    let isOver = false;
    const running = connections.flatMap((connect) =>
      workers.map(async ([pauseMs, ...command]) => {
        const client = await connect();
        for (; !isOver; await sleep(pauseMs)) orThrow(await client.command(...command));
        client.close();
      })
    );
    await sleep(seconds * 500);
    const before = totals();
    await sleep(seconds * 1000);
    const rates = totals().map((total, at) => (total - before[at]) / seconds);
    isOver = true;
    await Promise.all(running);
    rows.push([name, ...[rates[0] / rates[1], ...rates].map((rate) => rate.toFixed(1))]);
  }
  await Promise.all([cluster.kill(), redis.stop()]);
  return table(["load", "ratio", "% of a core", "Redis", "kB/s", "Redis", "backup files/s"], rows);
}
