// Hosts whose links have a delay, a rate and loss. Packets are relayed, so TCP itself reacts to them.
import { type ChildProcess, execFileSync, spawn, spawnSync } from "node:child_process";
import { closeSync, ftruncateSync, openSync, readSync, writeSync } from "node:fs";
import { join } from "node:path";
import { hasProgram, ROOT, scratchDirectory } from "../../system/harness.ts";

/** The properties of a link, in each direction. */
export interface LinkShape {
  readonly roundTripMs?: number;
  /** For all connections between the two hosts together. Default: no limit. */
  readonly bytesPerSecond?: number;
  /** The share of packets that is lost, from 0 to 1. */
  readonly loss?: number;
  /** A packet that would wait longer for the rate is dropped. Default: 50. */
  readonly queueMs?: number;
}

/** A network namespace. The process that made it reaches its address directly, even during a cut. */
export interface Host {
  readonly index: number;
  readonly address: string;
  /** The command prefix that runs a program there. */
  readonly wrapper: readonly string[];
}

/** The layout of `struct link` in relay.c. */
const LINK_BYTES = 40;
const SENT_OFFSET = 32;

/** What `canRelayPackets` checks, as the reason for a skipped test. */
export const RELAY_NEEDS = "network namespaces, TUN devices, ip and cc";

/** Whether this process can open a PacketNetwork. */
export function canRelayPackets(): boolean {
  const probe = ["--net", "ip", "tuntap", "add", "mode", "tun"];
  return hasProgram("cc") && spawnSync("unshare", probe).status === 0;
}

/** A full mesh of hosts. It disappears with this process and those that run on the hosts. */
export class PacketNetwork {
  readonly hosts: Host[] = [];
  readonly #count: number;
  readonly #relay: ChildProcess;
  readonly #linksFile: number;
  readonly #shapes = new Map<number, LinkShape>();
  readonly #cuts = new Set<number>();

  private constructor(count: number) {
    const directory = scratchDirectory();
    const [program, links] = [join(directory, "relay"), join(directory, "links")];
    execFileSync("cc", ["-O1", "-o", program, join(ROOT, "test/soak/network/relay.c")]);
    this.#count = count;
    this.#linksFile = openSync(links, "w+");
    ftruncateSync(this.#linksFile, count * count * LINK_BYTES);
    this.heal();
    this.#relay = spawn(program, [links, `${count}`], { stdio: ["pipe", "pipe", "inherit"] });
  }

  /** Makes `count` hosts with ideal links, and this congestion control between them. */
  static async open(count: number, congestion: "cubic" | "bbr" = "cubic"): Promise<PacketNetwork> {
    const network = new PacketNetwork(count);
    try {
      const line = await new Promise<string>((resolve, reject) => {
        network.#relay.stdout!.once("data", (chunk) => resolve(String(chunk)));
        network.#relay.once("exit", () => reject(new Error(`The relay needs ${RELAY_NEEDS}`)));
      });
      for (const descriptor of line.trim().split(" ")) network.#addHost(descriptor, congestion);
      return network;
    } catch (error) {
      network.close();
      throw error;
    }
  }

  /** The relay's process ID. */
  get pid(): number {
    return this.#relay.pid!;
  }

  /** Sets both directions between two hosts, also for open connections. */
  shape(a: Host, b: Host, shape: LinkShape): void {
    for (const link of [this.#linkOf(a, b), this.#linkOf(b, a)]) {
      this.#shapes.set(link, shape);
      this.#write(link);
    }
  }

  /** Loses all packets in one direction, until `heal`. */
  cut(from: Host, to: Host): void {
    this.#cuts.add(this.#linkOf(from, to));
    this.#write(this.#linkOf(from, to));
  }

  /** Ends all cuts. */
  heal(): void {
    this.#cuts.clear();
    for (let link = 0; link < this.#count ** 2; link++) this.#write(link);
  }

  /** The bytes sent so far in one direction, including IP headers and lost packets. */
  sentBytes(from: Host, to: Host): number {
    const value = new Float64Array(1);
    readSync(this.#linksFile, value, 0, 8, this.#linkOf(from, to) * LINK_BYTES + SENT_OFFSET);
    return value[0];
  }

  /** Ends the relay. */
  close(): void {
    this.#relay.kill();
    closeSync(this.#linksFile);
  }

  #linkOf(from: Host, to: Host): number {
    return from.index * this.#count + to.index;
  }

  #write(link: number): void {
    const shape = this.#shapes.get(link) ?? {};
    const { roundTripMs = 0, bytesPerSecond = Infinity, queueMs = 50 } = shape;
    const loss = this.#cuts.has(link) ? 1 : shape.loss ?? 0;
    const values = Float64Array.of(roundTripMs / 2, bytesPerSecond / 1000, loss, queueMs);
    writeSync(this.#linksFile, values, 0, SENT_OFFSET, link * LINK_BYTES);
  }

  #addHost(descriptor: string, congestion: string): void {
    const { pid, hosts: { length: index } } = this;
    const subnet = `10.${216 + (pid >> 8) % 32}.${pid % 256}`;
    const [address, outside] = [`${subnet}.${index + 1}`, `${subnet}.254`];
    const [space, device] = [`/proc/${pid}/fd/${descriptor}`, `bp${pid}h${index}`];
    execFileSync("ip", ["-batch", "-"], {
      input: `link add ${device} type veth peer name lan netns ${space}
        addr add ${outside} peer ${address} dev ${device}
        link set ${device} up\n`,
    });
    execFileSync("nsenter", [`--net=${space}`, "ip", "-batch", "-"], {
      input: `link set lo up
        link set lan up
        link set wan up qlen 5000
        addr add ${address} peer ${outside} dev lan
        route add ${subnet}.0/25 dev wan src ${address} congctl ${congestion}\n`,
    });
    this.hosts.push({ index, address, wrapper: ["nsenter", `--net=${space}`] });
  }
}
