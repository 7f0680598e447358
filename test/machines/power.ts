import assert from "node:assert/strict";
import { randomInt } from "node:crypto";
import { until } from "../system/harness.ts";
import { RespClient } from "../system/resp_client.ts";
import type { Guest } from "./guest.ts";
import { eventually, PATIENCE_MS, step } from "./steps.ts";
import { configure, guestWithUnit, OPEN_TO_HOST } from "./unit.ts";
import { runAll } from "./workloads.ts";

/** Power cuts during writes. The host keeps the ledger of what was acknowledged. */
export async function power(): Promise<void> {
  const guest = await guestWithUnit(OPEN_TO_HOST);
  for (const level of ["disk", "memory"]) {
    await configure(guest, [...OPEN_TO_HOST, `DURABILITY=${level}`]);
    await guest.sh("systemctl restart balsa");
    await step(`a power cut with durability ${level}`, async () => {
      const acknowledged = await writeUntilCut(guest, level);
      await guest.boot();
      assert.equal(
        await guest.sh("touch unsynced; cat unsynced; rm unsynced"),
        "",
        "the cut lost nothing",
      );
      const kept = await audit(guest.port, level);
      console.log(`        ${acknowledged} transactions were acknowledged, and ${kept} kept`);
      // One more may have been in progress.
      assert(kept <= acknowledged + 1 && kept >= (level === "disk" ? acknowledged : 1));
    });
  }
  await step("balsa verify", () => guest.sh("balsa verify -p 6379"));
}

/** Returns the number of acknowledged transactions. Each changes two keys. */
async function writeUntilCut(guest: Guest, name: string): Promise<number> {
  const client = await RespClient.open(guest.port);
  let acknowledged = 0;
  let wrong: unknown;
  const write = async () => {
    while (wrong === undefined) {
      const next = acknowledged + 1;
      const commands = [["INCR", `${name}:count`], ["RPUSH", `${name}:list`, `${next}`]];
      const reply = (await client.pipeline([["MULTI"], ...commands, ["EXEC"]])).at(-1);
      if (JSON.stringify(reply) === `[${next},${next}]`) acknowledged = next;
      else wrong = reply;
    }
  };
  // The cut closes the connection.
  const writing = write().catch(() => {});
  const goal = randomInt(200, 400);
  await until(() => acknowledged >= goal || client.closed || !!wrong, "the writes", PATIENCE_MS);
  await guest.sh("echo lost >unsynced");
  assert.deepEqual([client.closed, wrong], [false, undefined]);
  await guest.cutPower();
  await writing;
  return acknowledged;
}

/** Returns the number of kept transactions. Asserts that they are the first ones, each whole. */
async function audit(port: number, name: string): Promise<number> {
  await eventually(() => runAll(port, [["DBSIZE"]]));
  const reads = [["GET", `${name}:count`], ["LRANGE", `${name}:list`, "0", "-1"]];
  const [count, list] = await runAll(port, reads);
  assert.deepEqual(list, Array.from({ length: Number(count) }, (_, at) => `${at + 1}`));
  return Number(count);
}
