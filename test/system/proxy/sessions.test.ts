// One node behind a network that fails at chosen moments.

import { afterAll, beforeAll, beforeEach, expect, test } from "bun:test";
import { cleanupAll, freePort, type Server, sleep, startBalsa, until } from "../harness.ts";
import { RespClient, textOf } from "../resp_client.ts";
import { metricOf, Network, startProxy } from "./harness.ts";
import { untilField } from "../cluster/pops.ts";
import { connect } from "node:net";

let node: Server;
let proxy: Server;
let network: Network;
let direct: RespClient;
let client: RespClient;
const words = (text: string) => text.split("; ").map((line) => line.split(" "));
const run = async (at: RespClient, text: string) => (await at.pipeline(words(text))).map(textOf);
const url = (path: string) => `http://127.0.0.1:${proxy.httpPort}${path}`;
const untilReply = (text: string, reply: unknown) =>
  until(async () => `${await run(direct, text)}` === `${reply}`, text);

async function startAgain() {
  node = await startBalsa({
    data: node.data,
    args: ["--port", `${node.port}`, "--changes-mb", "1"],
  });
  direct = await RespClient.open(node.port);
}

beforeAll(async () => {
  node = await startBalsa({
    args: ["--port", `${await freePort()}`, "--changes-mb", "1"],
  });
  network = await Network.to(node.port);
  proxy = await startProxy([network.port], ["--request-timeout=60s"]);
  direct = await RespClient.open(node.port);
});
beforeEach(async () => {
  client?.close();
  client = await RespClient.open(proxy.port);
  expect(await client.command("FLUSHALL")).toBe("OK");
});
afterAll(cleanupAll);

test("lost replies come from the log, also after a restart", async () => {
  for (const restart of ["no", "replay", "snapshot"]) {
    await run(client, "FLUSHALL");
    network.loseReplies();
    const replies = run(
      client,
      "INCR n; GET n; RPUSH q a b; LPOP q; LPUSH n x; MULTI; GET n; INCR n; EXEC",
    );
    await untilReply("GET n", 2);
    if (restart === "snapshot") await run(direct, "RAFT.SNAPSHOT");
    if (restart !== "no") {
      await node.kill9();
      await startAgain();
    }
    network.break();
    expect(await replies).toEqual([
      1,
      "1",
      2,
      "a",
      expect.stringMatching(/^WRONGTYPE/),
      "OK",
      "QUEUED",
      "QUEUED",
      ["1", 2],
    ]);
    expect(await run(client, "GET n; LRANGE q 0 -1")).toEqual(["2", ["b"]]);
  }
});

test("the login, the settings and an open transaction move", async () => {
  await run(direct, "ACL SETUSER app on >pw ~app:* +@all");
  await run(
    client,
    "HELLO 3 AUTH app pw SETNAME worker; SELECT 4; CLIENT DURABILITY memory; CLIENT CONSISTENCY lease; MULTI; INCR app:n",
  );
  network.break();
  expect(await run(client, "EXEC; CLIENT DURABILITY; CLIENT CONSISTENCY")).toEqual([
    [1],
    "memory",
    "lease",
  ]);
  expect(await client.command("CLIENT", "INFO")).toMatch(
    /name=worker .* db=4 .* user=app .*resp=3/,
  );
  await run(direct, "ACL SETUSER app resetpass >other");
  network.break();
  expect(await client.command("GET", "app:n").catch(() => "closed")).toBe("closed");
});

