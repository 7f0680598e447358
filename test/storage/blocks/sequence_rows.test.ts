import { expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import { compareKeys } from "../../../src/storage/blocks/block.ts";
import type { SequenceTableName } from "../../../src/storage/blocks/block_table.ts";
import {
  type ElementRow,
  ElementTables,
  rangeRow,
} from "../../../src/storage/collections/element_tables.ts";
import { DamagedStateError } from "../../../src/storage/errors.ts";
import { RecordedDatabase } from "../../../src/storage/sqlite/recorded_database.ts";
import { FlushRunner } from "../../../src/storage/flush/runner.ts";
import { StateTables } from "../../../src/storage/flush/tables.ts";
import { GAP } from "../../../src/storage/collections/list.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import { idRow } from "../../../src/storage/streams/rows.ts";
import { WorkerOutcome } from "../../../src/storage/workers/outcome.ts";

const driver = await loadSqlite();
const OWNER = 7;

/** A state.db with a key of the type, and ways to write its elements. */
function open(table: SequenceTableName) {
  const sql = driver.open(":memory:", { memory: true, synchronous: "normal" });
  const recorder = new RecordedDatabase(sql);
  const { elements } = new StateTables(recorder);
  const type = table === "list" ? "list" : "stream";
  sql.exec(`INSERT INTO keys VALUES (1, 0, 'k', '${type}', 1, NULL, '', NULL, ${OWNER}, '{}')`);
  const runner = new FlushRunner(sql, new WorkerOutcome());
  let known = 0;
  const sequence = elements.sequence(table);
  return {
    sql,
    elements,
    sequence,
    write: (rows: readonly ElementRow[]) => void [...sequence.write(OWNER, rows)],
    /** As the worker does it. */
    writeRecorded(rows: readonly ElementRow[]) {
      recorder.isOn = true;
      void [...sequence.write(OWNER, rows)];
      recorder.isOn = false;
      const texts = recorder.texts.slice(known);
      known += texts.length;
      runner.run({ kind: "write", texts, first: true, last: true }, recorder.take());
    },
    count: (name: string) => sql.prepare(`SELECT count(*) AS n FROM ${name}`).get()?.n,
    view: () => sql.prepare(`SELECT * FROM ${type}s`).all(),
  };
}

/** Keys that ascend with `n`. Those of streams pass 2^53 in both columns. */
function keyOf(table: SequenceTableName, n: number): ElementRow {
  if (table === "list") return [(n - 2000) * GAP / 2];
  const [ms, seq] = [Math.floor(n / 50), n % 50];
  const wide = (part: number, from: number) => part < from ? part + 1 : 2n ** 60n + BigInt(part);
  return idRow({ ms: wide(ms, 70), seq: wide(seq, 45) });
}

function randomChanges(table: SequenceTableName, prng: Prng): ElementRow[] {
  const value = () => {
    const dice = prng.below(200);
    if (dice === 0) return "long".repeat(prng.below(5000));
    return ["", "\0\xff", "x".repeat(dice)][dice % 10] ?? `v${prng.below(300)}`;
  };
  const rows: ElementRow[] = [];
  for (let runs = 1 + prng.below(3); runs > 0; runs--) {
    const [start, step] = [prng.below(4000), [1, 2, 2, -2, 97][prng.below(5)]];
    const count = 1 + prng.below([3, 40, 700][prng.below(3)]);
    const kind = prng.below(5);
    if (kind === 0 && table === "list") {
      const [[from], [to]] = [keyOf(table, start), keyOf(table, start + count)];
      rows.push(rangeRow(from as number, to as number));
      continue;
    }
    for (let at = 0; at < count; at++) {
      const key = keyOf(table, (start + at * step + 4000 * 100) % 4000);
      rows.push(kind === 1 ? key : [...key, value()]);
    }
  }
  return rows;
}

for (const table of ["list", "stream_entry"] as const) {
  for (const isOld of [false, true]) {
    const what = isOld ? "rows of an earlier version stay rows" : "blocks answer as rows do";
    test(`${table}: ${what}, after random changes on either thread`, () => {
      const prng = new Prng(isOld ? 1 : 2);
      const [plain, tested] = [open(table), open(table)];
      const width = keyOf(table, 0).length;
      for (const { elements } of isOld ? [plain, tested] : []) {
        elements.write(table, OWNER, [...keyOf(table, 9999), "old"]);
      }
      for (let round = 0; round < 150; round++) {
        const changes = randomChanges(table, prng);
        for (const row of changes) plain.elements.write(table, OWNER, row);
        (round % 2 === 0 ? tested.write : tested.writeRecorded)(changes);
        const [from, to] = [0, 0].map(() => keyOf(table, prng.below(4000)))
          .sort((a, b) => compareKeys(a, b, width));
        if (round % 25 === 0) {
          while (plain.elements.trim(table, OWNER, from, 100));
          void [...tested.sequence.trim(OWNER, from)];
        }
        const answers = [plain, tested].map(({ sequence, elements }) => {
          const same = new Prng(round);
          return [false, true].map((reverse) => {
            const slice = { skip: same.below(2) * same.below(600), limit: 1 + same.below(600) };
            const rows = sequence.slice(OWNER, from, to, { ...slice, reverse });
            if (table !== "list" || rows.length === 0) return rows;
            const run = { first: from[0] as number, last: to[0] as number, length: 0 };
            const measured = elements.lists.measure(OWNER, run, slice.limit, reverse);
            const value = `v${same.below(300)}`;
            return [rows, measured, elements.lists.search(OWNER, run.first, run.last, value)];
          });
        });
        expect(answers[1]).toEqual(answers[0]);
      }
      expect([...tested.sequence.each(OWNER)]).toEqual([...plain.sequence.each(OWNER)]);
      expect(plain.view().length).toBeGreaterThan(500);
      expect(tested.view()).toEqual(plain.view());
      expect(tested.count(table)).toBe(isOld ? plain.count(table) : 0);
    });
  }
}

test("elements that come one by one share blocks, at both ends", () => {
  const { write, count, sequence } = open("list");
  for (let n = 0; n < 1000; n++) write([[(n % 2 === 0 ? n : -n) * GAP, `element ${n}`]]);
  expect([...sequence.each(OWNER)]).toHaveLength(1000);
  expect(count("list_block")).toBeLessThan(20);
});

test.each([0, 1, 2])(
  "each element of a run is found by its index, with %d uneven places",
  (count) => {
    const { write, elements } = open("list");
    const rows = Array.from({ length: 700 }, (_, n): ElementRow => [n * GAP, `${n}`]);
    // After both, the run is as long as an even one between its ends.
    if (count > 0) rows.splice(256, 1);
    if (count > 1) rows.splice(600, 0, [600 * GAP + 1, "inserted"]);
    write(rows);
    const run = { first: 5 * GAP - 1, last: 1e9, length: rows.length - 5 };
    for (let skip = 0; skip < run.length; skip += 7) {
      const read = (reverse: boolean) =>
        elements.lists.read(OWNER, run, { skip, limit: 1, reverse });
      expect<unknown>([read(false), read(true)]).toEqual([[rows[5 + skip]], [rows.at(-1 - skip)]]);
    }
  },
);

test("a reader goes on where it was, although the blocks are cut anew meanwhile", () => {
  const { write, sequence } = open("list");
  const rows = Array.from({ length: 9000 }, (_, n): ElementRow => [n * GAP, `${n}`]);
  write(rows);
  const read: ElementRow[] = [];
  const walk = { from: [0], to: [1e9], limit: Infinity, reverse: false, needs: "values" } as const;
  for (const { block, from, to } of sequence.blocks(OWNER, walk)) {
    if (read.push(...block.rows().slice(from, to)) !== 256) continue;
    write([rangeRow(0, 1e9), ...rows.slice(0, 100)]);
    write(rows.slice(100));
  }
  expect(read).toEqual(rows);
});

test.each(["ends = '[1'", "keys = '[0]'", "data = x'00'"])("%s is a damaged block", (change) => {
  const { write, sql, sequence } = open("list");
  write([[0, "a"], [1, "b"]]);
  sql.exec(`UPDATE list_block SET ${change}`);
  expect(() => [...sequence.each(OWNER)]).toThrow(DamagedStateError);
});

// A read of a copy may begin with the rows of its source just after a flush has changed them.
test("what is known of a run holds for one owner", () => {
  const { sequence, elements } = open("list");
  void [...sequence.write(1, [[GAP, "x"], [2 * GAP, "y"]])];
  void [...sequence.write(2, [[0, "a"], [GAP, "b"]])];
  const run = { first: 0, last: 9 * GAP, length: 2 };
  const second = (owner: number) => elements.lists.read(owner, run, { skip: 1, limit: 1 });
  expect([second(1), second(2)]).toEqual([[[2 * GAP, "y"]], [[GAP, "b"]]]);
});

test("a file without tables of blocks is read as it is", () => {
  const { sql, elements } = open("list");
  elements.write("list", OWNER, [0, "a"]);
  sql.exec("DROP TABLE list_block");
  expect([...new ElementTables(sql).sequence("list").each(OWNER)]).toEqual([[0, "a"]]);
  new StateTables(sql);
  expect(sql.prepare("SELECT * FROM lists").all()).toEqual([{ db: 0, key: "k", value: "a" }]);
});
