import { expect, test } from "bun:test";
import { RecordingReader, RecordingWriter } from "../../../src/storage/sqlite/recording.ts";
import { bytesToSql } from "../../../src/storage/sqlite/bytes.ts";

test("a recording has the values that the connection itself would bind", () => {
  const plain = [null, 0, -0.5, 2 ** 53, -Infinity, -(2n ** 63n), "", "€", Buffer.from([0, 255])];
  const bytes = ["", "text", "\0", "\xe9", "a".repeat(1024), "a".repeat(1025), "b".repeat(900_000)];
  const writer = new RecordingWriter();
  for (let round = 0; round < 2; round++) {
    writer.statement(70_000, [...plain, ...bytes.map(bytesToSql)]);
    writer.statement(1, [5, null]);
    const reader = new RecordingReader(structuredClone(writer.take()));
    const stored = bytes.map(bytesToSql);
    expect([reader.statement(), reader.params()]).toEqual([70_000, [...plain, ...stored]]);
    expect([reader.statement(), reader.params()]).toEqual([1, [5, null]]);
    expect(reader.isAtEnd).toBe(true);
  }
});