test("a WATCH survives moves, and its EXEC fails only if a key has changed", async () => {
  const cases: [change: string, reply: number[] | null][] = [
    ["SET other 1", [1]],
    ["SET old 2", null],
    ["DEL old", null],
    ["SET new 1", null],
    ["SET new 1; DEL new", null],
    ["MULTI; SET new 1; DEL new; EXEC", null],
    ["SELECT 1; SET new 1; DEL new; SELECT 0", [1]],
    ["FLUSHALL", null],
  ];
  for (const [change, reply] of cases) {
    for (const isBeforeMove of [true, false]) {
      // The changes before a WATCH do not count, even in its own entry.
      await run(client, "FLUSHALL; SET old 1; SET new 1; DEL new; WATCH new");
      await run(client, "WATCH old; SELECT 2; CLIENT NO-TOUCH ON");
      if (isBeforeMove) await run(direct, change);
      network.break();
      await run(client, "PING");
      if (!isBeforeMove) await run(direct, change);
      await run(client, "WATCH old; MULTI; INCR n");
      network.break();
      expect([change, await run(client, "EXEC; SELECT 0")]).toEqual([change, [reply, "OK"]]);
    }
  }
  // A WATCH that has ended does not return.
  await run(client, "WATCH a; MULTI; EXEC; WATCH b; UNWATCH; WATCH c");
  await run(direct, "MSET a 1 b 1");
  await node.kill9();
  await startAgain();
  expect(await run(client, "MULTI; INCR n; EXEC")).toEqual(["OK", "QUEUED", [1]]);
}, 300_000);

test("an EXEC closes its connection if the change feed has lost a missing key's history", async () => {
  const other = await RespClient.open(proxy.port);
  await run(client, "WATCH missing");
  await run(other, "SET old 1; WATCH old");
  for (let at = 0; at < 20; at++) await direct.command("SET", `${at}`.padEnd(100_000), "");
  await run(direct, "RAFT.SNAPSHOT");
  network.break();
  expect(await run(other, "MULTI; INCR n; EXEC")).toEqual(["OK", "QUEUED", [1]]);
  expect(await run(client, "MULTI; INCR n; EXEC").catch(() => "closed")).toBe("closed");
  expect(await run(direct, "GET n")).toEqual(["1"]);
  other.close();
});

test("a refused command still discards its transaction after a move", async () => {
  await run(client, "SET n 1");
  await run(client, "MULTI; INCR n; NOSUCH");
  network.break();
  expect(await run(client, "EXEC; GET n")).toEqual([expect.stringMatching(/^EXECABORT/), "1"]);
});

test("subscriptions move and are counted; a cache is invalidated", async () => {
  await run(
    client,
    "HELLO 3; CLIENT TRACKING ON; GET k; SUBSCRIBE a; SUBSCRIBE b; PSUBSCRIBE c*; UNSUBSCRIBE b",
  );
  network.break();
  expect(await client.read()).toEqual(["invalidate", null]);
  expect(await run(direct, "PUBLISH b 1; PUBLISH a 2; PUBLISH cd 3")).toEqual([0, 1, 1]);
  expect([await client.read(), await client.read()]).toEqual([["message", "a", "2"], [
    "pmessage",
    "c*",
    "cd",
    "3",
  ]]);
  expect(await metricOf(proxy, "moved_subscribers_total")).toBe(1);
});

test("blocked commands wait on through a planned restart", async () => {
  const replies = Promise.all([
    run(client, "BLPOP q 0"),
    run(await RespClient.open(proxy.port), "XREAD BLOCK 0 STREAMS s 0"),
  ]);
  await untilField(node.port, "blocked_clients", 2);
  await node.stop();
  await startAgain();
  await run(direct, "RPUSH q job; XADD s 1-1 a b");
  expect((await replies).join()).toBe("q,job,s,1-1,a,b");
});

test.each(["logged", "unlogged"])(
  "the %s wait of an earlier attempt takes no element",
  async (kind) => {
    // A new connection to the same address would end the earlier attempt.
    const ways = [await Network.to(node.port), await Network.to(node.port)];
    ways[1].isDown = true;
    const own = await startProxy(ways.map(({ port }) => port));
    const reply = run(await RespClient.open(own.port), "BLPOP q 0");
    await untilField(node.port, "blocked_clients", 1);
    // A write of its key sends the wait to the log.
    if (kind === "logged") await direct.pipeline([["SET", "other", "x"], ["DEL", "q", "other"]]);
    const blocked = async () =>
      /^id=(\d+).*cmd=blpop(?![^]*cmd=blpop)/m.exec(`${await run(direct, "CLIENT LIST")}`)?.[1];
    const first = await blocked();
    [ways[0].isDown, ways[1].isDown] = [true, false];
    ways[0].breakSilently();
    await until(async () => (await blocked() ?? first) !== first, "the next attempt");
    await run(direct, "RPUSH q 1 2");
    expect(await reply).toEqual([["q", "1"]]);
    await own.stop();
    ways[0].break();
  },
);

