// Finds memory that each request or connection leaks, by the live heap after equal periods of load.
import { callByHttp, Client } from "../client.ts";
import type { Machine } from "../machine.ts";
import type { Run } from "../run.ts";
import { Growth } from "./growth.ts";
import { awaitHealth } from "./recovery.ts";
import { fieldsOf } from "./watcher.ts";

/** In each period, each voter and proxy gets this many connections, with about 100 requests each. */
const CONNECTIONS = 200;
const READ_KEYS = 28;
const WRITTEN_KEYS = 4;
/** Caches grow during the first periods. */
export const PERIODS_MAX = 14;
/** This is 5 bytes for each request of a machine, or 500 for each connection. */
const STEP_BYTES_MAX = 100_000;
/** Twice what a name filter needs: it gains four names for each lookup of a missing key. */
const LOOKUPS_PER_KEY = 1 / 2;
const LOOKUPS_PER_PIPELINE = 500;
/** In each period of the second series, each voter looks up this many missing keys in SQL. */
const SQL_LOOKUPS = 50_000;
/** The database of that series has so many keys that its name filter stays incomplete. */
const UNFILTERED = { db: "1", keys: 5 * SQL_LOOKUPS } as const;
/** The nodes first free the memory that storing those keys took. That drop would hide a leak. */
const WARM_UP_PERIODS = 3;
/** A record in the cache is larger than this. */
const RECORD_BYTES_MIN = 16;
const SCRIPT = "return redis.call('INCR', KEYS[1])";

/** Returns an empty series of the live heap of one process, in bytes. */
export function heapGrowth(): Growth {
  return new Growth({ stepMax: STEP_BYTES_MAX, span: 2, levelSpans: 3 });
}

/** Repeats loads that leave no data until each live heap is level. Reports those that are not. */
export async function expectNoLeak(run: Run): Promise<void> {
  const { cluster, journal } = run;
  const unmeasured = cluster.machines.filter((each) => !each.hasHeapProbe).map(({ name }) => name);
  if (unmeasured.length > 0) {
    journal.note(`  not checked, without a probe: ${unmeasured.join(", ")}`);
  }
  const measured = (machines: readonly Machine[]) => machines.filter((each) => each.hasHeapProbe);
  // The other loads store data, and do not repeat exactly.
  run.isIdle = true;
  await Promise.all(measured(cluster.nodes).map((node) => fillNameFilter(run, node)));
  await measureSeries(run, measured(cluster.machines), {
    title: "under load",
    runOnePeriod: (period) => runPeriod(run, period),
  });
  const voters = measured(cluster.voters);
  const lookups: Series = {
    title: "in lookups of missing keys",
    warmUpPeriods: WARM_UP_PERIODS,
    runOnePeriod: (period) => Promise.all(voters.map((node) => lookUpInSql(run, node, period))),
  };
  if (voters.length > 0) await withUnfilteredKeys(run, () => measureSeries(run, voters, lookups));
  run.isIdle = false;
}

/** A load in equal periods. */
interface Series {
  readonly title: string;
  readonly warmUpPeriods?: number;
  readonly runOnePeriod: (period: number) => Promise<unknown>;
}

async function measureSeries(
  run: Run,
  machines: readonly Machine[],
  { title, warmUpPeriods = 0, runOnePeriod }: Series,
): Promise<void> {
  const { journal } = run;
  let rising = machines.map((machine) => ({ machine, growth: heapGrowth() }));
  for (let period = -warmUpPeriods; period < PERIODS_MAX && rising.length > 0; period++) {
    await runOnePeriod(period);
    // The probe stops each event loop for longer than the servers' own garbage collections do.
    const endProbes = journal.permit(["election", "alarm"]);
    const heaps = await Promise.all(rising.map(({ machine }) => usedHeapBytes(run, machine)));
    await awaitHealth(run);
    endProbes();
    if (period < 0) continue;
    rising.forEach(({ growth }, at) => growth.add(heaps[at]));
    const sizes = rising.map(({ machine, growth }) =>
      `${machine.name} ${inKb(growth.values.at(-1)!)}`
    );
    journal.note(`  live heaps ${title}, in kB: ${sizes.join(", ")}`);
    rising = rising.filter(({ growth }) => !growth.isLevel);
  }
  for (const { machine, growth: { values } } of rising) {
    journal.fail("resources", `${machine.name} leaks ${title}: ${values.map(inKb).join(", ")} kB`);
  }
}

/** Stores the keys of UNFILTERED while `use` runs. */
async function withUnfilteredKeys(run: Run, use: () => Promise<void>): Promise<void> {
  const client = new Client(run, run.watcher.leader!, { greeting: [["SELECT", UNFILTERED.db]] });
  for (let done = 0; done < UNFILTERED.keys; done += LOOKUPS_PER_PIPELINE) {
    const pairs = Array.from({ length: LOOKUPS_PER_PIPELINE }, (_, i) => [`${done + i}`, ""]);
    if (await client.call("MSET", ...pairs.flat()) === undefined) break;
  }
  client.close();
  await awaitHealth(run);
  await use();
  await client.call("FLUSHDB");
  client.close();
}

/**
 * Looks up missing keys without the name filter, so that each is read in SQL and cached. The node
 * first drops its filter and its cache, which then has the same size after each period.
 */
async function lookUpInSql(run: Run, node: Machine, period: number): Promise<void> {
  const client = new Client(run, node, { greeting: [["SELECT", UNFILTERED.db]] });
  const cacheBytes = async () => Number(fieldsOf(await client.call("INFO", "memory")).cache_bytes);
  // After the snapshot, the reload has nothing to flush, and so does not block the node.
  await client.pipeline([["RAFT.SNAPSHOT"], ["DEBUG", "RELOAD", "FILTERS"]]);
  const before = await cacheBytes();
  await lookUpMissing(client, `missing:${period}`, SQL_LOOKUPS);
  const grownBytes = await cacheBytes() - before;
  client.close();
  if (!(grownBytes < SQL_LOOKUPS * RECORD_BYTES_MIN)) return;
  run.journal.fail(
    "resources",
    `the lookups at ${node.name} did not reach SQL: nothing is checked`,
  );
}

async function lookUpMissing(client: Client, prefix: string, count: number): Promise<void> {
  for (let done = 0; done < count; done += LOOKUPS_PER_PIPELINE) {
    const replies = await client.pipeline(
      Array.from({ length: LOOKUPS_PER_PIPELINE }, (_, i) => ["GET", `${prefix}:${done + i}`]),
    );
    if (replies === undefined) break;
  }
}

/**
 * Makes the node build its Bloom filter of key names, which it lacks after a restart or many
 * evictions. Without the filter, each lookup of a missing key adds a record to the cache. With many
 * keys, that growth would outlast the periods.
 */
async function fillNameFilter(run: Run, node: Machine): Promise<void> {
  const client = new Client(run, node);
  await lookUpMissing(client, "missing", Number(await client.call("DBSIZE")) * LOOKUPS_PER_KEY);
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
