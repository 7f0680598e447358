import { afterAll, beforeAll, expect, test } from "bun:test";
import type { Page } from "playwright-core";
import { describeWith } from "../machine.ts";
import { cleanupAll, type Server, startBalsa } from "../system/harness.ts";
import { RespClient } from "../system/resp_client.ts";
import { press, useBrowser } from "./browser.ts";

afterAll(cleanupAll);

const token = "admin";
const MARKUP = "<img src=x onerror=alert(1)>";

describeWith("chromium")("the Search page", () => {
  const open = useBrowser();
  let server: Server;
  let client: RespClient;
  const run = (line: string, ...more: string[]) => client.command(...line.split(" "), ...more);
  const results = (page: Page) => page.getByRole("table", { name: "Results" });
  const query = async (page: Page, text: string) => {
    await page.getByRole("searchbox", { name: "Query" }).fill(text);
    await page.keyboard.press("Enter");
  };

  beforeAll(async () => {
    server = await startBalsa({ args: ["--token", token] });
    client = await RespClient.open(server.port);
    await run("FT.CREATE books PREFIX 1 book: SCHEMA title TEXT genre TAG year NUMERIC");
    for (let i = 0; i < 45; i++) {
      await run(`HSET book:${i} title run genre ${i % 3 === 0 ? "memoir" : "crime"} year ${i}`);
    }
    await run("HSET book:bad year soon");
    await run("FT.CREATE notes ON JSON PREFIX 1 note: SCHEMA $.text AS text TEXT");
    await run("JSON.SET", "note:\xff/?#", "$", JSON.stringify({ text: `Zo\xc3\xab ${MARKUP}` }));
  });
  afterAll(async () => {
    client.close();
    await server.stop();
  });

  test("lists the indexes, and pages through sorted results that link to their keys", async () => {
    const page = await open(server.httpPort, "/search", { token });
    const row = "books book:* HASH title TEXT genre TAG year NUMERIC 45 ready 1 failure";
    await page.getByRole("row", { name: row }).waitFor();
    await page.getByText(/could not be indexed is book:bad: .*year/).waitFor();
    await page.getByText("1–20 of 45").waitFor();
    await query(page, "running @genre:{crime}");
    await page.getByText("1–20 of 30").waitFor();
    await page.getByLabel("Sort by").selectOption("year");
    await press(page, "Descending");
    await results(page).getByRole("row").nth(1).getByText("book:44").waitFor();
    await press(page, "Next");
    await page.getByText("21–30 of 30").waitFor();
    expect(await results(page).getByRole("link").allInnerTexts())
      .toEqual([14, 13, 11, 10, 8, 7, 5, 4, 2, 1].map((i) => `book:${i}`));
    expect(await page.getByRole("button", { name: "Next" }).isDisabled()).toBe(true);
    await page.getByRole("link", { name: "book:14" }).click();
    await page.getByRole("heading", { name: "book:14" }).waitFor();
    await page.goBack();
    await page.getByText("21–30 of 30").waitFor();

    await query(page, "@author:king");
    await page.getByRole("alert").getByText("Unknown field 'author'").waitFor();
    expect(await results(page).count()).toBe(0);
    await query(page, "walk");
    await page.getByText("No document matches").waitFor();
    await run("HSET book:0 title walk");
    await press(page, "Search");
    await page.getByText("1–1 of 1").waitFor();
  });

  test("shows data as text, opens a key of any bytes, and fits a phone", async () => {
    const page = await open(server.httpPort, "/search", { token, width: 360 });
    await page.getByRole("link", { name: "notes" }).click();
    await page.getByRole("heading", { name: "notes" }).waitFor();
    await query(page, "zoë");
    await page.locator("[aria-label=Query][aria-busy=false]").getByText(`Zoë ${MARKUP}`).waitFor();
    expect(await page.locator("main img").count()).toBe(0);
    expect(await page.evaluate<number>("document.documentElement.scrollWidth")).toBe(360);
    await results(page).getByRole("link").click();
    expect(await page.getByRole("textbox", { name: "Document" }).inputValue()).toContain(MARKUP);
  });

  test("a database without an index shows a command that creates one", async () => {
    const page = await open(server.httpPort, "/search", { token });
    await page.getByLabel("Database").selectOption("4");
    await page.getByText("Database 4 has no search index").waitFor();
    await run("SELECT 4");
    await run("HSET book:1 title other");
    await run(await page.getByText("FT.CREATE").innerText());
    await run("SELECT 0");
    await results(page).getByRole("link", { name: "book:1" }).click();
    await page.getByRole("cell", { name: "other" }).waitFor();
  });

  test("shows the progress of the initial scan, and searches after it", async () => {
    const page = await open(server.httpPort, "/cluster", { token });
    // A real scan ends at a time that the test cannot choose, so FT.INFO is edited on its way.
    await page.route("**/console/api/commands", async (route) => {
      const response = await route.fetch();
      const body = (await response.body()).toString("latin1").replaceAll(
        "+indexing\r\n:0\r\n+percent_indexed\r\n$1\r\n1",
        "+indexing\r\n:1\r\n+percent_indexed\r\n$4\r\n0.25",
      );
      await route.fulfill({ response, body });
    });
    await page.getByRole("link", { name: "Search" }).click();
    await page.getByRole("row", { name: /books.*scanning: 25 %/ }).waitFor();
    await page.getByText("The results appear when the initial scan is complete").waitFor();
    await page.unrouteAll({ behavior: "wait" });
    await page.getByText("1–20 of 45").waitFor();
  });

  test("names the command that the user may not run", async () => {
    await run("ACL SETUSER app on >secret ~book:1* +@read -ft.search");
    const own = String(await run("ACL RESTTOKEN app secret"));
    const page = await open(server.httpPort, "/search", { token: own });
    await page.getByText("Not permitted. This user may not run FT.SEARCH").waitFor();
    await page.getByText("1 failure").waitFor();
    expect(await page.getByText("could not be indexed").count()).toBe(0);
    await run("ACL SETUSER app -@search");
    await page.reload();
    await page.getByText("Not permitted. This user may not run FT._LIST").waitFor();
  });
});
