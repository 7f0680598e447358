import { expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import { BackupOverview } from "../../../src/node/backups/overview.ts";
import { keyedObjects } from "../../../src/simulator/nodes/backup_store.ts";
import { Site } from "./model_cluster.ts";

const READING = { endpoint: "https://s3.example.com", urlStyle: "path" } as const;
const PLACE = { url: "s3://bucket/balsa", keys: [new Uint8Array(32)], ...READING };

test("the overview has all clusters of a location, and reads it at most every few seconds", async () => {
  const site = new Site(new Prng(1));
  const store = site.store.through((run) => run());
  const objects = keyedObjects(store, [1]);
  let looks = 0;
  const directories = store.directories.bind(store);
  store.directories = (prefix) => {
    looks++;
    return directories(prefix);
  };
  let nowMs = 0;
  const overview = new BackupOverview(PLACE, objects, () => nowMs);
  const read = async () => JSON.parse(await overview.json());
  expect(await read()).toEqual({ place: PLACE.url, ...READING, isEncrypted: true, backups: [] });

  const cluster = site.addCluster();
  cluster.write(6);
  await site.wait(2000);
  looks = 0;
  expect((await read()).backups).toEqual([]);
  nowMs += 10_000;
  const [first, second] = await Promise.all([read(), read()]);
  const moment = { index: 7, time: "2026-05-04T00:00:00.000Z" };
  expect(first.backups).toEqual([
    {
      cluster: cluster.id,
      chain: 1,
      from: moment,
      to: moment,
      ranges: [{ from: moment, to: moment }],
      storedBytes: expect.any(Number),
      snapshots: [{ ...moment, bytes: 189, storedBytes: 190 }],
    },
  ]);
  expect(second).toEqual(first);
  expect(looks).toBe(1);

  // The place fails, and is asked again later.
  store.directories = () => Promise.reject(new Error("no answer in time"));
  nowMs += 10_000;
  await expect(read()).rejects.toThrow("no answer in time");
  store.directories = directories;
  nowMs += 10_000;
  expect(await read()).toEqual(first);
});
