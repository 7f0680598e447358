import { expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import { ElementChanges } from "../../../src/storage/collections/element_changes.ts";
import type { ElementRow } from "../../../src/storage/collections/element_tables.ts";
import { SparseElements } from "../../../src/storage/collections/sparse_elements.ts";
import { WorkMeter } from "../../../src/storage/meters/work_meter.ts";

/**
 * Returns the contents of a table after these rows are written in order. A row without a value is
 * deleted.
 */
function written(rows: Iterable<ElementRow>): unknown {
  const table = new Map<unknown, unknown>();
  for (const [id, value] of rows) {
    if (value === undefined) table.delete(id);
    else table.set(id, value);
  }
  return [...table].sort();
}

test("rows that come together are as if each had come by itself", () => {
  const prng = new Prng(7);
  for (let round = 0; round < 300; round++) {
    const changes = new ElementChanges(new WorkMeter());
    const model = new Map<string, ElementRow>();
    for (let step = 0; step < 12; step++) {
      const id = `id${prng.below(30)}`;
      const kind = prng.below(8);
      if (kind < 3) {
        const ids = Array.from({ length: 5 }, () => `id${prng.below(30)}`);
        changes.addNew({ length: ids.length, row: (at) => [ids[at], step] });
        for (const each of ids) model.set(each, [each, step]);
      } else if (kind < 6) {
        const row = kind === 3 ? [id] : [id, step];
        changes.set(id, row);
        model.set(id, row);
      } else if (kind === 6) {
        expect([changes.get(id), changes.has(id)]).toEqual([model.get(id), model.has(id)]);
      } else if (prng.below(4) === 0) {
        changes.clear();
        model.clear();
      }
    }
    expect(written(changes.values())).toEqual(written(model.values()));
    expect(new Map([...changes].sort())).toEqual(new Map([...model].sort()));
    expect([changes.size, [...changes.keys()].sort()]).toEqual([
      model.size,
      [...model.keys()].sort(),
    ]);
  }
});

test("a long search among changes that no flush has written tells of it on the way", () => {
  const work = new WorkMeter(1000);
  let told = 0;
  work.listener = () => told++;
  const rows = (from: number, length: number) => ({
    length,
    row: (at: number) => [`member:${from + at}`, from + at + 1],
  });
  const [older, newer] = [new ElementChanges(work), new ElementChanges(work)];
  older.addNew(rows(0, 40_000));
  newer.addNew(rows(20_000, 40_000));
  expect([newer.has("member:0"), newer.has("member:20000"), told]).toEqual([false, true, 40]);
  const overlays = () => [newer, older];
  const sparse = new SparseElements({
    rowBytes: () => 1,
    elements: undefined as never,
    table: "set",
    read: () => undefined as never,
    overlays,
    work,
    count: () => 60_000,
  });
  told = 0;
  const streams = sparse.streams(0);
  expect(told).toBeGreaterThan(160);
  expect(streams.length).toBe(2);
  let count = 0;
  while (streams[1].advance()) count++;
  expect(count).toBe(60_000);
});
