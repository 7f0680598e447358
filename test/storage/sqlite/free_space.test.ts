import { afterAll, expect, spyOn, test } from "bun:test";
import { symlinkSync } from "node:fs";
import { join } from "node:path";
import { hadSpaceFor } from "../../../src/storage/sqlite/errors.ts";
import { testWhere } from "../../machine.ts";
import { cleanupAll, scratchDirectory } from "../../system/harness.ts";

afterAll(cleanupAll);

test("a directory in which the probe can be written had space", () => {
  expect(hadSpaceFor(join(scratchDirectory(), "log.db"))).toBe(true);
});

testWhere(process.platform === "linux", "/dev/full")(
  "the first probe that finds space again counts only long after a shortage",
  () => {
    const path = join(scratchDirectory(), "log.db");
    const probeFull = () => {
      symlinkSync("/dev/full", `${path}.${process.pid}.probe`);
      return hadSpaceFor(path);
    };
    const now = spyOn(performance, "now").mockReturnValue(0);
    try {
      expect([probeFull(), hadSpaceFor(path), hadSpaceFor(path)]).toEqual([false, false, true]);
      expect(probeFull()).toBe(false);
      now.mockReturnValue(60_000);
      expect(hadSpaceFor(path)).toBe(true);
    } finally {
      now.mockRestore();
    }
  },
);
