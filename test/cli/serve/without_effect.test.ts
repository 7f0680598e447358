import { afterAll, expect, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { parseCommandLine } from "../../../cli/flags.ts";
import { SERVE_FLAGS } from "../../../cli/serve/flags.ts";
import { PARAMETER_FLAGS } from "../../../cli/serve/parameter_flags.ts";
import { settingsWithoutEffect } from "../../../cli/serve/without_effect.ts";
import { testWhere, TURNS } from "../../machine.ts";
import { cleanupAll, startBalsa, until } from "../../system/harness.ts";
import { RespClient } from "../../system/resp_client.ts";

afterAll(cleanupAll);

test.each([
  ["--maxmemory 1gb --appendonly yes --databases 16 --protected-mode no", ""],
  ["--databases 4 --io-threads 4", "databases io-threads"],
  ["--backup-every 1h --backup-region a", "backup-every backup-region"],
  ["--backup-to file:///a --backup-every 1h --backup-region a", "backup-region"],
  ["--backup-to s3://bucket/a --backup-region a", ""],
  ["--dns-server 127.0.0.1", "dns-server"],
  ["--dns-server 127.0.0.1 --join dns:a.test", ""],
  ["--http-port 0 --token a --cors-origin *", "cors-origin token"],
  ["--http-port 0 --https-port 1 --token a", ""],
  ["--tls-auth-clients yes --unixsocketperm 700", "tls-auth-clients unixsocketperm"],
])("without effect in %s: %j", (line, names) => {
  const table = { ...SERVE_FLAGS, ...PARAMETER_FLAGS };
  const { settings } = parseCommandLine(table, { args: line.split(" ") });
  expect(settingsWithoutEffect(settings).map(({ name }) => name).sort().join(" ")).toBe(names);
});

test("the log and INFO name the settings without effect, also after a restart", async () => {
  const args = ["--io-threads", "4", "--tls-key-file-pass", "hunter2"];
  const first = await startBalsa({ args, env: { BALSA_APPENDFSYNC: "no" } });
  expect(first.output()).toContain("io-threads 4 has no effect: one thread");
  expect(first.output()).toContain("appendfsync no has no effect: every write");
  expect(first.output()).toContain("tls-key-file-pass has no effect");
  expect(first.output()).not.toContain("hunter2");
  const client = await RespClient.open(first.port);
  const words = ["save", "", "appendfsync", "always", "hz", "50"];
  expect(await client.command("CONFIG", "SET", ...words)).toBe("OK");
  await until(() => first.output().includes("hz 50 has no effect: "), "the warning");
  expect(first.output()).not.toMatch(/(save|always) +has no effect/);
  const info = String(await client.command("INFO", "server"));
  expect(info).toContain("settings_without_effect:3\r\n");
  expect([...info.matchAll(/^no_effect_(\w+):\w/gm)].map(([, name]) => name).sort())
    .toEqual(["hz", "io_threads", "tls_key_file_pass"]);
  expect(await client.command("REPLICAOF", "127.0.0.1", `${first.httpPort}`)).toBe("OK");
  expect(await client.command("REPLICAOF", "NO", "ONE")).toBe("OK");
  client.close();
  await first.stop();

  const second = await startBalsa({ data: first.data, args: ["--replicaof", "127.0.0.1 1"] });
  await until(() => second.output().includes("hz 50 has no effect: "), "the warning");
  await until(() => second.output().includes("replicaof has no effect: "), "the warning");
  await second.stop();
});

/** The seconds until the keepalive timer of the server's one connection fires; 0 without one. */
function keepAliveSeconds(port: number): number | undefined {
  const local = `:${port.toString(16).toUpperCase().padStart(4, "0")}`;
  const row = readFileSync("/proc/net/tcp", "latin1").split("\n")
    .map((line) => line.trim().split(/\s+/))
    .find(([, address, , state]) => address?.endsWith(local) && state === "01");
  const [kind, ticks] = row?.[5].split(":") ?? [];
  return kind === "00" ? 0 : kind === "02" ? Number.parseInt(ticks, 16) / 100 : undefined;
}

for (const { runtime, isMissing, title } of TURNS) {
  const canRun = !isMissing && existsSync("/proc/net/tcp");
  testWhere(canRun, "Linux and the runtime")(`tcp-keepalive has its effect: ${title}`, async () => {
    const server = await startBalsa({ runtime, args: ["--tcp-keepalive", "5000"] });
    const first = await RespClient.open(server.port);
    expect(await first.command("CONFIG", "SET", "tcp-keepalive", "0")).toBe("OK");
    await until(() => (keepAliveSeconds(server.port) ?? 0) > 4000, "a timer of 5000 s");
    first.close();
    const second = await RespClient.open(server.port);
    expect(await second.command("PING")).toBe("PONG");
    await until(() => keepAliveSeconds(server.port) === 0, "no timer");
    second.close();
    await server.stop();
  });
}
