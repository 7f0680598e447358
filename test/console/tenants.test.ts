import { afterAll, beforeAll, expect, test } from "bun:test";
import { describeWith } from "../machine.ts";
import { cleanupAll, startBalsa } from "../system/harness.ts";
import { RespClient } from "../system/resp_client.ts";
import { Caller } from "../system/tenants/http_support.ts";
import { answer, dialogOf, press, useBrowser } from "./browser.ts";

afterAll(cleanupAll);

describeWith("chromium")("tenants in the console", () => {
  const open = useBrowser();
  let admin: Caller;
  let respPort: number;

  beforeAll(async () => {
    const server = await startBalsa({ args: ["--token", "admin", "--databases", "16384"] });
    admin = new Caller(server.httpPort, "admin");
    respPort = server.port;
  });

  test("an administrator adds a tenant, sets limits, rotates, revokes and removes", async () => {
    const page = await open(admin.port, "/tenants", admin);
    const dialog = dialogOf(page);
    const issued = async () => {
      const code = dialog.getByRole("group", { name: "Password and token" }).locator("code");
      const caller = new Caller(admin.port, await code.innerText());
      await answer(page, "Close");
      return caller;
    };
    await press(page, "New tenant");
    await dialog.getByLabel("Name").fill("shop");
    await dialog.getByLabel("Size").fill("much");
    await answer(page, "Create");
    await dialog.getByText("Invalid maxmemory").waitFor();
    await dialog.getByLabel("Size").fill("500mb");
    await answer(page, "Create");
    const first = await issued();
    await press(page, "Limits", "of 500 MiB");
    await dialog.getByLabel("Connections").fill("7");
    await admin.run("TENANT SET shop maxmemory 600mb");
    await answer(page, "Apply");
    await page.getByRole("row", { name: "of 600 MiB 0 of 7" }).waitFor();

    await press(page, "Rotate", "shop");
    await answer(page, "Rotate");
    const second = await issued();
    expect(await first.status("GET /ping")).toBe(200);
    await press(page, "Revoke", "shop");
    await answer(page, "Revoke");
    await page.getByText("Revoked 1 password").waitFor();
    expect(await first.status("GET /ping")).toBe(401);

    await press(page, "Remove", "shop");
    await dialog.getByLabel("Type its name").fill("shoe");
    await answer(page, "Remove");
    await dialog.getByText("The name is shop.").waitFor();
    expect(await second.status("GET /ping")).toBe(200);
    await dialog.getByLabel("Type its name").fill("shop");
    await answer(page, "Remove");
    await page.getByText("There are no tenants.").waitFor();
  });

  test("a tenant sees its own data and clients, and no request is refused", async () => {
    const blog = await admin.add("blog", { maxmemory: "10mb" });
    for (const [name, caller] of Object.entries({ own: blog, foreign: admin })) {
      await caller.run(`SET ${name}-key v`);
      await caller.run(`FT.CREATE ${name}-index SCHEMA title TEXT`);
    }
    const [own, foreign] = [await RespClient.open(respPort), await RespClient.open(respPort)];
    await own.command("AUTH", blog.token);
    await own.command("CLIENT", "SETNAME", "own-client");
    await foreign.command("CLIENT", "SETNAME", "foreign-client");
    const page = await open(admin.port, "/cluster", blog);
    const refused: string[] = [];
    page.on("response", (response) => response.status() >= 400 && refused.push(response.url()));
    await page.reload();
    await page.getByText("10 MiB").waitFor();
    expect(await page.locator("nav .links a").allInnerTexts())
      .toEqual(["Usage", "Diagnostics", "Data", "Search", "Storage", "Prompt"]);
    const texts = {
      "/storage": "own-key",
      "/live": "No command ran longer",
      "/live/clients": "own-client",
      "/search": "own-index",
      "/data/0/own-key": "Set TTL",
    };
    await blog.run("CONFIG SET slowlog-log-slower-than -1");
    await blog.run("SLOWLOG RESET");
    for (const [path, text] of Object.entries(texts)) {
      await page.evaluate(`location.hash = "${path}"`);
      await page.getByText(text).first().waitFor();
      expect(await page.locator("main").innerText()).not.toMatch(/foreign|NaN|Not permitted/);
    }
    await page.getByRole("link", { name: "Prompt" }).click();
    await page.getByPlaceholder("GET key").fill("TYPE own-key");
    await page.keyboard.press("Enter");
    await page.getByText("string", { exact: true }).waitFor();
    expect(refused).toEqual([]);
    expect((await admin.ask("GET /tenants/blog")).json).toMatchObject({ rejected: 0 });
    await admin.run("TENANT REMOVE blog");
    await page.getByRole("heading", { name: "Sign in" }).waitFor();
    own.close();
    foreign.close();
  });

  test("one of 1,000 tenants is found by its size or name", async () => {
    await admin.ask(
      "POST /pipeline",
      Array.from({ length: 999 }, (_, i) => ["TENANT", "ADD", `app-${i}`]),
    );
    const large = await admin.add("large", { maxmemory: "1mb", "max-rate": 500 });
    await large.run("SETRANGE k 900000 v");
    const page = await open(admin.port, "/tenants", admin);
    await page.getByText("50 of 1,000 tenants").waitFor();
    await press(page, "Size");
    await page.getByRole("row").nth(1).getByText("large").waitFor();
    await page.getByLabel("Find a tenant").fill("app-99");
    await page.getByText("10 of 1,000 tenants").waitFor();
  });

  test("one of 16,384 databases is chosen by its number", async () => {
    await admin.inDatabase(16383).run("SET far-key v");
    const page = await open(admin.port, "/data", admin);
    await page.getByRole("spinbutton", { name: "Database" }).fill("16383");
    await page.keyboard.press("Enter");
    await page.getByText("far-key").waitFor();
  });
});
