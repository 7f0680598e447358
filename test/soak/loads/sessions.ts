import { Client, type Command } from "../client.ts";
import type { Dice } from "../dice.ts";
import type { Machine } from "../machine.ts";
import type { Run } from "../run.ts";
import type { Load } from "./load.ts";

/** Logs in, reads the session and logs out, each on a new connection to any proxy, as PHP does. */
export function startSessions(run: Run, dice: Dice): Load {
  let [visits, checked] = [0, 0];
  const request = async (at: Machine, commands: readonly Command[]): Promise<unknown> => {
    const client = new Client(run, at);
    const replies = await client.pipeline(commands);
    client.close();
    return replies?.[0];
  };
  const visit = async (at: Machine): Promise<void> => {
    const [key, user] = [`session:${++visits}`, `user ${visits}`];
    if (await request(at, [["HSET", key, "user", user], ["EXPIRE", key, "864000"]]) === undefined) {
      return;
    }
    // A proxy stays frozen until the burst beside it has ended.
    const proxies = run.cluster.proxies.filter(({ state }) => state !== "frozen");
    const seen = await request(dice.pick(proxies), [["HGET", key, "user"], [
      "DEL",
      key,
    ]]);
    if (seen === undefined) return;
    checked++;
    if (seen !== user) run.journal.fail("data", `${key} has ${seen} instead of ${user}`);
  };
  for (const proxy of run.cluster.proxies) run.repeat(300, () => visit(proxy));
  const rush = async (at: Machine): Promise<void> => {
    await Promise.all(Array.from({ length: 25 }, async () => {
      for (let i = 0; i < 4; i++) await visit(at);
    }));
  };
  return { bursts: [{ name: "a rush of visitors", run: rush }], finish: () => checked };
}
