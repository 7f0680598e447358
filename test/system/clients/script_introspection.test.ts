// INFO, PUBSUB and CLUSTER in scripts: those in the log get the same answers on every node.
import { afterAll, beforeAll, expect, test } from "bun:test";
import { TestCluster } from "../cluster/cluster.ts";
import { allConnected } from "../conversation.ts";
import { RespClient, textOf } from "../resp_client.ts";
import { issue, login } from "../tenants/logins.ts";

let cluster: TestCluster;
let client: RespClient;
let subscriber: RespClient;

beforeAll(async () => {
  cluster = await TestCluster.start();
  await allConnected(cluster.nodes.map(({ port }) => port));
  client = await RespClient.open(cluster.nodes[0].port);
  subscriber = await RespClient.open(cluster.nodes[1].port);
  await subscriber.command("SUBSCRIBE", "news");
});
afterAll(async () => {
  client.close();
  subscriber.close();
  await cluster.kill();
});

const COUNT = "local n = redis.call('PUBSUB', 'NUMSUB', 'ne' .. ARGV[1])[2] " +
  "redis.call('INCRBY', 'sum', n) return n";
const CALL = "return redis.call(unpack(ARGV))";

test("a script that writes counts the subscribers of all nodes, in each of its forms", async () => {
  const sha1 = String(await client.command("SCRIPT", "LOAD", COUNT));
  const body = COUNT.replace("ARGV", "args");
  const library = `#!lua name=l\nredis.register_function('f', function(_, args) ${body} end)`;
  await client.command("FUNCTION", "LOAD", library);
  await client.command("ACL", "SETUSER", "u", "on", "nopass", "~sum", "+@all");
  for (const user of ["u", "default"]) {
    await client.command("AUTH", user, "any");
    expect(
      await client.pipeline([
        ["EVAL", COUNT, "0", "ws"],
        ["EVALSHA", sha1, "0", "w"],
        ["FCALL", "f", "0", "ws"],
        ["IDEMPOTENT", user, "60000", "EVALSHA", sha1, "0", "ws"],
        ["MULTI"],
        ["EVALSHA", sha1, "0", "ws"],
        ["EXEC"],
      ]),
    ).toEqual([1, 0, 1, 1, "OK", "QUEUED", [1]]);
  }
  expect(await client.command("EVAL", CALL, "0", "PUBSUB", "CHANNELS", "n*")).toEqual(["news"]);
  expect(await client.command("EVAL", CALL, "0", "PUBSUB", "NUMPAT")).toBe(0);
  await cluster.converged();
  for (const node of cluster.nodes) expect(await node.command("GET", "sum")).toBe("8");
});

test("a tenant's scripts see its own channels and keys", async () => {
  const tenant = await login(cluster.nodes[2].port, await issue(client, "ADD shop"));
  for (const name of ["EVAL", "EVAL_RO"]) {
    expect(await tenant.command(name, CALL, "0", "PUBSUB", "NUMSUB", "news")).toEqual(["news", 0]);
    expect(await tenant.command(name, CALL, "0", "INFO", "keyspace")).toBe("# Keyspace\r\n");
  }
  tenant.close();
});

test("a script that only reads gets its node's answers", async () => {
  expect(await client.command("EVAL_RO", CALL, "0", "INFO", "memory")).toContain("used_memory:");
  expect(await client.command("EVAL_RO", CALL, "0", "CLUSTER", "MYID"))
    .toBe(await client.command("CLUSTER", "MYID"));
  expect(textOf(await client.command("EVAL", CALL, "0", "CLUSTER", "MYID")))
    .toContain("not allowed");
  expect(await client.command("EVAL", `redis.call('SET', 'i', redis.call('INFO'))`, "0"))
    .toBeNull();
  await cluster.converged();
  for (const node of cluster.nodes) {
    expect(await node.command("GET", "i")).toMatch(/redis_version:8.*role:master.*db0:keys=1,/s);
  }
});

test("among many channels, a count is right or refused", async () => {
  const names = Array.from({ length: 1000 }, (_, i) => `network${i}`);
  await subscriber.command("SUBSCRIBE", ...names);
  // It was asked for before, or is an argument.
  expect(await client.command("EVAL", COUNT, "0", "ws")).toBe(1);
  expect(await client.command("EVAL", CALL, "0", "PUBSUB", "NUMSUB", names[9]))
    .toEqual([names[9], 1]);
  expect(textOf(await client.command("EVAL", COUNT, "0", "twork999"))).toContain("not counted");
  expect(await client.command("EVAL", COUNT, "0", "twork999")).toBe(1);
  expect(textOf(await client.command("EVAL", CALL, "0", "PUBSUB", "CHANNELS")))
    .toContain("Too many channels");
  expect(textOf(await client.command("EVAL", "return redis.call('PUB' .. 'SUB', 'NUMPAT')", "0")))
    .toContain("in quotes");
  await cluster.converged();
});
