import { afterAll, expect, test } from "bun:test";
import { join } from "node:path";
import { cleanupAll, DEFAULT_RUNTIME, scratchDirectory, sleep, until } from "../harness.ts";
import { DnsServer } from "../dns_server.ts";
import { runBalsa } from "../../cli/run_balsa.ts";
import { ClusterNode, distinctPort, orThrow, TestCluster } from "./cluster.ts";

afterAll(cleanupAll);

interface Place {
  readonly host: string;
  readonly port: number;
  readonly peerPort: number;
  readonly data?: string;
}

function nodeAt({ data = join(scratchDirectory(), "data"), ...place }: Place, args: string[]) {
  const env = { BALSA_CLUSTER_SECRET: "secret" };
  return new ClusterNode({ ...place, data, runtime: DEFAULT_RUNTIME, args, env });
}

test(
  "a cluster is founded by the addresses of a name, and found again where it moved",
  async () => {
    const dns = await DnsServer.start();
    const [port, peerPort] = [await distinctPort([]), await distinctPort([])];
    const flags = ["--dns-server", dns.address, "--join", "dns:balsa.internal"];
    const args = [...flags, "--bootstrap-expect", "3"];
    const hosts = ["127.0.0.2", "127.0.0.3", "127.0.0.4"];
    const first = new TestCluster(hosts.map((host) => nodeAt({ host, port, peerPort }, args)));
    for (const node of first.nodes) node.start();
    // DNS learns of the nodes one after the other.
    for (let i = 0; i <= 3; i++) {
      expect(first.output).not.toContain("cluster founded");
      dns.records.set("balsa.internal", hosts.slice(0, i));
      await sleep(300);
    }
    const leader = await first.leader();
    expect(orThrow(await leader.command("SET", "key", "value"))).toBe("OK");
    await first.converged();
    await first.stop();

    const moved = ["127.0.0.5", "127.0.0.6", "127.0.0.7"];
    const places = first.nodes.map(({ data }, i) => ({ host: moved[i], port, peerPort, data }));
    const second = new TestCluster(places.map((place) => nodeAt(place, args)));
    dns.records.set("balsa.internal", moved);
    for (const node of second.nodes) node.start();
    expect(await (await second.leader()).command("GET", "key")).toBe("value");
    await second.stop();
    dns.stop();
  },
  300_000,
);

test("a node joins where SRV records say; the name of another cluster founds none", async () => {
  const dns = await DnsServer.start();
  const cluster = await TestCluster.start({ env: { BALSA_CLUSTER_SECRET: "secret" } });
  const services = cluster.nodes.map(({ peerPort }) => ({ name: "localhost", port: peerPort }));
  dns.records.set("_balsa._tcp.internal", services);
  const place = {
    host: "127.0.0.1",
    port: await distinctPort([]),
    peerPort: await distinctPort([]),
  };
  const flags = ["--dns-server", dns.address, "--join", "dns:_balsa._tcp.internal"];
  const fourth = nodeAt(place, [...flags, "--bootstrap-expect", "3"]);
  fourth.start();
  await fourth.ready();
  await until(async () => {
    const members = await fourth.command("RAFT.NODE", "LIST") as unknown[];
    return members.length === 4;
  }, "four members");
  await fourth.stop();
  await cluster.stop();
  dns.stop();
}, 300_000);

test("a cluster lives on IPv6 addresses, and shows them in brackets", async () => {
  const ports: number[] = [];
  for (let i = 0; i < 6; i++) ports.push(await distinctPort(ports));
  const list = ports.slice(3).map((port) => `[::1]:${port}`).join();
  const args = ["--bootstrap-expect", "3", "--join", list];
  const nodes = [0, 1, 2].map((i) =>
    nodeAt({ host: "::1", port: ports[i], peerPort: ports[i + 3] }, args)
  );
  const cluster = new TestCluster(nodes);
  for (const node of nodes) node.start();
  await cluster.leader();
  await nodes[0].ready();
  expect(nodes[0].output).toContain(`RESP on [::1]:${ports[0]}`);
  expect(String(await nodes[0].command("CLIENT", "LIST"))).toMatch(/ addr=\[::1\]:\d+ /);
  const status = await runBalsa(["status", "-h", "::1", "-p", `${ports[0]}`, `[::1]:${ports[1]}`]);
  expect(status.stdout).toContain(`at [::1]:${ports[0]}:`);
  expect(status.stdout).toContain(` [::1]:${ports[5]} `);
  expect(status.stderr).toBe("");
  const reply = await runBalsa(["cli", "-u", `redis://[::1]:${ports[2]}`, "SET", "a", "1"]);
  expect(reply.stdout).toBe("OK\n");
  await cluster.stop();
}, 300_000);
