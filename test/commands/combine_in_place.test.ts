// Combinations that are stored into one of their sources, beside the version that rewrites the key.
import { afterAll, expect, spyOn, test } from "bun:test";
import { SINCE } from "../../src/state_versions.ts";
import { PagedValue } from "../../src/storage/pages/paged_value.ts";
import { ApplyingNode, removeAll } from "../server/writes/applying_node.ts";
import { LocalRunner } from "./local_runner.ts";

const SIZE = 1100;
const { storage } = new ApplyingNode(1, { cacheBytes: 10_000_000 });
storage.ops.setApplied({ ...storage.ops.applied, version: SINCE.combinedInPlace });
storage.ops.reload();
afterAll(async () => {
  storage.ops.setApplied({ ...storage.ops.applied, index: 1 });
  await storage.close();
  removeAll();
});

/** The first member and the number of members. */
const KEYS: Readonly<Record<string, readonly [number, number]>> = {
  all: [0, SIZE],
  few: [SIZE - 3, 6],
  more: [SIZE - 1, 9],
  inner: [5, 3],
  most: [4, SIZE],
  half: [0, SIZE - 100],
};

/** What a client can see of a command, and the number of elements that it has written. */
function outcome(command: string, version: number): { seen: unknown[]; written: number } {
  const runner = new LocalRunner(1000, storage.ops);
  const run = (line: string) => runner.exec(line.split(" "), 2);
  const isSorted = command.startsWith("Z");
  runner.context.version = version;
  storage.ops.deleteAll(0);
  for (const key of new Set(command.split(" ").filter((word) => word in KEYS))) {
    const numbers = Array.from({ length: KEYS[key][1] }, (_, i) => KEYS[key][0] + i);
    const scored = numbers.map((n) => `${n === SIZE - 2 ? "inf" : n / 7} m${n}`);
    run(isSorted ? `ZADD ${key} ${scored.join(" ")}` : `SADD ${key} ${numbers.join(" ")}`);
  }
  run("EXPIRE all 100");
  const seen: unknown[] = [];
  runner.context.notifier = Object.assign((_: string, event: string) => void seen.push(event), {
    wantsOverwritten: true,
  });
  const before = runner.context.find("all")!.version;
  const changed = spyOn(PagedValue.prototype, "changed");
  seen.push(run(command));
  const written = changed.mock.calls.reduce((sum, [, , versions = 1]) => sum + versions, 0);
  changed.mockRestore();
  // WATCH compares it.
  expect(runner.context.find("all")?.version).not.toBe(before);
  const list = isSorted ? "ZRANGE all 0 -1 WITHSCORES" : "SMEMBERS all";
  seen.push(run(list), run("TTL all"), run("OBJECT ENCODING all"));
  return { seen, written };
}

test.each<[string, number]>([
  ["ZUNIONSTORE all 2 all few", 5],
  ["ZUNIONSTORE all 4 few all more none WEIGHTS -0.1 1 0.3 1", 11],
  ["ZUNIONSTORE all 2 few all AGGREGATE MIN", 3],
  ["ZUNIONSTORE all 3 all all most AGGREGATE MAX", 4],
  ["ZUNIONSTORE all 1 all", 0],
  ["ZINTERSTORE all 2 all most WEIGHTS 1 0", 5],
  ["ZDIFFSTORE all 3 all few more", 3],
  ["SUNIONSTORE all all few more", 8],
  ["SUNIONSTORE all inner all", 0],
  ["SINTERSTORE all most all", 4],
  ["SDIFFSTORE all all few inner", 6],
  // Most members change, or the result is small.
  ["ZUNIONSTORE all 2 all few WEIGHTS 2 1", SIZE + 3],
  ["ZUNIONSTORE all 2 all few AGGREGATE COUNT", SIZE + 3],
  ["ZUNIONSTORE all 2 all all", SIZE],
  ["ZDIFFSTORE all 2 all half", 100],
  ["ZDIFFSTORE all 2 few all", 3],
  ["SDIFFSTORE all all half", 100],
  ["SDIFFSTORE all all all", 0],
  ["SINTERSTORE all all few", 3],
])("%s writes %d members", (command, written) => {
  const { seen } = outcome(command, SINCE.combinedInPlace - 1);
  expect(outcome(command, SINCE.combinedInPlace)).toEqual({ seen, written });
}, 300_000);
