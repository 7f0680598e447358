import { expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import { listBackups } from "../../../src/node/backups/overview.ts";
import { latestIndex } from "../../../src/simulator/invariants/backups.ts";
import { keyedObjects } from "../../../src/simulator/nodes/backup_store.ts";
import { type ModelCluster, Site } from "./model_cluster.ts";

const SHORT_KEEP = [{ count: 1, periodMs: 1000 }];

async function writeFor(cluster: ModelCluster, ms: number): Promise<void> {
  for (; ms > 0; ms -= 5000) {
    cluster.write();
    await cluster.site.wait(5000);
  }
}

/** A cluster with several snapshots, none of which is due for deletion. */
async function backedUp(): Promise<{ site: Site; cluster: ModelCluster }> {
  const site = new Site(new Prng(1));
  site.keep = [{ count: 1, periodMs: 3_600_000 }];
  const cluster = site.addCluster();
  await writeFor(cluster, 200_000);
  return { site, cluster };
}

function namesWith(site: Site, part: string): string[] {
  return [...site.store.objects.keys()].filter((name) => name.includes(part));
}

test.each(["continued", "new"])("a shorter retention frees space for a %s chain", async (chain) => {
  const { site, cluster } = await backedUp();
  const used = () => [...site.store.objects.values()].reduce((sum, { length }) => sum + length, 0);
  const capacity = used();
  site.fits = (_, bytes) => used() + bytes <= capacity;
  await writeFor(cluster, 40_000);
  expect(cluster.leader.status.error).toContain("no space");
  cluster.compact(chain === "new");
  site.keep = SHORT_KEEP;
  cluster.restart(0);
  await site.wait(60_000);
  expect(cluster.leader.status).toMatchObject({ error: "", index: cluster.log.length });
  expect(await latestIndex(keyedObjects(site.store, [1]))).toBe(cluster.log.length);
});

test("while an upload waits for space, all but the last complete backup is pruned", async () => {
  const { site, cluster } = await backedUp();
  const index = cluster.log.length;
  site.fits = (name) => name.includes("/part-");
  await writeFor(cluster, 40_000);
  site.keep = SHORT_KEEP;
  cluster.restart(0);
  await site.wait(120_000);
  expect(namesWith(site, "/parts-")).toHaveLength(1);
  expect(await latestIndex(keyedObjects(site.store, [1]))).toBe(index);

  // The upload that has waited still has its parts.
  const waiting = namesWith(site, "/part-").at(-1)!;
  site.fits = () => true;
  await site.wait(40_000);
  expect(namesWith(site, "/part-")).toContain(waiting);
  const [{ snapshots }] = (await listBackups(keyedObjects(site.store, [1]))).backups;
  expect(snapshots.at(-1)!.index).toBe(cluster.log.length);
});

test("failed uploads, and log without a snapshot, do not pile up", async () => {
  const { site, cluster } = await backedUp();
  site.fits = (name) => !name.includes("/parts-");
  cluster.write();
  cluster.compact(true);
  await writeFor(cluster, 20_000);
  cluster.elect(1);
  await writeFor(cluster, 200_000);
  expect(namesWith(site, "-2/")).toEqual([]);
  expect(namesWith(site, "-3/snapshots/").length).toBeLessThan(2);
  expect(namesWith(site, "-3/log/").length).toBeWithin(1, 20);
  site.fits = () => true;
  await writeFor(cluster, 40_000);
  expect(await latestIndex(keyedObjects(site.store, [1]))).toBe(cluster.log.length);
});
