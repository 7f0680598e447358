import { randomBytes } from "node:crypto";
import { sleep } from "../../system/harness.ts";
import { Client } from "../client.ts";
import type { Dice } from "../dice.ts";
import type { Machine } from "../machine.ts";
import type { Run } from "../run.ts";
import { BURST_MS, IN_FLIGHT_SECONDS, type Load } from "./load.ts";

const TTL = "864000";
const CLIENTS_MAX = 50;
/** The part of the capacity that the steady work takes. */
const STEADY_SHARE = 0.04;

/** A cache of rendered pages. A page is its key and a fixed text, so each read can be checked. */
export function startPages(run: Run, dice: Dice): Load {
  const { pageBytes, capacity } = run.setup;
  const body = randomBytes(pageBytes * 3 / 4).toString("base64");
  const clients = Math.min(CLIENTS_MAX, Math.ceil(IN_FLIGHT_SECONDS * capacity / pageBytes - 0.5));
  const pagesMax = Math.ceil(Math.min(40e6, 20 * capacity) / pageBytes);
  const stored = new Set<string>();
  let [written, checked] = [0, 0];

  const write = async (client: Client, key = `page:${written++ % pagesMax}`): Promise<void> => {
    if (await client.call("SET", key, key + body, "EX", TTL)) stored.add(key);
  };
  const read = async (client: Client): Promise<void> => {
    if (stored.size === 0) return await write(client);
    const key = dice.pick([...stored]);
    const page = await client.call("GET", key);
    if (page === undefined) return;
    checked++;
    if (page !== key + body) run.journal.fail("data", `${key} is ${page ? "damaged" : "lost"}`);
  };
  const crowd = async (at: Machine, work: (client: Client) => Promise<void>): Promise<number> => {
    const endMs = performance.now() + BURST_MS;
    const paceMs = 1000 * clients * pageBytes / capacity / 2;
    let bytes = 0;
    await Promise.all(Array.from({ length: clients }, async () => {
      const client = new Client(run, at);
      for (; performance.now() < endMs; bytes += pageBytes) {
        await Promise.all([work(client), sleep(paceMs)]);
      }
      client.close();
    }));
    return bytes;
  };
  const refresh = async (at: Machine): Promise<number> => {
    const bytes = await crowd(at, write);
    const client = new Client(run, at);
    if (stored.size > 0) await client.pipeline([...stored].map((key) => ["EXPIRE", key, TTL]));
    client.close();
    return bytes;
  };

  const steady = run.cluster.proxies.map((proxy) => new Client(run, proxy));
  let dueMs = 0;
  run.repeat(1000, async () => {
    if (performance.now() < dueMs) return;
    await write(dice.pick(steady), "page:home");
    await read(dice.pick(steady));
    dueMs = performance.now() + 1000 * pageBytes / (STEADY_SHARE * capacity);
  });
  return {
    bursts: [
      { name: `${clients} clients write pages, and one renews all TTLs`, run: refresh },
      { name: `${clients} clients read pages`, run: (at) => crowd(at, read) },
    ],
    finish: () => checked,
  };
}
