import { expect, test } from "bun:test";
import { type Load, runQueue } from "./queue.ts";

const job = (name: string, load: Load = "mixed") => ({ name, load });

test("each job starts once, as soon as a place is free", async () => {
  const jobs = [job("m0"), job("c1", "computes"), job("c2", "computes")];
  jobs.push(job("w1", "waits"), job("w2", "waits"), job("m1"), job("m2"));
  const ends = new Map<string, () => void>();
  const started: string[] = [];
  const done = runQueue(jobs, 2, ({ name }) => {
    started.push(name);
    return new Promise((end) => ends.set(name, end));
  });
  const startedAfter = async (name: string) => {
    ends.get(name)!();
    await Bun.sleep(1);
    return started.splice(0);
  };
  expect(started.splice(0)).toEqual(["c1", "w1", "m0", "m1"]);
  expect(await startedAfter("w1")).toEqual(["w2"]);
  expect(await startedAfter("m0")).toEqual(["m2"]);
  expect(await startedAfter("m1")).toEqual(["c2"]);
  for (const name of ["c1", "c2", "m2", "w2"]) expect(await startedAfter(name)).toEqual([]);
  await done;
});
