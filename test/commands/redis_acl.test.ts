import { expect, test } from "bun:test";
import { RealRedis } from "../compat/real_redis.ts";
import { FakeNode } from "./fake_views.ts";

test("ACL CAT has Redis's categories, and those of the built-in modules", async () => {
  const words = (reply = "") => reply.split("\r\n").filter((line) => /^[a-z]/.test(line));
  const redis = await RealRedis.start();
  const real = await redis.connect();
  const expected = words(await real.send(["ACL", "CAT"]));
  real.close();
  await redis.stop();
  const node = new FakeNode();
  const actual = words(await node.runRaw(node.connect(), ["ACL", "CAT"]));
  expect(actual.toSorted()).toEqual(
    [
      ...expected,
      "json",
      "bloom",
      "search",
      "vectorset",
      "timeseries",
      "cuckoo",
      "cms",
      "topk",
      "tdigest",
    ].toSorted(),
  );
});
