/** The threads that read all data, on a node in 256 MB. */

import { afterAll, expect } from "bun:test";
import { existsSync, rmdirSync } from "node:fs";
import { killsIn, makeGroup } from "../../bench/memory_group.ts";
import { testWhere } from "../../machine.ts";
import { balsaCommand, cleanupAll, startBalsa } from "../harness.ts";
import { MIB, times, Visitor } from "./consumers.ts";

const group = existsSync("/proc/self/cgroup") ? makeGroup(256) : undefined;

afterAll(async () => {
  await cleanupAll();
  if (group !== undefined) rmdirSync(group.path);
});

/** Downloads an RDB file as `redis-cli --rdb` does. Returns the bytes received. */
function download(visitor: Visitor): Promise<number> {
  return new Promise((resolve) => {
    let bytes = 0;
    visitor.send("REPLCONF rdb-only 1\r\nSYNC\r\n")
      .on("data", (chunk) => bytes += chunk.length).on("close", () => resolve(bytes));
  });
}

for (const runtime of ["bun", "deno"] as const) {
  testWhere(group !== undefined && balsaCommand(runtime) !== undefined, `cgroups and ${runtime}`)(
    `a verification and several downloads of large values fit on ${runtime}`,
    async () => {
      const server = await startBalsa({ runtime, wrapper: group!.wrapper });
      const visitor = new Visitor(server);
      const client = await visitor.client();
      for (let at = 0; at < 90; at++) await client.command("APPEND", `${at % 6}`, "x".repeat(MIB));
      expect(await client.command("RAFT.CLUSTER", "VERIFY")).toBeNumber();
      const sizes = await Promise.all(times(3, () => download(visitor)));
      await server.kill9();
      expect(killsIn(group!)).toBe(0);
      expect(sizes.map((bytes) => Math.floor(bytes / MIB))).toEqual([90, 90, 90]);
    },
    180_000,
  );
}
