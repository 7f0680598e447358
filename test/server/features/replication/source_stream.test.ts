import { expect, test } from "bun:test";
import { CannotFollow } from "../../../../src/server/features/replication/full_sync.ts";
import { SourceStream } from "../../../../src/server/features/replication/source_stream.ts";
import { encodeCommand } from "../../../system/resp_client.ts";

const lengthOf = (...commands: string[][]) => commands.map(encodeCommand).join("").length;

test("a portion has commands with their databases, and the position after them", () => {
  const stream = new SourceStream(100, 3);
  const commands = [["INCR", "a"], ["SELECT", "5"], ["SET", "b", "x".repeat(1000)], ["PING"]];
  expect(commands.map((argv) => stream.add(argv))).toEqual([false, false, false, false]);
  expect(stream.take()).toEqual({
    words: ["3", "2", "INCR", "a", "5", "3", "SET", "b", "x".repeat(1000)],
    offset: 100 + lengthOf(...commands),
    db: 5,
  });
  expect(stream.take()).toBeUndefined();
});

test("a transaction is never divided", () => {
  const stream = new SourceStream(0, 0);
  for (const argv of [["SET", "a", "1"], ["MULTI"], ["SET", "b", "1"]]) stream.add(argv);
  expect(stream.take()?.words).toEqual(["0", "3", "SET", "a", "1"]);
  expect(stream.take()).toBeUndefined();
  for (let i = 0; i < 3; i++) stream.add(["SET", "c", "x".repeat(200_000)]);
  expect(stream.isFull).toBe(false);
  stream.add(["EXEC"]);
  expect(stream.isFull).toBe(true);
  expect(stream.take()?.words.filter((word) => word === "SET")).toHaveLength(4);
});

test("the source asks how far its commands are applied", () => {
  const stream = new SourceStream(0, 0);
  expect(stream.add(["REPLCONF", "GETACK", "*"])).toBe(true);
  expect(stream.take()).toEqual({
    words: [],
    offset: lengthOf(["REPLCONF", "GETACK", "*"]),
    db: 0,
  });
});

test("a database that the cluster does not have stops replication", () => {
  expect(() => new SourceStream(0, 0).add(["SELECT", "16"])).toThrow(CannotFollow);
});
