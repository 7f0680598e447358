import { SWITCH_DELAY_MS } from "../../../src/server/features/pubsub/sentinel_names.ts";
import { sleep, until } from "../harness.ts";
import type { ClusterNode, TestCluster } from "./cluster.ts";

/**
 * Returns the leader once no running node has a `+switch-master` message left to send. The message
 * is delayed, so a client that subscribes right after an election still receives it.
 */
export async function announcedLeader(cluster: TestCluster): Promise<ClusterNode> {
  const running = cluster.nodes.filter((node) => node.isRunning);
  const leaderships = async () =>
    (await Promise.all(running.map((node) => node.info()))).map((info) =>
      info === undefined || info.raft_leader === "0" ? "" : `${info.raft_term} ${info.raft_leader}`
    );
  await until(async () => {
    const before = await leaderships();
    await sleep(2 * SWITCH_DELAY_MS);
    const seen = new Set([...before, ...await leaderships()]);
    return seen.size === 1 && !seen.has("");
  }, "one leader on all nodes for longer than the delay of +switch-master");
  return cluster.leader();
}
