// CLIENT MAINT_NOTIFICATIONS: a client that is told of a failover does not time out and retry.
import { afterAll, expect, test } from "bun:test";
import { join } from "node:path";
import process from "node:process";
import { createClient } from "redis";
import { testWith } from "../../machine.ts";
import { HANGS_MS, VariableDisk } from "../disks/variable_disk.ts";
import { cleanupAll, freePort, scratchDirectory, sleep, startBalsa, until } from "../harness.ts";
import { type Decoded, encodeCommand, RespClient, textOf } from "../resp_client.ts";
import { startProxy } from "./harness.ts";

afterAll(cleanupAll);

const ON = ["HELLO 3", "CLIENT MAINT_NOTIFICATIONS ON moving-endpoint-type internal-ip"];
const GO_REDIS = [...ON, "CLIENT SETINFO LIB-NAME go-redis(,go1.26.0)"];
const failingOver = (sequence: number) => ["FAILING_OVER", sequence, 10, '["1"]'];
const failedOver = (sequence: number) => ["FAILED_OVER", sequence, '["1"]'];

async function connect(port: number, setup: readonly string[]): Promise<RespClient> {
  const client = await RespClient.open(port);
  await client.pipeline(setup.map((request) => request.split(" ")));
  return client;
}

/** Sends requests, and returns all output up to the first that is no notice. */
async function exchange(client: RespClient, ...requests: string[]): Promise<Decoded[]> {
  await client.send(requests.map((request) => encodeCommand(request.split(" "))).join(""));
  const output = [await client.read()];
  while (/^FAIL/.test(String(output.at(-1)))) output.push(await client.read());
  return output;
}

test("a proxy announces waits, and a client that cannot wait gets an error", async () => {
  const args = ["--port", `${await freePort()}`];
  const first = await startBalsa({ args });
  const { port } = await startProxy([first.port], ["--request-timeout=60s"]);
  const resp2 = await RespClient.open(port);
  expect(textOf(await resp2.command("CLIENT", "MAINT_NOTIFICATIONS", "ON"))).toContain("RESP3");
  const [notified, worker, go, goTransaction, ...others] = await Promise.all([
    ...[ON, ON, GO_REDIS, GO_REDIS],
    ...["CLIENT MAINT_NOTIFICATIONS OFF", "HELLO 2", "RESET"].map((last) => [...ON, last]),
  ].map((setup) => connect(port, setup)));
  const library = await createClient({ url: `redis://127.0.0.1:${port}`, RESP: 3 }).connect();
  // A blocked command is not overdue.
  expect(await exchange(worker, "BLPOP none 1.5")).toEqual([null]);

  // The setting survives a move, and a later change of the connection's state.
  await first.stop();
  const node = await startBalsa({ args, data: first.data });
  expect((await exchange(notified, "CLIENT SETNAME moved")).at(-1)).toBe("OK");
  for (const client of [go, goTransaction]) await exchange(client, "PING");

  process.kill(node.pid, "SIGSTOP");
  const startMs = performance.now();
  const announcement = notified.command("INCR", "notified");
  const answers = Promise.all([
    library.incr("library"),
    ...others.map((client, at) => exchange(client, `INCR other${at}`)),
  ]);
  const refusals = await Promise.all([
    exchange(go, "INCR go"),
    exchange(goTransaction, "MULTI", "INCR go", "EXEC"),
  ]);
  expect(performance.now() - startMs).toBeLessThan(5000);
  for (const output of refusals) expect(textOf(output.at(-1)!)).toMatch(/^UNKNOWN/);
  // The announcement is renewed while the node is frozen, and ends before the reply.
  const [, sequence] = await announcement as [string, number];
  expect([await announcement, await notified.read(), await notified.read()])
    .toEqual([failingOver(sequence), failedOver(sequence + 1), failingOver(sequence + 2)]);
  process.kill(node.pid, "SIGCONT");
  expect([await notified.read(), await notified.read()]).toEqual([failedOver(sequence + 3), 1]);
  expect(await answers).toEqual([1, ...others.map(() => [1])]);
  library.destroy();
});

testWith("cc")("a node announces the wait of its own client", async () => {
  const data = join(scratchDirectory(), "data");
  const disk = new VariableDisk(data);
  const { port } = await startBalsa({ data, env: disk.env, args: ["--log-writer=worker"] });
  const [client, plain] = [await connect(port, ON), await connect(port, ["HELLO 3"])];
  // The log's thread starts with the first write.
  await until(async () => {
    await plain.command("SET", "first", "1");
    return /raft_log_writer:worker/.test(String(await plain.command("INFO", "raft")));
  }, "the log's thread");
  await sleep(500);
  disk.set({ syncMs: HANGS_MS });
  const unannounced = exchange(plain, "INCR plain");
  expect(await client.command("INCR", "n")).toEqual(failingOver(1));
  disk.set();
  expect([await client.read(), await client.read()]).toEqual([failedOver(2), 1]);
  expect(await unannounced).toEqual([1]);
});
