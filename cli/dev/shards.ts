import { hostPort } from "../../src/runtime/listen_error.ts";
import { addShard } from "../shards/add.ts";
import { Rebalancer } from "../shards/rebalancer.ts";
import { shardLines } from "../shards/report.ts";
import { patiently, ShardAdmin, TransientError } from "../shards/shard_admin.ts";
import { type DevPlan, HOST } from "./plan.ts";

/**
 * Adds the new shards of `balsa dev`, and rebalances. Without new ones, the slots stay as the user
 * has left them. Throws ConnectionError or AnswerError.
 */
export async function joinShards(plan: DevPlan, password: string): Promise<void> {
  const port = plan.nodes[0].respPort;
  const admin = await ShardAdmin.connect({ host: HOST, port, password, user: "", db: undefined });
  try {
    const added = plan.shards.slice(plan.joinedShards);
    for (const [{ peerPort }] of added) await addShard(admin, hostPort(HOST, peerPort));
    if (added.length > 0) {
      await new Rebalancer(admin, console.log).run();
      plan.recordJoined();
    }
    // After a restart, a shard may still count as down.
    await patiently(async () => {
      const isUp = (await admin.listed()).every(({ nodes: [leader] }) => leader.isOnline);
      if (!isUp) throw new TransientError("a shard is down: see balsa status");
    }).catch((error) => console.error(`warning: ${error.message}`));
    await admin.agreed();
    console.log(shardLines(await admin.status()).join("\n"));
  } finally {
    admin.close();
  }
}
