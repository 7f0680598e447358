// The addresses and ports of the machines that `balsa init` prepares.
import { readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { isWildcard } from "../../src/base/wildcard.ts";
import { hostPort } from "../../src/runtime/addresses.ts";
import { readTextFile } from "../../src/runtime/text_file.ts";
import { ownerOf } from "../certs/certs.ts";
import type { Owner } from "../certs/folder.ts";
import { parseCommandLine } from "../flags.ts";
import { hostOf, isLoopback, parseAddress, PORT_MAX } from "../peer_address.ts";
import { NODE_FLAGS } from "../serve/parameter_flags.ts";
import { UsageError } from "../usage_error.ts";
import { CERTIFICATES, MONITORING, NODE_FILE, PROXY_FILE } from "../certs/cluster_folder.ts";

export interface Ports {
  readonly resp: number;
  /** 0: off. */
  readonly https: number;
  readonly peer: number;
}

/** A node to prepare. `name` is the name of its folder and of its certificate. */
export interface PlannedNode extends Owner {
  readonly host: string;
  readonly ports: Ports;
}

/** A node that has a folder. */
export interface WrittenNode extends PlannedNode {
  readonly folder: string;
  /** The peer addresses that it joins. */
  readonly join: readonly string[];
  /** Whether it belongs to a shard that was added to the first one. */
  readonly isFutureShard: boolean;
}

export interface PlannedProxy {
  readonly name: string;
  readonly host: string;
  /** `shards` is the first of one port for each shard. */
  readonly ports: Readonly<Record<"resp" | "http" | "metrics" | "shards", number>>;
}

const DEFAULT_PORTS: Ports = { resp: 6379, https: 8443, peer: 16_379 };
/** The default port of a proxy on a machine where a node already uses 6379. */
const PROXY_PORT_BESIDE_NODE = 7379;
/** Offsets from a proxy's RESP port, added if possible. Applications often take 8080. */
const PROXY_OFFSETS = { http: 2000, metrics: 3000, shards: 100 };
/** The comment in proxy.env that has the proxy's host, which is none of its settings. */
export const PROXY_HOST_COMMENT = "# Prometheus reaches this proxy at ";

/** Parses HOST[:PORT]. Throws a UsageError that names `flag`. */
export function machineOf(text: string, flag: string): Owner & { host: string; port?: number } {
  const address = parseAddress(text);
  const owner = ownerOf((address?.host ?? text).toLowerCase(), flag);
  const [host] = owner.hosts;
  if (isWildcard(host) || /[*,]/.test(text) || !URL.canParse(`http://${owner.name}`)) {
    throw new UsageError(`${flag}: ${text} is not the address of a machine`);
  }
  if (owner.name === CERTIFICATES || owner.name === MONITORING) {
    throw new UsageError(`${flag}: the name ${text} is reserved: use its full name or address`);
  }
  return { ...owner, host, port: address?.port };
}

/**
 * Plans the nodes of a list of HOST[:PORT], in addition to the `existing` nodes. A port that is not
 * `given` keeps its usual offset from the RESP port. Throws a UsageError that names `flag`.
 */
export function planNodes(
  { list, flag }: { readonly list: string; readonly flag: string },
  given: Partial<Ports>,
  existing: readonly PlannedNode[] = [],
): PlannedNode[] {
  const machines = list.split(/[\s,]+/).filter(Boolean).map((text) => machineOf(text, flag));
  const allHosts = [...existing, ...machines].map(({ host }) => host);
  if (allHosts.some(isLoopback) && !allHosts.every(isLoopback)) {
    throw new UsageError(`${flag}: other machines cannot reach ${allHosts.find(isLoopback)}`);
  }
  const basePorts = existing[0]?.ports ?? DEFAULT_PORTS;
  const nodes = machines.map(({ name, host, hosts, port: resp = given.resp ?? basePorts.resp }) => {
    const shifted = (port: number) => port === 0 ? 0 : port + resp - basePorts.resp;
    const { https = shifted(basePorts.https), peer = shifted(basePorts.peer) } = given;
    if (https < 0 || peer < 1 || Math.max(https, peer) > PORT_MAX) {
      throw new UsageError(`${flag}: port ${resp} needs --https-port and --peer-port`);
    }
    const sharesHost = allHosts.indexOf(host) !== allHosts.lastIndexOf(host);
    const uniqueName = sharesHost ? `${name}-${resp}` : name;
    return { name: uniqueName, host, hosts, ports: { resp, https, peer } };
  });
  const usedAddresses = [...existing, ...nodes].flatMap(addressesOf);
  const duplicate = usedAddresses.find((address, i) => usedAddresses.indexOf(address) !== i);
  if (duplicate === undefined) return nodes;
  throw new UsageError(`${flag}: ${duplicate} would be used twice: name another machine or port`);
}

/** Plans the proxy at HOST[:PORT], on ports that none of the nodes has. Throws UsageError. */
export function planProxy(
  text: string,
  defaultPort: number | undefined,
  nodes: readonly PlannedNode[],
): PlannedProxy {
  const { name, host, port: given = defaultPort } = machineOf(text, "--add-proxy");
  const taken = nodes.flatMap(addressesOf);
  const firstFree = (candidates: readonly number[]): number => {
    const port = candidates.find((each) =>
      each > 0 && each <= PORT_MAX && !taken.includes(hostPort(host, each))
    );
    if (port === undefined) throw new UsageError("--add-proxy: a node has that port: name another");
    return port;
  };
  const resp = firstFree(
    given === undefined ? [DEFAULT_PORTS.resp, PROXY_PORT_BESIDE_NODE] : [given],
  );
  const [http, metrics, shards] = [PROXY_OFFSETS.http, PROXY_OFFSETS.metrics, PROXY_OFFSETS.shards]
    .map((offset) => firstFree([resp + offset, resp - offset]));
  return { name: `proxy-${name}`, host, ports: { resp, http, metrics, shards } };
}

/** All addresses at which a node listens. */
function addressesOf({ host, ports }: PlannedNode): string[] {
  return Object.values(ports).filter((port) => port !== 0).map((port) => hostPort(host, port));
}

/** The nodes' addresses for clients or for peers, separated by commas. */
export function addressList(nodes: readonly PlannedNode[], port: "resp" | "peer"): string {
  return nodes.map(({ host, ports }) => hostPort(host, ports[port])).join(",");
}

/** The node of an existing folder, whose settings may have been edited. Throws UsageError. */
export function readWrittenNode(folder: string): WrittenNode {
  const file = join(folder, NODE_FILE);
  const { settings } = parseCommandLine(NODE_FLAGS, {
    args: [`--config=${file}`],
    readFile: readFileSync,
  });
  const { advertise, "tls-port": resp, "https-port": https, "peer-port": peer } = settings;
  if (!advertise || !resp || !peer) {
    throw new UsageError(`${file} must have advertise, tls-port and peer-port`);
  }
  const host = hostOf(advertise);
  const ports = { resp, https: Number(https) || 0, peer };
  const isFutureShard = settings["future-shard"] === true;
  const joined = settings.join ?? [];
  return {
    name: basename(folder),
    host,
    hosts: [host],
    ports,
    folder,
    join: joined,
    isFutureShard,
  };
}

/** The nodes of the shard of `node`: those that its `join` links it to, also through others. */
export function shardOf(node: WrittenNode, nodes: readonly WrittenNode[]): WrittenNode[] {
  const peersOf = (each: WrittenNode) => [hostPort(each.host, each.ports.peer), ...each.join];
  const members = new Set([node]);
  for (const member of members) {
    const peers = peersOf(member);
    for (const other of nodes) {
      if (peersOf(other).some((each) => peers.includes(each))) members.add(other);
    }
  }
  return nodes.filter((each) => members.has(each));
}

/** The address of a proxy's metrics, by the file in its folder; undefined if it has none. */
export function readProxyMetricsAddress(folder: string): string | undefined {
  const text = readTextFile(join(folder, PROXY_FILE));
  const host = new RegExp(`^${PROXY_HOST_COMMENT}(\\S+)`, "m").exec(text)?.[1];
  const port = /^BALSA_PROXY_METRICS_PORT=(\d+)/m.exec(text)?.[1];
  return host && port && hostPort(host, Number(port));
}
