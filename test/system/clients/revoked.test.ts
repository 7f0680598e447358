// Whatever a user has started ends when the user loses the permission for it, on any node.
import { afterAll, beforeAll, expect, test } from "bun:test";
import { createHash, randomBytes } from "node:crypto";
import { once } from "node:events";
import { connect } from "node:net";
import { TURNS } from "../../machine.ts";
import { TestCluster } from "../cluster/cluster.ts";
import { cleanupAll, type Server, startBalsa, until } from "../harness.ts";
import { ask, command, SseReader } from "../http_client.ts";
import { encodeCommand, RespClient, textOf } from "../resp_client.ts";

const NOPERM = expect.stringMatching(/^NOPERM/);
const EVERYTHING = ["reset", "on", ">pw", "~*", "&*", "+@all"];

let cluster: TestCluster;
let server: Server;
let admin: RespClient;

beforeAll(async () => {
  const runtimes = TURNS.map(({ runtime }) => runtime);
  cluster = await TestCluster.start({ runtimes });
  server = await startBalsa({ args: ["--password", "secret"] });
  admin = await RespClient.open(server.port);
  await admin.command("AUTH", "secret");
});

afterAll(cleanupAll);

const setUser = (...rules: string[]) => admin.command("ACL", "SETUSER", "u", ...rules);

/** A client of the single node, as a user without restrictions. */
async function signIn(): Promise<RespClient> {
  await setUser(...EVERYTHING);
  const client = await RespClient.open(server.port);
  await client.command("AUTH", "u", "pw");
  return client;
}

async function newToken(): Promise<string> {
  await setUser(...EVERYTHING);
  return String(await admin.command("ACL", "RESTTOKEN", "u", "pw"));
}

/** Blocks a client of the cluster's first node. */
async function block(user: string, words: string): Promise<RespClient> {
  const [node] = cluster.nodes;
  await node.command("ACL", "SETUSER", user, "on", "nopass", "allkeys", "+@all");
  const count = async () => Number((await node.info("clients"))?.blocked_clients);
  const before = await count();
  const client = await RespClient.open(node.port);
  await client.command("AUTH", user, "any");
  await client.send(encodeCommand(words.split(" ")));
  await until(async () => await count() > before, "the client to block");
  return client;
}

test.each([
  ["u", "BLPOP k 0", "resetkeys", "LPUSH k secret", "LLEN k", 1],
  ["u", "BLMOVE k to LEFT LEFT 0", "resetkeys ~k", "LPUSH k secret", "EXISTS to", 0],
  ["u", "BZPOPMIN k 0", "-bzpopmin", "ZADD k 1 secret", "ZCARD k", 1],
  ["u", "XREAD BLOCK 0 STREAMS s $", "resetkeys", "XADD s * a secret", "XLEN s", 1],
  [
    "u",
    "XREADGROUP GROUP g c BLOCK 0 STREAMS s >",
    "-@stream",
    "XADD s * a b",
    "XPENDING s g - + 9",
    [],
  ],
  ["default", "BRPOP k 0", "-brpop", "LPUSH k secret", "LLEN k", 1],
])("%s in %s, then %s: refused on all nodes", async (user, blocking, rules, push, look, left) => {
  await until(
    async () => Number((await cluster.nodes[0].info())?.raft_state_version) >= 5,
    "version 5",
  );
  const other = await cluster.nodes[1].client();
  await other.pipeline([["FLUSHALL"], ["XGROUP", "CREATE", "s", "g", "$", "MKSTREAM"]]);
  const client = await block(user, blocking);
  // In one log entry, so that no cancellation can come between them.
  await other.pipeline([["MULTI"], ["ACL", "SETUSER", user, ...rules.split(" ")], push.split(" "), [
    "EXEC",
  ]]);
  expect(textOf(await client.read())).toEqual(NOPERM);
  for (const node of cluster.nodes) expect(await node.command(...look.split(" "))).toEqual(left);
});

test("a restarted node knows the users of blocked commands, and the next client is served", async () => {
  const [first, second, third] = cluster.nodes;
  const revoked = await block("u", "BLPOP jobs 0");
  const allowed = await block("v", "BLPOP jobs 0");
  await third.stop();
  third.start();
  await third.ready();
  await third.command("ACL", "SETUSER", "u", "resetkeys");
  await second.command("RPUSH", "jobs", "a", "b");
  expect(textOf(await revoked.read())).toEqual(NOPERM);
  expect(await allowed.read()).toEqual(["jobs", "a"]);
  for (const node of cluster.nodes) {
    expect(await node.command("LRANGE", "jobs", "0", "-1")).toEqual(["b"]);
  }
  expect(await first.command("ACL", "LOG", "1")).toEqual([expect.arrayContaining(["jobs", "u"])]);
});

test("a queued script runs with the rules at EXEC", async () => {
  const client = await signIn();
  const script = "return redis.call('GET', 'hidden')";
  await client.pipeline([["MULTI"], ["EVAL", script, "0"], ["EVAL_RO", script, "0"], [
    "GET",
    "hidden",
  ]]);
  await setUser("resetkeys");
  const replies = await client.command("EXEC") as [];
  expect(replies.map(textOf)).toEqual([
    expect.stringMatching(/ACL failure in script|NOPERM/),
    expect.stringMatching(/ACL failure in script|NOPERM/),
    NOPERM,
  ]);
});

