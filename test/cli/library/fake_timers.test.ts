import { afterEach, expect, jest, setSystemTime, test } from "bun:test";
import { startBalsa, startCluster } from "../../../cli/library/index.ts";
import { RespClient } from "../../system/resp_client.ts";

afterEach(() => {
  jest.useRealTimers();
  setSystemTime();
});

test.each([true, false])("a node serves and closes (timers faked first: %p)", async (isFirst) => {
  const realMs = Date.now();
  if (isFirst) jest.useFakeTimers();
  const balsa = await startBalsa();
  const client = await RespClient.open(balsa.port);
  jest.useFakeTimers();
  setSystemTime(new Date(1000));
  expect(await client.command("SET", "a", "1", "EX", "1000")).toBe("OK");
  jest.advanceTimersByTime(2_000_000);
  expect(await client.command("GET", "a")).toBe("1");
  expect(await client.command("BLPOP", "list", "0.05")).toBeNull();
  const [seconds] = await client.command("TIME") as string[];
  expect(Number(seconds) + 1).toBeGreaterThan(realMs / 1000);
  await balsa.close();
});

test("a cluster finds its next leader while timers are faked", async () => {
  jest.useFakeTimers();
  await using cluster = await startCluster();
  const leader = await cluster.leader();
  await cluster.kill(leader);
  expect(await cluster.leader()).not.toBe(leader);
});
