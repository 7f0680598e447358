import { afterAll, beforeAll, expect, test } from "bun:test";
import { pathToFileURL } from "node:url";
import { is } from "../../console/keys/edit.ts";
import { parseReplies, type Reply, ReplyError, Status } from "../../console/reply.ts";
import { defaultUser } from "../../src/commands/acl/user.ts";
import { KEY_VERSION } from "../../src/listeners/console/api_types.ts";
import { settingVersion, userVersion } from "../../src/server/clients/versions.ts";
import { type ClusterNode, TestCluster } from "../system/cluster/cluster.ts";
import { cleanupAll, scratchDirectory, until } from "../system/harness.ts";
import { httpPortOf } from "./browser.ts";

let cluster: TestCluster;
let node: ClusterNode;
const run = (line: string) => node.command(...line.split(" "));
const urlOf = (at: ClusterNode, path: string) => `http://127.0.0.1:${httpPortOf(at)}${path}`;

beforeAll(async () => {
  const backups = pathToFileURL(scratchDirectory()).href;
  cluster = await TestCluster.start({ args: ["--http-port", "auto", "--backup-to", backups] });
  [node] = await cluster.followers();
  // It waits for the newest version of the state machine.
  await until(
    async () => await run("FT.CREATE i PREFIX 1 none: SCHEMA a TAG") === "OK",
    "version 6",
  );
}, 300_000);
afterAll(async () => {
  await cluster.stop();
  cleanupAll();
});

async function post(name: string, body: unknown, at = node, token?: string): Promise<Reply> {
  const response = await fetch(urlOf(at, `/console/api/${name}`), {
    method: "POST",
    headers: {
      "Upstash-Response-Format": "resp2",
      ...token && { Authorization: `Bearer ${token}` },
    },
    body: JSON.stringify(body),
  });
  return parseReplies(await response.text())[0];
}

async function restart(stopped: ClusterNode): Promise<void> {
  stopped.start();
  await stopped.ready();
  await until(() => fetch(urlOf(stopped, "/ready")).then(({ ok }) => ok, () => false), "HTTP");
}

async function versionOf(kind: string, name: string): Promise<number> {
  return (await post("versions", { kind, names: [name] }) as number[])[0];
}

/** Sends twelve changes at once, to all nodes. Returns the number of the one that is written. */
async function race(kind: string, name: string, command: (i: number) => string): Promise<number> {
  const version = await versionOf(kind, name);
  const replies = await Promise.all(Array.from(
    { length: 12 },
    (_, i) => post("configure", { command: command(i).split(" "), version }, cluster.nodes[i % 3]),
  ));
  expect(replies.filter((reply) => reply !== null)).toEqual([new Status("OK")]);
  await cluster.converged();
  return replies.findIndex((reply) => reply !== null);
}

test("of concurrent changes of a setting, one is written, also after a restart", async () => {
  for (const base of [100, 200]) {
    const winner = await race(
      "setting",
      "slowlog-max-len",
      (i) => `CONFIG SET slowlog-max-len ${base + i}`,
    );
    await node.kill9();
    await restart(node);
    await cluster.converged();
    for (const each of cluster.nodes) {
      expect(await each.command("CONFIG", "GET", "slowlog-max-len"))
        .toEqual(["slowlog-max-len", `${base + winner}`]);
    }
  }
}, 300_000);

test("of concurrent creations or changes of a user, one is written", async () => {
  const first = await race("user", "ann", (i) => `ACL SETUSER ann ~a${i}`);
  const stale = await versionOf("user", "ann");
  const second = await race("user", "ann", (i) => `ACL SETUSER ann ~b${i}`);
  expect(await post("configure", { command: ["ACL", "DELUSER", "ann"], version: stale }))
    .toBeNull();
  for (const each of cluster.nodes) {
    expect(await each.command("ACL", "GETUSER", "ann")).toContain(`~a${first} ~b${second}`);
  }
}, 300_000);

