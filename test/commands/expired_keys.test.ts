import { describe, expect, test } from "bun:test";
import { Prng } from "../../src/base/prng.ts";
import { DATABASE_COUNT } from "../../src/constants.ts";
import { SINCE } from "../../src/state_versions.ts";
import { show } from "./compare.ts";
import { LocalRunner } from "./local_runner.ts";
import { randomCommand, randomKey } from "./random_commands.ts";

const NOW_MS = 1_800_000_000_000;

describe("a key that has expired but is still stored", () => {
  test("is absent for every command", () => {
    const random = new Prng(5);
    const clean = new LocalRunner(NOW_MS);
    const littered = new LocalRunner(NOW_MS);
    for (let i = 0; i < 50_000; i++) {
      const { context } = littered;
      const [db, key] = [random.below(3), randomKey(random)];
      if (context.findInDatabase(db, key) === undefined) {
        context.ops.set(db, key, `${random.below(100)}`, NOW_MS - 1 - random.below(1000));
      }
      const argv = randomCommand(random);
      if (argv[0] === "KEYS" || argv[0] === "SCAN") continue;
      const [ours, theirs] = [littered.exec(argv, 3), clean.exec(argv, 3)];
      expect(`${show(argv)} ${ours}`).toBe(`${show(argv)} ${theirs}`);
    }
    expect(liveKeys(littered)).toEqual(liveKeys(clean));
  });

  test("is not listed", () => {
    const runner = new LocalRunner(NOW_MS);
    for (let i = 0; i < 5000; i++) runner.context.ops.set(0, `k${i}`, "", NOW_MS - 1);
    expect(runner.exec(["KEYS", "*"], 2)).toBe("*0\r\n");
    expect(runner.exec(["SCAN", "0", "COUNT", "9999"], 2)).toBe("*2\r\n$1\r\n0\r\n*0\r\n");
    expect(runner.exec(["RANDOMKEY"], 2)).toBe("$-1\r\n");
    runner.context.ops.set(0, "live", "", NOW_MS);
    expect(runner.exec(["RANDOMKEY"], 2)).toBe("$4\r\nlive\r\n");
    expect(runner.exec(["KEYS", "*"], 2)).toBe("*1\r\n$4\r\nlive\r\n");
    expect(runner.context.dueSeen).toBe(false);
  });

  test("stays visible, and is flagged as due, while only the clock has passed its expiry", () => {
    const { context } = new LocalRunner(NOW_MS);
    context.ops.set(0, "k", "v", NOW_MS + 5);
    expect(context.find("k")?.value).toBe("v");
    expect(context.dueSeen).toBe(false);
    context.nowMs = NOW_MS + 6;
    expect(context.find("k")?.value).toBe("v");
    expect(context.dueSeen).toBe(true);
  });
});

describe("a key in the millisecond of its expiry time", () => {
  function runnerAt(nowMs: number): LocalRunner {
    const runner = new LocalRunner(NOW_MS - 10);
    runner.exec(["SET", "k", "1", "PX", "10"], 2);
    runner.exec(["HSETEX", "h", "PX", "10", "FIELDS", "1", "f", "1"], 2);
    runner.context.logTimeMs = runner.context.nowMs = nowMs;
    return runner;
  }

  test.each([
    ["GET k", "PTTL k"],
    ["SET k 2 NX", "PTTL k"],
    ["SET k 2 KEEPTTL", "PTTL k"],
    ["MSETEX 1 k 2 KEEPTTL", "PTTL k"],
    ["INCR k", "PTTL k"],
    ["RENAME k other", "PTTL other"],
    ["COPY k other", "PTTL other"],
    ["HGET h f", "HPTTL h FIELDS 1 f"],
    ["HINCRBY h f 1", "HPTTL h FIELDS 1 f"],
    ["HSETEX h KEEPTTL FIELDS 1 f 2", "HPTTL h FIELDS 1 f"],
    ["COPY h other", "HPTTL other FIELDS 1 f"],
  ])("lives to its end after %s", (command, ttl) => {
    const runner = runnerAt(NOW_MS);
    runner.exec(command.split(" "), 2);
    expect(runner.exec(ttl.split(" "), 2)).toEndWith(":0\r\n");
    runner.context.logTimeMs = runner.context.nowMs = NOW_MS + 1;
    expect(runner.exec(ttl.split(" "), 2)).toEndWith(":-2\r\n");
  });

  test("is deleted by a new expiry at that time", () => {
    const runner = runnerAt(NOW_MS);
    expect(runner.exec(["PEXPIRE", "k", "0"], 2)).toBe(":1\r\n");
    expect(runner.exec(["EXISTS", "k"], 2)).toBe(":0\r\n");
  });

  test("has expired in the log of an earlier version", () => {
    const runner = runnerAt(NOW_MS);
    runner.context.version = SINCE.lastMillisecond - 1;
    expect(runner.exec(["EXISTS", "k"], 2)).toBe(":0\r\n");
    expect(runner.exec(["HEXISTS", "h", "f"], 2)).toBe(":0\r\n");
  });
});

/** Returns each unexpired key with its value and expiry. */
function liveKeys({ context }: LocalRunner): string[] {
  const keys: string[] = [];
  for (let db = 0; db < DATABASE_COUNT; db++) {
    for (const key of context.ops.keys(db)) {
      const record = context.findInDatabase(db, key);
      if (record === undefined) continue;
      keys.push(JSON.stringify([db, key, record.type, record.value, record.expireAtMs]));
    }
  }
  return keys.sort();
}