test("XREAD of $ misses no entry during a move", async () => {
  const reply = run(client, "XREAD BLOCK 0 STREAMS s $");
  await untilField(node.port, "blocked_clients", 1);
  await network.probed();
  network.isDown = true;
  network.break();
  await run(direct, "XADD s 1-1 a b");
  network.isDown = false;
  expect(await reply).toEqual([[["s", [["1-1", ["a", "b"]]]]]]);
});

test("an element is put back if its client leaves during a move", async () => {
  await client.send("BLPOP q 0\r\n");
  await untilField(node.port, "blocked_clients", 1);
  // A client has given up only if it has waited for a while.
  await network.probed();
  network.loseReplies();
  await run(direct, "RPUSH q job");
  await untilReply("LLEN q", 0);
  client.close();
  await sleep(100);
  network.break();
  await untilReply("LRANGE q 0 -1", "job");
});

test("large values and long pipelines pass while connections break", async () => {
  const value = "v".repeat(3_000_000);
  const steps = Array.from({ length: 30_000 }, (_, at) => at + 1);
  let isDone = false;
  const replies = client.pipeline([
    ["APPEND", "big", value],
    ["GET", "big"],
    ...steps.map(() => ["INCR", "n"]),
  ]).finally(() => isDone = true);
  for (let ms = 5; !isDone; ms += 50) await sleep(ms).then(() => network.break());
  const [length, read, ...counts] = await replies;
  expect([length, read === value, counts.find((each, at) => each !== at + 1)]).toEqual([
    value.length,
    true,
    undefined,
  ]);
});

test("a reply that the node had no memory for is UNKNOWN, and its command runs once", async () => {
  const [, limit] = await direct.command("CONFIG", "GET", "command-memory-limit") as string[];
  expect(await run(direct, "CONFIG SET command-memory-limit 16mb")).toEqual(["OK"]);
  const others = await Promise.all(Array.from({ length: 20 }, () => RespClient.open(proxy.port)));
  network.loseReplies();
  const script = "redis.call('incr', 'n') return string.rep('x', 1000000)";
  const replies = Promise.all(others.map((each) => each.command("EVAL", script, "0")));
  await untilReply("GET n", 20);
  network.break();
  const kinds = new Set((await replies).map((each) => `${textOf(each)}`.slice(0, 7)));
  expect(kinds).toEqual(new Set(["xxxxxxx", "UNKNOWN"]));
  expect(await run(client, `GET n; CONFIG SET command-memory-limit ${limit}`)).toEqual([
    "20",
    "OK",
  ]);
});

test("without a node, commands get UNKNOWN or CLUSTERDOWN, and the connection goes on", async () => {
  const hasty = await startProxy([network.port], ["--request-timeout=1s"]);
  const other = await RespClient.open(hasty.port);
  const status = async (path: string) =>
    (await fetch(`http://127.0.0.1:${hasty.httpPort}${path}`)).status;
  await until(async () => await status("/ready") === 200, "the node");
  await run(other, "PING");
  network.loseReplies();
  const first = run(other, "INCR n");
  await untilReply("GET n", 1);
  network.isDown = true;
  network.break();
  expect(`${await first}`).toStartWith("UNKNOWN ");
  expect(`${await run(other, "INCR n")}`).toStartWith("CLUSTERDOWN ");
  expect([await status("/ready"), await status("/incr/n")]).toEqual([503, 503]);
  network.isDown = false;
  await until(async () => await status("/ready") === 200, "the node");
  expect(await run(other, "INCR n")).toEqual([2]);
  await hasty.stop();
});

