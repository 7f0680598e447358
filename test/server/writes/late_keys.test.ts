import { expect, test } from "bun:test";
import { LateKeys } from "../../../src/server/writes/late_keys.ts";
import { expiryAt, NO_OFFSETS, withNewOffset } from "../../../src/storage/wall_offsets.ts";

test("all late keys of a page are retimed, even if they do not fit in one entry", () => {
  const keys = Array.from({ length: 100 }, (_, at) => String(at).padEnd(2000, "k"));
  const beforeJump = withNewOffset(NO_OFFSETS, 0, 0);
  const wall = withNewOffset(beforeJump, 60_000, 1);
  const ops = {
    applied: { wall, logTimeMs: 2 },
    databases: () => [0],
    size: () => keys.length,
    sizeWithExpiry: () => keys.length,
    scan: () => ({ cursor: 0, keys }),
    findWithoutUse: () => ({ type: "string", expireAtMs: expiryAt(beforeJump, 100_000) }),
  };
  const entries: string[][] = [];
  const writes = { proposeOwn: (argv: string[]) => entries.push(argv.slice(2)) > 0 };
  const clock = { monotonicMs: () => 0, after() {} };
  const lateKeys = new LateKeys({ ops, writes, clock, schedule() {} } as never);
  lateKeys.roleChanged(true);
  lateKeys.propose();
  expect(entries.flat()).toEqual(keys);
  expect(entries.map(({ length }) => length)).toEqual([32, 32, 32, 4]);
});
