import { afterAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { sortedNames } from "../../src/runtime/sorted_names.ts";
import { cleanupAll, scratchDirectory } from "../system/harness.ts";

afterAll(cleanupAll);

test("a directory that grows while it is read shows no gap", async () => {
  const path = scratchDirectory();
  let count = 0;
  const add = (more: number): void => {
    for (; more > 0; more--) writeFileSync(join(path, String(++count).padStart(16, "0")), "");
  };
  add(3000);
  for (let round = 0; round < 10; round++) {
    const before = count;
    const reading = sortedNames(path);
    for (let turn = 0; turn < 10; turn++) await setImmediate(add(30));
    const names = [...await reading];
    expect(names.length).toBeGreaterThanOrEqual(before);
    expect(Number(names.at(-1))).toBe(names.length);
  }
}, 120_000);
