import { expect } from "bun:test";
import { sleep, until } from "../harness.ts";
import { RespClient } from "../resp_client.ts";
import type { ClusterNode, TestCluster } from "./cluster.ts";

/** A pause after each write, so that the nodes get the processors. */
const PAUSE_MS = 5;
/** The pause while a node starts, during which the others see no change. */
const START_PAUSE_MS = 200;

/** Writes to one node at a time, except to the one that is `away`. Keeps the errors. */
export class Load {
  readonly failures: string[] = [];
  written = 0;
  away: ClusterNode | undefined;
  pauseMs = PAUSE_MS;
  #isOver = false;
  readonly clients: number;
  readonly #done: Promise<unknown>;

  constructor(nodes: readonly ClusterNode[], clients: number) {
    this.clients = clients;
    const writers = Array.from({ length: clients }, (_, i) => this.#write(nodes, i));
    this.#done = Promise.all(writers);
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await this.#done;
  }

  async #write(nodes: readonly ClusterNode[], writer: number): Promise<void> {
    for (let i = 0; !this.#isOver; i++) {
      const node = nodes[(writer + i) % nodes.length];
      if (node === this.away) continue;
      const client = await RespClient.open(node.port);
      for (let n = 0; n < 20 && node !== this.away; n++) {
        const reply = await client.command("INCR", `writer:${writer}`);
        if (typeof reply === "number") this.written++;
        else this.failures.push(JSON.stringify(reply));
        await sleep(this.pauseMs);
      }
      client.close();
    }
  }
}

/**
 * Restarts each node in turn with these environment variables, while others are written to. Each
 * must find both others, and take writes, before the next one stops.
 */
export async function restartEach(
  { nodes }: TestCluster,
  load: Load,
  settings: (node: number) => Readonly<Record<string, string>>,
): Promise<void> {
  for (const [i, node] of nodes.entries()) {
    load.away = node;
    // Let its clients finish their current commands.
    await sleep(200);
    expect(await node.stop()).toBe(0);
    const from = node.output.length;
    node.start(settings(i));
    load.pauseMs = START_PAUSE_MS;
    await until(() => !node.isRunning || node.output.includes("peers on", from), "a start");
    load.pauseMs = PAUSE_MS;
    await node.ready();
    await until(
      async () => (await Promise.all(nodes.map(seesAll))).every(Boolean),
      "every node to be connected to both others",
    );
    load.away = undefined;
    const { written } = load;
    await until(() => load.written > written + 50, "writes to go on");
  }
}

/** Ends the load, and checks that nothing failed and that every node has all that was written. */
export async function nothingIsLost(cluster: TestCluster, load: Load): Promise<void> {
  await load.stop();
  expect(load.failures).toEqual([]);
  await cluster.converged();
  const names = keys(load.clients);
  const counts = await Promise.all(cluster.nodes.map((node) => node.command("MGET", ...names)));
  for (const count of counts) expect(sum(count as string[])).toBe(load.written);
}

async function seesAll(node: ClusterNode): Promise<boolean> {
  const members = await node.command("RAFT.NODE", "LIST") as (string | number)[][];
  // Each member is a list of names and values.
  return members.every((member) => member[member.indexOf("connected") + 1] === 1);
}

function keys(writers: number): string[] {
  return Array.from({ length: writers }, (_, i) => `writer:${i}`);
}

function sum(counts: readonly string[]): number {
  return counts.reduce((total, count) => total + Number(count), 0);
}
