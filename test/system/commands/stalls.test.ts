import { afterAll, expect } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { slowDisk } from "../../bench/overview/deployments.ts";
import { testWhere, testWith } from "../../machine.ts";
import { cleanupAll, sleep, startBalsa, until } from "../harness.ts";
import { RespClient } from "../resp_client.ts";

afterAll(cleanupAll);

testWith("cc")("LATENCY and the metrics name the cause of a stall", async () => {
  const args = ["--log-writer", "inline", "--latency-monitor-threshold", "5"];
  const server = await startBalsa({ args, env: await slowDisk(60) });
  const client = await RespClient.open(server.port);
  const garbage = "for i = 1, 1000 do local t = {} for j = 1, 100 do t[j] = {j} end end";
  const causes: Record<string, () => Promise<unknown>> = {
    "log-io": () => client.command("INCR", "n"),
    "command": () => client.command("EVAL_RO", garbage, "0"),
    "other": async () => {
      await client.command("GET", "n");
      process.kill(server.pid, "SIGSTOP");
      await sleep(100);
      process.kill(server.pid, "SIGCONT");
    },
    // Short commands make garbage too, and the timer is late while the process is stopped.
    "garbage-collection": async () => {
      const replies = client.pipeline(
        Array.from({ length: 300 }, () => ["ECHO", "x".repeat(60_000)]),
      );
      await causes.other();
      await replies;
    },
  };
  for (const [cause, provoke] of Object.entries(causes)) {
    await until(async () => {
      await provoke();
      const events = await client.command("LATENCY", "LATEST") as string[][];
      const page = await (await fetch(`http://127.0.0.1:${server.httpPort}/metrics`)).text();
      const counted = new RegExp(`^balsa_loop_stalls_total{cause="${cause}"} [1-9]`, "m");
      return events.some(([name]) => name === cause) && counted.test(page);
    }, `a stall with the cause ${cause}`);
  }
  expect(String(await client.command("LATENCY", "DOCTOR"))).toContain("--log-writer worker");
});

testWhere(process.platform === "linux", "Linux")(
  "with memory durability, the thread for fsyncs runs before the first write",
  async () => {
    const threads = async (durability: string) => {
      const { pid } = await startBalsa({ runtime: "bun", args: ["--durability", durability] });
      const tasks = `/proc/${pid}/task`;
      return () =>
        readdirSync(tasks).filter((id) => commOf(`${tasks}/${id}`) === "Worker\n").length;
    };
    const [disk, memory] = await Promise.all([threads("disk"), threads("memory")]);
    await until(() => memory() > 0 && disk() === 0, "a thread on that node alone");
  },
);

/** A thread may end at any time. */
function commOf(task: string): string {
  try {
    return readFileSync(`${task}/comm`, "utf8");
  } catch {
    return "";
  }
}
