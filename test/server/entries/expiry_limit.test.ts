import { expect, test } from "bun:test";
import { expiryLimit } from "../../../src/server/entries/expiry_limit.ts";
import { SINCE } from "../../../src/state_versions.ts";

const NOW_MS = 1_000_000;

// All nodes must delete the same keys, so these numbers belong to the version.
test.each([
  { commands: 0, gapMs: 2, keys: 32 },
  { commands: 0, gapMs: 0, keys: 1 },
  { commands: 1, gapMs: 1, keys: 6 },
  { commands: 50, gapMs: 0, keys: 100 },
  { commands: 1, gapMs: 1000, keys: 256 },
  { commands: 1, gapMs: 1, overdueMs: 300_000, keys: 256 },
  { commands: 1, gapMs: 1, defersExpiry: true, keys: 0 },
  { commands: 3, gapMs: 1, defersExpiry: true, overdueMs: 300_000, keys: 6 },
  { commands: 1, gapMs: 1, version: SINCE.pacedExpiry - 1, keys: 256 },
])("the expired keys that an entry deletes: %j", (row) => {
  const { commands, gapMs, overdueMs = 0, defersExpiry, version = SINCE.pacedExpiry, keys } = row;
  const ops = { applied: { logTimeMs: NOW_MS - gapMs }, nextExpiryMs: () => NOW_MS - overdueMs };
  const segments = commands === 0 ? [] : [{ commands: Array(commands) }];
  const context = { ops: ops as never, logTimeMs: NOW_MS, version };
  expect(expiryLimit(context, { segments: segments as never, defersExpiry })).toBe(keys);
});
