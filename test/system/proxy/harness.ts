import { connect, createServer, type Socket } from "node:net";
import {
  balsaCommand,
  DEFAULT_RUNTIME,
  freePort,
  launch,
  type Server,
  sleep,
  until,
} from "../harness.ts";
import { encodeCommand, RespClient } from "../resp_client.ts";
import type { Conversation } from "../../../src/simulator/workload/exchanges.ts";

/** Starts `balsa proxy` for these nodes, or ports of this machine. */
export async function startProxy(
  nodes: readonly (number | string)[],
  args: readonly string[] = [],
  runtime = DEFAULT_RUNTIME,
): Promise<Server> {
  const [port, httpPort] = [await freePort(), await freePort()];
  const addresses = nodes.map((each) => typeof each === "number" ? `127.0.0.1:${each}` : each);
  const flags = [`--nodes=${addresses}`, `--port=${port}`, `--http-port=${httpPort}`, ...args];
  const running = launch([...balsaCommand(runtime)!, "proxy", ...flags], "", {});
  await running.waitFor(/ready to accept/);
  return { ...running.server, port, httpPort };
}

export async function metricOf({ httpPort }: Server, name: string): Promise<number> {
  const page = await (await fetch(`http://127.0.0.1:${httpPort}/metrics`)).text();
  return Number(new RegExp(`^balsa_proxy_${name} (.*)`, "m").exec(page)![1]);
}

/** The time in which a test brings a fault about. */
const FAULT_MS = 1000;

/** Clients that know each reply in advance. */
export class StrictClients {
  readonly #counts: number[] = [];
  #failure: unknown;
  #isStopped = false;
  /** The password of further connections, if the cluster has one. */
  password: string | undefined;
  readonly #restMs: number;
  #busyUntilMs = 0;

  /** `restMs`: the pause after a step, except during `goOn` and the fault that follows it. */
  constructor(restMs: number = 0) {
    this.#restMs = restMs;
  }

  /** Repeats a step, which throws at a wrong reply. */
  repeat(step: () => Promise<void>): void {
    const at = this.#counts.push(0) - 1;
    (async () => {
      for (; !this.#isStopped; this.#counts[at]++) {
        await step();
        if (this.#restMs > 0 && performance.now() > this.#busyUntilMs) await sleep(this.#restMs);
      }
    })().catch((error) => this.#failure ??= error);
  }

  async converse(port: number, conversation: Conversation, protocol = 2): Promise<void> {
    const client = await RespClient.open(port);
    if (this.password !== undefined) await client.command("AUTH", this.password);
    await client.pipeline([["HELLO", `${protocol}`], ["SELECT", "3"]]);
    this.repeat(async () => {
      const [requests, wanted] = conversation.next().value;
      void client.send(requests.map(encodeCommand).join(""));
      const got = (await Promise.all(requests.map(() => client.readRaw()))).join("");
      if (got !== wanted) throw new Error(JSON.stringify({ requests, got, wanted }));
    });
  }

  /** Waits until each has made some more steps. */
  async goOn(): Promise<void> {
    const before = [...this.#counts];
    this.#busyUntilMs = Infinity;
    await until(
      () =>
        this.#failure !== undefined || this.#counts.every((count, at) => count > before[at] + 10),
      "the clients to go on",
    );
    this.#busyUntilMs = performance.now() + FAULT_MS;
    if (this.#failure !== undefined) throw this.#failure;
  }

  stop(): void {
    this.#isStopped = true;
  }
}

/** A network between a proxy and a node, which can lose replies and break. */
export class Network {
  port = 0;
  /** Whether new connections are refused. */
  isDown = false;
  /** What it has carried so far. */
  connections = 0;
  chunks = 0;
  bytes = 0;
  readonly #open = new Map<Socket, Socket>();
  #sends = 0;
  #losesReplies = false;

  /** `delayMs` is added to each request. */
  static async to(port: number, delayMs = 0): Promise<Network> {
    const made = new Network();
    made.port = await freePort();
    createServer((near) => {
      if (made.isDown) return near.destroy();
      const far = connect(port, "127.0.0.1");
      made.connections++;
      made.#open.set(near, far);
      near.on("data", () => made.#sends++);
      for (const [from, to] of [[near, far], [far, near]]) {
        from.setNoDelay().on("error", () => to.destroy()).pipe(to);
        from.on("data", ({ length }) => {
          made.chunks++;
          made.bytes += length;
        });
      }
      if (delayMs > 0) {
        near.unpipe(far).on("data", (chunk) => setTimeout(() => far.write(chunk), delayMs))
          .resume();
        near.on("close", () => setTimeout(() => far.end(), delayMs));
      }
      if (made.#losesReplies) far.unpipe(near).resume();
    }).listen(made.port, "127.0.0.1").unref();
    return made;
  }

  /**
   * Waits for two probes of an idle proxy. It measures time in their intervals, not by a clock, so
   * a whole interval has then passed for it, even if it was paused.
   */
  async probed(): Promise<void> {
    await sleep(500);
    const before = this.#sends;
    await until(() => this.#sends >= before + 2, "the proxy's probes");
  }

  /** Until the next break, also on new connections. */
  loseReplies(): void {
    this.#losesReplies = true;
    for (const [near, far] of this.#open) far.unpipe(near).resume();
  }

  /** Only the proxy notices. */
  breakSilently(): void {
    this.loseReplies();
    this.#losesReplies = false;
    for (const [near, far] of this.#open) near.unpipe(far).destroy();
  }

  break(): void {
    this.#losesReplies = false;
    for (const socket of [...this.#open].flat()) socket.destroy();
    this.#open.clear();
  }
}
