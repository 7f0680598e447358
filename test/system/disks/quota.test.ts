import { afterAll, expect } from "bun:test";
import { type ChildProcess, spawn } from "node:child_process";
import { testWhere } from "../../machine.ts";
import { cleanupAll, hasProgram, launch, startBalsa, until } from "../harness.ts";
import { RespClient, RespError } from "../resp_client.ts";
import { SPACE_MS } from "./small_disk.ts";

afterAll(cleanupAll);

/** Makes all file writes of a process fail with a quota error, until the tracer ends. */
async function useUpQuota(pid: number): Promise<ChildProcess> {
  const words = ["-f", "-p", String(pid), "-e", "trace=pwrite64", "-e"];
  const tracer = spawn("strace", [...words, "inject=pwrite64:error=EDQUOT", "-o", "/dev/null"]);
  let said = "";
  tracer.stderr.on("data", (text) => said += text);
  await until(() => said !== "" || tracer.exitCode !== null, "strace to begin");
  expect(said).toMatch(/attached/);
  return tracer;
}

/** Whether strace may attach to a process that it did not start. */
async function canAttach(): Promise<boolean> {
  if (!hasProgram("strace")) return false;
  const target = launch(["sleep", "600"], "", {});
  const tracer = launch(["strace", "-e", "trace=none", "-p", String(target.server.pid)], "", {});
  const isAttached = await tracer.waitFor(/attached/).then(() => true, () => false);
  await target.server.kill9();
  await tracer.server.exited;
  return isAttached;
}

testWhere(await canAttach(), "strace, with the permission to attach")(
  "a quota that is used up is a full disk: reads are served, and writes with room",
  async () => {
    const server = await startBalsa({ args: ["--request-timeout", "1s"] });
    const client = await RespClient.open(server.port);
    expect(await client.command("SET", "before", "1")).toBe("OK");
    const tracer = await useUpQuota(server.pid);
    const refused = await client.command("SET", "without", "1");
    expect(refused instanceof RespError && refused.text).toMatch(/^(UNKNOWN|MISCONF)/);
    const again = await client.command("SET", "without", "2");
    expect(again instanceof RespError && again.text).toMatch(/^MISCONF/);
    expect(await client.command("GET", "before")).toBe("1");
    const isReported = () => /disk full: (log|state)\.db cannot be written/.test(server.output());
    await until(isReported, "a line in the log");
    tracer.kill("SIGTERM");
    const isWritable = async () => await client.command("SET", "after", "1") === "OK";
    await until(isWritable, "a write once there is room", SPACE_MS);
    client.close();
    expect((await server.stop()).code).toBe(0);
  },
  180_000,
);
