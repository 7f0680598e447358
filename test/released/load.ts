import { expect } from "bun:test";
import type { Generator } from "../compat/generator.ts";
import { type ClusterNode, orThrow } from "../system/cluster/cluster.ts";
import { untilField } from "../system/cluster/pops.ts";
import { sleep, until } from "../system/harness.ts";
import { RespClient, RespError } from "../system/resp_client.ts";

const SLOW_PAUSE_MS = 100;
const QUEUE = "jobs";
/** The generator's commands whose elements are held until their reply is written. */
const HELD_POP = /^([LR]POP|ZPOPM(IN|AX))$/;

/** Numbers the jobs of all loads, because a later load uses the same queue. */
let jobCount = 0;

/**
 * Sends random commands to the nodes in turn, some of them in transactions with WATCH, and passes
 * jobs through a queue.
 */
export class Load {
  readonly counts = { written: 0, committed: 0, aborted: 0 };
  readonly failures: string[] = [];
  away: ClusterNode | undefined;
  readonly #nodes: readonly ClusterNode[];
  readonly #generator: Generator;
  readonly #argumentBytesMax: number;
  /** The jobs that were pushed, and that no reply has delivered yet. */
  readonly #openJobs = new Set<string>();
  #isOver = false;
  /** Long, except while the test waits for writes. */
  #pauseMs = SLOW_PAUSE_MS;
  #turn: Promise<void> = Promise.resolve();
  readonly #done: Promise<void>;

  /** Commands with an argument of more than `argumentBytesMax` are left out. */
  constructor(nodes: readonly ClusterNode[], generator: Generator, argumentBytesMax = Infinity) {
    this.#nodes = nodes;
    this.#argumentBytesMax = argumentBytesMax;
    this.#generator = generator;
    this.#done = (async () => {
      for (let at = 0; !this.#isOver; at++) {
        const present = nodes.filter((node) => node !== this.away);
        const node = present[at % present.length];
        await (this.#turn = this.#write(node).catch((cause) => {
          const logs = nodes.map(({ port, output }) => `--- ${port}\n${output.slice(-3000)}`);
          throw new Error(`a write at port ${node.port} failed\n${logs.join("\n")}`, { cause });
        }));
      }
    })();
  }

  async avoid(node: ClusterNode | undefined): Promise<void> {
    this.away = node;
    await this.#turn;
  }

  async more(writes: number): Promise<void> {
    const { written } = this.counts;
    this.#pauseMs = 2;
    // Each wait is for the next write, as all of them take long on a busy machine.
    for (let seen = written; seen <= written + writes; seen = this.counts.written) {
      await Promise.race([this.#done, until(() => this.counts.written > seen, "a write")]);
    }
    this.#pauseMs = SLOW_PAUSE_MS;
  }

  /** Ends the load, and expects that no job is lost. All nodes must run. */
  async stop(): Promise<void> {
    this.#isOver = true;
    await this.#done;
    const [node] = this.#nodes;
    // After this read, the node has applied each pop.
    orThrow(await node.command("LLEN", QUEUE));
    await untilField(node.port, "held_elements", 0);
    const queued = orThrow(await node.command("LRANGE", QUEUE, "0", "-1")) as string[];
    expect([...this.#openJobs.difference(new Set(queued))]).toEqual([]);
  }

  #next(): readonly string[] {
    for (;;) {
      const argv = this.#generator.next();
      if (argv.some(({ length }) => length > this.#argumentBytesMax)) continue;
      // Keys that expire meanwhile would make the nodes' data differ when they are compared.
      if (!/EXPIRE/i.test(argv[0]) && !argv.includes("PX")) return argv;
    }
  }

  async #write(node: ClusterNode): Promise<void> {
    const client = await RespClient.open(node.port);
    const watched = ["set:0", "hash:0", "list:0", "stream:0", "long:0", "zset:3"];
    orThrow(await client.command("WATCH", ...watched));
    const commands = Array.from({ length: 4 }, () => this.#next());
    const job = `job ${++jobCount}`;
    const replies = await client.pipeline([
      ...commands.filter(([name]) => !HELD_POP.test(name)),
      ["RPUSH", QUEUE, job],
      ["MULTI"],
      // A pop in a transaction is not held, so no pause of the node closes this connection.
      ...commands.filter(([name]) => HELD_POP.test(name)),
      ["SPOP", "integers:2"],
      ["INCR", "committed"],
      ["EXEC"],
    ]);
    this.#openJobs.add(job);
    // A node that pauses for a second closes the client of a held pop, and puts the job back (P5).
    const popped = await client.command("LPOP", QUEUE).catch(() => null);
    if (typeof popped === "string") this.#openJobs.delete(popped);
    client.close();
    for (const reply of [...replies, popped]) {
      const isRefused = reply instanceof RespError && !/^(ERR|WRONGTYPE|NOGROUP)/.test(reply.text);
      if (isRefused) this.failures.push(reply.text);
    }
    this.counts[replies.at(-1) === null ? "aborted" : "committed"]++;
    this.counts.written += 5;
    await sleep(this.#pauseMs);
  }
}
