// The rule of backups over random histories: whatever is listed can be restored, and the status is
// ok only while the latest data can be restored.
import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { Prng } from "../../../src/base/prng.ts";
import { STALE_MS } from "../../../src/node/backups/absences.ts";
import { listBackups } from "../../../src/node/backups/overview.ts";
import type { Selection } from "../../../src/node/restores/selection.ts";
import { verify } from "../../../src/node/backups/verify.ts";
import { listChains } from "../../../src/node/backups/layout.ts";
import { listedMoments, readBackup } from "../../../src/simulator/invariants/backups.ts";
import { keyedObjects } from "../../../src/simulator/nodes/backup_store.ts";
import { seeded } from "../../fuzz/fuzz.ts";
import {
  KEEP_MS,
  LOG_EVERY_MS,
  type ModelCluster,
  Site,
  stateOf,
  timeOf,
} from "./model_cluster.ts";

const KEYS = [1, 2, 3];
/** A leader notices a loss at its next listing. */
const NOTICE_MS = 18 * LOG_EVERY_MS;
/** The longest pause after failures, then a listing, then a new chain. */
const HEAL_MS = 75_000;
const MILD = ["write", "write", "wait", "wait", "elect", "restart", "outage", "compact"] as const;
const HARSH = ["lose", "empty", "key", "roll back", "compact wholly"] as const;

type Step = readonly [kind: typeof MILD[number] | typeof HARSH[number], cluster: number, n: number];

const histories = (kinds: readonly Step[0][]) =>
  fc.tuple(
    fc.nat(),
    fc.array(fc.tuple(fc.constantFrom(...kinds), fc.nat(1), fc.nat(999)), {
      maxLength: 40,
      size: "max",
    }),
  );

const objectsOf = (site: Site) => keyedObjects(site.store.copy(), KEYS);

/** The data that a restore gives. */
async function restored(site: Site, selection: Selection): Promise<string> {
  const { until } = selection;
  const { parts, entries } = await readBackup(objectsOf(site), selection);
  const end = typeof until === "object" && "timeMs" in until
    ? entries.findIndex((entry) => entry.kind === "normal" && timeOf(entry) > until.timeMs)
    : -1;
  return Buffer.concat(parts).toString() + stateOf(end < 0 ? entries : entries.slice(0, end));
}

async function checkListing(site: Site): Promise<void> {
  for (const selection of await listedMoments(objectsOf(site))) {
    const { log, abandoned } = site.clusters.find(({ id }) => id === selection.cluster)!;
    const state = await restored(site, selection);
    const { until } = selection;
    const length = state.split("\n").length - 1;
    if (typeof until === "object" && "index" in until) expect(length).toBe(until.index);
    expect([log, ...abandoned].map((entries) => stateOf(entries.slice(0, length)))).toContain(
      state,
    );
  }
}

async function checkStatus(site: Site, cluster: ModelCluster): Promise<void> {
  const { failures, index } = cluster.leader.status;
  if (failures !== 0) return;
  const state = await restored(site, { cluster: cluster.id, until: "latest" });
  expect(state).toStartWith(stateOf(cluster.log.slice(0, index)));
  expect(stateOf(cluster.log)).toStartWith(state);
}

/** Runs a history with two clusters in one location, and then lets it heal. */
async function run(seed: number, steps: readonly Step[]): Promise<Site> {
  const site = new Site(new Prng(seed));
  const { objects } = site.store;
  const clusters = [site.addCluster(), site.addCluster()];
  await site.wait(2000);
  let lossMs = -Infinity;
  for (const [kind, which, n] of steps) {
    const cluster = clusters[which];
    if (kind === "write") cluster.write(1 + n % 50);
    else if (kind === "wait") await site.wait(n * 40);
    else if (kind === "elect") cluster.elect(n);
    else if (kind === "restart") cluster.restart(n);
    else if (kind === "outage") site.isDown = !site.isDown;
    else if (kind === "compact" || kind === "compact wholly") cluster.compact(kind !== "compact");
    else if (kind === "roll back") cluster.rollBack(1 + n % cluster.log.length);
    else if (kind === "key") {
      cluster.key = KEYS[n % KEYS.length];
      cluster.restart(n >> 2);
    } else {
      if (kind === "empty") objects.clear();
      else objects.delete([...objects.keys()].at(-1 - n % (objects.size + 1))!);
      lossMs = site.scheduler.nowMs;
    }
    await site.wait(1 + n % 1500);
    await checkListing(site);
    if (site.scheduler.nowMs - lossMs < NOTICE_MS) continue;
    for (const each of clusters) await checkStatus(site, each);
  }
  site.isDown = false;
  await site.wait(HEAL_MS);
  await checkListing(site);
  for (const cluster of clusters) {
    expect(cluster.leader.status).toMatchObject({ error: "", index: cluster.log.length, ageMs: 0 });
    await checkStatus(site, cluster);
  }
  return site;
}

test(
  "through any faults, what is listed can be restored, and ok means the latest data",
  async () => {
    await fc.assert(
      fc.property(histories([...MILD, ...HARSH]), async ([seed, steps]) => {
        await run(seed, steps);
      }),
      { ...seeded(25), endOnFailure: true },
    );
  },
  300_000,
);

