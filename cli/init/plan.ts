// The addresses and ports of the machines that `balsa init` prepares.
import { readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { isWildcard } from "../../src/base/wildcard.ts";
import { hostPort } from "../../src/runtime/addresses.ts";
import { ownerOf } from "../certs/certs.ts";
import type { Owner } from "../certs/folder.ts";
import { parseCommandLine } from "../flags.ts";
import { hostOf, isLoopback, parseAddress, PORT_MAX } from "../peer_address.ts";
import { NODE_FLAGS } from "../serve/parameter_flags.ts";
import { UsageError } from "../usage_error.ts";
import { CERTIFICATES, NODE_FILE } from "../certs/cluster_folder.ts";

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

export const DEFAULT_PORTS: Ports = { resp: 6379, https: 8443, peer: 16_379 };

/** Parses HOST[:PORT]. Throws a UsageError that names `flag`. */
export function machineOf(text: string, flag: string): Owner & { host: string; port?: number } {
  const address = parseAddress(text);
  const owner = ownerOf((address?.host ?? text).toLowerCase(), flag);
  const [host] = owner.hosts;
  if (isWildcard(host) || /[*,]/.test(text) || !URL.canParse(`http://${owner.name}`)) {
    throw new UsageError(`${flag}: ${text} is not the address of a machine`);
  }
  if (owner.name === CERTIFICATES) {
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

/** All addresses at which a node listens. */
export function addressesOf({ host, ports }: PlannedNode): string[] {
  return Object.values(ports).filter((port) => port !== 0).map((port) => hostPort(host, port));
}

/** The nodes' addresses for clients or for peers, separated by commas. */
export function addressList(nodes: readonly PlannedNode[], port: "resp" | "peer"): string {
  return nodes.map(({ host, ports }) => hostPort(host, ports[port])).join(",");
}

/** The node of an existing folder, whose settings may have been edited. Throws UsageError. */
export function readPlannedNode(folder: string): PlannedNode {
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
  return { name: basename(folder), host, hosts: [host], ports };
}
