// The users of `user` lines and of an ACL file.
import { afterAll, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { TestCluster } from "../cluster/cluster.ts";
import * as harness from "../harness.ts";
import { RespClient } from "../resp_client.ts";

afterAll(harness.cleanupAll);

const BALSA = harness.balsaCommand(harness.DEFAULT_RUNTIME)!;
const ALL = "~* &* +@all";

function fileWith(text: string): string {
  const path = join(harness.scratchDirectory(), "users.conf");
  writeFileSync(path, text);
  return path;
}

/** Runs a command as "NAME:PASSWORD", or without AUTH for "". Returns the reply as JSON. */
async function run(port: number, login: string, ...argv: string[]): Promise<string> {
  const client = await RespClient.open(port);
  const admitted = login === "" ? "OK" : await client.command("AUTH", ...login.split(":"));
  const reply = admitted === "OK" ? await client.command(...argv) : admitted;
  client.close();
  return JSON.stringify(reply instanceof Error ? reply.message : reply);
}

test("user lines of the file and the command line apply, also in scripts and over HTTP", async () => {
  const file = fileWith(`user default off\nuser app on ">a b" ~app:* +@all (%R~shared +get)\n`);
  const { port, httpPort, stop } = await harness.startBalsa({
    args: ["--config", file, "--user", "probe", "on", ">p", "-@all", "+ping", "--user=b on >b"],
  });
  expect(await run(port, "", "PING")).toContain("NOAUTH");
  expect(await run(port, "probe:p", "PING")).toBe('"PONG"');
  expect(await run(port, "b:b", "PING")).toContain("NOPERM");
  expect(await run(port, "app:a b", "GET", "shared")).toBe("null");
  const set = (key: string) => run(port, "app:a b", "EVAL", `redis.call('set','${key}',1)`, "0");
  expect(await set("app:1")).toBe("null");
  expect(await set("shared")).toContain("No permissions");
  expect((await fetch(`http://127.0.0.1:${httpPort}/get/app:1`)).status).toBe(401);
  await stop();
});

test("a start applies what has changed in the file, and keeps the changes of commands", async () => {
  const kept = `user kept on >1 ${ALL}\n`;
  const file = fileWith(`user default on >1 ${ALL}\nuser gone on >1 ${ALL}\n${kept}`);
  const options = { data: harness.scratchDirectory(), args: ["--aclfile", file] };
  const first = await harness.startBalsa(options);
  await run(first.port, "1", "ACL", "SETUSER", "kept", "resetpass", ">2");
  await run(first.port, "1", "ACL", "SETUSER", "made");
  await first.kill9();
  writeFileSync(file, `user default on >2 ${ALL}\r\n\r\n${kept}`);
  const second = await harness.startBalsa(options);
  expect(await run(second.port, "1", "PING")).toContain("WRONGPASS");
  await run(second.port, "2", "SET", "a", "1");
  expect(await run(second.port, "kept:2", "ACL", "USERS")).toBe('["default","kept","made"]');
  await second.stop();
  expect(second.output()).toMatch(/override those of the configuration.*kept/);
  expect(second.output()).not.toContain("--password");
  const third = await harness.startBalsa({ ...options, args: ["--password", "3"] });
  expect(await run(third.port, "3", "ACL", "USERS")).toBe('["default","made"]');
  await third.stop();
});

test("ACL SAVE writes all users, and ACL LOAD replaces all or none", async () => {
  const file = fileWith(`user default on >x ${ALL}\n`);
  const { port, stop } = await harness.startBalsa({ args: ["--aclfile", file] });
  const acl = (...words: string[]) => run(port, "x", "ACL", ...words);
  await acl("SETUSER", "saved", "on", ">secret", "db=1", "~\xc3\xa4*", "+get", "(~b +set)");
  const list = await acl("LIST");
  expect(await acl("SAVE")).toBe('"OK"');
  expect(readFileSync(file, "utf8")).not.toContain("secret");
  await acl("SETUSER", "unsaved");
  expect([await acl("LOAD"), await acl("LIST")]).toEqual(['"OK"', list]);
  writeFileSync(file, `user default on >y ${ALL}\nuser bad +nothing\n`);
  expect(await acl("LOAD")).toContain("line 2");
  writeFileSync(file, "user alone\n");
  expect(await acl("LOAD")).toContain("default user");
  expect(await acl("LIST")).toBe(list);
  await stop();
});

test("CONFIG REWRITE of the password keeps the lines of users", async () => {
  const lines = `user default on >x ${ALL} -flushall\nuser app on >a ${ALL}\n`;
  const file = fileWith(`requirepass x\n${lines}`);
  const { port, stop } = await harness.startBalsa({ args: ["--config", file] });
  await run(port, "x", "CONFIG", "SET", "requirepass", "y");
  expect(await run(port, "y", "CONFIG", "REWRITE")).toBe('"OK"');
  expect(readFileSync(file, "utf8")).toBe(`requirepass y\n${lines}`);
  await stop();
});

test.each([
  ["user a\nuser a", [], "twice"],
  ["user a (+get", [], "parenthesis"],
  ["user a +nothing", [], "Unknown command"],
  ["requirepass x", [], "line 1"],
  ["", ["--user", "a"], "exclude each other"],
  ["", ["--aclfile", "missing.acl"], "ENOENT"],
  [`user a on >a ${ALL}`, ["--host", "0.0.0.0"], "set a password"],
  [`user default on nopass ${ALL}`, ["--host", "0.0.0.0", "--password", "x"], "nopass"],
])("the file %j with %j stops the start", async (text, flags, reason) => {
  const paths = ["--data", harness.scratchDirectory(), "--aclfile", fileWith(text)];
  const { code, output } = await harness.runToEnd([...BALSA, "serve", ...paths, ...flags]);
  expect([code, output]).toEqual([2, expect.stringContaining(reason)]);
});

test("a changed file applies locally without a majority, and later on all nodes", async () => {
  const file = fileWith(`user app on >1 ${ALL}\n`);
  const cluster = await TestCluster.start({ args: ["--aclfile", file] });
  const [first, ...others] = cluster.nodes;
  for (const { port } of cluster.nodes) await run(port, "app:1", "SET", "a", "1");
  await cluster.stop();
  writeFileSync(file, `user app on >2 ${ALL}\n`);
  first.start();
  await harness.until(async () => await first.info() !== undefined, "the listener");
  expect(await run(first.port, "app:1", "PING")).toContain("WRONGPASS");
  expect(await run(first.port, "app:2", "PING")).toBe('"PONG"');
  // The others restart with the former file, which must not bring the former password back.
  writeFileSync(file, `user app on >1 ${ALL}\n`);
  for (const node of others) node.start();
  for (const node of others) {
    await node.ready();
    await harness.until(async () => await run(node.port, "app:2", "PING") === '"PONG"', "the user");
  }
  await cluster.converged();
  await cluster.stop();
}, 300_000);

test("an ACL file may be in UTF-16", async () => {
  const file = fileWith("");
  const text = Buffer.from(`\ufeffuser app on >\u00e4 ${ALL}\r\n`, "utf16le");
  for (const bytes of [text, Buffer.from(text).swap16()]) {
    writeFileSync(file, bytes);
    const { port, stop } = await harness.startBalsa({ args: ["--aclfile", file] });
    expect(await run(port, "app:\xc3\xa4", "PING")).toBe('"PONG"');
    await stop();
  }
});
