import { afterEach, expect, test } from "bun:test";
import { renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import type { Problem } from "../../../src/commands/server/cluster_view.ts";
import { runBalsa } from "../../cli/run_balsa.ts";
import { cleanupAll, freePort, scratchDirectory, until } from "../harness.ts";
import { commandIn, remedyOf, runAt } from "../remedies.ts";
import { TestCertificates } from "./certificates.ts";
import { type ClusterNode, TestCluster } from "./cluster.ts";

afterEach(cleanupAll);

const HTTP = ["--http-port", "auto"];
const TIMEOUT_MS = 240_000;

async function get(node: ClusterNode, path: string): Promise<string> {
  const port = [...node.output.matchAll(/http:\/\/127\.0\.0\.1:(\d+)/gi)].at(-1)?.[1];
  return await (await fetch(`http://127.0.0.1:${port}${path}`)).text();
}

/** Waits until all nodes report the same problems, with these codes. Returns the problems. */
async function shown(nodes: readonly ClusterNode[], ...codes: string[]): Promise<Problem[]> {
  let lists: Problem[][] = [];
  const isShown = async () => {
    const pages = await Promise.all(nodes.map((node) => get(node, "/cluster").catch(() => "{}")));
    lists = pages.map((page) => JSON.parse(page).problems);
    return lists.every((list) => list !== undefined && Bun.deepEquals(list, lists[0])) &&
      lists[0].map(({ code }) => code).join() === codes.join();
  };
  await until(isShown, "", 60_000).catch(() => {
    throw new Error(`Expected [${codes}], got ${JSON.stringify(lists, null, 1)}`);
  });
  return lists[0];
}

function status(node: ClusterNode, ...args: string[]): ReturnType<typeof runBalsa> {
  return runBalsa(["status", "-p", `${node.port}`, ...args]);
}

test("every node shows refused writes, a lost source and lost members", async () => {
  const cluster = await TestCluster.start({ args: HTTP });
  const replica = await cluster.add(["--replica", ...HTTP]);
  const { nodes } = cluster;
  await shown(nodes);
  await until(async () => (await status(replica, "--check")).code === 0, "exit code 0");

  await replica.command("CONFIG", "SET", "maxmemory", "1", "db", "2:maxmemory=1");
  let problems: Problem[] = [];
  // Until all members have reported, the messages name those that have.
  await until(async () => {
    problems = await shown(nodes, "maxmemory_reached", "database_limit_reached");
    return problems.every(({ message }) => !message.includes(" on node"));
  }, "the reports of all members");
  const checked = await status(replica, "--check");
  expect(checked.code).toBe(1);
  expect(checked.stdout).toContain(`critical: ${problems[0].message}\n  [maxmemory_reached] `);
  const json = await status(replica, "--json");
  expect(json.code).toBe(0);
  expect(JSON.parse(json.stdout).problems).toContainEqual(problems[1]);
  const metrics = await get(replica, "/metrics");
  expect(metrics).toContain('problem{code="maxmemory_reached",severity="critical",node="0"} 1');
  expect(metrics).toContain('balsa_health_problems{severity="critical"} 2');
  await replica.command("CONFIG", "SET", "maxmemory", "0", "db", "2:maxmemory=0");

  await replica.command("REPLICAOF", "127.0.0.1", `${await freePort()}`);
  const [{ remedy }] = await shown(nodes, "replicaof_disconnected");
  await replica.command(...commandIn(remedy, "REPLICAOF NO ONE"));
  await shown(nodes);

  // A frozen process keeps its connections open.
  nodes[0].signal("SIGSTOP");
  await shown(nodes.slice(1), "member_down");
  await nodes[1].kill9();
  const down = ["member_down", "member_down", "health_unknown"];
  await shown([nodes[2]], "no_majority", "no_leader", ...down);
  expect((await status(replica, "--check")).code).toBe(1);
  nodes[0].signal("SIGCONT");
  nodes[1].start();
  await shown(nodes);
}, TIMEOUT_MS);

test("followers show the state of the backup, and a node without its flags", async () => {
  const directory = join(scratchDirectory(), "backups");
  const flags = ["--backup-to", pathToFileURL(directory).href];
  const cluster = await TestCluster.start({ args: [...HTTP, ...flags] });
  await shown(cluster.nodes);
  const [follower] = await cluster.followers();
  const lastStatus = async () => (await follower.info("persistence"))?.backup_last_status;
  await until(async () => await lastStatus() === "ok", "the status ok");
  await until(async () => /^balsa_backup_index \d/m.test(await get(follower, "/metrics")), "it");

  await follower.stop();
  follower.args = follower.args.filter((word) => !flags.includes(word));
  follower.start();
  const [{ message }] = await shown(cluster.nodes, "backup_flags_differ");
  expect(message).toContain(follower.address);

  renameSync(directory, `${directory}-gone`);
  writeFileSync(directory, "");
  await follower.command("SET", "a", "1");
  await until(async () => await lastStatus() === "err", "the status err");
  expect((await status(follower)).stdout).toMatch(/^critical: the backup /m);

  rmSync(directory);
  renameSync(`${directory}-gone`, directory);
  await follower.stop();
  follower.args = [...follower.args, ...flags];
  follower.start();
  await shown(cluster.nodes);
}, TIMEOUT_MS);

test("every node shows one node's certificate, stopped service and wrong data", async () => {
  const { folder } = await TestCertificates.make();
  const certify = async (days: number) =>
    folder.certify(await folder.readAuthority(), { name: "a", hosts: ["a"] }, days);
  await certify(0.2);
  const cluster = await TestCluster.start({ args: HTTP });
  const node = await cluster.add(["--replica"]);
  await node.ready();
  await node.stop();
  const { nodes } = cluster;
  node.runtime = "bun";
  node.args = [...node.args, ...HTTP, "--tls-port", `${await freePort()}`];
  const plant = fileURLToPath(new URL("plant_health_defects.ts", import.meta.url).href);
  node.start({
    BUN_OPTIONS: `--preload=${plant}`,
    BALSA_TLS_CERT_FILE: folder.pathOf("a"),
    BALSA_TLS_KEY_FILE: folder.pathOf("a", "key"),
    BALSA_TLS_CA_CERT_FILE: folder.pathOf("ca"),
  });
  const [, stopped] = await shown(nodes, "certificate_expiring", "service_stopped");
  expect(stopped.message).toMatch(/"metrics history" .*: planted$/);
  expect(await node.command("SET", "a", "1")).toBe("OK");
  await certify(90);
  await shown(nodes, "service_stopped");

  await nodes[0].command("SET", "lost", "1");
  await nodes[0].command("DEL", "lost");
  await until(() => node.output.includes("repair: state.db is replaced"), "a repair");
  expect(node.output).toContain("differ from those of a majority");
  expect(nodes.every(({ isRunning }) => isRunning)).toBe(true);
}, TIMEOUT_MS);

test("the remedies for limits and lost members work as written", async () => {
  const cluster = await TestCluster.start({ nodes: 4, args: HTTP });
  const [node, second, third, lost] = cluster.nodes;
  await node.command("SET", "key", "value");
  await node.command("CONFIG", "SET", "maxmemory-policy", "allkeys-lru");
  await node.command("CONFIG", "SET", "db", "0:maxmemory=1,policy=noeviction");
  const values = { SIZE: "1mb", POLICY: "noeviction" };
  const raise = commandIn(await remedyOf(node, "database_limit_reached"), "CONFIG SET", values);
  expect(await node.command(...raise)).toBe("OK");
  expect(`${await node.command("CONFIG", "GET", "db")}`).toContain("policy=noeviction");
  await shown(cluster.nodes);

  await node.command("CONFIG", "SET", "min-replicas-to-write", "4");
  const lower = commandIn(await remedyOf(node, "too_few_replicas"), "CONFIG SET", { N: "0" });
  expect(await node.command(...lower)).toBe("OK");
  await shown(cluster.nodes);

  await lost.kill9();
  await runAt(node, commandIn(await remedyOf(node, "member_down", lost.address), "balsa remove"));
  await shown([node, second, third]);

  await third.kill9();
  await runAt(node, commandIn(await remedyOf(node, "member_down", third.address), "balsa remove"));
  expect(await remedyOf(node, "two_voters")).toContain("an empty --data and --join");
  const added = await cluster.add(HTTP);
  await shown([node, second, added]);

  await Promise.all([second.kill9(), added.kill9()]);
  const remedy = await remedyOf(node, "no_majority");
  await node.stop();
  await runAt(node, commandIn(remedy, "balsa recover", { DIR: node.data }));
  node.start();
  await shown([node]);
  expect(await node.command("GET", "key")).toBe("value");
}, TIMEOUT_MS);

test("a removed node says so, and gives no advice against the members", async () => {
  const cluster = await TestCluster.start({ args: HTTP });
  const removed = await cluster.add(HTTP);
  const leader = await cluster.leader();
  await until(async () => (await leader.info())?.raft_voters === "4", "four voters");
  const id = (await removed.info())!.raft_node_id;
  expect(await leader.command("RAFT.NODE", "REMOVE", id)).toBe("OK");
  const [{ remedy }] = await shown([removed], "not_a_member", "no_leader", "health_unknown");
  expect((await status(removed, "--check")).stdout).not.toMatch(/balsa (recover|remove)/);

  expect(remedy).toContain("an empty --data and --join");
  await removed.wipe();
  removed.start();
  await shown(cluster.nodes);
  await cluster.stop();
}, TIMEOUT_MS);
