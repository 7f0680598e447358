import { Buffer } from "node:buffer";
import process from "node:process";
import { expect, test } from "bun:test";
import { pushJoined } from "../../../../src/base/joined_bytes.ts";
import { SlowLog } from "../../../../src/server/features/monitoring/slow_log.ts";
import { FakeSession } from "../../fakes.ts";

test("add: keeps the beginning of long arguments, also of those that came in parts", () => {
  const log = new SlowLog();
  const argv = ["MSET", "a", "x".repeat(12), "b"];
  pushJoined(argv, ["0123456789abcdef", "ghi"]);
  argv.push("c");
  pushJoined(argv, ["01", "23456789", "abcd"]);
  const slowLogArguments = { argumentsMax: 32, bytesMax: 10 };
  log.add(new FakeSession(), argv, 20, 0, { slowLogMax: 128, slowLogArguments });
  expect(log.entries[0].argv).toEqual([
    "MSET",
    "a",
    "xxxxxxxxxx... (2 more bytes)",
    "b",
    "0123456789... (9 more bytes)",
    "c",
    "0123456789... (4 more bytes)",
  ]);
});

test("add: does not keep the rest of long arguments in memory", () => {
  const log = new SlowLog();
  const value = Buffer.alloc(30e6, "abc");
  const limits = { slowLogMax: 128, slowLogArguments: { argumentsMax: 32, bytesMax: 128 } };
  Bun.gc(true);
  const before = process.memoryUsage().rss;
  for (let i = 0; i < 15; i++) {
    log.add(new FakeSession(), ["SET", "key", value.toString("latin1")], 20, 0, limits);
    Bun.gc(true);
  }
  expect(log.entries.length).toBe(15);
  expect(process.memoryUsage().rss - before).toBeLessThan(200e6);
});
