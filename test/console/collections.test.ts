import { afterAll, beforeAll, expect, test } from "bun:test";
import type { Page } from "playwright-core";
import { describeWith } from "../machine.ts";
import { cleanupAll, type Server, startBalsa } from "../system/harness.ts";
import { RespClient } from "../system/resp_client.ts";
import { answer, dialogOf, press, useBrowser } from "./browser.ts";
import { done, pathOf, undo } from "./key_page.ts";

afterAll(cleanupAll);

const token = "admin";
const names = (length: number) => Array.from({ length }, (_, i) => `job${i}.`);

describeWith("chromium")("large collections in the console", () => {
  const open = useBrowser();
  let server: Server;
  let client: RespClient;
  beforeAll(async () => {
    server = await startBalsa({ args: ["--token", token] });
    client = await RespClient.open(server.port);
  });
  afterAll(async () => {
    client.close();
    await server.stop();
  });

  const openKey = (key: string) => open(server.httpPort, pathOf(key), { token });
  const shows = (page: Page, text: string) => page.getByText(text, { exact: true }).waitFor();
  const firstCells = (page: Page) => page.locator("tbody td:first-child").allInnerTexts();

  async function jump(page: Page, position: string): Promise<void> {
    await page.getByLabel(/^Go to/).fill(position);
    await page.keyboard.press("Enter");
  }

  test("a list is paged, searched, and edited at any index", async () => {
    await client.command("RPUSH", "list", ...names(20_001));
    const page = await openKey("list");
    await press(page, "Last");
    await shows(page, "index 20,000–20,000 of 20,001");
    await press(page, "Remove");
    await shows(page, "index 19,900–19,999 of 20,000");
    expect((await firstCells(page)).length).toBe(100);
    await jump(page, "12,345");
    await shows(page, "index 12,345–12,444 of 20,000");
    await press(page, "Remove", "job12345.");
    await page.getByRole("row", { name: "12345 job12346." }).waitFor();
    await undo(page);
    await jump(page, "-3");
    await shows(page, "index 19,997–19,999 of 20,000");

    await page.getByLabel("Find a value").fill("500.");
    await shows(page, "20 found of 20,000");
    await press(page, "Edit", "job19500.");
    await dialogOf(page).getByRole("textbox", { name: "Value" }).fill("changed");
    await answer(page, "Save");
    await done(page, "Changed");
    expect(await client.command("LRANGE", "list", "0", "-1"))
      .toEqual(names(20_000).with(19_500, "changed"));
  });

  test("the pages of a hash have each field once", async () => {
    const fields = names(1150);
    await client.command("HSET", "hash", ...fields.flatMap((field) => [field, "v"]));
    const page = await openKey("hash");
    const seen: string[] = [];
    for (let first = 1; first < fields.length; first += 100) {
      if (first > 1) await press(page, "Next");
      await page.getByText(new RegExp(`^${first.toLocaleString("en")}–`)).waitFor();
      seen.push(...await firstCells(page));
    }
    expect(seen.toSorted()).toEqual(fields.toSorted());
    await jump(page, "1050");
    await shows(page, "1,050–1,149 of 1,150");
    expect(await firstCells(page)).toEqual(seen.slice(1049, 1149));
    await page.getByLabel("Find a field").fill("job1");
    await shows(page, "1–100 of 261 found");
  });

  test("a set and a sorted set show their ends", async () => {
    await client.command("SADD", "set", ...names(5000));
    await client.command("ZADD", "zset", ...names(5000).flatMap((name, i) => [`${i}`, name]));
    const set = await openKey("set");
    await press(set, "Last");
    await shows(set, "4,901–5,000 of 5,000");
    const zset = await openKey("zset");
    await jump(zset, "4321");
    await zset.getByRole("row", { name: "4321 678 job678." }).waitFor();
  });

  test("a stream is paged in both directions, and opened at an ID", async () => {
    await client.pipeline(names(170).map((name, i) => ["XADD", "log", `${i + 1}-0`, "f", name]));
    const page = await openKey("log");
    const starts = (id: string) => page.locator("tbody tr:first-child", { hasText: id }).waitFor();
    const steps = [["Next", 120], ["Last", 50], ["Previous", 100], ["First", 170]] as const;
    for (const [button, id] of steps) {
      await press(page, button);
      await starts(`${id}-0`);
    }
    await jump(page, "77");
    await starts("77-0");
    expect((await firstCells(page)).length).toBe(50);
  });
});
