// Counters with one writer each, whose replies show any lost or repeated write.
import { messageOf } from "../../../src/base/errors.ts";
import { Client, reportError, reportTimeout } from "../client.ts";
import { PROXY_HTTP_PORT } from "../cluster.ts";
import type { Machine } from "../machine.ts";
import { PATIENCE_MS, type Run } from "../run.ts";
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
  return count(run, run.cluster.machines, (machine) => {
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
  const headers = { authorization: `Bearer ${run.cluster.password}` };
  return count(run, run.cluster.proxies, (proxy) => async () => {
    const url = `http://${proxy.host.address}:${PROXY_HTTP_PORT}/incr/http:${proxy.name}`;
    const [sentMs, signal] = [performance.now(), AbortSignal.timeout(PATIENCE_MS)];
    try {
      const response = await fetch(url, { method: "POST", headers, signal });
      const { result, error } = await response.json() as { result?: number; error?: string };
      if (result === undefined) reportError(run, proxy, `${error} (HTTP)`, sentMs);
      return result;
    } catch (error) {
      reportTimeout(run, proxy, `failed over HTTP: ${messageOf(error)}`, sentMs);
    }
  });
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
