// The checks after the last write: all nodes and the backup have the same data.
import { createHash } from "node:crypto";
import { join } from "node:path";
import { Connections, Endpoint, type EndpointOptions } from "../../../cli/check/endpoint.ts";
import { messageOf } from "../../../src/base/errors.ts";
import { ErrorReply, type Reply, type Status } from "../../../src/resp/reply.ts";
import { launch, scratchDirectory } from "../../system/harness.ts";
import { RESP_PORT, type Tenant } from "../cluster.ts";
import { IMPORT_PREFIX } from "../loads/operator.ts";
import { lastingProblem, PATIENCE_MS, type Run } from "../run.ts";
import { awaitHealth } from "./recovery.ts";
import type { Watcher } from "./watcher.ts";

const READS: Readonly<Record<string, readonly string[]>> = {
  string: ["GET"],
  list: ["LRANGE", "0", "-1"],
  hash: ["HGETALL"],
};

/** Ends the cluster. Throws if a check cannot be made. */
export async function checkCopies(run: Run): Promise<void> {
  const { cluster, journal, watcher, watchers } = run;
  const startMs = performance.now();
  await cluster.balsa("verify", ...cluster.flagsFor(watcher.leader!)).catch((error) => {
    const text = messageOf(error);
    if (/not all members were verified/.test(text)) {
      journal.failUnlessStalled("errors", text, startMs);
    } else journal.fail("data", text);
  });
  await awaitHealth(run);
  for (const each of watchers) {
    const problem = await backupProblem(each);
    if (problem !== undefined) return journal.fail("data", problem);
  }
  for (const each of watchers) each.close();
  const tenants = [{ name: "default", password: cluster.password, shard: 0 }, ...cluster.tenants];
  const copies: { tenant: Tenant; node: string; digest: string }[] = [];
  for (const tenant of tenants) {
    for (const node of cluster.nodesOf(tenant.shard)) {
      const digest = await digestAt({ ...cluster.endpointOf(node), password: tenant.password });
      copies.push({ tenant, node: node.name, digest });
    }
  }
  await Promise.all(cluster.processes.map((machine) => machine.kill()));
  const restored = await restoredDigests(run, tenants);
  for (const [{ name }, digest] of restored) journal.note(`  restored, ${name} has ${digest}`);
  for (const { tenant, node, digest } of copies) {
    const saved = restored.get(tenant);
    if (digest === saved) continue;
    journal.fail("data", `${tenant.name} has ${digest} on ${node}, and in the backup ${saved}`);
  }
}

/** Waits until the backup of a shard has all that is committed now. */
function backupProblem(watcher: Watcher): Promise<string | undefined> {
  const index = Number(watcher.views.get(watcher.leader!)!.info.raft_commit);
  return lastingProblem(PATIENCE_MS, () => {
    const saved = Number(watcher.views.get(watcher.leader!)!.info.backup_index);
    return saved >= index ? undefined : `the backup stays at index ${saved} of ${index}`;
  });
}

async function restoredDigests(
  { cluster, watchers }: Run,
  tenants: readonly Tenant[],
): Promise<Map<Tenant, string>> {
  const all = join(scratchDirectory(), "data");
  const key = join(cluster.folder, cluster.voters[0].host.address, "backup.key");
  await cluster.balsa("restore", cluster.share.url, "--data", all, "--backup-key-file", key);
  const digests = new Map<Tenant, string>();
  for (const [shard, residents] of Map.groupBy(tenants, ({ shard }) => shard)) {
    const data = watchers.length === 1 ? all : join(all, `shard-${shard + 1}`);
    const serve = ["serve", "--data", data, "--password", cluster.password];
    const node = launch([...cluster.tool.command, ...serve], data, cluster.tool.env);
    await node.waitFor(/ready to accept connections/);
    for (const tenant of residents) {
      const { password } = tenant;
      digests.set(tenant, await digestAt({ host: "127.0.0.1", port: RESP_PORT, password }));
    }
    await node.server.kill9();
  }
  return digests;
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
