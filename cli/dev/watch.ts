import { setTimeout as sleep } from "node:timers/promises";
import { utf8Encode } from "../../src/base/bytes.ts";
import { SYSTEM_CLOCK, within } from "../../src/base/clock.ts";
import { RespClient } from "../client/resp_client.ts";

const POLL_MS = 250;
/**
 * The timeout for a node's answer, so that a suspended node (SIGSTOP) does not block the others.
 */
const ANSWER_MS = 1000;
/** After this many rounds without a leader, its loss is reported. */
const MISSED_ROUNDS = 2;

/** The current leader, as the nodes report it. */
export interface Leadership {
  /** The index of the node. */
  readonly node: number;
  /** The node's ID in the cluster. */
  readonly id: number;
  readonly term: number;
}

interface Watched {
  readonly host: string;
  readonly port: number;
}

/** Asks the nodes for the leader at regular intervals. */
export class LeaderWatch {
  readonly #nodes: readonly Watched[];
  readonly #password: string;
  readonly #changed: (leader: Leadership | undefined) => void;
  readonly #clients: (RespClient | undefined)[] = [];
  #leader: Leadership | undefined;
  /** The number of rounds without a leader. */
  #missed = 0;
  #stopped = false;

  /**
   * `changed` is called with each new leader, and with undefined when there has been none for a
   * while.
   */
  constructor(
    nodes: readonly Watched[],
    password: string,
    changed: (leader: Leadership | undefined) => void,
  ) {
    this.#nodes = nodes;
    this.#password = password;
    this.#changed = changed;
  }

  async run(): Promise<void> {
    while (!this.#stopped) {
      this.#note(await Promise.all(this.#nodes.map((_, i) => this.#ask(i))));
      await sleep(POLL_MS);
    }
  }

  stop(): void {
    this.#stopped = true;
    for (const client of this.#clients) client?.close();
  }

  /** Updates the leader. A deposed leader may still claim to lead, so the latest term counts. */
  #note(answers: readonly (Leadership | undefined)[]): void {
    if (this.#stopped) return;
    let leader: Leadership | undefined;
    for (const answer of answers) {
      if (answer !== undefined && answer.term >= (leader?.term ?? 0)) leader = answer;
    }
    this.#missed = leader === undefined ? this.#missed + 1 : 0;
    const before = this.#leader;
    if (leader === undefined) {
      if (before === undefined || this.#missed < MISSED_ROUNDS) return;
    } else if (before?.node === leader.node && before.term === leader.term) {
      return;
    } else if (before !== undefined && leader.term < before.term) {
      return;
    }
    this.#leader = leader;
    this.#changed(leader);
  }

  /** Returns the leadership of node `i`; undefined when it does not lead or does not answer. */
  async #ask(i: number): Promise<Leadership | undefined> {
    try {
      const info = await within(SYSTEM_CLOCK, ANSWER_MS, this.#info(i), () => undefined);
      if (info === undefined) this.#drop(i);
      return parseLeader(i, info ?? "");
    } catch {
      this.#drop(i);
      return undefined;
    }
  }

  async #info(i: number): Promise<string> {
    const client = this.#clients[i]?.open ? this.#clients[i] : await this.#connect(i);
    const reply = await client.call("INFO", "raft");
    return typeof reply === "string" ? reply : "";
  }

  async #connect(i: number): Promise<RespClient> {
    const { host, port } = this.#nodes[i];
    const client = await RespClient.connect(host, port);
    if (this.#stopped) client.close();
    this.#clients[i] = client;
    if (this.#password !== "") await client.call("AUTH", utf8Encode(this.#password));
    return client;
  }

  #drop(i: number): void {
    this.#clients[i]?.close();
    this.#clients[i] = undefined;
  }
}

function parseLeader(node: number, info: string): Leadership | undefined {
  const field = (name: string) => new RegExp(`^${name}:(\\S+)`, "m").exec(info)?.[1];
  if (field("raft_role") !== "leader") return undefined;
  return { node, id: Number(field("raft_node_id")), term: Number(field("raft_term")) };
}
