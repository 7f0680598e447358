import { expect, test } from "bun:test";
import { encodeRequest } from "../../src/resp/encoder.ts";
import { DistantCluster } from "./distant_cluster.ts";

test("before a clean stop, a voter syncs the entries that it has only received", async () => {
  const cluster = new DistantCluster(1);
  try {
    await cluster.start(undefined, { logWriter: "worker" });
    const [, { group, process }] = cluster.leaderFirst;
    const status = () => group.raft.status();
    const client = cluster.connect("leader");
    client.on("data", () => client.write(encodeRequest(["INCR", "n"])));
    client.write(encodeRequest(["CLIENT", "DURABILITY", "MEMORY"]));
    await cluster.until(() => status().commit > status().persistedIndex);
    const { lastIndex } = status();
    process.enter(() => group.syncLog());
    expect(status().persistedIndex).toBe(lastIndex);
  } finally {
    cluster.close();
  }
});
