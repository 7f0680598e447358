/** One stream entry wakes so many clients that their replies exceed the node's 256 MB. */

import { afterAll, expect } from "bun:test";
import { existsSync } from "node:fs";
import { makeGroup, removeGroup } from "../../bench/memory_group.ts";
import { testWhere } from "../../machine.ts";
import { cleanupAll, startBalsa, until } from "../harness.ts";
import { times, Visitor } from "./consumers.ts";
import { sample } from "../../sample.ts";

const CLIENTS = 1000;
const group = existsSync("/proc/self/cgroup") ? makeGroup(256) : undefined;

afterAll(async () => {
  await cleanupAll();
  if (group !== undefined) removeGroup(group.path);
});

const CASES = [
  ["equal reads all get the entry", 300_000, () => "XREAD BLOCK 0 STREAMS s $", /^\*1/],
  [
    "different reads may be refused, and the node survives",
    250_000,
    (at: number) => `XREAD COUNT ${at + 1} BLOCK 0 STREAMS s $`,
    /^(\*1|-TRYAGAIN|closed)/,
  ],
  [
    "groups may lose their replies, and the node survives",
    250_000,
    (at: number) => `XREADGROUP GROUP ${at} c BLOCK 0 STREAMS s >`,
    /^(\*1|-UNKNOWN|closed)/,
  ],
] as const;

for (const [name, bytes, request, expected] of sample(CASES, 2)) {
  testWhere(group !== undefined, "cgroups")(name, async () => {
    const server = await startBalsa({ runtime: "bun", wrapper: group!.wrapper });
    const visitor = new Visitor(server);
    const client = await visitor.client();
    await client.pipeline(
      times(CLIENTS, (at) => ["XGROUP", "CREATE", "s", `${at}`, "$", "MKSTREAM"]),
    );
    const replies = times(
      CLIENTS,
      (at) =>
        new Promise((resolve) =>
          visitor.send(`${request(at)}\r\n`).once(
            "data",
            (chunk) => resolve(`${chunk.slice(0, 20)}`),
          ).on("close", () => resolve("closed"))
        ),
    );
    await until(
      async () =>
        `${await client.command("INFO", "clients")}`.includes(`blocked_clients:${CLIENTS}`),
      "blocked clients",
    );
    await client.command("XADD", "s", "*", "f", "x".repeat(bytes));
    for (const reply of new Set(await Promise.all(replies))) expect(reply).toMatch(expected);
    expect(await client.command("XLEN", "s")).toBe(1);
    visitor.leave();
    await server.kill9();
  });
}
