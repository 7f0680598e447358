import { expect, test } from "bun:test";
import { globMatches } from "../../../../src/commands/glob.ts";
import { Patterns } from "../../../../src/server/features/pubsub/patterns.ts";

test("Patterns finds the same matches as a linear search, and tries no unrelated pattern", () => {
  const long = "n".repeat(200);
  const all = ["news.*", "*", "n?ws.a", "[mn]*", "news\\.a", "news.a", "", "n\\", `${long}a*`];
  const patterns = new Patterns();
  for (const each of all) patterns.add(each);
  for (let n = 0; n < 1000; n++) patterns.add(`news.${n}.*`);
  for (const channel of ["news.a", "news.", "m", "", "n\\", `${long}a`, `${long}b`]) {
    patterns.tries = 0;
    expect(patterns.matching(channel)).toEqual(all.filter((each) => globMatches(each, channel)));
    expect(patterns.tries).toBeLessThanOrEqual(all.length);
  }
  for (const each of all) patterns.delete(each);
  expect(patterns.matching("news.7.a")).toEqual(["news.7.*"]);
});
