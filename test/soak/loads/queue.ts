import { Client } from "../client.ts";
import type { Machine } from "../machine.ts";
import type { Run } from "../run.ts";
import type { Load } from "./load.ts";

const WORKERS_PER_PROXY = 4;

/** Producers and blocked workers behind the proxies. Each job must reach one worker. */
export function startQueue(run: Run): Load {
  const { cluster, journal } = run;
  const [added, taken] = [new Set<string>(), new Set<string>()];
  let [jobs, failedPops] = [0, 0];
  const add = async (client: Client, count: number): Promise<void> => {
    const names = Array.from({ length: count }, () => `job ${++jobs}`);
    if (!await client.pipeline(names.map((name) => ["LPUSH", "queue", name]))) return;
    for (const name of names) added.add(name);
  };
  const take = (name: string): void => {
    if (taken.has(name)) journal.fail("data", `${name} was delivered twice`);
    taken.add(name);
  };
  for (const proxy of cluster.proxies) {
    const producer = new Client(run, proxy);
    run.repeat(300, () => add(producer, 1));
    for (let i = 0; i < WORKERS_PER_PROXY; i++) {
      const worker = new Client(run, proxy);
      run.repeat(20, async () => {
        const reply = await worker.call("BRPOP", "queue", "1");
        if (reply === undefined) failedPops++;
        else if (Array.isArray(reply)) take(reply[1]);
      });
    }
  }
  const addBatch = async (at: Machine): Promise<void> => {
    const client = new Client(run, at);
    await add(client, 300);
    client.close();
  };
  return {
    bursts: [{ name: "a batch of jobs", run: addBatch }],
    async finish() {
      const left = await new Client(run, cluster.proxies[0]).call("LRANGE", "queue", "0", "-1");
      if (!Array.isArray(left)) return 0;
      const delivered = taken.size;
      left.forEach(take);
      const lost = [...added.difference(taken)];
      if (lost.length > failedPops) {
        journal.fail(
          "data",
          `${lost.length} jobs are lost, such as ${lost[0]}; ${failedPops} pops failed`,
        );
      }
      return delivered;
    },
  };
}
