/** One tenant runs every command of the table, beside two others whose data have the same names. */

import { afterAll, expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import { commands } from "../../../src/commands/table.ts";
import { tenantPermission } from "../../../src/commands/tenants/permissions.ts";
import { cleanupAll, startBalsa, until } from "../harness.ts";
import { encodeCommand, RespClient, RespError } from "../resp_client.ts";
import { issue, library, login, run } from "./logins.ts";

afterAll(cleanupAll);

const SECRET = "xyzzy";
const SCRIPT = `return '${SECRET}'`;
const KEYS = [
  "string",
  "list",
  "hash",
  "set",
  "zset",
  "stream",
  "json",
  "bloom",
  "vectors",
  "series",
  "array",
  "top",
];
const RUNNABLE = [...commands.values()].flatMap((command) =>
  command.path !== "container"
    ? [command]
    : [...command.subcommands.values(), ...command.alone ? [command.alone] : []]
);

test("each command is classified for tenants, and no write is open to a read-only password", () => {
  expect(RUNNABLE.filter((each) => !tenantPermission(each)).map(({ name }) => name)).toEqual([]);
  const open = RUNNABLE.filter((each) =>
    each.path === "write" && tenantPermission(each) === "read"
  );
  expect(open.map(({ name }) => name)).toEqual([]);
  // Scripts are not checked by tenant.
  const inScripts = RUNNABLE.filter((each) => each.path !== "local" && !each.noScript);
  expect(inScripts.filter((each) => tenantPermission(each) === "none")).toEqual([]);
});

/** Requests that random arguments would rarely give. */
const CHOSEN = [
  "eval redis.call('select',1)redis.call('flushall')redis.call('publish','channel','x') 0",
  "eval redis.call('select',65552)return(redis.call('get','string')) 0",
  "idempotent once 60000 getset string x",
  "idempotent other 1000 acl deluser someone",
  "copy string string db 1 replace",
  "ft.search index *",
  "ft.search alias *",
  "ft.dropindex index dd",
  "ft.create index schema field text",
  "function list withcode",
  "fcall f 0",
  "client kill type pubsub",
  "client kill type normal",
  "client kill user default",
  "config set notify-keyspace-events KEAnm",
  "config set maxmemory-policy allkeys-random",
  "config set requirepass x",
  "config set maxmemory 1",
  "config get *",
  "info everything",
  "debug digest",
  "publish channel x",
  "spublish channel x",
  "rpush queue x",
  "sflush 0 16383",
  "swapdb 0 1",
].map((line) => line.split(" "));

/** Fills a tenant. Returns its listening connections, and a function that reads its state. */
async function fill(port: number, password: string) {
  const client = await login(port, password);
  const lines = [
    "config set slowlog-log-slower-than 0",
    "config set notify-keyspace-events KEA",
    "client setname S",
    "sentinel master S",
    ...["1", "0"].flatMap((db) => [
      `select ${db}`,
      "mset string S S S",
      "rpush list S",
      "hset hash field S S 1",
      "sadd set S",
      "zadd zset 1 S",
      "xadd stream 1 S S",
      "xgroup create stream S 0",
      'json.set json $ {"S":1}',
      "bf.add bloom S",
      "ts.add series 1 1 labels S S",
      "arset array 0 S",
      "topk.reserve top 1",
      "topk.add top S",
      "vadd vectors values 2 1 0 S",
      "ft.create index schema field text",
      "ft.create S schema S text",
      "ft.aliasadd alias index",
    ]),
    "idempotent once 600000 getset string S",
  ].map((line) => line.replaceAll("S", SECRET).split(" "));
  const replies = await client.pipeline([...lines, ["function", "load", library(SECRET)]]);
  expect(replies.filter((reply) => reply instanceof RespError)).toEqual([]);
  const sha = String(await run(client, "script load", SCRIPT));
  const listeners: RespClient[] = [];
  const ids: string[] = [];
  const standing = ["psubscribe *", `subscribe ${SECRET}`, "ssubscribe channel"];
  for (const line of [...standing, "client tracking on bcast", "blpop queue 0", "monitor"]) {
    const listener = await login(port, password);
    await run(listener, "hello 3");
    ids.push(String(await run(listener, "client id")));
    listeners.push(listener);
    if (!line.startsWith("blpop")) await run(listener, line);
    else {
      await listener.send(encodeCommand(line.split(" ")));
      const isBlocked = async () =>
        /flags=b/.test(String(await run(client, "client list id", ids.at(-1)!)));
      await until(isBlocked, "the client is blocked");
    }
  }
  const state = async (reader: RespClient) =>
    await reader.pipeline([
      ["debug", "digest"],
      ["function", "list", "withcode"],
      ["script", "exists", sha],
      ["ft.search", "alias", "*"],
      ["config", "get", "*"],
      ["acl", "list"],
    ]);
  const before = await state(client);
  await run(client, "watch", ...KEYS);
  // The monitor has reported everything so far.
  while (!String(await listeners.at(-1)!.read()).includes('"watch"'));
  return { client, listeners, ids, sha, before, state };
}

test("no command shows or changes anything of another tenant, or of the default one", async () => {
  const { port } = await startBalsa({ args: ["--password", SECRET] });
  const admin = await login(port, SECRET);
  await run(admin, "acl setuser someone on");
  const passwords = [SECRET, await issue(admin, `add ${SECRET}`), await issue(admin, "add prober")];
  const victims = [await fill(port, passwords[1]), await fill(port, passwords[0])];
  const ids = victims.flatMap((victim) => victim.ids);
  const words = [
    ...KEYS,
    ..."* 0 1 -1 15 16 32768 65552 - + $ field index alias channel queue lib f default".split(" "),
    victims[0].sha,
  ];
  const prng = new Prng(1);
  const requests = RUNNABLE.flatMap(({ name, arity }) =>
    [...KEYS, "*", "index", "channel", victims[0].sha, ...name.startsWith("client") ? ids : []]
      .map((first) => {
        const argv = name.split("|");
        const count = Math.abs(arity) + (arity < 0 ? prng.below(3) : 0);
        if (argv.length < count) argv.push(first);
        // As an offset, a client's ID would make a string of hundreds of megabytes.
        const choices = name.startsWith("client") ? [...words, ...ids] : words;
        while (argv.length < count) argv.push(prng.pick(choices));
        return argv;
      })
  );
  for (const id of ids) {
    requests.push(["client", "kill", "id", id], ["client", "tracking", "on", "redirect", id]);
  }
  let succeeded = 0;
  let prober: RespClient | undefined;
  for (const argv of [...CHOSEN, ...requests, ...CHOSEN]) {
    prober ??= await login(port, passwords[2]);
    // Inside a transaction, no command blocks.
    const mayBlock = /^(b[lrz]|wait)/.test(argv[0]);
    // These start a stream. replication/tenants.test.ts checks what a tenant's replica receives.
    if (/^p?sync$/.test(argv[0])) continue;
    const replies = await prober.pipeline(mayBlock ? [["multi"], argv, ["exec"]] : [argv]);
    expect([
      argv,
      JSON.stringify(replies, (_, each) => typeof each === "bigint" ? 0 : each).includes(SECRET),
    ]).toEqual([argv, false]);
    if (!(replies.at(-1) instanceof RespError)) succeeded++;
    if (!/subscribe|^(multi|monitor|quit|reset|hello|watch)$/.test(argv[0])) continue;
    prober.close();
    prober = undefined;
  }
  expect(succeeded).toBeGreaterThan(requests.length / 5);
  // The default tenant's monitor sees RESET, after which a connection is its own again.
  for (const { client, listeners, before, state } of victims) {
    const heard = listeners.map(({ closed, unread }) =>
      closed || unread.replace(/.*"reset"\r\n/g, "")
    );
    expect(heard).toEqual(listeners.map(() => ""));
    expect(await client.pipeline([["multi"], ["exec"]])).toEqual(["OK", []]);
    expect(await state(client)).toEqual(before);
  }
});
