import { expect } from "bun:test";
import { startBalsa, until } from "../harness.ts";
import { RespClient } from "../resp_client.ts";
import { TestClock } from "../test_clock.ts";
import { times } from "./consumers.ts";
import { testIn256Mb } from "./small_node.ts";

const HOUR_MS = 3_600_000;

// TestClock needs Bun.
testIn256Mb("the clock steps forward with a hash larger than memory", async (options) => {
  const clock = new TestClock(-HOUR_MS);
  const wrapper = [...options.wrapper, ...clock.options.wrapper];
  const server = await startBalsa({ ...clock.options, wrapper });
  const client = await RespClient.open(server.port);
  const value = "v".repeat(100_000);
  for (let round = 0; round < 220; round++) {
    const fields = times(10, (at) => [`${round}:${at}`, value]).flat();
    const atMs = Date.now() + HOUR_MS;
    expect(await client.command("HSETEX", "h", "PXAT", `${atMs}`, "FIELDS", "10", ...fields)).toBe(
      1,
    );
  }
  await client.command("SET", "late", "v", "PXAT", `${Date.now()}`);
  clock.set(0);
  await until(async () => await client.command("DBSIZE") === 1, "the late key to expire", 60_000);
  expect(await client.command("HLEN", "h")).toBe(2200);
  const [seconds] = await client.command("HTTL", "h", "FIELDS", "1", "219:9") as number[];
  expect(seconds).toBeWithin(3400, 3602);
  await server.kill9();
}, ["bun"]);
