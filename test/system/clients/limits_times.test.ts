/** The clients that `timeout` spares only as long as they and the node run without a pause. */

import { afterAll, expect, test } from "bun:test";
import { cleanupAll, sleep, startBalsa, until } from "../harness.ts";
import { RespClient } from "../resp_client.ts";

afterAll(cleanupAll);

test("timeout: an idle client is closed, a busy one is not", async () => {
  const server = await startBalsa({ http: false });
  const busy = await RespClient.open(server.port);
  expect(await busy.command("CONFIG", "SET", "timeout", "1")).toBe("OK");
  const idle = await RespClient.open(server.port);
  expect(await idle.command("PING")).toBe("PONG");
  const end = Date.now() + 20_000;
  while (!idle.closed && Date.now() < end) {
    expect(await busy.command("PING")).toBe("PONG");
    await sleep(50);
  }
  expect(idle.closed).toBe(true);
  expect(await busy.command("CONFIG", "GET", "timeout")).toEqual(["timeout", "1"]);
  busy.close();
  await server.stop();
}, 300_000);

test("timeout spares a monitor, a slow upload, and a client that was blocked just now", async () => {
  const server = await startBalsa({ http: false });
  const open = () => RespClient.open(server.port);
  const [monitor, uploader, worker] = await Promise.all([open(), open(), open()]);
  await worker.command("CONFIG", "SET", "timeout", "3");
  await monitor.command("MONITOR");
  await uploader.send("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$20\r\n");
  const popped = worker.command("BLPOP", "jobs", "3.5");
  for (let sent = 0; sent < 20; sent++) await Promise.all([uploader.send("x"), sleep(250)]);
  await popped;
  expect([monitor.closed, uploader.closed, worker.closed]).toEqual([false, false, false]);
  await until(() => worker.closed && uploader.closed, "the idle clients to be closed");
  expect(monitor.closed).toBe(false);
  await server.stop();
});