test.each([
  ["SUBSCRIBE c", "resetchannels"],
  ["PSUBSCRIBE c*", "-psubscribe"],
  ["MONITOR", "-monitor"],
  ["CLIENT TRACKING ON", "-client|tracking"],
  ["PSYNC ? -1", "-psync"],
])("%s goes on after another change, and ends at %s", async (words, rule) => {
  const client = await signIn();
  await client.send(encodeCommand(words.split(" ")));
  const name = words.split(" ")[0].toLowerCase();
  const isListed = async () =>
    String(await admin.command("CLIENT", "LIST")).includes(`cmd=${name}`);
  await until(
    async () =>
      new RegExp(`cmd=${name}.* user=u `).test(String(await admin.command("CLIENT", "LIST"))),
    "the command",
  );
  await setUser("-get");
  expect([await isListed(), client.closed]).toEqual([true, false]);
  await setUser(rule);
  await client.whenClosed();
});

test("a tracking client drops its cache, and hears only of its own keys", async () => {
  const client = await signIn();
  await client.pipeline([["HELLO", "3"], ["CLIENT", "TRACKING", "ON", "BCAST"]]);
  await setUser("resetkeys", "~own");
  expect(await client.read()).toEqual(["invalidate", null]);
  await admin.command("MSET", "foreign", "1", "own", "1");
  expect(await client.read()).toEqual(["invalidate", ["own"]]);
});

test("selectors do not nest", async () => {
  expect(textOf(await setUser("on", "(+PING", "(+SELECT", "(+DEL", ")")))
    .toBe("ERR Error in ACL SETUSER modifier '(+PING (+SELECT (+DEL )': Syntax error");
});

test.each([
  ["/changes", "resetkeys"],
  ["/monitor", "-monitor"],
  ["/subscribe/c", "resetchannels"],
  ["/changes", "resetpass"],
  ["/subscribe/c", "off"],
])("the event stream %s of an unrestricted user ends at %s", async (path, rule) => {
  const stream = new SseReader(server.httpPort, `${path}?_token=${await newToken()}`);
  await until(() => stream.status === 200, "the stream");
  await setUser(rule);
  await until(() => stream.events.at(-1)?.type === "end", "its end");
});

test("a request whose body comes after the revocation is refused", async () => {
  const body = '["SET","late","1"]';
  const socket = connect(server.httpPort, "127.0.0.1");
  socket.write(
    `POST /?_token=${await newToken()} HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: ${body.length}\r\n\r\n`,
  );
  await once(socket, "data");
  await setUser("resetkeys");
  socket.write(body);
  expect(String(await once(socket, "data"))).toInclude("NOPERM");
  socket.destroy();
});

test("a read that runs after the change is refused, over RESP and HTTP", async () => {
  const commands = [["ACL", "SETUSER", "u", "resetkeys"], ["GET", "hidden"]];
  expect((await (await signIn()).pipeline(commands)).map(textOf)).toEqual(["OK", NOPERM]);
  const sent = { method: "POST", body: JSON.stringify(commands) };
  const { json } = await ask(server.httpPort, `/pipeline?_token=${await newToken()}`, sent);
  expect(json).toEqual([{ result: "OK" }, { error: NOPERM }]);
});

test("a download is cut off", async () => {
  for (let i = 0; i < 24; i++) {
    await admin.command("SET", `large${i}`, randomBytes(1 << 20).toString("latin1"));
  }
  const socket = connect(server.httpPort, "127.0.0.1").on("error", () => {});
  socket.write(`GET /backup?_token=${await newToken()} HTTP/1.1\r\nHost: localhost\r\n\r\n`);
  await once(socket, "readable");
  await setUser("-raft.backup");
  let bytes = 0;
  socket.on("data", (chunk) => bytes += chunk.length).resume();
  await new Promise((resolve) => socket.on("close", resolve));
  expect(bytes).toBeLessThan(24 << 20);
});

test("a token hides the password, and is valid while the password is, like an old one", async () => {
  const password = "correct-horse";
  await setUser(...EVERYTHING, "-keys", `>${password}`);
  const token = String(await admin.command("ACL", "RESTTOKEN", "u", password));
  const content = Buffer.from(token, "base64url").toString("latin1");
  expect(content).not.toInclude(password);
  expect(content).not.toInclude(createHash("sha256").update(password).digest("hex"));
  const old = Buffer.from(`balsa:1:u${password}`).toString("base64url");
  const forged = Buffer.from(content.replace(/1:u/, "7:default")).toString("base64url");
  const who = (each: string) =>
    command(server.httpPort, ["ACL", "WHOAMI"], { Authorization: `Bearer ${each}` });
  const wrong = expect.stringContaining("WRONGPASS");
  expect(await Promise.all([token, old, forged].map(who))).toEqual(["u", "u", wrong]);
  await server.stop();
  server = await startBalsa({ data: server.data, args: ["--password", "secret"] });
  expect(await who(token)).toBe("u");
  await command(server.httpPort, ["ACL", "SETUSER", "u", `<${password}`], {
    Authorization: "Bearer secret",
  });
  expect(await Promise.all([token, old].map(who))).toEqual([wrong, wrong]);
});

test("all nodes sign tokens with the same key", async () => {
  await cluster.nodes[0].command("ACL", "SETUSER", "t", "on", ">pw");
  for (const node of cluster.nodes) await node.command("EXISTS", "k");
  const tokens = await Promise.all(
    cluster.nodes.map((node) => node.command("ACL", "RESTTOKEN", "t", "pw")),
  );
  expect(tokens[0]).toMatch(/^[\w-]{80,}$/);
  expect(new Set(tokens).size).toBe(1);
});
