// Counters with one writer each, whose replies show any lost or repeated write.
import { callByHttp, Client } from "../client.ts";
import type { Machine } from "../machine.ts";
import type { Run } from "../run.ts";
import type { Load } from "./load.ts";

/** The values that a counter may have. */
export class Counter {
  checked = 0;
  #value = 0;
  /** The failed increments that may still take effect. */
  #open = 0;

  /** Takes the reply to an increment, or undefined if it failed. Returns what is wrong with it. */
  check(reply: unknown): string | undefined {
    if (reply === undefined) return void this.#open++;
    const before = this.#value;
    this.checked++;
    this.#value = Number(reply);
    const extra = this.#value - before - 1;
    if (!(extra >= 0 && extra <= this.#open)) return `went from ${before} to ${reply}`;
    this.#open -= extra;
  }
}

const SCRIPT = "return redis.call('INCR', KEYS[1])";

/** Increments at each voter and proxy: plain, in a script and in a transaction. */
export function startCounters(run: Run): Load {
  // Only the proxies follow a tenant to its shard.
  return count(run, run.tenant ? run.cluster.proxies : run.cluster.machines, (machine) => {
    const [client, key] = [new Client(run, machine), `counter:${machine.name}`];
    const ways = [[["INCR", key]], [["EVAL", SCRIPT, "1", key]], [["MULTI"], ["INCR", key], [
      "EXEC",
    ]]];
    let turn = 0;
    return async () => (await client.pipeline(ways[turn++ % ways.length]))?.flat().at(-1);
  });
}

/** Increments over the HTTP port of each proxy. */
export function startHttp(run: Run): Load {
  return count(
    run,
    run.cluster.proxies,
    (proxy) => () => callByHttp(run, proxy, `incr/http:${proxy.name}`),
  );
}

function count(
  run: Run,
  machines: readonly Machine[],
  incrementAt: (machine: Machine) => () => Promise<unknown>,
): Load {
  const counters = machines.map((machine) => {
    const [counter, increment] = [new Counter(), incrementAt(machine)];
    run.repeat(run.cluster.proxies.includes(machine) ? 150 : 700, async () => {
      const problem = counter.check(await increment());
      if (problem !== undefined) {
        run.journal.fail("data", `a counter at ${machine.name} ${problem}`);
      }
    });
    return counter;
  });
  return { finish: () => Math.min(...counters.map(({ checked }) => checked)) };
}
