import { expect, test } from "bun:test";
import type { KeyRestores, RestoreState } from "../../../src/listeners/console/restore_state.ts";
import { HttpProblem } from "../../../src/listeners/http/types.ts";
import { ErrorReply } from "../../../src/resp/reply.ts";
import { DEFAULT_CLIENT_TENANT } from "../../../src/server/clients/client_tenant.ts";
import { fakeExecutor, serveFake, TOKEN } from "./fake_app.ts";
import { sendRaw } from "./raw_client.ts";

const STATE: RestoreState = { id: "a1", phase: "found" };
const PATH = "/backups/restore";

/** Notes what it is asked for. */
function noted() {
  const calls: unknown[] = [];
  let answer: HttpProblem | undefined;
  const restores: KeyRestores = {
    state: STATE,
    find: (choice, access) => (calls.push(["find", choice, access()]), answer),
    write: (id, existing, access) => (calls.push(["write", id, existing, access()]), answer),
    cancel: (id) => (calls.push(["cancel", id]), answer),
  };
  return { calls, restores, refuse: (problem: HttpProblem) => answer = problem };
}

async function start(restores: KeyRestores | undefined) {
  const executor = fakeExecutor({ reason: "" });
  const users = {
    ...executor.users,
    readableDatabases: () => new Set<number>(),
    accessOfToken: (token: string) =>
      token === "ann"
        ? { tenant: DEFAULT_CLIENT_TENANT, user: "ann", databases: [0] }
        : "none" as const,
    refusal: () => new ErrorReply("NOPERM not for ann"),
  };
  const options = { tokens: [TOKEN], readonlyTokens: ["reader"], restores, bodyBytesMax: 2 ** 21 };
  const server = await serveFake({ ...executor, users }, options);
  const ask = async (method: string, target: string, body = "", token = TOKEN) => {
    const headers = { Authorization: `Bearer ${token}` };
    const answer = await sendRaw(server.port, { method, target, headers, body });
    return [answer.status, JSON.parse(answer.body.toString())];
  };
  return { ask, stop: () => server.stop() };
}

test("a restore of keys takes its parameters from the query and from a form", async () => {
  const { calls, restores, refuse } = noted();
  const { ask, stop } = await start(restores);
  expect(await ask("GET", PATH)).toEqual([200, STATE]);
  expect(await ask("POST", `${PATH}?key=user%3A*&db=3`, "at=15m&cluster=0b6a")).toEqual([
    200,
    STATE,
  ]);
  await ask("POST", `${PATH}/`, "key=%ff+*");
  await ask("POST", `${PATH}/write`, "id=a1");
  await ask("POST", `${PATH}/write?id=a1&existing=replace`);
  await ask("POST", `${PATH}/cancel`, "id=a1");
  expect(calls).toEqual([
    ["find", { key: "user:*", db: 3, at: "15m", cluster: "0b6a" }, "all"],
    ["find", { key: "\xff *", db: undefined, at: undefined, cluster: undefined }, "all"],
    ["write", "a1", "keep", "all"],
    ["write", "a1", "replace", "all"],
    ["cancel", "a1"],
  ]);
  refuse(new HttpProblem(409, "ERR another restore is in progress"));
  const busy = { error: "ERR another restore is in progress" };
  expect(await ask("POST", PATH, "key=*")).toEqual([409, busy]);
  await stop();
});

test("a restore of keys refuses bad input, and users who may not make a backup", async () => {
  const { calls, restores } = noted();
  const { ask, stop } = await start(restores);
  const WRONG: readonly (readonly [path: string, body: string, error: RegExp])[] = [
    ["", "", /key is missing/],
    ["", "key=", /key is missing/],
    ["", "key=a&key=b", /key is given twice/],
    ["?key=a", "key=b", /key is given twice/],
    ["", "key=%f", /malformed percent-encoding/],
    ["", "key=a&db=16", /db is a number from 0 to 15/],
    ["", "key=a&db=-1", /db is a number from 0 to 15/],
    ["", "key=a&cluster=../x", /cluster is the beginning/],
    ["", "pattern=a", /unknown parameter "pattern": key, at, db, cluster/],
    ["", '{"key":"a"}', /unknown parameter/],
    ["/write", "", /id is missing/],
    ["/write", "id=a1&existing=maybe", /existing is keep or replace/],
    ["/cancel", "existing=keep", /unknown parameter "existing": id/],
  ];
  for (const [path, body, error] of WRONG) {
    const [status, { error: text }] = await ask("POST", PATH + path, body);
    expect([status, text]).toEqual([400, expect.stringMatching(error)]);
  }
  expect(await ask("POST", PATH, "&".repeat(2 ** 20))).toEqual([413, {
    error: "ERR parameters may have at most 1048576 bytes",
  }]);
  expect((await ask("GET", `${PATH}/write`))[0]).toBe(405);
  expect((await ask("DELETE", PATH))[0]).toBe(405);
  for (
    const [method, path] of [["GET", ""], ["POST", ""], ["POST", "/write"], ["POST", "/cancel"]]
  ) {
    for (const user of ["reader", "ann"]) {
      const [status, { error }] = await ask(method, PATH + path, "key=a&id=a1", user);
      expect([status, error]).toEqual([400, expect.stringMatching(/^NOPERM/)]);
    }
    expect((await ask(method, PATH + path, "", "stranger"))[0]).toBe(401);
  }
  expect(calls).toEqual([]);
  await stop();
});

test("a node without backups says so", async () => {
  const { ask, stop } = await start(undefined);
  const none = { error: "ERR this node keeps no backups: see --backup-to" };
  expect(await ask("GET", PATH)).toEqual([404, none]);
  expect(await ask("POST", PATH, "key=a")).toEqual([404, none]);
  await stop();
});
