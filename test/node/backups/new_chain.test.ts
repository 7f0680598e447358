import { expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import { latestIndex } from "../../../src/simulator/invariants/backups.ts";
import { keyedObjects } from "../../../src/simulator/nodes/backup_store.ts";
import { Site } from "./model_cluster.ts";

test("a chain does not begin with a snapshot that the log no longer follows", async () => {
  const site = new Site(new Prng(1));
  const cluster = site.addCluster();
  cluster.write(5);
  cluster.onSnapshot = () => {
    cluster.onSnapshot = undefined;
    cluster.write(5);
    cluster.compact(true);
    cluster.write(5);
  };
  await site.wait(10_000);
  expect(cluster.leader.status).toMatchObject({ index: 16, failures: 0 });
  expect(await latestIndex(keyedObjects(site.store, [1]))).toBe(16);
});

test("a leader notices by itself that the location has lost its objects", async () => {
  const site = new Site(new Prng(1));
  const cluster = site.addCluster();
  cluster.write(5);
  await site.wait(3000);
  site.store.objects.clear();
  await site.wait(30_000);
  expect(await latestIndex(keyedObjects(site.store, [1]))).toBe(6);
});
