/** The exact events of the latency monitor, to which a slow machine would add others. */

import { afterAll, expect, test } from "bun:test";
import { cleanupAll, startBalsa, startRedis } from "../harness.ts";
import { RespClient } from "../resp_client.ts";

afterAll(cleanupAll);

test("LATENCY records slow commands, also within EXEC, but not waiting time", async () => {
  const servers = [startBalsa({ http: false }), startRedis(["--enable-debug-command", "yes"])];
  const clients = await Promise.all(
    servers.map(async (each) => RespClient.open((await each).port)),
  );
  const seen: unknown[] = [];
  for (const each of clients) {
    const run = (line: string) => each.command(...line.split(" "));
    await run("CONFIG SET latency-monitor-threshold 150");
    await run("DEBUG SLEEP 0.01");
    expect(await run("LATENCY LATEST")).toEqual([]);
    for (const line of ["WAIT 9 200", "BLPOP none 0.2", "MULTI", "DEBUG SLEEP 0.2", "EXEC"]) {
      await run(line);
    }
    await run("CONFIG SET latency-monitor-threshold 0");
    await run("DEBUG SLEEP 0.3");
    const [[name, atSeconds, latestMs, maxMs], ...more] = await run("LATENCY LATEST") as [
      [string, number, number, number],
    ];
    expect(Math.abs(atSeconds - Date.now() / 1000)).toBeLessThan(30);
    expect(latestMs).toBe(maxMs);
    expect(maxMs).toBeGreaterThanOrEqual(200);
    const history = await run("LATENCY HISTORY command");
    expect(history).toEqual([[atSeconds, latestMs]]);
    const reset = [await run("LATENCY RESET none Command command"), await run("LATENCY LATEST")];
    seen.push([name, more, reset, await run("LATENCY DOCTOR")]);
  }
  expect(seen[0]).toEqual(seen[1]);
});
