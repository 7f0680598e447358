// Whole tenants behind the proxies, in a cluster of two shards, and their moves between these.
import { createHash } from "node:crypto";
import { Client } from "../client.ts";
import type { Tenant } from "../cluster.ts";
import type { Dice } from "../dice.ts";
import { inSeconds } from "../journal.ts";
import type { Run } from "../run.ts";
import { startCounters, startHttp } from "./counters.ts";
import type { Load } from "./load.ts";
import { startQueue } from "./queue.ts";
import { startSubscribers } from "./subscribers.ts";

/** The manual's limit for the pause of a move, to which the round trips of its steps are added. */
const PAUSE_MS_MAX = 1000;
const PAUSE_ROUND_TRIPS = 12;
const SCRIPT = "return redis.call('HGET', 'item:1', 'name')";
const LIBRARY = `#!lua name=items
redis.register_function('name', function() ${SCRIPT} end)`;

/** Each tenant has the loads of an application. Their keys and channels have the same names. */
export function startTenants(run: Run, dice: Dice): Load {
  const loads = run.cluster.tenants.flatMap((tenant) =>
    [startCounters, startHttp, startQueue, startSubscribers, startDefinitions]
      .map((start) => start(run.forTenant(tenant), dice))
  );
  return {
    ready: Promise.all(loads.map(({ ready }) => ready)).then(() => {}),
    async finish() {
      const counts: number[] = [];
      for (const { finish } of loads) counts.push(await finish!());
      return Math.min(...counts);
    },
  };
}

/** Uses a cached script, a function and a search index, which are created only once. */
function startDefinitions(run: Run): Load {
  const { name } = run.tenant!;
  const client = new Client(run, run.cluster.proxies[0]);
  const sha1 = createHash("sha1").update(SCRIPT).digest("hex");
  let checked = 0;
  const ready = client.pipeline([
    ["FT.CREATE", "items", "PREFIX", "1", "item:", "SCHEMA", "name", "TEXT"],
    ["HSET", "item:1", "name", name],
    ["SCRIPT", "LOAD", SCRIPT],
    ["FUNCTION", "LOAD", LIBRARY],
  ]).then(() =>
    run.repeat(300, async () => {
      const replies = await client.pipeline([
        ["EVALSHA", sha1, "0"],
        ["FCALL", "name", "0"],
        ["FT.SEARCH", "items", name, "NOCONTENT"],
      ]);
      if (replies === undefined) return;
      if (`${replies}` === `${name},${name},1,item:1`) checked++;
      else run.journal.fail("data", `the script, function and index of ${name} gave ${replies}`);
    })
  );
  return { ready, finish: () => checked };
}

/** Moves a tenant to the other shard, and checks how long its clients wait meanwhile. */
export async function moveTenant(run: Run, tenant: Tenant): Promise<void> {
  const { cluster, journal, roundTripMs } = run;
  const startMs = performance.now();
  let [isMoving, longestMs] = [true, 0];
  const probes = cluster.proxies.map(async (proxy) => {
    const client = new Client(run.forTenant(tenant), proxy);
    await client.call("PING");
    while (isMoving) {
      const sentMs = performance.now();
      await client.call("SET", "probe", "1");
      longestMs = Math.max(longestMs, performance.now() - sentMs);
    }
    client.close();
  });
  await cluster.moveTenant(tenant).finally(() => isMoving = false);
  await Promise.all(probes);
  const text = `${tenant.name} moved to shard ${tenant.shard + 1}, and a write waited ${
    inSeconds(longestMs)
  }`;
  if (longestMs <= PAUSE_MS_MAX + PAUSE_ROUND_TRIPS * roundTripMs) journal.note(`  ${text}`);
  else journal.failUnlessStalled("bystanders", text, startMs);
}
