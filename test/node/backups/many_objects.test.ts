// `bun run bench --backup-files` measures the same with the files of a week.
import { expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import { listChains } from "../../../src/node/backups/layout.ts";
import { verify } from "../../../src/node/backups/verify.ts";
import { readBackup } from "../../../src/simulator/invariants/backups.ts";
import { keyedObjects } from "../../../src/simulator/nodes/backup_store.ts";
import { Site } from "./model_cluster.ts";

test("checks and restores do not list the log again for each snapshot", async () => {
  const site = new Site(new Prng(1));
  site.keep = [{ count: 1, periodMs: 3_600_000 }];
  const cluster = site.addCluster();
  for (let left = 300; left > 0; left--) {
    cluster.write();
    await site.wait(1000);
  }
  const store = site.store.copy();
  let listed = 0;
  store.list = async function* (directory, after) {
    for await (const object of site.store.list(directory, after)) {
      listed++;
      yield object;
    }
  };
  const objects = keyedObjects(store, [1]);
  const listings = async (work: () => Promise<unknown>) => {
    listed = 0;
    await work();
    return listed / store.objects.size;
  };
  const chains = await listChains(store);
  expect(await listings(() => verify(objects, chains))).toBeLessThan(2.5);
  expect(await listings(() => readBackup(objects, { until: "latest" }))).toBeLessThan(0.5);
  expect(await listings(() => readBackup(objects, { until: { index: 10 } }))).toBeLessThan(1.5);
  const tooLate = { until: { timeMs: site.clock.wallMs() + 1000 } };
  const refused = async () => await expect(readBackup(objects, tooLate)).rejects.toThrow("ends at");
  expect(await listings(refused)).toBeLessThan(2.5);
});
