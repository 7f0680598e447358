import { setTimeout as sleep } from "node:timers/promises";
import { utf8Encode } from "../../src/base/bytes.ts";
import { SYSTEM_CLOCK, within } from "../../src/base/clock.ts";
import { RespClient } from "../client/resp_client.ts";

const POLL_MS = 250;
/**
 * The timeout for a node's answer, so that a suspended node (SIGSTOP) does not block the others.
 */
const TIMEOUT_MS = 1000;
/** After this many rounds without a leader, its loss is reported. */
const LEADERLESS_ROUNDS_MAX = 2;

/** The current leader, as the nodes report it. */
export interface Leadership {
  /** The index of the node. */
  readonly node: number;
  /** The node's ID in the cluster. */
  readonly id: number;
  readonly term: number;
}

interface NodeAddress {
  readonly host: string;
  readonly port: number;
}

/** Asks the nodes for the leader at regular intervals. */
export class LeaderWatch {
  readonly #nodes: readonly NodeAddress[];
  readonly #password: string;
  readonly #onChange: (leader: Leadership | undefined) => void;
  readonly #clients: (RespClient | undefined)[] = [];
  #leader: Leadership | undefined;
  /** The number of rounds without a leader. */
  #leaderlessRounds = 0;
  #isStopped = false;

  /**
   * `onChange` is called with each new leader, and with undefined when there has been none for a
   * while.
   */
  constructor(
    nodes: readonly NodeAddress[],
    password: string,
    onChange: (leader: Leadership | undefined) => void,
  ) {
    this.#nodes = nodes;
    this.#password = password;
    this.#onChange = onChange;
  }

  async run(): Promise<void> {
    while (!this.#isStopped) {
      this.#updateLeader(await Promise.all(this.#nodes.map((_, i) => this.#queryLeadership(i))));
      await sleep(POLL_MS);
    }
  }

  stop(): void {
    this.#isStopped = true;
    for (const client of this.#clients) client?.close();
  }

  /** Updates the leader. A deposed leader may still claim to lead, so the latest term counts. */
  #updateLeader(answers: readonly (Leadership | undefined)[]): void {
    if (this.#isStopped) return;
    let leader: Leadership | undefined;
    for (const answer of answers) {
      if (answer !== undefined && answer.term >= (leader?.term ?? 0)) leader = answer;
    }
    this.#leaderlessRounds = leader === undefined ? this.#leaderlessRounds + 1 : 0;
    const previous = this.#leader;
    if (leader === undefined) {
      if (previous === undefined || this.#leaderlessRounds < LEADERLESS_ROUNDS_MAX) return;
    } else if (previous !== undefined) {
      const isUnchanged = leader.node === previous.node && leader.term === previous.term;
      if (isUnchanged || leader.term < previous.term) return;
    }
    this.#leader = leader;
    this.#onChange(leader);
  }

  /** Returns the leadership of node `i`; undefined when it does not lead or does not answer. */
  async #queryLeadership(i: number): Promise<Leadership | undefined> {
    try {
      const info = await within(SYSTEM_CLOCK, TIMEOUT_MS, this.#readInfo(i), () => undefined);
      if (info === undefined) this.#disconnect(i);
      return parseLeader(i, info ?? "");
    } catch {
      this.#disconnect(i);
      return undefined;
    }
  }

  async #readInfo(i: number): Promise<string> {
    const client = this.#clients[i]?.isOpen ? this.#clients[i] : await this.#connect(i);
    const reply = await client.call("INFO", "raft");
    return typeof reply === "string" ? reply : "";
  }

  async #connect(i: number): Promise<RespClient> {
    const { host, port } = this.#nodes[i];
    const client = await RespClient.connect(host, port);
    if (this.#isStopped) client.close();
    this.#clients[i] = client;
    if (this.#password !== "") await client.call("AUTH", utf8Encode(this.#password));
    return client;
  }

  #disconnect(i: number): void {
    this.#clients[i]?.close();
    this.#clients[i] = undefined;
  }
}

function parseLeader(node: number, info: string): Leadership | undefined {
  const field = (name: string) => new RegExp(`^${name}:(\\S+)`, "m").exec(info)?.[1];
  if (field("raft_role") !== "leader") return undefined;
  return { node, id: Number(field("raft_node_id")), term: Number(field("raft_term")) };
}
