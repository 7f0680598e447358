import { Database } from "bun:sqlite";
import { afterAll, expect, test } from "bun:test";
import { join } from "node:path";
import { announcedLeader } from "../cluster/announced_leader.ts";
import { equalStates, TestCluster } from "../cluster/cluster.ts";
import { allConnected } from "../conversation.ts";
import { cleanupAll, startBalsa, until } from "../harness.ts";
import { RespClient } from "../resp_client.ts";
import { expectReplies, issue, library, login, run } from "./logins.ts";

afterAll(cleanupAll);

test("tenants work on every node, through a failover and on a new member", async () => {
  const cluster = await TestCluster.start();
  await allConnected(cluster.nodes.map(({ port }) => port));
  const [leader, first, second] = await cluster.leaderFirst();
  const admin = await leader.client();
  // The follower may not have applied the entry yet.
  const password = await issue(admin, "add shop max-work 5");
  const client = await login(first.port, password);
  const other = await login(first.port, await issue(admin, "add other"));
  const subscriber = await login(second.port, password);
  await run(subscriber, "psubscribe *");
  await expectReplies(other, [["publish news foreign", 0], ["pubsub numpat", 0]]);
  await expectReplies(client, [["publish news own", 1], ["pubsub numpat", 1]]);
  // An election may announce itself at any time.
  const read = async (text: string) => {
    for (;;) {
      const message = await subscriber.read();
      if (String(message).includes(text)) return message;
      expect(message).toContain("+switch-master");
    }
  };
  expect(await read("news")).toEqual(["pmessage", "*", "news", "own"]);
  await run(client, "function load", library("kept"));
  const sha = await run(client, "script load", "return 7");
  await run(client, "set long", "x".repeat(2_000_000));
  // All nodes must stop, undo and refuse the same commands.
  const undone = ["eval", "redis.call('incr','n') redis.call('bitcount','long')", "0"];
  const endless = ["eval", "redis.call('incr','n') while true do end", "0"];
  await client.pipeline([undone, endless, undone, ["incr", "n"], ["get", "n"], endless]);
  const n = await run(client, "get n");
  await run(client, "idempotent once 600000 incr once");
  await run(client, "sentinel master shops");
  await run(await login(second.port, password), "sentinel master shops");

  await cluster.lead(leader);
  await announcedLeader(cluster);
  await leader.kill9();
  expect(await read(`shops 127.0.0.1 ${leader.port} `)).toContain("+switch-master");
  await until(async () => {
    const { port } = await cluster.leader();
    return `${await run(client, "sentinel get-master-addr-by-name shops")}`.endsWith(`,${port}`);
  }, "the address of the new leader");
  leader.start();
  await leader.ready();
  await (await cluster.leader()).command("raft.snapshot");
  await (await cluster.add()).ready();
  for (const { port } of cluster.nodes) {
    await expectReplies(await login(port, password), [
      ["get n", n],
      ["strlen long", 2_000_000],
      ["fcall f 0", "kept"],
      [`evalsha ${sha} 0`, 7],
      ["idempotent once 600000 incr once", 1],
    ]);
  }
  // The configuration is part of the state, and must not change while the nodes stop.
  await until(async () => (await leader.info())?.raft_voters === "4", "the new member's promotion");
  await cluster.converged();
  await cluster.stop();
  equalStates(cluster.nodes);
});

test("1,000 tenants keep their keys through restarts, and removing them frees their rows", async () => {
  let server = await startBalsa();
  let admin = await RespClient.open(server.port);
  const names = Array.from({ length: 1000 }, (_, i) => `t${i}`);
  const made = await admin.pipeline(names.map((name) => ["tenant", "add", name])) as string[][];
  const inEach = async (...requests: string[]) => {
    const client = await RespClient.open(server.port);
    const replies = await client.pipeline(made.flatMap(([, name, , password]) => [
      ["auth", password],
      ...requests.map((line) => line.replace("NAME", name).split(" ")),
    ]));
    return replies.filter((_, at) => at % (requests.length + 1) === requests.length);
  };
  await inEach("set k NAME ex 1000", "hset h f NAME", "set brief 1 px 3000");
  for (const end of ["kill9", "stop"] as const) {
    await server[end]();
    server = await startBalsa({ data: server.data });
    expect(await inEach("get k")).toEqual(names);
    expect(await inEach("hget h f")).toEqual(names);
  }
  await until(async () => (await inEach("dbsize")).every((size) => size === 2), "keys expire");
  expect(await inEach("scan 0")).toEqual(names.map(() => ["0", ["h", "k"]]));
  admin = await RespClient.open(server.port);
  await admin.pipeline(names.map((name) => ["tenant", "remove", name]));
  await run(admin, "raft.snapshot");
  using sql = new Database(join(server.data, "state.db"), { readonly: true });
  const rows = "SELECT 1 FROM keys UNION ALL SELECT 1 FROM database WHERE db > 65535";
  await until(() => sql.query(rows).get() === null, "their rows are deleted");
});

test("--databases gives the default tenant more, which stay without the flag", async () => {
  const first = await startBalsa({ args: ["--databases", "300"] });
  await expectReplies(await RespClient.open(first.port), [
    ["select 300", /out of range/],
    ["select 16", "OK"],
    ["set k v", "OK"],
    ["copy k k db 32", 1],
    ["move k 255", 1],
    ["swapdb 255 299", "OK"],
    ["acl setuser low on >pw ~* +@all db=0,1,2,3,4,5,6,7,8,9,10,11,12,13,14,15", "OK"],
    ["select 255", "OK"],
    ["set wide v", "OK"],
  ]);
  await first.kill9();
  const { port } = await startBalsa({ data: first.data });
  await expectReplies(await RespClient.open(port), [
    ["config get databases", ["databases", "300"]],
    ["info keyspace", /db32:keys=1.*db255:keys=1.*db299:keys=1/s],
    ["eval redis.call('select',299)return(redis.call('get','k')) 0", "v"],
    ["flushall", "OK"],
    ["info keyspace", "# Keyspace\r\n"],
    ["auth low pw", "OK"],
    ["select 32", /^NOPERM/],
    ["flushall", /^NOPERM/],
  ]);
});

test("a replica that speaks Redis's protocol gets nothing of a tenant", async () => {
  const [source, replica] = await Promise.all([startBalsa(), startBalsa()]);
  const [admin, reader] = await Promise.all(
    [source, replica].map(({ port }) => RespClient.open(port)),
  );
  const client = await login(source.port, await issue(admin, "add shop"));
  for (const phase of ["full", "stream"]) {
    await run(client, "function load replace", library(phase));
    await run(client, `set ${phase} tenant`);
    await run(admin, `set phase ${phase}`);
    await run(client, "flushall");
    await run(client, `set ${phase} tenant`);
    await run(admin, `set last ${phase}`);
    await run(reader, `replicaof 127.0.0.1 ${source.port}`);
    await until(async () => await run(reader, "get last") === phase, "the replica has it");
    await expectReplies(reader, [["dbsize", 2], ["function list", []]]);
  }
  expect(await run(reader, "tenant add x")).toContain("password");
});
