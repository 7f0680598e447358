// Fields that have expired and are still stored must look deleted to every command.

import { expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import { SINCE } from "../../../src/state_versions.ts";
import { countExpiredFields, haveAllFieldsExpired } from "../../../src/storage/field_expiry.ts";
import { isExpiredAt } from "../../../src/storage/expiry_rule.ts";
import { expiryAt, withNewOffset } from "../../../src/storage/wall_offsets.ts";
import { show } from "../compare.ts";
import { LocalRunner } from "../local_runner.ts";
import { randomCommand, randomKey } from "../random_commands.ts";
import { NOW_MS, type StoredRunner, storedRunners } from "../typed_runner.ts";

const open = storedRunners();

/** A runner whose hash `h` has a TTL, `living` fields, and `expired` fields that are still stored. */
function withHash(living: number, expired: number, isDeleted = false): StoredRunner {
  const stored = open();
  for (let i = 0; i < living; i++) stored.ask(`HSET h living${i} 1`);
  for (let i = 0; i < expired && !isDeleted; i++) stored.ask(`HSETEX h PX 5 FIELDS 1 old${i} 1`);
  stored.ask("PEXPIRE h 600000");
  stored.runner.context.logTimeMs = stored.runner.context.nowMs = NOW_MS + 6;
  return stored;
}

test("a hash whose fields have all expired is absent for the commands of other types", () => {
  const random = new Prng(5);
  const [clean, littered] = [new LocalRunner(NOW_MS), new LocalRunner(NOW_MS)];
  for (let i = 0; i < 20_000; i++) {
    const { context } = littered;
    const [db, key] = [random.below(3), randomKey(random)];
    if (context.findInDatabase(db, key) === undefined) {
      context.ops.del(db, key);
      context.ops.edit(db, key, "hash").set("field", "1", NOW_MS - 1 - random.below(1000));
    }
    const argv = randomCommand(random);
    if (argv[0] === "KEYS" || argv[0] === "SCAN") continue;
    const [ours, theirs] = [littered.exec(argv, 3), clean.exec(argv, 3)];
    expect(`${show(argv)} ${ours}`).toBe(`${show(argv)} ${theirs}`);
  }
});

const REQUESTS = [
  "EXISTS h",
  "TYPE h",
  "HLEN h",
  "HRANDFIELD h",
  "HRANDFIELD h 5",
  "HRANDFIELD h -5",
  "DUMP h",
  "KEYS *",
  "KEYS h*",
  "SCAN 0",
  "SCANNAMES 0",
  "RANDOMKEY",
  "HSET h new 1",
  "HINCRBY h old0 1",
  "HSETEX h NX FIELDS 1 new 1",
  "HDEL h living0",
  "RENAME h other",
  "LPUSH h item",
  "SET h value NX",
  "DEL h",
];

test.each([[0, 1], [0, 3000], [1, 1], [1, 3000]])(
  "a hash with %d living and %d expired fields answers as if those were deleted",
  (living, expired) => {
    const [littered, clean] = [withHash(living, expired), withHash(living, expired, true)];
    for (const stored of [littered, clean]) stored.ops.copy(0, "h", 1, "h");
    for (const request of REQUESTS) {
      const [ours, theirs] = [littered, clean].map(({ ask, ops }) => {
        const replies = [request, ask(request), ask("PTTL h"), ask("HLEN h")];
        ops.deleteAll(0);
        ops.copy(1, "h", 0, "h");
        return replies;
      });
      expect(ours).toEqual(theirs);
    }
  },
);

test("a read is repeated if the last field has expired by the clock, but not by log time", () => {
  const { runner: { context }, ask } = withHash(0, 2);
  context.logTimeMs = NOW_MS;
  expect([ask("EXISTS h"), context.dueSeen]).toEqual([1, true]);
  context.dueSeen = false;
  expect([ask("HLEN h"), context.dueSeen]).toEqual([2, true]);
});

test("the log of an earlier version keeps the hash", () => {
  const { runner: { context }, ask } = withHash(0, 2);
  context.version = SINCE.expiredAsDeleted - 1;
  expect([ask("EXISTS h"), ask("HLEN h")]).toEqual([1, 2]);
});

test("expired fields are counted exactly, also after adjustments of the wall clock", () => {
  const random = new Prng(7);
  const { ops, runner: { context } } = open();
  for (let round = 0; round < 300; round++) {
    const [hash, expiries] = [ops.edit(0, `h${round}`, "hash"), [] as number[]];
    let wall = context.wall;
    for (let left = 1 + random.below(6); left > 0; left--) {
      if (random.below(3) === 0) wall = withNewOffset(wall, random.below(20) - 10, NOW_MS);
      const atMs = NOW_MS + random.below(20);
      expiries.push(random.below(2) === 0 ? atMs : expiryAt(wall, atMs));
      hash.set(`f${left}`, "", expiries.at(-1)!);
    }
    const rules = { version: context.version, wall };
    for (let timeMs = NOW_MS; timeMs < NOW_MS + 45; timeMs++) {
      const count = expiries.filter((atMs) => isExpiredAt(rules, atMs, timeMs)).length;
      expect([countExpiredFields(rules, hash, timeMs), haveAllFieldsExpired(rules, hash, timeMs)])
        .toEqual([count, count === expiries.length]);
    }
  }
});
