import { expect, test } from "bun:test";
import { BackgroundAppends } from "../../../src/storage/log/background_appends.ts";
import { LogCommits } from "../../../src/storage/log/commits.ts";

test("a failed append reaches the loop, even if a caller of settle has caught it", () => {
  const finishedJobMs = () => {
    throw new Error("fsync failed");
  };
  const writer = { begin() {}, wait() {}, finishedJobMs };
  const appends = new BackgroundAppends(writer as never, "worker", new LogCommits());
  appends.begin({ share() {} } as never, {} as never, { rowBytes: 0, finish() {}, written() {} });
  expect(() => appends.settle()).toThrow("fsync failed");
  expect(() => appends.poll()).toThrow("fsync failed");
});
