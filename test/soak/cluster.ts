// The cluster of docs/first-cluster.md, with each machine on a host of a PacketNetwork.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { EndpointOptions } from "../../cli/check/endpoint.ts";
import { VariableDisk } from "../system/disks/variable_disk.ts";
import { runToEnd, scratchDirectory, until } from "../system/harness.ts";
import { Dice } from "./dice.ts";
import { EVENTS } from "./events.ts";
import type { Journal } from "./journal.ts";
import { ARCHIVE_CACHE_MB } from "./loads/archive.ts";
import { Machine, type MachineOptions } from "./machine.ts";
import type { Host, PacketNetwork } from "./network/packet_network.ts";
import type { Program } from "./programs.ts";
import type { Setup } from "./setup.ts";
import { Share } from "./share.ts";

/** Three voters, two proxies, a read replica and a second shard. Host `n` is in region `n % 3`. */
export const HOSTS = 8;
/** It is in another region than the first voter. */
const SHARD_HOST = 7;
export const RESP_PORT = 6379;
export const PROXY_HTTP_PORT = 8080;

/** A whole tenant. */
export interface Tenant {
  readonly name: string;
  readonly password: string;
  /** The number of its shard, from 0. */
  shard: number;
}

export class SoakCluster {
  readonly network: PacketNetwork;
  readonly share: Share;
  /** The output of `balsa init`. */
  readonly folder = join(scratchDirectory(), "cluster");
  readonly voters: Machine[] = [];
  /** Proxy `n` is beside voter `n`. */
  readonly proxies: Machine[] = [];
  replica: Machine | undefined;
  /** The only node of the second shard, if the run has tenants. No event strikes it. */
  secondShard: Machine | undefined;
  readonly tenants: Tenant[] = [];
  password = "";
  /** The program of the operator's commands. */
  readonly tool: Program;
  readonly #setup: Setup;
  readonly #journal: Journal;
  readonly #programs: Iterator<Program>;
  readonly #data = scratchDirectory();

  constructor(
    setup: Setup,
    programs: readonly Program[],
    network: PacketNetwork,
    journal: Journal,
  ) {
    this.network = network;
    this.share = new Share(setup.events.includes("full-share"));
    this.tool = programs[0];
    this.#setup = setup;
    this.#journal = journal;
    this.#programs = new Dice(setup.seed, "programs").deck(programs);
  }

  /** The nodes of the first shard, where the default tenant lives. */
  get nodes(): Machine[] {
    return this.voters.concat(this.replica ?? []);
  }

  /** The nodes and proxies that serve the default tenant. */
  get machines(): Machine[] {
    return this.nodes.concat(this.proxies);
  }

  get processes(): Machine[] {
    return this.machines.concat(this.secondShard ?? []);
  }

  nodesOf(shard: number): Machine[] {
    return shard === 0 ? this.nodes : [this.secondShard!];
  }

