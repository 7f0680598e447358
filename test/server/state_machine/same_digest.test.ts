import { afterAll, expect, test } from "bun:test";
import { SOURCE, SOURCE_NAME } from "../../../src/server/features/replication/source_command.ts";
import { STATE_VERSION_NEWEST } from "../../../src/state_versions.ts";
import { ApplyingNode, removeAll } from "../writes/applying_node.ts";

afterAll(removeAll);

test("REPLICAOF that ends a blocked command gives its own node the digest of the others", async () => {
  const nodes = [new ApplyingNode(1), new ApplyingNode(2)];
  const block = { db: 0, argv: ["BLPOP", "queue", "0"] };
  const follow = { db: 0, argv: [SOURCE_NAME, "follow", "localhost", "6379"] };
  nodes[0].expect(1, [follow.argv], SOURCE);
  for (const node of nodes) {
    const { ops, metadata } = node.storage;
    ops.setApplied({ ...ops.applied, version: STATE_VERSION_NEWEST });
    node.apply(1, { node: 3, incarnation: 1, firstSequence: 1, commands: [block] });
    const { length } = metadata.waiters.rows;
    node.apply(2, { node: 1, incarnation: 1, firstSequence: 1, commands: [follow] });
    expect(metadata.waiters.rows.length).toBe(length - 1);
  }
  expect(nodes[0].storage.ops.applied.digest).toBe(nodes[1].storage.ops.applied.digest);
  for (const { storage } of nodes) await storage.close();
});
