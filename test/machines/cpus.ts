// The executables on other CPUs, under qemu's emulation of one process.
import assert from "node:assert/strict";
import { join } from "node:path";
import { freePort, launch, type Launched, scratchDirectory } from "../system/harness.ts";
import { eventually, executable, run, step } from "./steps.ts";
import { expectSameVectorResults, runAll, UNREPLACED } from "./workloads.ts";

interface Node {
  readonly port: number;
  readonly process: Launched;
}

const SECRET = { BALSA_CLUSTER_SECRET: "secret" };

/** The arm64 executable: alone, on the data of x64, and in a cluster with x64. */
export async function arm64(): Promise<void> {
  const emulator = ["qemu-aarch64-static", "-cpu", "neoverse-n1", "-L", "/usr/aarch64-linux-gnu"];
  const arm = [...emulator, executable("arm64")];
  const folder = scratchDirectory();
  const [data, certs, restored] = ["data", "certs", "restored"].map((name) => join(folder, name));
  const backups = `file://${folder}/backups`;
  const tlsPort = `${await freePort()}`;
  const expectData = async ({ port }: Node) => {
    const reads = [
      ["EVAL", "return redis.call('GET', KEYS[1]) .. 2 ^ 0.5", "1", "hello"],
      ["FT.SEARCH", "texts", "dog", "NOCONTENT"],
    ];
    await eventually(() => runAll(port, reads), ["world1.4142135623731", [1, "text:1"]]);
  };

  await run([...arm, "certs", "--out", certs, "--host", "localhost"]);
  const node = await serve(arm, [
    ...["--data", data, "--backup-to", backups, "--tls-port", tlsPort, "--tls-auth-clients", "no"],
    ...["--tls-cert-file", `${certs}/localhost.pem`, "--tls-key-file", `${certs}/localhost.key`],
  ]);
  await step("writes, Lua and text search", async () => {
    await untilWritable(node);
    await runAll(node.port, [
      ["SET", "hello", "world"],
      ["FT.CREATE", "texts", "PREFIX", "1", "text:", "SCHEMA", "t", "TEXT"],
      ["HSET", "text:1", "t", "running dogs"],
    ]);
    await expectData(node);
  });
  await step("TLS", async () => {
    const tls = ["-h", "localhost", "-p", tlsPort, "--tls", "--cacert", `${certs}/ca.pem`];
    assert.equal(await run(["redis-cli", ...tls, "GET", "hello"]), "world");
  });
  await step("a backup, which x64 restores", async () => {
    await eventually(() => run([executable("x64"), "backup-check", backups]));
    assert.equal((await node.process.server.stop()).code, 0);
    await run([executable("x64"), "restore", backups, "--data", restored]);
    const native = await serve([executable("x64")], ["--data", restored]);
    await expectData(native);
    await native.process.server.kill9();
  });
  await step("the data of x64 open after kill -9", async () => {
    const again = await serve(arm, ["--data", restored]);
    await expectData(again);
    await again.process.server.kill9();
  });
  await mixedCluster(arm);
}

/** The x64 executable on the oldest CPU that it supports, in a cluster with this machine's. */
export function withoutAvx(): Promise<void> {
  return mixedCluster(["qemu-x86_64-static", "-cpu", "Nehalem", executable("x64")]);
}

async function mixedCluster(emulated: readonly string[]): Promise<void> {
  const native = [executable("x64")];
  const peers = [await freePort(), await freePort(), await freePort()];
  const join = ["--bootstrap-expect", "3", "--join", peers.map((p) => `127.0.0.1:${p}`).join()];
  const nodes: Node[] = [];
  for (const [at, command] of [native, native, emulated].entries()) {
    const flags = ["--data", scratchDirectory(), ...join, ...at === 0 ? ["--prefer-leader"] : []];
    nodes.push(await serve(command, flags, peers[at]));
  }
  const [first, , last] = nodes.map(({ port }) => port);
  await step("a mixed cluster forms", () => untilWritable(nodes[2]));
  await step(
    "its members find the same vectors",
    () => expectSameVectorResults([first], [first, last]),
  );
  await step("they store the same results of arithmetic", async () => {
    const script = "redis.call('SET', KEYS[1], math.sin(ARGV[1]) * math.exp(ARGV[1]) ^ 0.3)";
    const writes = Array.from({ length: 50 }, (_, i) => [
      ["EVAL", script, "1", `lua:${i}`, `${i / 7}`],
      ["INCRBYFLOAT", "sum", `${i / 3}`],
      ["GEOADD", "places", `${i * 3.1}`, `${i * 1.3}`, `${i}`],
    ]);
    await runAll(first, writes.flat());
    assert.match(
      await run([...native, "verify", "-p", `${first}`]),
      /all members are intact and equal/,
    );
  });
}

async function serve(command: readonly string[], flags: string[], peer?: number): Promise<Node> {
  const port = await freePort();
  const ports = ["--port", port, "--peer-port", peer ?? await freePort(), "--http-port", 0];
  const words = [...command, "serve", ...ports.map(String), ...flags];
  return { port, process: launch(words, "", { ...UNREPLACED, ...SECRET }) };
}

async function untilWritable({ port, process }: Node): Promise<void> {
  await process.waitFor(/RESP on/);
  await eventually(() => runAll(port, [["SET", "up", "yes"]]));
}