  /** Starts the voters and proxies, and does not wait for them. */
  async start(): Promise<void> {
    this.#shapeLinks();
    const hosts = this.network.hosts.slice(0, 3);
    const nodes = hosts.map(({ address }) => address).join();
    await this.balsa("init", "--out", this.folder, "--nodes", nodes, "--backup-to", this.share.url);
    this.password = /^password (.*)/m.exec(readFileSync(this.#configOf(hosts[0]), "utf8"))![1];
    for (const host of hosts) this.voters.push(this.#startNode(`node${host.index + 1}`, host, []));
    for (const host of this.network.hosts.slice(3, 5)) await this.#startProxy(host);
  }

  /** Starts the read replica for the first time. */
  async addReplica(): Promise<void> {
    const host = this.network.hosts[5];
    await this.balsa("init", "--out", this.folder, "--add-node", host.address);
    this.replica = this.#startNode("replica", host, ["--replica"]);
  }

  /** Adds the second shard, and a tenant on each shard. */
  async addShard(): Promise<void> {
    const host = this.network.hosts[SHARD_HOST];
    await this.balsa("init", "--out", this.folder, "--add-node", host.address);
    const config = this.#configOf(host);
    writeFileSync(config, readFileSync(config, "utf8").replace(/^join .*/m, "future-shard yes"));
    const node = this.secondShard = this.#startNode("shard2", host, []);
    await until(() => node.output.includes("ready to accept connections"), "the second shard");
    const flags = this.flagsFor(this.voters[0]);
    await this.balsa("shard", "add", `${host.address}:${RESP_PORT}`, ...flags);
    for (const name of ["shop", "blog"]) {
      const added = await this.balsa("tenant", "add", name, "--json", ...flags);
      // The output includes a hint from standard error.
      const { password } = JSON.parse(added.slice(added.indexOf("{"), added.lastIndexOf("}") + 1));
      this.tenants.push({ name, password, shard: 0 });
    }
    await this.moveTenant(this.tenants[1]);
  }

  /** Moves a tenant to the other shard. Throws if that fails. */
  async moveTenant(tenant: Tenant): Promise<void> {
    const shard = 1 - tenant.shard;
    const target = `${this.nodesOf(shard)[0].host.address}:${RESP_PORT}`;
    await this.balsa("tenant", "move", tenant.name, target, ...this.flagsFor(this.voters[0]));
    tenant.shard = shard;
  }

  /** Runs a command of the operator, and returns its output. Throws if it fails. */
  async balsa(...args: string[]): Promise<string> {
    const { code, signal, output } = await runToEnd([...this.tool.command, ...args]);
    if (code !== 0) {
      throw new Error(`balsa ${args[0]} ended with ${code ?? signal}: ${output.trim()}`);
    }
    return output;
  }

  /** The flags with which a command reaches a node. */
  flagsFor({ host }: Machine): string[] {
    return ["--config", this.#configOf(host), "-h", host.address];
  }

  /** How a client reaches a node or proxy. */
  endpointOf(machine: Machine): EndpointOptions {
    const plain = { host: machine.host.address, port: RESP_PORT, password: this.password };
    if (this.proxies.includes(machine)) return plain;
    return { ...plain, tls: { ca: readFileSync(join(this.folder, "certs/ca.pem")) } };
  }

  /** The data directory of the node on a host. */
  dataOf({ address }: Host): string {
    return join(this.#data, address);
  }

  /** The bytes that each link has carried in each direction, in a fixed order. */
  traffic(): number[] {
    const { hosts } = this.network;
    return hosts.flatMap((from) => hosts.map((to) => this.network.sentBytes(from, to)));
  }

  /** The most bytes that one link has carried since a call of `traffic`. */
  trafficSince(before: readonly number[]): number {
    return Math.max(...this.traffic().map((bytes, i) => bytes - before[i]));
  }

  #shapeLinks(): void {
    const { regions } = this.#setup;
    if (regions === undefined) return;
    for (const a of this.network.hosts) {
      for (const b of this.network.hosts.filter(({ index }) => index % 3 > a.index % 3)) {
        const roundTripMs = regions.roundTripsMs[a.index % 3 + b.index % 3 - 1];
        this.network.shape(a, b, { ...regions, roundTripMs });
      }
    }
  }

  #configOf({ address }: Host): string {
    return join(this.folder, address, "balsa.conf");
  }

  #startNode(name: string, host: Host, flags: readonly string[]): Machine {
    const args = ["serve", "--config", this.#configOf(host), "--data", this.dataOf(host), ...flags];
    const { loads, events, memoryMb } = this.#setup;
    args.push("--enable-debug-command", "yes");
    if (loads.includes("archive")) args.push("--cache-mb", `${ARCHIVE_CACHE_MB}`);
    const slowsDisks = events.some((event) => "slowsDisk" in EVENTS[event]);
    const disk = slowsDisks ? new VariableDisk(this.dataOf(host)) : undefined;
    return this.#startMachine({ name, host, args, memoryMb, disk });
  }

  async #startProxy(host: Host): Promise<void> {
    await this.balsa("init", "--out", this.folder, "--add-proxy", host.address);
    const folder = join(this.folder, `proxy-${host.address}`);
    const [, text] = /^PROXY_FLAGS="(.*)"/m.exec(readFileSync(join(folder, "proxy.env"), "utf8"))!;
    const flags = text.replace(/ --http-port \d+/, "").split(" ");
    const args = ["proxy", ...flags.map((word) => word.replace("/etc/balsa-proxy", folder))];
    args.push("--host", host.address, "--http-port", `${PROXY_HTTP_PORT}`);
    args.push("--route", this.#setup.route);
    this.proxies.push(this.#startMachine({ name: `proxy${this.proxies.length + 1}`, host, args }));
  }

  #startMachine(options: Omit<MachineOptions, "program">): Machine {
    const program: Program = this.#programs.next().value;
    const machine = new Machine({ ...options, program }, this.#journal);
    this.#journal.note(`  ${machine.name} at ${machine.host.address} runs ${program.name}`);
    machine.start();
    return machine;
  }
}
