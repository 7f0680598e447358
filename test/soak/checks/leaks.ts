// Finds memory that each request or connection leaks, by the live heap after equal periods of load.
import { callByHttp, Client } from "../client.ts";
import type { Machine } from "../machine.ts";
import type { Run } from "../run.ts";
import { Growth } from "./growth.ts";
import { awaitHealth } from "./recovery.ts";
import { fieldsOf } from "./watcher.ts";

/** In each period, each voter and proxy gets this many connections, with about 100 requests each. */
const CONNECTIONS = 100;
const READ_KEYS = 28;
const WRITTEN_KEYS = 4;
/** Caches grow during the first periods. */
export const PERIODS_MAX = 14;
/** This is 10 bytes for each request of a machine, or 1 kB for each connection. */
const STEP_BYTES_MAX = 100_000;
/** Twice what a name filter needs: it gains four names for each lookup of a missing key. */
const LOOKUPS_PER_KEY = 1 / 2;
const LOOKUPS_PER_PIPELINE = 500;
const SCRIPT = "return redis.call('INCR', KEYS[1])";

/** Returns an empty series of the live heap of one process, in bytes. */
export function heapGrowth(): Growth {
  return new Growth({ stepMax: STEP_BYTES_MAX, span: 2, levelSpans: 3 });
}

/** Repeats a load that leaves no data until each live heap is level. Reports those that are not. */
export async function expectNoLeak(run: Run): Promise<void> {
  const { cluster, journal } = run;
  const unmeasured = cluster.machines.filter((each) => !each.hasHeapProbe).map(({ name }) => name);
  if (unmeasured.length > 0) {
    journal.note(`  not checked, without a probe: ${unmeasured.join(", ")}`);
  }
  let rising = cluster.machines.filter((each) => each.hasHeapProbe)
    .map((machine) => ({ machine, growth: heapGrowth() }));
  // The other loads store data, and do not repeat exactly.
  run.isIdle = true;
  await Promise.all(
    cluster.nodes.filter((node) => node.hasHeapProbe).map((node) => fillNameFilter(run, node)),
  );
  for (let period = 0; period < PERIODS_MAX && rising.length > 0; period++) {
    await runPeriod(run, period);
    // The probe stops each event loop for longer than the servers' own garbage collections do.
    const endProbes = journal.permit(["election", "alarm"]);
    await Promise.all(
      rising.map(async ({ machine, growth }) => growth.add(await usedHeapBytes(run, machine))),
    );
    await awaitHealth(run);
    endProbes();
    const sizes = rising.map(({ machine, growth }) =>
      `${machine.name} ${inKb(growth.values.at(-1)!)}`
    );
    journal.note(`  live heaps in kB: ${sizes.join(", ")}`);
    rising = rising.filter(({ growth }) => !growth.isLevel);
  }
  run.isIdle = false;
  for (const { machine, growth: { values } } of rising) {
    journal.fail(
      "resources",
      `${machine.name} leaks under load: ${values.map(inKb).join(", ")} kB`,
    );
  }
}

/**
 * Makes the node build its Bloom filter of key names, which it lacks after a restart or many
 * evictions. Without the filter, each lookup of a missing key adds a record to the cache. With many
 * keys, that growth would outlast the periods.
 */
async function fillNameFilter(run: Run, node: Machine): Promise<void> {
  const client = new Client(run, node);
  const lookups = Number(await client.call("DBSIZE")) * LOOKUPS_PER_KEY;
  for (let done = 0; done < lookups; done += LOOKUPS_PER_PIPELINE) {
    const replies = await client.pipeline(
      Array.from({ length: LOOKUPS_PER_PIPELINE }, (_, i) => ["GET", `missing:${done + i}`]),
    );
    if (replies === undefined) break;
  }
  client.close();
}

/**
 * Returns the live heap, without three bounded parts of a node that grow for many periods: the
 * changes that await the next flush, the gaps that deleted keys leave in the cache until it is
 * compacted, and the recent messages that it keeps for the subscribers of proxies.
 */
async function usedHeapBytes(run: Run, machine: Machine): Promise<number> {
  if (!run.cluster.nodes.includes(machine)) return await machine.liveHeapBytes();
  const client = new Client(run, machine);
  await client.call("RAFT.SNAPSHOT");
  const heapBytes = await machine.liveHeapBytes();
  const info = fieldsOf(await client.call("INFO", "memory"));
  client.close();
  // Earlier releases lack these fields.
  return heapBytes - Number(info.cache_free_bytes ?? 0) - Number(info.kept_messages_bytes ?? 0);
}

function inKb(bytes: number): number {
  return Math.round(bytes / 1000);
}

async function runPeriod(run: Run, period: number): Promise<void> {
  const { voters, proxies } = run.cluster;
  const machines = voters.concat(proxies);
  // More clients would starve the host, and fewer would mostly wait for distant nodes.
  const clients = 10 + Math.round(run.roundTripMs / 2);
  let visits = 0;
  await Promise.all(Array.from({ length: clients }, async () => {
    while (visits < CONNECTIONS * machines.length) {
      const number = visits++;
      const [at, key] = [machines[number % machines.length], `churn:${period}:${number}`];
      await visit(run, at, key, number % 3 === 0);
      if (proxies.includes(at) && number % 4 === 0) {
        await callByHttp(run, at, `get/${key}`, "close");
      }
    }
  }));
}

/** Each visit has a name of its own, so that a table which never drops a name grows. */
async function visit(run: Run, at: Machine, key: string, subscribes: boolean): Promise<void> {
  const names = (length: number) => Array.from({ length }, (_, i) => `${key}:${i}`);
  const client = new Client(run, at, { onMessage: () => {} });
  await client.pipeline([
    ...names(READ_KEYS).flatMap((name) => [["GET", name], ["HGET", key, name], ["PING"]]),
    ...names(WRITTEN_KEYS).flatMap((name) => [["SET", name, "value", "EX", "1000"], ["DEL", name]]),
    ["SET", key, "0"],
    ["GET", key],
    ["EVAL", SCRIPT, "1", key],
    ["MULTI"],
    ["DEL", key],
    ["RPUSH", key, "job"],
    ["EXEC"],
    ["BLPOP", key, "1"],
    ["PUBLISH", key, "message"],
    ...subscribes ? [["SUBSCRIBE", key]] : [],
  ]);
  client.close();
}
