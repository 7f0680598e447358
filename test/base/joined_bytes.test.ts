import { expect, test } from "bun:test";
import { noteRunning, pushJoined, slicesOf } from "../../src/base/joined_bytes.ts";

test("slicesOf cuts an argument in parts as it cuts the whole", () => {
  const argv: string[] = [];
  pushJoined(argv, ["abcde", "f", "", "g", "hijklmnop", "q"]);
  noteRunning(argv);
  expect([...slicesOf(argv[0], 4)]).toEqual(["abcd", "efgh", "ijkl", "mnop", "q"]);
  expect([...slicesOf("another of its 17", 9)]).toEqual(["another o", "f its 17"]);
});
