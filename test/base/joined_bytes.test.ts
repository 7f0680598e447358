import { expect, test } from "bun:test";
import { joinedIn, pushJoined, slicesOf } from "../../src/base/joined_bytes.ts";

test("slicesOf cuts an argument in parts as it cuts the whole", () => {
  const argv: string[] = [];
  pushJoined(argv, ["abcde", "f", "", "g", "hijklmnop", "q"]);
  const joined = joinedIn(argv);
  expect([...slicesOf(argv[0], 4, joined)]).toEqual(["abcd", "efgh", "ijkl", "mnop", "q"]);
  expect([...slicesOf("another of its 17", 9, joined)]).toEqual(["another o", "f its 17"]);
});