test("an HTTP request runs once, and an event stream continues", async () => {
  const events = (await fetch(url("/subscribe/news"))).body!.getReader();
  expect(new TextDecoder().decode((await events.read()).value)).toContain("subscribe,news,1");
  await (await fetch(url("/ping"))).text();
  network.loseReplies();
  const response = fetch(url("/pipeline"), {
    method: "POST",
    body: JSON.stringify(words("GET n; INCR n; GET n; INCR n")),
  });
  await untilReply("GET n", 2);
  network.break();
  expect(await (await response).json()).toEqual([null, 1, "1", 2].map((result) => ({ result })));
  await run(direct, "PUBLISH news later");
  let text = "";
  while (!text.includes("data")) text += new TextDecoder().decode((await events.read()).value);
  expect(text).toContain("data: message,news,later");
  await events.cancel();
});

test("a connection that only reads writes nothing to the log", async () => {
  const index = async () => /raft_last_index:(\d+)/.exec(`${await run(direct, "INFO raft")}`)![1];
  const before = Number(await index());
  for (let left = 20; left > 0; left--) {
    const other = await RespClient.open(proxy.port);
    await run(other, "HELLO 3; SELECT 1; GET n");
    other.close();
    await sleep(60);
  }
  // The end of the previous test's session, and entries for log time.
  expect(Number(await index()) - before).toBeLessThan(4);
});

test("a client that goes on sending after a protocol error is disconnected", async () => {
  const socket = connect({ port: proxy.port, host: "127.0.0.1", allowHalfOpen: true }).on(
    "error",
    () => {},
  ).resume();
  await until(
    () => {
      socket.write("*x\r\n".repeat(25_000));
      return socket.destroyed;
    },
    "the close",
  );
  expect(await run(client, "PING")).toEqual(["PONG"]);
});

test("a script that is sent for debugging does not run, also after a move", async () => {
  const write = "EVAL redis.call('INCR','n') 0";
  const notRun = expect.stringMatching(/^ERR The script was not run/);
  await run(direct, "ACL SETUSER limited on >pw ~* +@all -script");
  for (const port of [node.port, proxy.port]) {
    for (const start of ["SCRIPT DEBUG yes", "AUTH limited pw; SCRIPT DEBUG SYNC"]) {
      const other = await RespClient.open(port);
      expect((await run(other, `${start}; ${write}`)).at(-1)).toEqual(notRun);
      network.break();
      const sha1 = "0".repeat(40);
      expect(await run(other, `${write}; EVALSHA ${sha1} 0; FCALL f 0; IDEMPOTENT k 60 ${write}`))
        .toEqual([notRun, notRun, notRun, notRun]);
      expect(await run(other, `MULTI; ${write}; EXEC; EVAL_RO return(1) 0; GET n`))
        .toEqual(["OK", notRun, expect.stringMatching(/^EXECABORT/), 1, null]);
      await run(other, "SCRIPT DEBUG NO");
      network.break();
      expect(await run(other, `${write}; GETDEL n`)).toEqual([null, "1"]);
      other.close();
    }
  }
  expect((await run(client, `MULTI; SCRIPT DEBUG YES; ${write}; RESET; ${write}; GET n`)).slice(2))
    .toEqual([notRun, "RESET", null, "1"]);
});

test("the node's timeout frees the client slots of leaked connections", async () => {
  const strict = await startBalsa({ args: ["--timeout", "1"] });
  const ping = async (port: number) => {
    const other = await RespClient.open(port);
    return await other.command("PING").catch(() => "closed").finally(() => other.close());
  };
  await Promise.all(["", "PING\r\n"].map(async (request) => {
    const { port } = await startProxy([strict.port], ["--maxclients=1"]);
    const leaked = connect({ port, host: "127.0.0.1", allowHalfOpen: true }).resume();
    leaked.on("error", () => {}).write(request);
    await new Promise((resolve) => leaked.on("end", resolve).on("close", resolve));
    await until(async () => await ping(port) === "PONG", "a free place");
    leaked.destroy();
  }));
});

// This test comes last, because it sets a password.
test("a tenant's client stays in its tenant", async () => {
  await run(direct, "ACL SETUSER default >admin");
  const [added] = await run(direct, "TENANT ADD shop");
  const fields = added as string[];
  expect(await run(client, `AUTH shop ${fields[fields.indexOf("password") + 1]}; INCR n`)).toEqual([
    "OK",
    1,
  ]);
  network.break();
  expect([await run(client, "INCR n"), await run(direct, "GET n")]).toEqual([[2], [null]]);
});
