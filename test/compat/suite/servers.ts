import { type ClusterNode, TestCluster } from "../../system/cluster/cluster.ts";
import { sleep, startBalsa } from "../../system/harness.ts";
import { RespClient } from "../../system/resp_client.ts";
import { startProxy } from "../../system/proxy/harness.ts";

/** The servers that the suite runs against. */
export const TARGETS = ["node", "follower", "proxy"] as const;
export type Target = typeof TARGETS[number];

export interface TestedServer {
  readonly port: number;
  stop(): Promise<void>;
}

/** Starts a new node, a proxy for one, or a follower in a new cluster of three nodes. */
export async function startTarget(target: Target): Promise<TestedServer> {
  if (target !== "follower") {
    const balsa = await startBalsa({ http: false });
    const front = target === "proxy" ? await startProxy([balsa.port]) : balsa;
    return { port: front.port, stop: () => front.kill9().then(balsa.kill9) };
  }
  const cluster = await TestCluster.start();
  const { port } = await followerOf(cluster);
  return { port, stop: () => cluster.kill() };
}

async function followerOf({ nodes }: TestCluster): Promise<ClusterNode> {
  for (;;) {
    for (const node of nodes) {
      // Use a separate connection, as some tests expect theirs to be the only ones.
      const client = await RespClient.open(node.port);
      const role = await client.command("ROLE");
      client.close();
      if (Array.isArray(role) && role[0] === "slave" && role[3] === "connected") return node;
    }
    await sleep(100);
  }
}
