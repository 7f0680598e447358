import { expect, test } from "bun:test";
import { Touches } from "../../../../src/server/clients/touches.ts";
import { TimeoutBatches } from "../../../../src/server/features/blocked_clients/timeout_batches.ts";
import { UnloggedWaits } from "../../../../src/server/features/blocked_clients/unlogged_waits.ts";
import { encodeTransaction } from "../../../../src/server/writes/transaction_entry.ts";
import { databaseId } from "../../../../src/storage/databases.ts";
import { ChangeRecorder } from "../../../../src/storage/metadata/change_recorder.ts";

const OTHER_TENANT = databaseId(7, 0);
const WAITS: [string, number, string, string[]][] = [
  ["first on a", 0, "BLPOP a 0", ["a"]],
  ["on c", 0, "BLPOP c 0", ["c"]],
  ["on a and b", 0, "BLPOP a b 0", ["a", "b"]],
  ["from d to c", 0, "BLMOVE d c LEFT LEFT 0", ["d"]],
  ["of a tenant", OTHER_TENANT, "BLPOP a 0", ["a"]],
];
const OWN = ["first on a", "on c", "on a and b", "from d to c"];

function waiting() {
  const waits = new UnloggedWaits(new Touches(new ChangeRecorder()));
  const logged: string[] = [];
  for (const [name, db, line, keys] of WAITS) {
    waits.add({ db, argv: line.split(" "), keys, log: () => logged.push(name) });
  }
  return { waits, logged };
}

const exec = (line: string) => encodeTransaction("write", [], [{ db: 0, argv: line.split(" ") }]);

test.each<[string[], string[]]>([
  [["SET", "other", "1"], []],
  [["LPUSH", "c", "job"], ["on c"]],
  [["LPUSH", "b", "job"], ["first on a", "on a and b"]],
  [["LPUSH", "d", "job"], ["on c", "from d to c"]],
  [["SORT", "other", "STORE", "c"], ["on c"]],
  [["IDEMPOTENT", "id", "1000", "SET", "other", "1"], []],
  [["IDEMPOTENT", "id", "1000", "EVAL", "return", "0"], OWN],
  [["IDEMPOTENT", "id", "1000", "LPUSH", "c", "job"], ["on c"]],
  [["IDEMPOTENT", "id", "1000", ...exec("LPUSH c job")], []],
  [exec("IDEMPOTENT id 1000 \0as default GET c"), ["on c"]],
  [["EVAL", "return", "0"], OWN],
  [exec("SET other 1"), []],
  [exec("LPUSH c job"), ["on c"]],
  [exec("EVAL return 0"), OWN],
  [["SWAPDB", "0", "1"], [...OWN, "of a tenant"]],
  [["\0cancel", "1"], []],
  [[], []],
])("%j logs the waits %j, in their order", (argv, expected) => {
  const { waits, logged } = waiting();
  expect(waits.logAheadOf({ db: 0, argv })).toBe(expected.length > 0);
  expect(logged).toEqual(expected);
  expect(waits.size).toBe(WAITS.length - expected.length);
});

test("a change that no command announced logs the waits for its key", () => {
  const { waits, logged } = waiting();
  waits.touched("set", OTHER_TENANT, "a");
  expect(logged).toEqual(["of a tenant"]);
  waits.logAll();
  expect([waits.isIdle, waits.bytes]).toEqual([true, 0]);
});

test("a lone timeout is not delayed, and those that follow it fall due together", () => {
  let nowMs = 0;
  const timers: [number, () => void][] = [];
  const after = (delayMs: number, run: () => void) => {
    timers.push([delayMs, run]);
    return { cancel() {} };
  };
  const batches = new TimeoutBatches({ after, monotonicMs: () => nowMs });
  const expired: string[] = [];
  const schedule = (name: string) => batches.schedule(() => expired.push(name));
  schedule("lone");
  nowMs = 30;
  schedule("second");
  schedule("served meanwhile")!.cancel();
  schedule("third");
  expect([expired, timers.map(([delayMs]) => delayMs)]).toEqual([["lone"], [70]]);
  timers[0][1]();
  expect(expired).toEqual(["lone", "second", "third"]);
});
