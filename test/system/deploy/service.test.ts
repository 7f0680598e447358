// What a node meets as a system service: a system call filter, a slice's limit, one PEM file.
import { afterAll, expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { makeGroup, removeGroup } from "../../bench/memory_group.ts";
import { testWhere, TURNS } from "../../machine.ts";
import { TestCertificates } from "../cluster/certificates.ts";
import * as harness from "../harness.ts";
import { RespClient } from "../resp_client.ts";

afterAll(harness.cleanupAll);

const UNIT = readFileSync(join(harness.ROOT, "deploy/systemd/balsa.service"), "utf8");
const LONG = 60_000;
const SLICE_MB = 384;

/** The system calls of a name in SystemCallFilter. */
function callsOf(name: string): string[] {
  if (!name.startsWith("@")) return [name];
  return execFileSync("systemd-analyze", ["syscall-filter", name], { encoding: "utf8" })
    .split("\n").slice(1).map((line) => line.trim()).filter((line) => /^[@\w]/.test(line))
    .flatMap(callsOf);
}

function canLimit(): boolean {
  const group = existsSync("/proc/self/cgroup") ? makeGroup(SLICE_MB) : undefined;
  if (group === undefined) return false;
  const names = ["memory.max", "memory.limit_in_bytes"];
  const hasLimit = names.some((name) => existsSync(join(group.path, name)));
  removeGroup(group.path);
  return hasLimit;
}

for (const { runtime, isMissing, title } of TURNS) {
  const where = (isMet: boolean, requirement: string) =>
    isMissing ? test.skip : testWhere(isMet, requirement);

  const canTrace = harness.hasProgram("strace") && harness.hasProgram("systemd-analyze");
  where(canTrace, "strace and systemd")(
    `the unit allows the system calls of ${title}`,
    async () => {
      const trace = join(harness.scratchDirectory(), "trace");
      const server = await harness.startBalsa({ runtime, wrapper: ["strace", "-fqo", trace] });
      const client = await RespClient.open(server.port);
      await client.pipeline([["SET", "a", "1"], ["EVAL", "return 1", "0"], ["SAVE"]]);
      await client.command("SHUTDOWN").catch(() => {});
      await server.exited;
      const allowed = /^SystemCallFilter=(.*)/m.exec(UNIT)![1].split(" ").flatMap(callsOf);
      const used = [...readFileSync(trace, "latin1").matchAll(/^\d+ +(\w+)\(/gm)];
      expect(used.length).toBeGreaterThan(100);
      expect([...new Set(used.map(([, name]) => name))].filter((name) => !allowed.includes(name)))
        .toEqual([]);
    },
    LONG,
  );

  where(canLimit(), "cgroups")(`a parent cgroup's limit counts on ${title}`, async () => {
    const slice = makeGroup(SLICE_MB)!;
    const service = join(slice.path, "service");
    mkdirSync(service);
    const wrapper = [
      ...slice.wrapper,
      "sh",
      "-c",
      'echo $$ >"$0/cgroup.procs"; exec "$@"',
      service,
    ];
    const server = await harness.startBalsa({ runtime, wrapper });
    try {
      const client = await RespClient.open(server.port);
      const info = await client.command("INFO", "memory");
      expect(info).toContain(`cache_bytes_max:${SLICE_MB * 2 ** 20 / 16}\r`);
    } finally {
      await server.stop();
      for (const path of [service, slice.path]) removeGroup(path);
    }
  }, LONG);

  test.skipIf(isMissing)(
    `one PEM file with the key first serves both ends on ${title}`,
    async () => {
      const { folder } = await TestCertificates.make("localhost");
      const both = join(harness.scratchDirectory(), "both.pem");
      const parts = [folder.pathOf("localhost", "key"), folder.pathOf("localhost")];
      writeFileSync(both, parts.map((path) => readFileSync(path, "utf8")).join(""));
      const [port, ca] = [`${await harness.freePort()}`, folder.pathOf("ca")];
      const files = ["--tls-cert-file", both, "--tls-key-file", both, "--tls-ca-cert-file", ca];
      const server = await harness.startBalsa({ runtime, args: ["--tls-port", port, ...files] });
      const tls = ["--tls", "--cacert", ca, "--cert", both, "--key", both];
      const cli = [...harness.balsaCommand(runtime)!, "cli", "-h", "localhost", "-p", port, ...tls];
      expect((await harness.runToEnd([...cli, "PING"])).output).toBe("PONG\n");
      await server.stop();
    },
    LONG,
  );
}

test("commands print an address that clients can use when BALSA_HOST means all", async () => {
  const { port, stop } = await harness.startBalsa();
  const balsa = ["env", "BALSA_HOST=*", ...harness.balsaCommand(harness.DEFAULT_RUNTIME)!];
  for (const command of [["status"], ["tenant", "add", "a"]]) {
    const { output } = await harness.runToEnd([...balsa, ...command, "-p", `${port}`]);
    expect(output).toContain(`127.0.0.1:${port}`);
    expect(output).not.toContain("*:");
  }
  await stop();
}, LONG);
