import { join } from "node:path";
import type { Host } from "../../soak/network/packet_network.ts";
import { TestCertificates } from "../../system/cluster/certificates.ts";
import { ClusterNode, TestCluster } from "../../system/cluster/cluster.ts";
import {
  DEFAULT_RUNTIME,
  freePort,
  launch,
  scratchDirectory,
  until,
} from "../../system/harness.ts";
import { RespClient, RespError } from "../../system/resp_client.ts";
import { DistantLink } from "./link.ts";

/** The round trip between any two regions. */
export const TRIP_MS = 50;
const SECRET = "the-secret-of-this-benchmark";
const VALUE = "v".repeat(100);

export type Kind = "write" | "linearizable" | "lease" | "stale" | "read and write";

/** Three nodes, each in its own region. */
export interface Store {
  readonly name: string;
  /** The first leader comes first. */
  readonly nodes: readonly { readonly port: number; readonly pid: number }[];
  readonly peerLinks: readonly DistantLink[];
  readonly kinds: readonly Kind[];
  /** Resolves to a function that sends one request, and throws at an error. */
  connect(port: number, kind: Kind): Promise<(key: string, value?: string) => Promise<unknown>>;
  term(): Promise<number>;
  stop(): Promise<unknown>;
}

export async function linkTo(port: number): Promise<DistantLink> {
  return new DistantLink(await freePort(), port, TRIP_MS / 2);
}

/** The address of each client port that is not on this machine's loopback. */
const addresses = new Map<number, string>();

/** On `hosts`, nodes use TLS between them. Otherwise each is behind a DistantLink. */
async function makePlaces(hosts?: readonly Host[]) {
  const certificates = hosts && await TestCertificates.make(...hosts.map(({ address }) => address));
  const places = [];
  for (let at = 0; at < 3; at++) {
    const { address: host = "127.0.0.1", wrapper = [] } = hosts?.[at] ?? {};
    const [port, peerPort] = [await freePort(), await freePort()];
    const links = hosts ? [] : [await linkTo(peerPort)];
    const address = `${host}:${links[0]?.port ?? peerPort}`;
    const data = join(scratchDirectory(), "data");
    const env = certificates?.environmentOf(host, "required");
    addresses.set(port, host);
    places.push({ host, wrapper, port, peerPort, links, data, address, env });
  }
  return places;
}

export async function startBalsaStore(hosts?: readonly Host[]): Promise<Store> {
  const places = await makePlaces(hosts);
  const founding = ["--bootstrap-expect=3", `--join=${places.map(({ address }) => address)}`];
  const cluster = new TestCluster(
    places.map((place) =>
      new ClusterNode({
        ...place,
        runtime: DEFAULT_RUNTIME,
        args: [
          "--advertise",
          place.address,
          "--insecure",
          `--cluster-secret=${SECRET}`,
          ...founding,
        ],
      })
    ),
  );
  for (const node of cluster.nodes) node.start();
  const leader = await cluster.leader();
  await cluster.converged();
  return {
    name: "Balsa",
    nodes: [leader, ...cluster.nodes.filter((node) => node !== leader)],
    peerLinks: places.flatMap(({ links }) => links),
    kinds: ["write", "linearizable", "read and write", "lease", "stale"],
    async connect(port, kind) {
      const client = await RespClient.open(port, addresses.get(port));
      if (!kind.endsWith("write")) await client.command("CLIENT", "CONSISTENCY", kind);
      return async (key, value = VALUE) => {
        const reads = kind === "write" ? [] : [["GET", key]];
        const writes = kind.endsWith("write") ? [["SET", key, value]] : [];
        for (const reply of await client.pipeline([...reads, ...writes])) {
          if (reply instanceof RespError) throw new Error(reply.text);
        }
      };
    },
    term: async () => Number((await (await cluster.leader()).info())?.raft_term),
    stop: () => cluster.kill(),
  };
}

/** Calls etcd's JSON gateway. */
async function call(port: number, path: string, body: object = {}) {
  const options = { method: "POST", body: JSON.stringify(body) };
  const response = await fetch(
    `http://${addresses.get(port) ?? "127.0.0.1"}:${port}/v3/${path}`,
    options,
  );
  if (!response.ok) throw new Error(await response.text());
  return await response.json();
}

export async function startEtcdStore(program: string, hosts?: readonly Host[]): Promise<Store> {
  const places = await makePlaces(hosts);
  const scheme = hosts ? "https" : "http";
  const nodes = places.map(({ host, wrapper, port, peerPort, address, data }) => {
    const words = [
      ...wrapper,
      program,
      `--name=n${port}`,
      `--data-dir=${data}`,
      `--initial-cluster=${places.map((each) => `n${each.port}=${scheme}://${each.address}`)}`,
      `--listen-client-urls=http://${host}:${port}`,
      `--advertise-client-urls=http://${host}:${port}`,
      `--listen-peer-urls=${scheme}://${host}:${peerPort}`,
      `--initial-advertise-peer-urls=${scheme}://${address}`,
      `--peer-auto-tls=${hosts !== undefined}`,
      "--log-level=error",
    ];
    return { ...launch(words, data, {}).server, port };
  });
  const status = () => call(nodes[0].port, "maintenance/status");
  await until(() => {
    nodes.push(nodes.shift()!);
    return status().then(({ leader, header }) => leader === header.member_id, () => false);
  }, "a leader of etcd");
  return {
    name: `etcd ${(await status()).version}`,
    nodes,
    peerLinks: places.flatMap(({ links }) => links),
    kinds: ["write", "linearizable", "read and write", "stale"],
    connect: (port, kind) =>
      Promise.resolve((name, value = VALUE) => {
        const range = { key: btoa(name), serializable: kind === "stale" };
        const put = { key: btoa(name), value: btoa(value) };
        if (kind === "write") return call(port, "kv/put", put);
        if (kind !== "read and write") return call(port, "kv/range", range);
        return call(port, "kv/txn", { success: [{ requestRange: range }, { requestPut: put }] });
      }),
    term: async () => Number((await status()).raftTerm),
    stop: () => Promise.all(nodes.map((node) => node.kill9())),
  };
}