test("a setting of one node, and the password, are compared too", async () => {
  const changes = [
    ["loglevel", "CONFIG SET loglevel warning", "verbose"],
    ["requirepass", "ACL SETUSER default -keys", "secret"],
  ];
  for (const [name, meanwhile, value] of changes) {
    const version = await versionOf("setting", name);
    await run(meanwhile);
    const before = await run(`CONFIG GET ${name}`);
    expect(await post("configure", { command: ["CONFIG", "SET", name, value], version }))
      .toBeNull();
    expect(await run(`CONFIG GET ${name}`)).toEqual(before);
  }
  await run("ACL SETUSER default +@all");
});

test("changes and versions need the permissions of their commands", async () => {
  await run("ACL SETUSER app on >secret ~app:* +@read");
  const token = String(await run("ACL RESTTOKEN app secret"));
  const refused: [string, unknown][] = [
    ["versions", { kind: "user", names: ["app"] }],
    ["versions", { kind: "setting", names: ["maxmemory"] }],
    ["versions", { kind: "key", names: ["app:1", "other"] }],
    ["configure", { command: ["ACL", "SETUSER", "new"], version: 0 }],
    ["configure", { command: ["CONFIG", "SET", "maxmemory", "1"], version: 0 }],
  ];
  for (const [name, body] of refused) {
    expect(String(await post(name, body, node, token))).toContain("NOPERM");
  }
  for (
    const line of [
      "SET a b",
      "ACL DELUSER new app",
      "CONFIG SET maxmemory much",
      "ACL SETUSER new ?",
    ]
  ) {
    expect(await post("configure", { command: line.split(" "), version: 0 })).toBeInstanceOf(
      ReplyError,
    );
  }
  expect(String(await post("commands", { commands: [["\0version", "a"]] }))).toContain(
    "unknown command",
  );
});

test("a key's version changes with any element", async () => {
  const changes = [
    [`RPUSH k${" a".repeat(500)}`, "LSET k 499 b"],
    ["HSET k f a", "HEXPIRE k 1000 FIELDS 1 f"],
    ["VADD k VALUES 2 1 0 a", "VSETATTR k a {}"],
    ["BF.ADD k a", "BF.ADD k b"],
    ["JSON.SET k $ [1]", "JSON.ARRAPPEND k $ 2"],
  ];
  const remove = (version: number) =>
    post("edit", {
      conditions: [is([KEY_VERSION, "k"], version)],
      writes: [["UNLINK", "k"]],
      before: [],
      after: [[KEY_VERSION, "k"]],
    });
  for (const [create, change] of changes) {
    await run(create);
    const version = await versionOf("key", "k");
    await run(change);
    expect([change, await remove(version)]).toEqual([change, null]);
    expect(await remove(await versionOf("key", "k"))).toEqual([[], [1], [0]]);
  }
});

test("a restore of unchanged keys keeps those that clients wrote since the preview", async () => {
  const keys = Array.from({ length: 1200 }, (_, i) => `r:${i}`);
  const setAll = (value: string) => node.command("MSET", ...keys.flatMap((key) => [key, value]));
  const ask = async (path: string, body?: string) =>
    await (await fetch(urlOf(node, `/backups${path}`), { method: body && "POST", body })).json();
  const reach = (phase: string) =>
    until(async () => (await ask("/restore")).phase === phase, phase);
  await setAll("saved");
  await cluster.converged();
  const at = Number((await node.info())!.raft_applied);
  await setAll("seen");
  await run("DEL r:1 r:2");
  await until(async () => (await ask("")).backups[0]?.to.index >= at, "the backup");
  const { id } = await ask("/restore", `key=r:*&at=${at}`);
  await reach("found");
  await run("MSET r:2 created r:1100 changed");
  await ask("/restore/write", `id=${id}&existing=unchanged`);
  await reach("done");
  const { written, problems } = await ask("/restore");
  expect(written).toEqual({ keys: 1198, kept: 2, refused: 0 });
  expect(problems.toSorted()).toEqual(
    ["r:1100", "r:2"].map((key) => `${key}: changed since the preview`),
  );
  expect(await run("MGET r:0 r:1 r:2 r:1100 r:1199")).toEqual([
    "saved",
    "saved",
    "created",
    "changed",
    "saved",
  ]);
}, 300_000);

test("the hashes of users and settings stay the same, as logs contain them", () => {
  expect([userVersion(defaultUser("secret")), settingVersion("100")]).toEqual([
    431698630005737,
    3352816417757819,
  ]);
});