test("outages, restarts and elections lose no restore point and leave no garbage", async () => {
  await fc.assert(
    fc.property(histories(MILD), async ([seed, steps]) => {
      const site = await run(seed, steps);
      // The parts that another leader has left are deleted by the second pruning that sees them.
      await site.wait(STALE_MS);
      const { backups } = await listBackups(objectsOf(site));
      expect(backups.map(({ chain }) => chain)).toEqual([1, 1]);
      for (const { id, log } of site.clusters) {
        const chains = await listChains(site.store, id);
        expect(await verify(objectsOf(site), chains)).toEqual({ errors: [], warnings: [] });
        const { from, to, snapshots } = backups.find(({ cluster }) => cluster === id)!;
        expect(to.index).toBe(log.length);
        expect(Date.parse(from.time)).toBeLessThanOrEqual(site.clock.wallMs() - KEEP_MS);
        const parts = [...site.store.objects.keys()].filter((name) =>
          name.includes(`${id}-1/snap`)
        );
        expect(parts).toHaveLength(2 * snapshots.length);
      }
    }),
    { ...seeded(15), endOnFailure: true },
  );
}, 300_000);

test("snapshots that are kept without their log can be restored", async () => {
  const site = new Site(new Prng(1));
  const cluster = site.addCluster();
  for (let minutes = 0; minutes < 10; minutes += 1 / 6) {
    cluster.write();
    await site.wait(10_000);
  }
  const [{ from, ranges, snapshots }] = (await listBackups(objectsOf(site))).backups;
  const alone = snapshots.filter(({ index }) => index < from.index);
  expect([ranges.length, alone.length]).toEqual([1, 4]);
  await checkListing(site);
  await expect(restored(site, { until: { index: alone[0].index + 1 } })).rejects.toThrow(
    `the nearest moments are --at ${alone[0].index} (${alone[0].time}) and --at ${alone[1].index}`,
  );
});

test("pruning keeps the log from the first snapshot of the kept period on", async () => {
  const site = new Site(new Prng(1));
  const cluster = site.addCluster();
  const moments: { timeMs: number; index: number }[] = [];
  while (site.scheduler.nowMs < 2 * KEEP_MS) {
    cluster.write();
    moments.push({ timeMs: site.clock.wallMs(), index: cluster.log.length });
    await site.wait(5000);
  }
  const [{ ranges }] = (await listBackups(objectsOf(site))).backups;
  const oldest = moments.findLast(({ timeMs }) => timeMs <= site.clock.wallMs() - KEEP_MS)!;
  expect(ranges).toHaveLength(1);
  expect(ranges[0].from.index).toBeWithin(moments[1].index, oldest.index + 1);
  expect(ranges[0].to.index).toBe(cluster.log.length);
});

test("the age of a backup survives a change of leader and a restart in an outage", async () => {
  const site = new Site(new Prng(1));
  const cluster = site.addCluster();
  await site.wait(3000);
  site.isDown = true;
  cluster.write();
  for (
    const [round, event] of [() => {}, () => cluster.elect(1), () => cluster.restart(1)].entries()
  ) {
    event();
    cluster.compact();
    cluster.tick();
    expect(cluster.leader.status.ageMs).toBe(round * 10_000);
    await site.wait(10_000);
    expect(cluster.leader.status.ageMs).toBe((round + 1) * 10_000);
    expect(cluster.leader.status.error).toBe("the location is down");
  }
});

test("after an outage the status is not ok until the backup has caught up", async () => {
  const site = new Site(new Prng(1));
  const cluster = site.addCluster();
  await site.wait(3000);
  site.isDown = true;
  cluster.write();
  await site.wait(1500);
  cluster.write(200);
  site.isDown = false;
  const indexes = new Set<number | undefined>();
  for (let ms = 0; ms < 10_000; ms += 250) {
    await site.wait(250);
    const { failures, index } = cluster.leader.status;
    if (failures === 0) indexes.add(index);
  }
  expect([...indexes]).toEqual([cluster.log.length]);
});

test("each interval with writes costs one PUT, and an idle minute another", async () => {
  const site = new Site(new Prng(1));
  const cluster = site.addCluster();
  await site.wait(3000);
  const names = () => [...site.store.objects.keys()];
  const before = names().length;
  for (let ms = 0; ms < 10_000; ms += 250) {
    cluster.write();
    await site.wait(250);
  }
  await site.wait(LOG_EVERY_MS);
  expect(names().length - before).toBeWithin(10, 12);

  // An idle cluster's backup reaches nearly to the present, and no further.
  await site.wait(600_000);
  const count = names().length;
  await site.wait(600_000);
  expect(names()).toHaveLength(count);
  const ago = (ms: number) => ({ until: { timeMs: site.clock.wallMs() - ms } });
  expect(await restored(site, ago(62_000))).toBe(stateOf(cluster.log));
  await expect(restored(site, ago(-1))).rejects.toThrow("is not in the backup, which ends at");
});

test("two copies of a cluster that write at the same time never mix their histories", async () => {
  const site = new Site(new Prng(1));
  const original = site.addCluster();
  original.write(5);
  await site.wait(3000);
  const copy = site.addCluster(original.id);
  copy.log = [...original.log];
  copy.rollBack(copy.log.length);
  for (let round = 0; round < 40; round++) {
    for (const cluster of site.clusters) cluster.write();
    await site.wait(2000);
    original.abandoned[0] = copy.log;
    await checkListing(site);
  }
  site.clusters.pop();
  await site.wait(HEAL_MS);
  expect(original.leader.status).toMatchObject({ error: "", index: original.log.length });
  await checkStatus(site, original);
});

test("a snapshot from before the first write is not overdue at a restart", async () => {
  const site = new Site(new Prng(1));
  const cluster = site.addCluster();
  await site.wait(2000);
  cluster.write();
  cluster.restart(0);
  await site.wait(5000);
  const { backups } = await listBackups(objectsOf(site));
  expect(backups[0].snapshots).toHaveLength(1);
});
