// What the console shows and promises must be what the server has and does.
import { afterAll, beforeAll, expect, test } from "bun:test";
import { pathToFileURL } from "node:url";
import type { Page } from "playwright-core";
import { type EditRequest, KEY_VERSION } from "../../src/listeners/console/api_types.ts";
import { describeWith } from "../machine.ts";
import { backedUp, FAST } from "../system/backups/backed_up.ts";
import { cleanupAll, scratchDirectory, type Server, startBalsa, until } from "../system/harness.ts";
import { type Decoded, RespClient } from "../system/resp_client.ts";
import { answer, dialogOf, press, pressIn, useBrowser } from "./browser.ts";
import { conflict, done, pathOf, show } from "./key_page.ts";

afterAll(cleanupAll);

const TOKEN = "admin";

describeWith("chromium")("what the console reports", () => {
  const open = useBrowser();
  let server: Server;
  let client: RespClient;
  beforeAll(async () => {
    const backups = ["--backup-to", pathToFileURL(scratchDirectory()).href, ...FAST];
    server = await startBalsa({ args: ["--token", TOKEN, ...backups] });
    client = await RespClient.open(server.port);
  });
  afterAll(async () => {
    client.close();
    await server.stop();
  });

  const run = (line: string, ...more: string[]): Promise<Decoded> =>
    client.command(...line.split(" "), ...more);
  const openPage = (path: string, token = TOKEN) => open(server.httpPort, path, { token });
  const offersUndo = (page: Page) => page.getByRole("button", { name: "Undo" }).isVisible();

  async function enter(page: Page, line: string): Promise<void> {
    await page.getByPlaceholder("GET key").fill(line);
    await page.keyboard.press("Enter");
  }

  test("a deleted key gets back its TTL with an earlier value", async () => {
    await backedUp(server);
    await run("SET session:live cart EX 1000");
    await run("SET session:over cart PX 300");
    const expiry = await run("PEXPIRETIME session:live");
    await run("DEL session:live session:over");
    await backedUp(server);
    await Bun.sleep(300);
    const page = await openPage("/data/0");
    for (const key of ["session:live", "session:over"]) {
      await page.evaluate(`location.hash = "${pathOf(key)}"`);
      await page.getByRole("heading", { name: key }).waitFor();
      await press(page, "Earlier values");
      await press(page, "Restore");
      await answer(page, "Restore");
      await done(page, `Restored ${key}`);
    }
    expect(await run("PEXPIRETIME session:live")).toBe(expiry);
    expect(await run("TTL session:over")).toBeWithin(1, 61);
  });

  test("a delete asks first if the key could not be restored", async () => {
    await run("RPUSH uneven", ...Array(500).fill("x"), ...Array(900).fill("x".repeat(10_000)));
    await run("SETBIT sparse 100000000 1");
    await run("TS.CREATE raw");
    await run("TS.CREATE hourly");
    await run("TS.CREATERULE raw hourly AGGREGATION avg 3600000");
    await run("SET small 1");
    const page = await openPage("/data/0");
    const remove = async (key: string, reason: string) => {
      await show(page, key);
      await press(page, "Delete");
      await dialogOf(page).getByText(new RegExp(`This cannot be undone.*${reason}`)).waitFor();
      expect(await run("EXISTS", key)).toBe(1);
      await answer(page, "Delete");
      await done(page, `Deleted ${key}`);
      expect([await run("EXISTS", key), await offersUndo(page)]).toEqual([0, false]);
    };
    await remove("uneven", "at most 8 MiB");
    await remove("sparse", "at most 8 MiB");
    await remove("raw", "compaction rules");
    await run("CONFIG SET maxmemory 1");
    await remove("small", "OOM").finally(() => run("CONFIG SET maxmemory 0"));

    await run("SET growing 1");
    await show(page, "growing");
    await run("APPEND growing 2");
    await press(page, "Delete");
    await dialogOf(page).getByText("Nothing was written").waitFor();
    await run("SETRANGE growing 9000000 x");
    await answer(page, "Delete anyway");
    await dialogOf(page).getByText("This cannot be undone").waitFor();
    await answer(page, "Cancel");
    expect(await run("DEL growing")).toBe(1);
  });

  test("Undo reports a field or a hash that has expired meanwhile", async () => {
    const page = await openPage("/data/0");
    await run("HSET login name Ann code 1234");
    await run("HSET codes code 1234");
    // The TTL starts just before the write, however long the page takes to send it.
    await page.route("**/api/edit", async (route) => {
      const { conditions, writes: [[name, key]] } = route.request().postDataJSON() as EditRequest;
      const isChecked = conditions.some(({ read }) => read[0] === KEY_VERSION);
      const ttlMs = isChecked ? 100_000 : 1500;
      if (name === "HDEL" || name === "UNLINK") await run(`HPEXPIRE ${key} ${ttlMs} FIELDS 1 code`);
      await route.continue();
    });
    for (const [key, button, row] of [["login", "Remove", "code"], ["codes", "Delete"]]) {
      await show(page, key);
      await press(page, button, row);
      if (button === "Delete") await answer(page, "Delete anyway");
      await page.locator(".undo").getByText(new RegExp(`^${button}d .*${key}`)).waitFor();
      await Bun.sleep(1600);
      await press(page, "Undo");
      await done(page, `The TTL has run out, so nothing came back to ${key}`);
    }
    expect([await run("HKEYS login"), await run("EXISTS codes")]).toEqual([["name"], 0]);
  });

  test("a trimmed entry is neither claimed nor made pending again", async () => {
    for (const id of ["1-1", "1-2", "1-3", "1-4"]) await run(`XADD orders ${id} f v`);
    await run("XGROUP CREATE orders mail 0");
    await run("XREADGROUP GROUP mail stuck STREAMS orders >");
    await run("XTRIM orders MINID 1-2");
    const owners = async () =>
      (await run("XPENDING orders mail - + 10") as string[][]).map(([id, owner]) => id + owner);
    const page = await openPage(pathOf("orders"));
    await press(page, "Claim", "1-1");
    await conflict(page);
    await press(page, "Claim all");
    await dialogOf(page).getByText("The stream no longer has 1 entry").waitFor();
    await dialogOf(page).getByLabel("New owner").fill("fresh");
    await answer(page, "Claim");
    await done(page, "Claimed 3 entries");
    expect(await owners()).toEqual(["1-1stuck", "1-2fresh", "1-3fresh", "1-4fresh"]);

    await press(page, "Acknowledge", "1-2");
    await done(page, "Acknowledged");
    await run("XDEL orders 1-2");
    await press(page, "Undo");
    await conflict(page);
    await press(page, "Dismiss");
    await press(page, "Acknowledge", "1-1");
    await done(page, "Acknowledged");
    expect([await offersUndo(page), await owners()]).toEqual([false, ["1-3fresh", "1-4fresh"]]);
  });

  test("a key is found by its name, a part of it, and Storage's link", async () => {
    await run("FLUSHALL");
    const names = ["App\\Models\\User:7", "list[x]:a", "what?:a", " padded ", "\xff\xfe:a"];
    for (const name of [...names, "listx:a", "whatx:a"]) await run("SET", name, "1");
    const page = await openPage("/data/0");
    const keys = page.getByRole("region", { name: "Keys" });
    const opens = async (text: string, name: string) => {
      await page.getByLabel("Find keys").fill("nothing");
      await keys.getByText("No key matches").waitFor();
      await page.getByLabel("Find keys").fill(text);
      await keys.getByRole("button", { name: /string$/ }).first().click();
      await until(() => page.url().endsWith(pathOf(name)), `the page of ${text}`);
    };
    for (const text of ["App\\Models\\User:7", "Models\\Us", "App\\Models\\*"]) {
      await opens(text, names[0]);
    }
    await opens("list[x]:a", names[1]);
    await opens(" padded ", names[3]);
    await opens("\\xff\\xfe:a", names[4]);

    for (const prefix of ["App\\Models\\User:", "list[x]:", "what?:", "\\xff\\xfe:"]) {
      await page.getByRole("link", { name: "Storage" }).click();
      await press(page, `${prefix}*`);
      await page.getByRole("list", { name: "Prefixes" }).getByRole("link").click();
      await keys.getByText("1 key", { exact: true }).waitFor();
    }
  });

  test("Storage ranks an uneven list by its size, within a new user's patterns", async () => {
    await run("FLUSHALL");
    await run("RPUSH user:queue", ...Array(500).fill("x"), ...Array(100).fill("x".repeat(10_000)));
    await run("MSET cache:page", "x".repeat(100_000), "private", "1");
    const admin = await openPage("/users");
    await press(admin, "New user");
    await dialogOf(admin).getByLabel("Name").fill("limited");
    await dialogOf(admin).getByLabel("Key patterns").fill('"cache:*"');
    await answer(admin, "Create");
    await dialogOf(admin).getByText("without quotes").waitFor();
    await dialogOf(admin).getByLabel("Key patterns").fill("cache:*, user:*");
    await answer(admin, "Create");
    const token = await admin.getByRole("group", { name: "Token" }).locator("code").innerText();
    const page = await openPage("/storage", token);
    await page.getByText("2 of 3 keys measured").waitFor();
    const rows = page.getByRole("list", { name: "Prefixes" }).getByRole("listitem");
    expect(await rows.allInnerTexts()).toEqual([
      expect.stringMatching(/^user:\*\s+98\d KiB/),
      expect.stringMatching(/^cache:\*\s+1\d\d KiB/),
    ]);
    expect(JSON.stringify(await run("ACL LOG"))).not.toContain("private");
  });

  test("the prompt keeps every digit, and only its commands are in the slow log", async () => {
    await run("SET id 1790000000000000100");
    await run("CONFIG SET slowlog-log-slower-than 0");
    await run("SLOWLOG RESET");
    const page = await openPage("/storage");
    await page.getByText(/All \d+ keys? measured/).waitFor();
    await show(page, "id");
    await page.getByRole("textbox", { name: "Value" }).fill("1790000000000000200");
    await pressIn(page.getByRole("main"), "Save");
    await done(page, "Changed");
    await page.getByRole("link", { name: "Prompt" }).click();
    await enter(page, "INCR id");
    await page.getByText("(integer) 1790000000000000201").waitFor();
    await page.getByRole("link", { name: "Diagnostics" }).click();
    await page.getByRole("cell", { name: "INCR id" }).waitFor();
    const entries = await run("SLOWLOG GET -1") as [number, number, number, string[]][];
    await run("CONFIG SET slowlog-log-slower-than 10000");
    expect(entries.map(([, , , argv]) => argv.join(" "))).toEqual(["INCR id", "SLOWLOG RESET"]);
  });

  test("unsaved text survives other formats, and limits take sizes as they are shown", async () => {
    await run("SET profile", '{"name":"Ann"}');
    const page = await openPage(pathOf("profile"));
    const editor = page.getByRole("textbox", { name: "Value" });
    await editor.fill('{\n  "name": "Bob"\n}');
    await press(page, "Hex");
    await page.getByText('{"name":"Bob"}').waitFor();
    await press(page, "Text");
    expect(await editor.inputValue()).toBe('{"name":"Bob"}');
    await editor.fill('{"name":"Cy');
    await press(page, "JSON");
    expect(await editor.inputValue()).toBe('{"name":"Cy');
    await press(page, "Text");
    await press(page, "Save");
    await done(page, "Changed");
    expect(await run("GET profile")).toBe('{"name":"Cy');

    await page.getByRole("link", { name: "Settings" }).click();
    await press(page, "Edit", "The limit for the size");
    await dialogOf(page).getByLabel("Value").fill("1.5 GiB");
    await answer(page, "Save");
    await done(page, "Set maxmemory");
    expect(await run("CONFIG GET maxmemory")).toEqual(["maxmemory", `${1.5 * 2 ** 30}`]);
    await page.getByRole("link", { name: "Tenants" }).click();
    await press(page, "New tenant");
    await dialogOf(page).getByLabel("Name").fill("shop");
    await dialogOf(page).getByLabel("Size").fill("1.5 MB");
    await answer(page, "Create");
    await page.getByText("Credentials of shop").waitFor();
    expect(await run("TENANT LIST shop")).toEqual([expect.arrayContaining([1.5 * 2 ** 20])]);
  });
});
