// Sends several signals to one node of a cluster, on any runtime.
import { startCluster } from "../../../cli/library/index.ts";

const cluster = await startCluster({ nodes: 1 });
await cluster.pause(0);
await cluster.resume(0);
console.log(`leader ${await cluster.leader()}`);
await cluster.pause(0);
await cluster.kill(0);
await cluster.close();
