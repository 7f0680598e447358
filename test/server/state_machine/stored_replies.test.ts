import { afterAll, expect, test } from "bun:test";
import { SINCE } from "../../../src/state_versions.ts";
import { ApplyingNode, removeAll } from "../writes/applying_node.ts";

afterAll(removeAll);

test("the replies of version 9 move to the data, and hold throughout and after a restart", async () => {
  const node = new ApplyingNode(1);
  const requests = Array.from(
    { length: 700 },
    (_, at) => ["IDEMPOTENT", `key ${at}`, "5000", "INCR", "n"],
  );
  let firstSequence = 1;
  const apply = (timeMs: number, argvs: string[][]) => {
    node.replies.clear();
    node.expect(firstSequence, argvs);
    const commands = argvs.map((argv) => ({ db: 0, argv }));
    node.apply(timeMs, { node: 1, incarnation: 1, firstSequence, commands });
    firstSequence += argvs.length;
    return [...node.replies.values()];
  };
  const setVersion = (version: number) =>
    node.storage.ops.setApplied({ ...node.storage.ops.applied, version });
  const sizes = () => [node.storage.metadata.idempotency.size, node.storage.ops.replies.size];

  setVersion(SINCE.repliesAsData - 1);
  const replies = apply(1, requests);
  expect(sizes()).toEqual([700, 0]);
  setVersion(SINCE.repliesAsData);
  for (const moved of [256, 512, 700, 700]) {
    expect(apply(2, requests)).toEqual(replies);
    expect(sizes()).toEqual([700 - moved, moved]);
    await node.storage.close();
    node.start();
    node.catchUp();
  }
  expect(node.storage.ops.find(0, "n")?.value).toBe("700");
  expect(node.storage.ops.size(0)).toBe(1);
});
