// `balsa healthcheck` before a node listens, and after its removal.
import { afterAll, expect, test } from "bun:test";
import { existsSync, readdirSync, readFileSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { TestCluster } from "../cluster/cluster.ts";
import * as harness from "../harness.ts";

afterAll(harness.cleanupAll);

const BALSA = harness.balsaCommand(harness.DEFAULT_RUNTIME)!;
const LONG = 60_000;

async function check(data: string, ...flags: string[]): Promise<string> {
  const env = ["env", `BALSA_PORT=${await harness.freePort()}`];
  const { code, output } = await harness.runToEnd([
    ...env,
    ...BALSA,
    "healthcheck",
    "--data",
    data,
    ...flags,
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

test("the unit's start waits until the port is open, or the node has ended", async () => {
  const unit = readFileSync(join(harness.ROOT, "deploy/systemd/balsa.service"), "utf8");
  const line = /^ExecStartPost=-?(.*)/m.exec(unit)![1]
    .replace("/usr/local/bin/balsa", BALSA.join(" "));
  const data = harness.scratchDirectory();
  const env = { BALSA_DATA: data, BALSA_PORT: `${await harness.freePort()}` };
  const waitFor = (pid: number) =>
    harness.launch(["sh", "-c", line], "", { ...env, MAINPID: `${pid}` });
  writeFileSync(join(data, "loading.pid"), `${process.pid}`);
  const waiting = waitFor(process.pid);
  await waiting.waitFor(/waiting/);
  rmSync(join(data, "loading.pid"));
  const node = await harness.startBalsa({ data });
  expect([(await waiting.server.exited).code, waiting.output()])
    .toEqual([0, "waiting for the node: loading data\nhealthy\n"]);

  await node.kill9();
  const late = waitFor(node.pid);
  expect([(await late.server.exited).code, late.output()])
    .toEqual([1, `unhealthy: process ${node.pid} has ended\n`]);
}, LONG);

test("a wait ends in time, and passes if the node is still loading", async () => {
  const data = harness.scratchDirectory();
  expect(await check(data, "--wait", "300ms")).toMatch(/^1 waiting.*\nunhealthy/);
  writeFileSync(join(data, "loading.pid"), `${process.pid}`);
  expect(await check(data, "--wait", "300ms")).toMatch(/^0 waiting.*\nalive, but not ready/);
}, LONG);
