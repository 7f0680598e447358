// The commands reach a node that has only a Unix socket, and never guess a port.
import { afterAll, beforeAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type BalsaProcess, runBalsa, startBalsa } from "./run_balsa.ts";

const directory = mkdtempSync(join(tmpdir(), "balsa-socket-"));
const [socket, config, file] = ["é.sock", "u.conf", "x.backup"].map((each) =>
  join(directory, each)
);
let node: BalsaProcess;

beforeAll(async () => {
  writeFileSync(config, `port 0\nunixsocket ${socket}\nhttp-port 0\nrequirepass pw\n`);
  node = startBalsa(["serve", "--data", join(directory, "data"), "--config", config]);
  await node.output("ready to accept connections");
}, 300_000);

afterAll(async () => {
  node.kill("SIGKILL");
  await node.ended;
  rmSync(directory, { recursive: true });
});

test.each<[string, string[], string]>([
  ["status", ["--config", config], socket],
  ["cli", ["--config", config, "PING"], "PONG"],
  ["backup", [file, "--config", config], "saved"],
  ["healthcheck", ["--config", config], "healthy"],
  ["check", ["--seconds=1", "--clients=1", "--config", config], "linearizable"],
  ["verify", ["-s", socket, "-a", "pw"], "intact"],
  ["snapshot", ["-u", `unix://:pw@${socket}`], "snapshot taken"],
  ["tenant", ["add", "shop", "-s", socket, "-a", "pw"], ".sock\n"],
])("balsa %s uses the socket", async (command, args, output) => {
  expect(await runBalsa([command, ...args]))
    .toMatchObject({ code: 0, stdout: expect.stringContaining(output) });
}, 300_000);

test("a configuration without a known port or socket is an error", async () => {
  const any = join(directory, "any.conf");
  writeFileSync(any, "port 0\n");
  expect(await runBalsa(["status", "--config", any]))
    .toMatchObject({ code: 2, stderr: expect.stringContaining("--port, --socket or --uri") });
}, 300_000);
