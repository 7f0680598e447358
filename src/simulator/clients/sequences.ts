import type { AcceptanceOptions } from "../acceptance.ts";
import type { SimNode } from "../nodes/node.ts";
import { FREE_DBS } from "../oracle/free_databases.ts";
import { type Request, SEQUENCES, type Step } from "../workload/sequences.ts";
import { SimClient } from "./client.ts";
import type { Operation } from "./workload.ts";

const REPLY_TIMEOUT_MS = 60_000;
/** After these replies, the state that the rest of a sequence expects is not certain. */
const TIMED_OUT = /^-(UNKNOWN|CLUSTERDOWN|BUSY)/;
const NO_ERROR = /^[^-]/;
const FLUSH_FREE_DBS: readonly Step[] = [["SELECT 3"], ["FLUSHDB"], ["SELECT 2"], ["FLUSHDB"]];

/** Sends fixed sequences of requests to the leader of a healthy cluster without other clients. */
export class Sequences {
  readonly #options: AcceptanceOptions;
  readonly #leader: SimNode;
  readonly #term: number;

  constructor(options: AcceptanceOptions, leader: SimNode) {
    this.#options = options;
    this.#leader = leader;
    this.#term = leader.group!.leadership.term;
  }

  /** Runs all sequences, until one fails, a request times out or the leader changes. */
  async run(): Promise<void> {
    for (const [invariant, steps] of Object.entries(SEQUENCES)) {
      if (!await this.#play(invariant, [...FLUSH_FREE_DBS, ...steps])) return;
    }
    if (!await this.#changeWatchedKey("undone")) return;
    if (!await this.#changeWatchedKey("concurrent")) return;
    this.#options.world.count("fixed sequences");
  }

  async #play(invariant: string, steps: readonly Step[]): Promise<boolean> {
    const { world } = this.#options;
    const node = this.#leader;
    const send = this.#connect(FREE_DBS[0]);
    const blocked: [Request, string[]][] = [];
    for (const step of steps) {
      if (step === "reload") {
        node.process!.enter(() => {
          node.storage!.ops.reload();
          world.checkState(node, "in a sequence");
        });
      } else if (step[2] === "blocks") {
        const waiterCount = () => node.core!.connections!.blocking.count;
        const countBefore = waiterCount();
        const replies = this.#connect(FREE_DBS[0])([operationOf(step)]);
        blocked.push([step, replies]);
        const hasArrived = () => waiterCount() > countBefore || replies.length > 0;
        if (!await this.#waitUntil(invariant, hasArrived)) return false;
      } else if (!await this.#expect(invariant, step, send([operationOf(step)]))) return false;
    }
    for (const [request, replies] of blocked) {
      if (!await this.#expect(invariant, request, replies)) return false;
    }
    return true;
  }

  /** A watched key is set and deleted before EXEC, or set while EXEC is sent. The oracle checks. */
  async #changeWatchedKey(change: "undone" | "concurrent"): Promise<boolean> {
    const { watch, changes, transaction } = this.#options.workload.watchWithUndoneChange();
    const watcher = this.#connect(0);
    const writer = this.#connect(0);
    const ask = async (send: typeof watcher, operations: readonly Operation[]) => {
      const replies = send(operations);
      const isOver = () => replies.length === operations.length || replies.includes("closed");
      return await this.#waitUntil("every request is answered", isOver) &&
        !replies.includes("closed");
    };
    if (!await ask(watcher, [watch])) return false;
    if (change === "concurrent") writer([changes[0]]);
    else if (!await ask(writer, changes)) return false;
    return await ask(watcher, transaction);
  }

  async #expect(invariant: string, request: Request, replies: readonly string[]): Promise<boolean> {
    const [line, expected = NO_ERROR] = request;
    if (!await this.#waitUntil(invariant, () => replies.length > 0)) return false;
    const [reply] = replies;
    if (TIMED_OUT.test(reply)) return false;
    if (expected.test(reply)) return true;
    this.#options.world.oracle.violate(invariant, `${line} was answered ${reply.slice(0, 80)}`);
    return false;
  }

  async #waitUntil(invariant: string, isReached: () => boolean): Promise<boolean> {
    const { within, reportStuck } = this.#options;
    const isLeading = () => {
      const { isLeader = false, term } = this.#leader.group?.leadership ?? {};
      return isLeader && term === this.#term;
    };
    if (await within(REPLY_TIMEOUT_MS, () => !isLeading() || isReached())) return isLeading();
    return reportStuck(invariant, "a request is not answered");
  }

  #connect(db: number) {
    return SimClient.open(this.#options.world, this.#options.workload, this.#leader, db);
  }
}

function operationOf([request]: Request): Operation {
  const [name, ...args] = request.split(" ");
  const argv = name === "EVAL" ? [name, args.join(" "), "0"] : [name, ...args];
  return { argv, db: FREE_DBS[0], token: "", consistency: "linearizable", floor: 0, takenAt: 0 };
}
