// `balsa healthcheck` before a node listens, and after its removal.
import { afterAll, expect, test } from "bun:test";
import { existsSync, readdirSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { TestCluster } from "../cluster/cluster.ts";
import * as harness from "../harness.ts";

afterAll(harness.cleanupAll);

const BALSA = harness.balsaCommand(harness.DEFAULT_RUNTIME)!;
const LONG = 60_000;

async function check(data: string): Promise<string> {
  const env = ["env", `BALSA_PORT=${await harness.freePort()}`];
  const { code, output } = await harness.runToEnd([
    ...env,
    ...BALSA,
    "healthcheck",
    "--data",
    data,
  ]);
  return `${code} ${output}`;
}

test("an import is alive until it stalls or dies", async () => {
  const data = harness.scratchDirectory();
  const set = "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n";
  writeFileSync(join(data, "appendonly.aof"), set.repeat(1_000_000));
  const { server } = harness.launch(
    [...BALSA, "redis-server", "--dir", data, "--port", "0"],
    data,
    {},
  );
  const work = join(data, "balsa-data.importing");
  await harness.until(() => existsSync(work) && readdirSync(work).length > 1, "the import");
  process.kill(server.pid, "SIGSTOP");
  expect(await check(data)).toBe("0 alive, but not ready: loading data\n");
  const date = (time: Date) => {
    for (const name of readdirSync(work, { recursive: true, encoding: "utf8" })) {
      utimesSync(join(work, name), time, time);
    }
  };
  date(new Date(Date.now() - 600_000));
  expect(await check(data)).toStartWith("1 unhealthy");
  date(new Date());
  await server.kill9();
  expect(await check(data)).toStartWith("1 unhealthy");
}, LONG);

test.each(["running", "stopped"])(
  "a node that was removed while %s is unhealthy",
  async (state) => {
    const cluster = await TestCluster.start();
    const leader = await cluster.leader();
    const [removed, other] = await cluster.followers();
    const id = (await removed.info())!.raft_node_id;
    expect(await check(removed.data)).toBe("0 healthy\n");
    if (state === "stopped") await removed.stop();
    expect(await leader.command("RAFT.NODE", "REMOVE", id)).toBe("OK");
    if (state === "stopped") removed.start();
    const isReported = async () => /^1 unhealthy: .*removed/.test(await check(removed.data));
    await harness.until(isReported, "the health check to fail");
    // A restart does not help a member without a majority.
    await leader.kill9();
    expect(await check(other.data)).toBe("0 healthy\n");
    await cluster.kill();
  },
  LONG,
);
