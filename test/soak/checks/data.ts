// The checks after the last write: all nodes and the backup have the same data.
import { createHash } from "node:crypto";
import { join } from "node:path";
import { Connections, Endpoint, type EndpointOptions } from "../../../cli/check/endpoint.ts";
import { messageOf } from "../../../src/base/errors.ts";
import { ErrorReply, type Reply, type Status } from "../../../src/resp/reply.ts";
import { launch, scratchDirectory } from "../../system/harness.ts";
import { RESP_PORT } from "../cluster.ts";
import { IMPORT_PREFIX } from "../loads/operator.ts";
import { lastingProblem, PATIENCE_MS, type Run } from "../run.ts";
import { awaitHealth } from "./recovery.ts";

const READS: Readonly<Record<string, readonly string[]>> = {
  string: ["GET"],
  list: ["LRANGE", "0", "-1"],
  hash: ["HGETALL"],
};

/** Ends the cluster. Throws if a check cannot be made. */
export async function checkCopies(run: Run): Promise<void> {
  const { cluster, journal, watcher } = run;
  const startMs = performance.now();
  await cluster.balsa("verify", ...cluster.flagsFor(watcher.leader!)).catch((error) => {
    const text = messageOf(error);
    if (/not all members were verified/.test(text)) {
      journal.failUnlessStalled("errors", text, startMs);
    } else journal.fail("data", text);
  });
  await awaitHealth(run);
  const index = Number(watcher.views.get(watcher.leader!)!.info.raft_commit);
  const problem = await lastingProblem(PATIENCE_MS, () => {
    const saved = Number(watcher.views.get(watcher.leader!)!.info.backup_index);
    return saved >= index ? undefined : `the backup stays at index ${saved} of ${index}`;
  });
  if (problem !== undefined) return journal.fail("data", problem);
  watcher.close();
  const digests = new Map<string, string>();
  for (const node of cluster.nodes) {
    digests.set(node.name, await digestAt(cluster.endpointOf(node)));
  }
  await Promise.all(cluster.machines.map((machine) => machine.kill()));
  const restored = await restoredDigest(run);
  journal.note(`  the restored backup has ${restored}`);
  for (const [name, digest] of digests) {
    if (digest !== restored) {
      journal.fail("data", `${name} has ${digest}, and the backup ${restored}`);
    }
  }
}

async function restoredDigest({ cluster }: Run): Promise<string> {
  const data = join(scratchDirectory(), "data");
  const key = join(cluster.folder, cluster.voters[0].host.address, "backup.key");
  await cluster.balsa("restore", cluster.share.url, "--data", data, "--backup-key-file", key);
  const words = [...cluster.tool.command, "serve", "--data", data, "--password", cluster.password];
  const node = launch(words, data, cluster.tool.env);
  await node.waitFor(/ready to accept connections/);
  const digest = await digestAt({ host: "127.0.0.1", port: RESP_PORT, password: cluster.password });
  await node.server.kill9();
  return digest;
}

/** Imported keys are only counted. `DEBUG DIGEST` would stop a node for many seconds. */
async function digestAt(options: EndpointOptions): Promise<string> {
  const client = await new Connections().to(new Endpoint(options));
  await client.call("CLIENT", "CONSISTENCY", "stale");
  const call = async (...command: string[]): Promise<Reply> => {
    const reply = await client.call(...command);
    if (reply instanceof ErrorReply) throw new Error(`${command[0]} failed: ${reply.text}`);
    return reply;
  };
  const keys = (await call("KEYS", `[^${IMPORT_PREFIX}]*`) as string[]).sort();
  const hash = createHash("sha1");
  for (const key of keys) {
    const [name, ...args] = READS[(await call("TYPE", key) as Status).text];
    hash.update(`${key}\n${await call(name, key, ...args)}\n`);
  }
  return `${await call("DBSIZE")} keys, ${keys.length} of them with the digest ${
    hash.digest("hex")
  }`;
}
