import { afterAll, beforeAll, expect, test } from "bun:test";
import type { Locator, Page } from "playwright-core";
import { utf8Encode } from "../../src/base/bytes.ts";
import { describeWith } from "../machine.ts";
import { cleanupAll, type Server, startBalsa } from "../system/harness.ts";
import { type Decoded, RespClient } from "../system/resp_client.ts";
import { answer, dialogOf, press, pressIn, useBrowser } from "./browser.ts";
import { conflict, done, loaded, pathOf, show, undo } from "./key_page.ts";

afterAll(cleanupAll);

const ALL_BYTES = String.fromCharCode(...Array.from({ length: 256 }, (_, byte) => byte));
/** Values that a text field, a decoder or a JSON parser would change. */
const FRAGILE = [
  "\xfe\x80",
  "a\r\nb\rc\n",
  "\nfirst line is empty ",
  "\xef\xbb\xbfBOM",
  "\\xfe\\n",
  '{"id": 1234567890123456789, "n": 1.0}',
  utf8Encode("Zoë à\u2028\x7f\0"),
  ALL_BYTES,
];
const TOKEN = "admin";

describeWith("chromium")("edits in the console", () => {
  const open = useBrowser();
  let server: Server;
  let client: RespClient;
  beforeAll(async () => {
    server = await startBalsa({ args: ["--token", TOKEN] });
    client = await RespClient.open(server.port);
  });
  afterAll(async () => {
    client.close();
    await server.stop();
  });

  const run = (line: string, ...more: string[]): Promise<Decoded> =>
    client.command(...line.split(" "), ...more);
  const openKey = (key: string, token = TOKEN) => open(server.httpPort, pathOf(key), { token });

  /** An element is edited in a dialog, and a whole value on the page. */
  async function openEditor(page: Page, isElement: boolean): Promise<Locator> {
    if (!isElement) return page.getByRole("main");
    await press(page, "Edit");
    return dialogOf(page);
  }

  test("Undo reverts one change, and never the later writes of clients", async () => {
    await run("RPUSH jobs job1 job2 job3");
    const page = await openKey("jobs");
    await press(page, "Remove", "job1");
    await done(page, "Removed");
    await run("LPOP jobs");
    await run("RPUSH jobs job4 job5");
    await press(page, "Undo");
    await conflict(page);
    expect(await run("LRANGE jobs 0 -1")).toEqual(["job3", "job4", "job5"]);

    await press(page, "Remove", "job4");
    await done(page, "Removed");
    await run("RPUSH jobs job6");
    await undo(page);
    expect(await run("LRANGE jobs 0 -1")).toEqual(["job3", "job4", "job5", "job6"]);
  });

  test("an edit of a list that has moved hits no other element", async () => {
    await run("RPUSH queue job1 job2 job3");
    const page = await openKey("queue");
    await press(page, "Edit", "job2");
    await run("LPUSH queue job0");
    await dialogOf(page).getByRole("textbox", { name: "Value" }).fill("changed");
    await answer(page, "Save");
    await conflict(page);
    expect(await run("LRANGE queue 0 -1")).toEqual(["job0", "job1", "job2", "job3"]);

    await page.getByRole("cell", { name: "job0" }).waitFor();
    await run("LPUSH queue first");
    await press(page, "Remove", "job2");
    await answer(page, "Remove by value");
    await done(page, "Removed");
    expect(await run("LRANGE queue 0 -1")).toEqual(["first", "job0", "job1", "job3"]);
  });

  test("saving does not overwrite what a client wrote meanwhile", async () => {
    const page = await open(server.httpPort, "/data/0", { token: TOKEN });
    const cases = [
      ["w:string", "SET w:string 1", "SET w:string 2", "GET w:string", "2"],
      ["w:json", "JSON.SET w:json $ 1", "JSON.SET w:json $ 2", "JSON.GET w:json", "2"],
      ["w:hash", "HSET w:hash f 1", "HSET w:hash f 2", "HGET w:hash f", "2"],
      ["w:zset", "ZADD w:zset 1 f", "ZADD w:zset 2 f", "ZSCORE w:zset f", "2"],
      ["w:gone", "HSET w:gone f 1", "DEL w:gone", "EXISTS w:gone", 0],
    ] as const;
    for (const [key, create, change, read, kept] of cases) {
      await run(create);
      await show(page, key);
      const editor = await openEditor(page, /^(HSET|ZADD)/.test(create));
      await editor.getByRole("textbox", { name: /^(Value|Score|Document)$/ }).fill("3");
      await run(change);
      await pressIn(editor, "Save");
      await conflict(page);
      expect([key, await run(read)]).toEqual([key, kept]);
    }
  });

  test(
    "opening and saving any bytes changes nothing, and an edit only what was typed",
    async () => {
      const page = await open(server.httpPort, "/data/0", { token: TOKEN });
      for (const [i, bytes] of FRAGILE.entries()) {
        await run(`SET b:string:${i}`, bytes);
        await run(`RPUSH b:list:${i}`, bytes);
        await run(`HSET b:hash:${i}`, bytes, bytes);
        const reads = { string: ["GET"], list: ["LINDEX", "0"], hash: ["HGET", bytes] };
        for (const [type, [command, ...more]] of Object.entries(reads)) {
          const key = `b:${type}:${i}`;
          await show(page, key);
          if (type === "string") await press(page, "Text");
          await pressIn(await openEditor(page, type !== "string"), "Save");
          await done(page, `No changes to ${key}`);
          expect(await client.command(command, key, ...more)).toBe(bytes);
          const editor = await openEditor(page, type !== "string");
          await editor.getByRole("textbox", { name: "Value" }).press("Control+End");
          await page.keyboard.type("!");
          await pressIn(editor, "Save");
          await done(page, `Changed ${key}`);
          expect(await client.command(command, key, ...more)).toBe(`${bytes}!`);
        }
      }
    },
    300_000,
  );

  test("members, entries and documents of any bytes survive an edit and its Undo", async () => {
    const page = await open(server.httpPort, "/data/0", { token: TOKEN });
    const document = '{"id":1234567890123456789,"n":1.0,"s":"a\\r\\n\x7f\xc3\xab"}';
    await run("JSON.SET m:json $", document);
    await run("EXPIRE m:json 1000");
    await show(page, "m:json");
    await press(page, "Save");
    await done(page, "No changes");
    await page.getByRole("textbox", { name: "Document" }).fill("[]");
    await press(page, "Save");
    await done(page, "Changed");
    await undo(page);
    expect(await run("JSON.GET m:json")).toBe(document);
    expect(await run("TTL m:json")).toBeGreaterThan(900);

    await run("ZADD m:zset 0.30000000000000004", ALL_BYTES);
    await show(page, "m:zset");
    await press(page, "Edit");
    await answer(page, "Save");
    await done(page, "No changes");
    await press(page, "Edit");
    await dialogOf(page).getByRole("textbox", { name: "Score" }).fill("7");
    await answer(page, "Save");
    await done(page, "Changed");
    expect(await run("ZRANGE m:zset 0 -1 WITHSCORES")).toEqual([ALL_BYTES, "7"]);
    await undo(page);
    expect(await run("ZSCORE m:zset", ALL_BYTES)).toBe("0.30000000000000004");

    // The key goes with its last member, and comes back with its TTL.
    await run("SADD m:set", ALL_BYTES);
    await run("EXPIRE m:set 1000");
    await show(page, "m:set");
    await press(page, "Remove");
    await done(page, "Removed");
    expect(await run("EXISTS m:set")).toBe(0);
    await undo(page);
    expect(await run("SMEMBERS m:set")).toEqual([ALL_BYTES]);
    expect(await run("TTL m:set")).toBeGreaterThan(900);

    await run("XADD m:stream 1-1", ALL_BYTES, ALL_BYTES);
    await show(page, "m:stream");
    await press(page, "Delete");
    await done(page, "Deleted");
    await undo(page);
    expect(await run("XRANGE m:stream - +")).toEqual([["1-1", [ALL_BYTES, ALL_BYTES]]]);
  });

  test("a JSON session is edited in place, with its digits and its TTL", async () => {
    await run("SET session", '{"id":1234567890123456789,"role":"user"}', "EX", "1000");
    const page = await openKey("session");
    const editor = page.getByRole("textbox", { name: "Value" });
    const text = await editor.inputValue();
    expect(text).toBe('{\n  "id": 1234567890123456789,\n  "role": "user"\n}');
    await editor.fill(text.slice(1));
    await press(page, "Save");
    await page.getByText("not valid JSON").waitFor();
    await editor.fill(text.replace("user", "admin"));
    await press(page, "Save");
    await done(page, "Changed");
    expect(await run("GET session")).toBe('{"id":1234567890123456789,"role":"admin"}');
    expect(await run("TTL session")).toBeGreaterThan(900);
  });

  test("delete, rename and TTL refuse a key that has changed, whatever its type", async () => {
    const page = await open(server.httpPort, "/data/0", { token: TOKEN });
    const types = {
      string: ["SET k:string a", "APPEND k:string b"],
      list: ["RPUSH k:list a", "LSET k:list 0 b"],
      hash: ["HSET k:hash f a", "HSET k:hash f b"],
      set: ["SADD k:set a", "SADD k:set b"],
      zset: ["ZADD k:zset 1 a", "ZADD k:zset 2 a"],
      stream: ["XADD k:stream * f a", "XADD k:stream * f b"],
      json: ["JSON.SET k:json $ 1", "JSON.SET k:json $ 2"],
    };
    const actions = {
      "Delete": undefined,
      "Rename": ["New name", "renamed"],
      "Set TTL": ["Seconds from now", "1h"],
    };
    for (const [action, field] of Object.entries(actions)) {
      for (const [type, [create, change]] of Object.entries(types)) {
        await run(`DEL k:${type}`);
        await run(create);
        await show(page, `k:${type}`);
        await run(change);
        await press(page, action);
        if (field !== undefined) {
          await dialogOf(page).getByLabel(field[0]).fill(field[1]);
          await page.keyboard.press("Enter");
        }
        await conflict(page);
        expect([action, type, await run(`TTL k:${type}`)]).toEqual([action, type, -1]);
      }
    }
  }, 300_000);

  test("Undo of a delete, a rename and a TTL keeps what clients wrote", async () => {
    await run("SET u:key old EX 1000");
    const expiry = await run("PEXPIRETIME u:key");
    const page = await openKey("u:key");
    await loaded(page);
    const steps = async (meanwhile: boolean) => {
      await press(page, "Set TTL");
      await dialogOf(page).getByLabel("Seconds from now").fill("");
      await page.keyboard.press("Enter");
      await done(page, "Removed the TTL");
      expect(await run("TTL u:key")).toBe(-1);
      if (meanwhile) await run("SET u:key new");
      if (meanwhile) await press(page, "Undo").then(() => conflict(page));
      else await undo(page);
      await press(page, "Rename");
      await dialogOf(page).getByLabel("New name").fill("u:other");
      await page.keyboard.press("Enter");
      await done(page, "Renamed");
      if (meanwhile) await run("SET u:key newer");
      if (meanwhile) await press(page, "Undo").then(() => conflict(page));
      else await undo(page);
      await show(page, "u:key");
      await press(page, "Delete");
      await done(page, "Deleted");
      if (meanwhile) await run("SET u:key newest");
      if (meanwhile) await press(page, "Undo").then(() => conflict(page));
      else await undo(page);
    };
    await steps(false);
    expect([await run("GET u:key"), await run("PEXPIRETIME u:key")]).toEqual(["old", expiry]);
    await show(page, "u:key");
    await steps(true);
    expect(await run("MGET u:key u:other")).toEqual(["newest", "new"]);
    expect(await run("TTL u:other")).toBe(-1);
  });

  test("adding and creating replace nothing, and a field keeps its TTL", async () => {
    await run("HSET a:hash f old");
    await run("HEXPIRE a:hash 1000 FIELDS 1 f");
    const page = await openKey("a:hash");
    await press(page, "Add");
    await dialogOf(page).getByRole("textbox", { name: "Field" }).fill("f");
    await answer(page, "Add");
    await conflict(page);
    await press(page, "New key");
    await dialogOf(page).getByLabel("Name").fill("a:hash");
    await answer(page, "Create");
    await conflict(page);
    expect(await run("HGETALL a:hash")).toEqual(["f", "old"]);

    const expiry = await run("HPEXPIRETIME a:hash FIELDS 1 f");
    await press(page, "Edit");
    await dialogOf(page).getByRole("textbox", { name: "Value" }).fill("new");
    await answer(page, "Save");
    await done(page, "Changed");
    await press(page, "Remove");
    await done(page, "Removed");
    await undo(page);
    expect(await run("HGET a:hash f")).toBe("new");
    expect(await run("HPEXPIRETIME a:hash FIELDS 1 f")).toEqual(expiry);
  });

  test("a field is edited while a client writes another one without a pause", async () => {
    await run("HSET busy name Ann visits 0");
    const writer = await RespClient.open(server.port);
    let visits = 0;
    let isWriting = true;
    const writing = (async () => {
      for (; isWriting; visits++) await writer.command("HINCRBY", "busy", "visits", "1");
    })();
    try {
      const page = await openKey("busy");
      await press(page, "Edit", "name");
      await dialogOf(page).getByRole("textbox", { name: "Value" }).fill("Bob");
      await answer(page, "Save");
      await done(page, "Changed");
      expect(await run("HGET busy name")).toBe("Bob");
      await undo(page);
      await press(page, "Set TTL");
      await dialogOf(page).getByLabel("Seconds from now").fill("1h");
      await page.keyboard.press("Enter");
      await answer(page, "Set TTL anyway");
      await done(page, "Set the TTL");
    } finally {
      isWriting = false;
      await writing;
      writer.close();
    }
    expect(await run("HMGET busy name visits")).toEqual(["Ann", `${visits}`]);
    expect(await run("TTL busy")).toBeGreaterThan(3000);
  });

  test("a stuck consumer's entries are acknowledged and claimed", async () => {
    for (const id of ["1-1", "1-2", "1-3", "1-4"]) await run(`XADD orders ${id} f v`);
    await run("XGROUP CREATE orders mail 0");
    await run("XREADGROUP GROUP mail stuck STREAMS orders >");
    const owners = async () =>
      (await run("XPENDING orders mail - + 10") as string[][]).map(([id, owner]) => id + owner);
    const page = await openKey("orders");
    await press(page, "Acknowledge", "1-1");
    await done(page, "Acknowledged");
    expect(await owners()).toEqual(["1-2stuck", "1-3stuck", "1-4stuck"]);
    await undo(page);
    await run("XCLAIM orders mail other 0 1-1");
    await press(page, "Acknowledge", "1-1");
    await conflict(page);
    await press(page, "Claim all", "stuck");
    await dialogOf(page).getByLabel("New owner").fill("fresh");
    await page.keyboard.press("Enter");
    await done(page, "Claimed 3 entries");
    expect(await owners()).toEqual(["1-1other", "1-2fresh", "1-3fresh", "1-4fresh"]);
    await press(page, "Acknowledge all", "fresh");
    await answer(page, "Acknowledge");
    await done(page, "Acknowledged 3 entries");
    expect(await owners()).toEqual(["1-1other"]);
  });

  test("a user without scripts and transactions edits own keys, and gets errors for the rest", async () => {
    await run("ACL SETUSER app on >secret ~app:* %R~shared:* +@read +@write -rename -renamenx");
    const token = String(await run("ACL RESTTOKEN app secret"));
    await run("MSET app:1 old shared:1 old private:1 old");
    const page = await openKey("app:1", token);
    await page.getByRole("textbox", { name: "Value" }).fill("new");
    await press(page, "Save");
    await done(page, "Changed");
    expect(await run("GET app:1")).toBe("new");
    await undo(page);
    expect(await run("GET app:1")).toBe("old");
    await press(page, "Rename");
    await dialogOf(page).getByLabel("New name").fill("app:2");
    await page.keyboard.press("Enter");
    await page.getByText("This user may not run RENAMENX").waitFor();
    await answer(page, "Close");
    await page.evaluate(`location.hash = "/data/0/shared:1"`);
    await page.getByText("This user may read this key, but not change it").waitFor();
    expect(await page.getByRole("button", { name: "Save" }).isVisible()).toBe(false);
    await page.evaluate(`location.hash = "/data/0/private:1"`);
    await page.getByText("This user may not access this key").waitFor();
  });

  test("a type without an editor shows its summary, which a delete compares", async () => {
    await run("BF.MADD seen a b c");
    const page = await openKey("seen");
    const items = page.getByRole("row").filter({ hasText: "Number of items inserted" });
    await items.getByText("3", { exact: true }).waitFor();
    await run("BF.ADD seen d");
    await press(page, "Delete");
    await conflict(page);
    await items.getByText("4", { exact: true }).waitFor();
    await press(page, "Delete");
    await done(page, "Deleted");
    expect(await run("EXISTS seen")).toBe(0);
    await undo(page);
    expect(await run("BF.MEXISTS seen a d e")).toEqual([1, 1, 0]);
  });

  test("a vector set lists its elements, and a delete notices one that is not shown", async () => {
    for (let i = 100; i < 220; i++) {
      await run(`VADD movies VALUES 2 ${i} 1 m${i} SETATTR {"n":${i}}`);
    }
    const page = await openKey("movies");
    await page.getByRole("row", { name: 'm100 {"n":100}' }).waitFor();
    expect(await page.locator(".facts dd").allInnerTexts()).toEqual(["120", "2", "int8"]);
    await run('VSETATTR movies m219 {"n":0}');
    await press(page, "Delete");
    await conflict(page);
    await press(page, "Next");
    await page.getByRole("row", { name: 'm219 {"n":0}' }).waitFor();
  });

  test("a user that was changed while the dialog was open is not written", async () => {
    await run("ACL SETUSER intern on ~a");
    const page = await open(server.httpPort, "/users", { token: TOKEN });
    await press(page, "Delete", "intern");
    await run("ACL SETUSER intern ~b");
    await answer(page, "Delete");
    await conflict(page);
    await page.reload();
    await press(page, "Delete", "~a ~b");
    await answer(page, "Delete");
    await done(page, "Deleted the user");
    expect(await run("ACL GETUSER intern")).toBeNull();
  });

  test("a user with one database works in it, and is denied the others", async () => {
    await run("ACL SETUSER shop on >secret db=3 ~* +@all -@dangerous");
    const token = String(await run("ACL RESTTOKEN shop secret"));
    await run("SET cart old");
    await run("MOVE cart 3");
    const page = await open(server.httpPort, "/data", { token });
    await page.getByRole("region", { name: "Keys" }).getByText("cart").click();
    await page.getByRole("textbox", { name: "Value" }).fill("new");
    await press(page, "Save");
    await done(page, "Changed");
    await page.evaluate(`location.hash = "/data/0/cart"`);
    await page.getByText("This user may not access this database").first().waitFor();
    await page.evaluate(`location.hash = "/prompt"`);
    await page.getByPlaceholder("GET key").fill("GET cart");
    await page.keyboard.press("Enter");
    await page.getByText("new", { exact: true }).waitFor();
  });

  test("the prompt asks however FLUSHDB is written, and keeps every byte", async () => {
    await run("SET kept 1");
    const page = await open(server.httpPort, "/prompt", { token: TOKEN });
    const enter = async (line: string) => {
      await page.getByPlaceholder("GET key").fill(line);
      await page.keyboard.press("Enter");
    };
    for (const line of ['"flushdb"', "'FLUSHALL'", '"\\x66lushdb" async']) {
      await enter(line);
      await answer(page, "Cancel");
    }
    expect(await run("GET kept")).toBe("1");
    for (const line of ["multi", 'set p:1 "\\xfe\\x80"', "set p:2 voilà", "exec"]) {
      await enter(line);
    }
    await page.locator("ol.reply").waitFor();
    expect(await run("MGET p:1 p:2")).toEqual(["\xfe\x80", utf8Encode("voilà")]);
  });
});
