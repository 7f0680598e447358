import { afterEach, expect, test } from "bun:test";
import {
  copyFileSync,
  existsSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { TestCluster } from "../cluster/cluster.ts";
import { ask, untilField } from "../cluster/pops.ts";
import { release, stallable, stallAppends } from "../cluster/stalled_log.ts";
import { problemsAt } from "../damage/support.ts";
import { cleanupAll, type Server, sleep, startBalsa, until } from "../harness.ts";
import { RespClient } from "../resp_client.ts";

afterEach(cleanupAll);

test("a node with a hung disk yields to the others, unless all disks hang", async () => {
  const cluster = await TestCluster.start({
    args: ["--log-writer", "worker"],
    env: await stallable(),
  });
  // The second time, the same node is a follower.
  const [hung, other] = await cluster.leaderFirst();
  for (const job of ["first", "second"]) {
    const worker = await RespClient.open(hung.port);
    await worker.send("BRPOP jobs 0\r\n");
    await untilField(hung.port, "blocked_clients", 1);
    await stallAppends(hung);
    await other.command("LPUSH", "jobs", job);
    await worker.whenClosed();
    expect(await other.command("BRPOP", "jobs", "0")).toEqual(["jobs", job]);
    for (const node of cluster.nodes) {
      await until(async () => (await problemsAt(node)).includes("disk_stalled"), "the report");
    }
    await until(async () => await cluster.leader() !== hung, "another leader");
    release([hung]);
    await until(async () => (await problemsAt(hung)).length === 0, "a healthy cluster");
    expect(await ask(hung.port, "SET", job, "done")).toBe("OK");
  }

  const leader = await cluster.leader();
  await cluster.converged();
  await Promise.all(cluster.nodes.map(stallAppends));
  const written = ask(leader.port, "SET", "slow", "1");
  await sleep(4500);
  expect(await problemsAt(leader)).not.toContain("disk_stalled");
  release(cluster.nodes);
  expect(await written).toBe("OK");
});

test("a node with a hung disk still answers after it has lost a peer", async () => {
  const cluster = await TestCluster.start({
    args: ["--log-writer", "worker"],
    env: await stallable(),
  });
  // A leader has new records of its peers after each write, and stores them when one disconnects.
  const [hung, other] = await cluster.leaderFirst();
  await ask(hung.port, "SET", "k", "1");
  await stallAppends(hung);
  const written = ask(hung.port, "SET", "k", "2").catch(() => {});
  await until(() => existsSync(join(hung.data, "stalled")), "the hung append");
  await other.kill9();
  await until(async () => (await problemsAt(hung)).includes("member_down"), "the report");
  expect(await ask(hung.port, "PING")).toBe("PONG");
  release([hung]);
  await written;
});

const replace = (path: string) => {
  copyFileSync(path, `${path}.copy`);
  renameSync(`${path}.copy`, path);
};

const LOSSES: Record<string, (server: Server) => unknown> = {
  "all files are deleted": ({ data }) =>
    readdirSync(data).forEach((name) => rmSync(join(data, name), { recursive: true, force: true })),
  "the log's WAL is deleted": ({ data }) => rmSync(join(data, "log.db-wal")),
  "state.db is replaced": ({ data }) => replace(join(data, "state.db")),
  "an older copy is written over its files": async ({ data, port }) => {
    const older = readFileSync(join(data, "witness"));
    await ask(port, "INCR", "n");
    writeFileSync(join(data, "witness"), older);
  },
  "a file is deleted just before a stop": (server) => {
    rmSync(join(server.data, "log.db"));
    return server.stop();
  },
};

test.each(Object.keys(LOSSES))("a node exits with an error if %s", async (name) => {
  const server = await startBalsa({ args: ["--log-writer", "inline"] });
  await ask(server.port, "INCR", "n");
  await LOSSES[name](server);
  expect(await server.exited).toMatchObject({ code: 1 });
  expect(server.output()).toContain("was deleted or replaced while this node was running");
});
