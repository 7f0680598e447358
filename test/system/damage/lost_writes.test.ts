import { afterEach, expect, test } from "bun:test";
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { startBalsa } from "../../cli/run_balsa.ts";
import { type ClusterNode, TestCluster } from "../cluster/cluster.ts";
import { cleanupAll, scratchDirectory, until } from "../harness.ts";
import { commandIn, remedyOf, runAt } from "../remedies.ts";
import { RespClient } from "../resp_client.ts";
import { balsa, makeStale, problemsAt, repairsOf, whole } from "./support.ts";

afterEach(cleanupAll);

async function start() {
  const cluster = await TestCluster.start();
  await cluster.nodes[0].command("SET", "n", "0");
  await whole(cluster);
  return cluster;
}

/** Copies the directory of a stopped node. Returns a function that puts the copy back. */
function keepCopy({ data }: ClusterNode): () => void {
  const copy = scratchDirectory();
  cpSync(data, copy, { recursive: true });
  return () => {
    rmSync(data, { recursive: true });
    cpSync(copy, data, { recursive: true });
  };
}

test.each([1, 2])("writes that %i older directories lose are kept and reported", async (count) => {
  const cluster = await start();
  const [a, b, c] = cluster.nodes;
  await cluster.stop();
  const older = [b, c].slice(0, count);
  const goBack = older.map(keepCopy);
  for (const node of [a, ...older]) node.start();
  await cluster.leader();
  await a.ready();
  for (let n = 0; n < 30; n++) await a.command("INCR", "n");
  await cluster.stop();
  for (const each of goBack) each();
  for (const node of [b, c]) node.start();
  await b.ready();
  expect(await b.command("GET", "n")).toBe("0");
  expect(await problemsAt(b)).not.toEqual([]);

  a.start();
  await until(() => repairsOf(a) === 1, "a new member");
  await whole(cluster);
  await until(async () => `${await problemsAt(c)}` === "writes_lost", "the report");
  const { code, output } = await balsa("status", "--check", "-p", a.port);
  expect([code, output]).toEqual([1, expect.stringMatching(/entries \d+ to \d+/)]);
  const remedy = await remedyOf(a, "writes_lost");
  const NEW = join(scratchDirectory(), "new");
  const salvage = commandIn(remedy, "balsa salvage", { NEW });
  const folder = salvage[2];
  expect(await runAt(a, salvage)).toContain("no loss");
  // The node's own port is taken, as the default port is on its machine.
  const copy = startBalsa(commandIn(remedy, "balsa serve", { NEW }), { BALSA_PORT: `${a.port}` });
  try {
    const [, port] = /RESP on \S+:(\d+)/.exec(await copy.output("ready to accept"))!;
    expect(await (await RespClient.open(Number(port))).command("GET", "n")).toBe("30");
  } finally {
    copy.kill("SIGKILL");
  }

  // The report outlasts restarts, and clearing it deletes no file.
  await cluster.stop();
  for (const node of cluster.nodes) node.start();
  await whole(cluster);
  expect(await problemsAt(b)).toContain("writes_lost");
  await runAt(b, commandIn(remedy, "balsa clear"));
  await until(async () => (await problemsAt(a)).length === 0, "a healthy cluster");
  expect(readdirSync(folder)).toContain("log.db");
});

test("a member compares its data after a start, and repairs an older row", async () => {
  const cluster = await start();
  const [node] = await cluster.followers();
  await node.stop();
  await makeStale(node.data, "n", "stale");
  node.start();
  await until(() => repairsOf(node) === 1, "a repair");
  await whole(cluster);
  expect(await node.command("GET", "n")).toBe("0");
});

test("a member without members.json finds the others in its log or in state.db", async () => {
  const cluster = await start();
  const [node] = await cluster.followers();
  for (const [round, name] of ["state.db", "log.db"].entries()) {
    await node.stop();
    for (const each of [name, "members.json", "format"]) {
      const path = join(node.data, each);
      writeFileSync(path, readFileSync(path).fill(0, 0, 16));
    }
    node.start();
    await until(() => repairsOf(node) > round || !node.isRunning, "a repair");
    await whole(cluster);
    expect(await node.command("GET", "n")).toBe("0");
  }
});
