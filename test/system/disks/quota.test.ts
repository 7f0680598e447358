import { afterAll, expect } from "bun:test";
import { testWhere } from "../../machine.ts";
import { cleanupAll, hasProgram, launch, type Server, startBalsa, until } from "../harness.ts";
import { RespClient, RespError } from "../resp_client.ts";
import { SPACE_MS } from "./small_disk.ts";

afterAll(cleanupAll);

/**
 * Makes file writes of a process fail, as `fault` says in strace's syntax, until the returned
 * function is called. Without `paths`, the writes to all files fail.
 */
async function failWrites(pid: number, fault: string, paths: readonly string[] = []) {
  const words = ["-f", "-p", String(pid), "-e", "trace=pwrite64", "-e", `inject=pwrite64:${fault}`];
  const only = paths.flatMap((path) => ["-P", path]);
  const tracer = launch(["strace", ...words, ...only, "-o", "/dev/null"], "", {});
  await tracer.waitFor(/attached/);
  return () => tracer.server.stop();
}

/** The same for the log, and for the file by which the node then probes for free space. */
function failLogWrites({ pid, data }: Server, fault: string) {
  return failWrites(pid, fault, [`${data}/log.db-wal`, `${data}/log.db.${pid}.probe`]);
}

function untilWritable(client: RespClient) {
  const isWritable = async () => await client.command("SET", "after", "1") === "OK";
  return until(isWritable, "a write once there is free space", SPACE_MS);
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

const testWithStrace = testWhere(await canAttach(), "strace, with the permission to attach");

testWithStrace(
  "an exhausted quota acts as a full disk: reads are served, and writes resume with space",
  async () => {
    const server = await startBalsa({ args: ["--request-timeout", "1s"] });
    const client = await RespClient.open(server.port);
    expect(await client.command("SET", "before", "1")).toBe("OK");
    const freeQuota = await failWrites(server.pid, "error=EDQUOT");
    const refused = await client.command("SET", "without", "1");
    expect(refused instanceof RespError && refused.text).toMatch(/^(UNKNOWN|MISCONF)/);
    const again = await client.command("SET", "without", "2");
    expect(again instanceof RespError && again.text).toMatch(/^MISCONF/);
    expect(await client.command("GET", "before")).toBe("1");
    const isReported = () => /disk full: (log|state)\.db cannot be written/.test(server.output());
    await until(isReported, "a line in the log");
    await freeQuota();
    await untilWritable(client);
    client.close();
    expect((await server.stop()).code).toBe(0);
  },
  300_000,
);

testWithStrace(
  "a quota that is freed right after a failed write does not stop the node",
  async () => {
    const server = await startBalsa();
    const client = await RespClient.open(server.port);
    // The log's write fails, then the probe, then the log's write again. The next probe succeeds.
    await failLogWrites(server, "error=EDQUOT:when=1..3");
    await untilWritable(client);
    expect(await client.command("GET", "after")).toBe("1");
    client.close();
    expect((await server.stop()).code).toBe(0);
  },
  300_000,
);

testWithStrace("an I/O error after a used-up quota stops the node", async () => {
  const server = await startBalsa();
  const client = await RespClient.open(server.port);
  const freeQuota = await failLogWrites(server, "error=EDQUOT:when=1..2");
  await untilWritable(client);
  await freeQuota();
  await failLogWrites(server, "error=EIO");
  await expect(untilWritable(client)).rejects.toThrow("The connection was closed");
  expect((await server.exited).code).toBe(1);
  expect(server.output()).toMatch(/log\.db: disk I\/O error/);
}, 300_000);
