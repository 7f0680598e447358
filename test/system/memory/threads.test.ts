/** The threads that read all data, on a node in 256 MB. */

import { expect } from "bun:test";
import { startBalsa } from "../harness.ts";
import { MIB, times, Visitor } from "./consumers.ts";
import { testIn256Mb } from "./small_node.ts";

/** Downloads an RDB file as `redis-cli --rdb` does. Returns the bytes received. */
function download(visitor: Visitor): Promise<number> {
  return new Promise((resolve) => {
    let bytes = 0;
    visitor.send("REPLCONF rdb-only 1\r\nSYNC\r\n")
      .on("data", (chunk) => bytes += chunk.length).on("close", () => resolve(bytes));
  });
}

testIn256Mb("a verification and several downloads of large values fit", async (options) => {
  const server = await startBalsa(options);
  const visitor = new Visitor(server);
  const client = await visitor.client();
  for (let at = 0; at < 90; at++) await client.command("APPEND", `${at % 6}`, "x".repeat(MIB));
  expect(await client.command("RAFT.CLUSTER", "VERIFY")).toBeNumber();
  const sizes = await Promise.all(times(3, () => download(visitor)));
  await server.kill9();
  expect(sizes.map((bytes) => Math.floor(bytes / MIB))).toEqual([90, 90, 90]);
});
