// Keepalives must leave a real process in the middle of an iteration of its event loop. The
// simulator's slow_nodes.test.ts checks, in exact time, that they prevent an election.
import { afterAll, expect, test } from "bun:test";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { cleanupAll, DEFAULT_RUNTIME, freePort, scratchDirectory, until } from "../harness.ts";
import { ClusterNode, orThrow, TestCluster } from "./cluster.ts";

const MEMBERS = 10_000;
/** The command reads one set this often, which would take about a minute. */
const TIMES = 30_000;
const KEEPALIVES = 10;

afterAll(cleanupAll);

/** Starts two nodes that reach each other through relays. These report each sender of data. */
async function startTappedPair(onData: (sender: ClusterNode) => void): Promise<TestCluster> {
  const relayPorts = [await freePort(), await freePort()];
  const addresses = relayPorts.map((port) => `127.0.0.1:${port}`);
  const nodes: ClusterNode[] = [];
  for (const [at, relayPort] of relayPorts.entries()) {
    const args = [
      "--bootstrap-expect",
      "2",
      "--join",
      `${addresses}`,
      "--advertise",
      addresses[at],
    ];
    const [port, peerPort] = [await freePort(), await freePort()];
    const data = join(scratchDirectory(), "data");
    nodes.push(new ClusterNode({ port, peerPort, data, runtime: DEFAULT_RUNTIME, args }));
    const relay = createServer((dialer) => {
      const acceptor = connect(peerPort, "127.0.0.1");
      dialer.on("data", () => onData(nodes[1 - at]));
      acceptor.on("data", () => onData(nodes[at]));
      for (const [from, to] of [[dialer, acceptor], [acceptor, dialer]]) {
        from.setNoDelay().on("error", () => {}).on("close", () => to.destroy()).pipe(to);
      }
    });
    await once(relay.listen(relayPort, "127.0.0.1").unref(), "listening");
  }
  for (const node of nodes) node.start();
  const cluster = new TestCluster(nodes);
  await cluster.formed();
  return cluster;
}

test("a node sends keepalives to its peers while it runs a long write", async () => {
  const sent = new Map<ClusterNode, number>();
  const cluster = await startTappedPair((node) => sent.set(node, (sent.get(node) ?? 0) + 1));
  const leader = await cluster.leader();
  const members = Array.from({ length: MEMBERS }, (_, i) => `member:${i}`);
  orThrow(await leader.command("SADD", "set", ...members));
  const other = await leader.connect();
  let reply: unknown;
  // Both requests fail at the kill below.
  leader.command("SUNIONSTORE", "union", ...Array(TIMES).fill("set"))
    .then((value) => reply = value, () => {});
  // A node that leaves a PING unanswered is in the command, so the count restarts at each answer.
  let isPinging = false;
  await until(() => {
    expect(reply).toBeUndefined();
    if (isPinging) return sent.get(leader)! >= KEEPALIVES;
    isPinging = true;
    sent.set(leader, 0);
    other.command("PING").then(() => isPinging = false, () => {});
    return false;
  }, "keepalives");
  await cluster.kill();
}, 120_000);
