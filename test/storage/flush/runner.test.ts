import { expect, test } from "bun:test";
import type { FlushBatch } from "../../../src/storage/flush/writer.ts";
import { FlushRunner } from "../../../src/storage/flush/runner.ts";
import { RecordingWriter } from "../../../src/storage/sqlite/recording.ts";
import { type SqlDatabase, SqliteError, type SqlValue } from "../../../src/storage/sqlite/types.ts";
import { WorkerOutcome } from "../../../src/storage/workers/outcome.ts";

test("long values of a failed flush do not leak into the next flush", () => {
  const written: SqlValue[][] = [];
  let isFull = true;
  const sql: Partial<SqlDatabase> = {
    exec() {},
    prepare: () =>
      ({
        run(...values: SqlValue[]) {
          if (isFull) throw new SqliteError("full", "SQLITE_FULL");
          written.push(values);
          return 1;
        },
      }) as unknown as ReturnType<SqlDatabase["prepare"]>,
  };
  const runner = new FlushRunner(sql as SqlDatabase, new WorkerOutcome());
  const take = (key: string, long: string, more: Partial<FlushBatch>) => {
    const writer = new RecordingWriter();
    writer.statement(0, [key, `é${long}`]);
    const { data, strings } = writer.take();
    expect(strings).toHaveLength(1);
    runner.receiveStrings(strings);
    runner.receiveBatch({
      kind: "write",
      texts: [],
      data,
      first: false,
      last: false,
      ...more,
    });
  };
  take("a", "A", { first: true, texts: ["INSERT INTO t VALUES (?, ?)"] });
  take("b", "B", {});
  take("c", "C", { last: true });
  isFull = false;
  take("d", "D", { first: true });
  take("e", "E", { last: true });
  expect(written).toEqual([["d", "éD"], ["e", "éE"]]);
});
