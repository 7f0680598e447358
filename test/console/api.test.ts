import { afterAll, beforeAll, expect, test } from "bun:test";
import { is } from "../../console/keys/edit.ts";
import type { EditRequest } from "../../src/listeners/console/api_types.ts";
import { cleanupAll, type Server, startBalsa } from "../system/harness.ts";
import { RespClient } from "../system/resp_client.ts";

let server: Server;
let client: RespClient;
let userToken: string;
const run = (line: string) => client.command(...line.split(" "));

beforeAll(async () => {
  server = await startBalsa({ args: ["--token", "admin", "--readonly-token", "reader"] });
  client = await RespClient.open(server.port);
  await run("ACL SETUSER app on >secret ~app:* +get +getrange +set");
  await run("ACL SETUSER default -@scripting -@transaction");
  userToken = String(await run("ACL RESTTOKEN app secret"));
});
afterAll(async () => {
  client.close();
  await server.stop();
  cleanupAll();
});

async function post(name: string, body: unknown, token = "admin"): Promise<string> {
  const response = await fetch(`http://127.0.0.1:${server.httpPort}/console/api/${name}`, {
    method: "POST",
    headers: { "Authorization": `Bearer ${token}`, "Upstash-Response-Format": "resp2" },
    body: JSON.stringify(body),
  });
  return await response.text();
}

function edit(request: Partial<EditRequest>, token?: string): Promise<string> {
  return post("edit", { conditions: [], before: [], after: [], ...request }, token);
}

const CONFLICT = "$-1\r\n";

test("of concurrent edits of one value, exactly one is written", async () => {
  await run("SET race old");
  const conditions = [is(["GETRANGE", "race", "0", "-1"], "old")];
  const replies = await Promise.all(
    Array.from({ length: 20 }, (_, i) => edit({ conditions, writes: [["SET", "race", `${i}`]] })),
  );
  const written = replies.flatMap((reply, i) => reply === CONFLICT ? [] : [`${i}`]);
  expect(written).toEqual([String(await run("GET race"))]);
});

test("a key of another type is a conflict", async () => {
  await run("SET typed text");
  const conditions = [is(["HGET", "typed", "f"], null)];
  expect(await edit({ conditions, writes: [["UNLINK", "typed"]] })).toBe(CONFLICT);
});

test("an edit has the permissions of its user", async () => {
  await run("MSET app:1 old other secret");
  const writes = [["SET", "app:1", "new"]];
  const refused: [Partial<EditRequest>, string, string][] = [
    [{ writes }, "", "WRONGPASS"],
    [{ writes }, "reader", "NOPERM"],
    [{ writes: [...writes, ["SET", "other", "new"]] }, userToken, "NOPERM"],
    [{ writes: [["UNLINK", "app:1"]] }, userToken, "NOPERM"],
    [{ writes, conditions: [is(["GETRANGE", "other", "0", "0"], "s")] }, userToken, "NOPERM"],
    [{ writes: [["FLUSHALL", "SYNC"]] }, "admin", "cannot have this command"],
    [{ writes, before: [["SET", "other", "new"]] }, "admin", "cannot have this command"],
    [{ writes: [["SET", "app:1", "\u0100"]] }, "admin", "malformed"],
    [{ writes: [] }, "admin", "malformed"],
  ];
  for (const [request, token, error] of refused) {
    expect(await edit(request, token)).toContain(error);
  }
  expect(await run("MGET app:1 other")).toEqual(["old", "secret"]);
  const reply = await edit({ writes, after: [["GETRANGE", "other", "0", "-1"]] }, userToken);
  expect(reply).toMatch(/^\*3\r\n\*0\r\n\*1\r\n\+OK\r\n\*1\r\n-NOPERM[^\n]*\n$/);
  expect(await run("GET app:1")).toBe("new");
});

test("above maxmemory an edit can delete, and cannot add", async () => {
  await run("SET full value");
  await run("CONFIG SET maxmemory 1");
  const added = await edit({ writes: [["SET", "full", "more"]] });
  await edit({ writes: [["UNLINK", "full"]], before: [["DUMP", "full"]] });
  await run("CONFIG SET maxmemory 0");
  expect(added).toStartWith("-OOM");
  expect(await run("EXISTS full")).toBe(0);
});

test("a user replaces its own password and gets the new token; requirepass is set", async () => {
  const versionOf = async (kind: string, name: string) =>
    Number(/:(\d+)/.exec(await post("versions", { kind, names: [name] }))![1]);
  await run("ACL SETUSER root on >old ~* +@all");
  const old = String(await run("ACL RESTTOKEN root old"));
  const command = ["ACL", "SETUSER", "root", "resetpass", ">new"];
  const version = await versionOf("user", "root");
  const [, token] = (await post("configure", { command, version, password: "new" }, old)).split(
    "\r\n",
  );
  expect(await post("session", { commands: [] }, old)).toContain("WRONGPASS");
  expect(await post("session", { commands: [] }, token)).toContain('"user":"root"');
  for (const value of ["secret", ""]) {
    const command = ["CONFIG", "SET", "requirepass", value];
    const version = await versionOf("setting", "requirepass");
    expect(await post("configure", { command, version })).toBe("+OK\r\n");
    expect(await run("CONFIG GET requirepass")).toEqual(["requirepass", value]);
  }
});

test("the session names who is signed in, and what is refused", async () => {
  const commands = [["SET", "app:1", ""], ["GET", "other"]];
  const sessionOf = async (token: string) => JSON.parse(await post("session", { commands }, token));
  const refusal = expect.stringContaining("NOPERM");
  expect(await sessionOf("admin")).toMatchObject({
    kind: "token",
    user: "",
    refusals: [null, null],
  });
  expect(await sessionOf("reader"))
    .toMatchObject({ kind: "readonly_token", user: "", refusals: [refusal, null] });
  expect(await sessionOf(userToken))
    .toMatchObject({ kind: "user", user: "app", refusals: [null, refusal] });
});

test("only diagnostic commands run on all nodes, and only for users who may run them", async () => {
  const command = ["SLOWLOG", "GET", "0"];
  expect(await post("nodes", { command })).toBe("*1\r\n*2\r\n:1\r\n$4\r\n*0\r\n\r\n");
  expect(await post("nodes", { command }, userToken)).toStartWith("-NOPERM");
  expect(await post("nodes", { command }, "reader")).toStartWith("-NOPERM");
  expect(await post("nodes", { command: ["SLOWLOG", "RESET"] })).toContain("malformed");
});

test("earlier values need the permission for backups", async () => {
  const request = { client: "a", search: "b", key: "app:1", spanMs: 1000 };
  expect(await post("earlier-values", request, userToken)).toContain("NOPERM");
  expect(await post("earlier-values", request, "reader")).toContain("NOPERM");
  expect(await post("earlier-values", request)).toContain("keeps no backups");
});
