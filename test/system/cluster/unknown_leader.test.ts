import { afterAll, expect, test } from "bun:test";
import { JOINED_ID_BASE } from "../../../src/server/cluster/membership_requests.ts";
import { openNodeStorage } from "../../../src/server/node_storage.ts";
import { STATE_VERSION_NEWEST } from "../../../src/state_versions.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import { NOT_A_MEMBER } from "../../../src/transport/peer_connection.ts";
import { stopNodes, TestNode } from "../../transport/test_node.ts";
import { cleanupAll, until } from "../harness.ts";
import { TestCluster } from "./cluster.ts";

afterAll(cleanupAll);
afterAll(stopNodes);

class JoinedNode extends TestNode {
  override get identity() {
    return { ...super.identity, knows: STATE_VERSION_NEWEST };
  }
}

test("a node lets in one that joined at an index where its own entry is not committed", async () => {
  const cluster = await TestCluster.start({ args: ["--cluster-secret", "secret"] });
  await cluster.leader();
  await cluster.stop();
  const [node] = cluster.nodes;
  const storage = openNodeStorage(await loadSqlite(), { path: node.data, cacheBytes: 2 ** 20 });
  const { lastIndex, hardState: { term }, identity } = storage.log;
  const index = lastIndex + 1;
  storage.log.append([{ index, term, kind: "noop", data: new Uint8Array() }], undefined);
  await storage.close();
  node.start();

  const joined = new JoinedNode(JOINED_ID_BASE + index);
  joined.clusterId = identity!.clusterId;
  await joined.peers.listen();
  joined.peers.setMembers(new Map([[identity!.nodeId, node.address]]));
  const refusal = `node=${joined.id} reason="${NOT_A_MEMBER}"`;
  await until(() => joined.connects > 0 || node.output.includes(refusal), "an answer");
  expect(joined.connects).toBeGreaterThan(0);
  await node.kill9();
});
