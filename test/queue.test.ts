import { expect, test } from "bun:test";
import { type Load, runQueue } from "./queue.ts";

const job = (name: string, load: Load = "mixed", places = 1) => ({ name, load, places });

test("each job starts once, as soon as it has its places", async () => {
  const jobs = [job("wide", "mixed", 2), job("c1", "computes"), job("c2", "computes")];
  jobs.push(job("w1", "waits"), job("w2", "waits"), job("m1"), job("m2"));
  const ends = new Map<string, () => void>();
  const started: string[] = [];
  const done = runQueue(jobs, 3, ({ name }) => {
    started.push(name);
    return new Promise((end) => ends.set(name, end));
  });
  const startedAfter = async (name: string) => {
    ends.get(name)!();
    await Bun.sleep(1);
    return started.splice(0);
  };
  expect(started.splice(0)).toEqual(["c1", "w1", "wide", "m1"]);
  expect(await startedAfter("w1")).toEqual(["w2"]);
  expect(await startedAfter("wide")).toEqual(["m2", "c2"]);
  for (const name of ["c1", "c2", "m1", "m2", "w2"]) expect(await startedAfter(name)).toEqual([]);
  await done;
});

test("a job that never fits is an error", async () => {
  await expect(runQueue([job("wide", "mixed", 2)], 1, async () => {})).rejects.toThrow("places");
});
