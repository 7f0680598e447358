// A listing can be well-formed and still wrong: it omits objects, or shows deleted ones.
import { expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import { Absences, STALE_MS } from "../../../src/node/backups/absences.ts";
import { listChains } from "../../../src/node/backups/layout.ts";
import { prune } from "../../../src/node/backups/prune.ts";
import type { BackupStore } from "../../../src/node/backups/store.ts";
import { latestIndex } from "../../../src/simulator/invariants/backups.ts";
import { keyedObjects, MemoryStore } from "../../../src/simulator/nodes/backup_store.ts";
import { type ModelCluster, Site } from "./model_cluster.ts";

type InMemory = BackupStore & Pick<MemoryStore, "objects">;
type Omission = <T>(entries: readonly T[]) => T[];

const OMISSIONS: readonly Omission[] = [
  () => [],
  (entries) => entries.slice(0, -1),
  (entries) => entries.slice(0, entries.length >> 1),
  (entries) => entries.slice(1),
  (entries) => entries.filter((_, at) => at % 2 === 0),
  (entries) => entries.filter((_, at) => at % 2 === 1),
];

async function writeFor(cluster: ModelCluster, ms: number): Promise<void> {
  for (; ms > 0; ms -= 5000) {
    cluster.write();
    await cluster.site.wait(5000);
  }
}

/** Two chains, of which nothing is pruned. */
async function backedUp(): Promise<{ site: Site; cluster: ModelCluster }> {
  const site = new Site(new Prng(1));
  site.keep = [{ count: 1, periodMs: 3_600_000 }];
  const cluster = site.addCluster();
  await writeFor(cluster, 60_000);
  cluster.key = 2;
  cluster.restart(0);
  await writeFor(cluster, 90_000);
  return { site, cluster };
}

/** Runs `work` on a copy of the store for each of its listings, with that one from `wrong`. */
async function forEachListing(
  right: MemoryStore,
  wrong: Pick<BackupStore, "list" | "directories">,
  work: (store: InMemory) => Promise<void>,
): Promise<void> {
  for (let faulty = 0, count = 1; faulty < count; faulty++) {
    const store: InMemory = right.copy();
    const plain = new MemoryStore(store.objects);
    count = 0;
    store.list = (directory, after) => (count++ === faulty ? wrong : plain).list(directory, after);
    store.directories = (prefix) => (count++ === faulty ? wrong : plain).directories(prefix);
    await work(store);
  }
}

function omitting(store: MemoryStore, omit: Omission): Pick<BackupStore, "list" | "directories"> {
  return {
    directories: async (prefix) => omit(await store.directories(prefix)),
    async *list(directory, after) {
      yield* omit(await Array.fromAsync(store.list(directory, after)));
    },
  };
}

/** Prunes twice, a minute apart, and returns the names that remain. */
async function pruned(store: InMemory, { site, id, term }: ModelCluster): Promise<string[]> {
  const absences = new Absences();
  for (const nowMs of [0, STALE_MS]) {
    absences.onPruningStart(nowMs);
    await prune({
      store,
      chain: { cluster: id, number: 2 },
      term,
      neededIndex: 0,
      uploads: new Set(),
      absences,
      keep: [{ count: 1, periodMs: 30_000 }, { count: 3, periodMs: 60_000 }],
      logTimeMs: site.clock.wallMs(),
      wallOffsetMs: 0,
      throwIfDeposed() {},
    });
    absences.onPruningSuccess();
  }
  return [...store.objects.keys()];
}

test("no listing that omits objects makes pruning delete more", async () => {
  const { site, cluster } = await backedUp();
  const needed = await pruned(site.store.copy(), cluster);
  expect(needed.length).toBeLessThan(site.store.objects.size / 2);
  for (const omit of OMISSIONS) {
    await forEachListing(site.store, omitting(site.store, omit), async (store) => {
      expect(await pruned(store, cluster)).toEqual(expect.arrayContaining(needed));
    });
  }
});

test("no listing that still shows a lost object makes pruning delete more", async () => {
  const { site, cluster } = await backedUp();
  for (const lost of [...site.store.objects.keys()].filter((name) => name.includes("/part"))) {
    const damaged = site.store.copy();
    damaged.objects.delete(lost);
    const isOfLost = (name: string) => name.startsWith(lost.slice(0, lost.lastIndexOf("/")));
    const needed = (await pruned(damaged.copy(), cluster)).filter((name) => !isOfLost(name));
    await forEachListing(damaged, site.store, async (store) => {
      expect(await pruned(store, cluster)).toEqual(expect.arrayContaining(needed));
    });
  }
});

test("no listing that omits objects shortens a restore", async () => {
  const { site, cluster } = await backedUp();
  for (const omit of OMISSIONS) {
    await forEachListing(site.store, omitting(site.store, omit), async (store) => {
      expect(await latestIndex(keyedObjects(store, [1, 2]).listedTwice())).toBe(cluster.log.length);
    });
  }
});

test.each(["/parts-", "/snapshots/"])(
  "a new leader deletes nothing while stale listings omit %s",
  async (hidden) => {
    const { site, cluster } = await backedUp();
    const before = [...site.store.objects.keys()];
    site.isListed = (name) => !name.includes(hidden);
    cluster.elect(1);
    await site.wait(STALE_MS - 5000);
    site.isListed = () => true;
    await site.wait(2 * STALE_MS);
    expect([...site.store.objects.keys()]).toEqual(expect.arrayContaining(before));
    expect(cluster.leader.status).toMatchObject({ error: "", index: cluster.log.length });
  },
);

test("a leader never mistakes its own snapshot for a failed upload", async () => {
  const site = new Site(new Prng(1));
  site.isListed = (name) => !name.includes("/parts-");
  site.addCluster().write();
  await site.wait(3 * STALE_MS);
  expect(await latestIndex(keyedObjects(site.store, [1]))).toBe(2);
  const names = [...site.store.objects.keys()];
  const count = (part: string) => names.filter((name) => name.includes(part)).length;
  expect(count("/part-")).toBe(count("/parts-"));
});

test("one wrong listing does not end a chain", async () => {
  const site = new Site(new Prng(1));
  const cluster = site.addCluster();
  await writeFor(cluster, 5000);
  let isOmitted = false;
  site.isListed = (name) => isOmitted || !(isOmitted = name.includes("/parts-"));
  await site.wait(40_000);
  expect(isOmitted).toBe(true);
  expect(await listChains(site.store)).toHaveLength(1);
});
