import { afterAll, expect, test } from "bun:test";
import { TURNS } from "../../machine.ts";
import { cleanupAll, until } from "../harness.ts";
import { TestCertificates } from "./certificates.ts";
import { type ClusterNode, TestCluster } from "./cluster.ts";
import { Load, nothingIsLost, restartEach } from "./rolling.ts";

afterAll(cleanupAll);

/** One node on each runtime that is installed, in the long tier. */
const RUNTIMES = TURNS.filter(({ isMissing }) => !isMissing).map(({ runtime }) => runtime);

const NAMES = ["a", "b", "c", "d"];

/** Which members a node speaks TLS with. */
async function securely(node: ClusterNode): Promise<number> {
  const members = await node.command("RAFT.NODE", "LIST") as (string | number)[][];
  return members.filter((member) => member[member.indexOf("tls") + 1] === 1).length;
}

test("a cluster switches to TLS, node by node, and no write fails", async () => {
  const made = await TestCertificates.make(...NAMES);
  const env = { BALSA_CLUSTER_SECRET: "secret" };
  const cluster = await TestCluster.start({ env, runtimes: RUNTIMES });
  const { nodes } = cluster;
  const load = new Load(nodes, 6);
  for (const peers of ["optional", "required"] as const) {
    await restartEach(cluster, load, (i) => made.environmentOf(NAMES[i], peers));
    expect(await Promise.all(nodes.map(securely))).toEqual([2, 2, 2]);
  }
  await nothingIsLost(cluster, load);
  // Without the log from its beginning, a new node needs a snapshot.
  for (const node of nodes) await node.command("RAFT.SNAPSHOT");
  const secure = Object.entries(made.environmentOf("d", "required"))
    .map(([name, value]) => `--${name.slice(6).toLowerCase().replaceAll("_", "-")}=${value}`);
  const fourth = await cluster.add(secure);
  await fourth.ready();
  await until(() => /snapshot installed/.test(fourth.output), "the snapshot");
  await cluster.converged();
  expect(await securely(fourth)).toBe(3);
  await cluster.stop();
}, 300_000);
