import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { RespClient } from "../../cli/client/resp_client.ts";
import { utf8Encode } from "../../src/base/bytes.ts";
import { describeWith } from "../machine.ts";
import { TestCluster } from "../system/cluster/cluster.ts";
import { cleanupAll, ROOT, startBalsa } from "../system/harness.ts";
import { answer, dialogOf, httpPortOf, useBrowser } from "./browser.ts";
import { backedUp } from "../system/backups/backed_up.ts";

afterAll(cleanupAll);

const BROUGHT = "1 key brought back; 1 exists and was kept";

describeWith("chromium")("the console", () => {
  const open = useBrowser();

  test("shows the cluster and changes data while the leader is killed", async () => {
    const cluster = await TestCluster.start({ args: ["--http-port", "auto"] });
    const leader = await cluster.leader();
    const node = cluster.nodes.find((each) => each !== leader)!;
    const port = httpPortOf(node);
    await node.command("HSET", "<img src=x onerror=alert(1)>", "<b>f</b>", "<i>v</i>");

    const page = await open(port, "/cluster");
    await page.getByText("Healthy").waitFor();
    await leader.kill9();
    await page.getByRole("list", { name: "Problems" }).getByText("is not connected").waitFor();
    await page.getByRole("img", { name: /Node \d leads/ }).waitFor();

    await page.getByRole("link", { name: "Data" }).click();
    await page.getByRole("button", { name: "<img src=x" }).click();
    await page.getByRole("cell", { name: "<i>v</i>" }).waitFor();
    await page.getByRole("button", { name: "New key" }).click();
    await dialogOf(page).getByLabel("Name").fill("user:1");
    await dialogOf(page).getByLabel("First value").fill("Zoë");
    await answer(page, "Create");
    await page.getByRole("heading", { name: "user:1" }).waitFor();
    expect(await node.command("GET", "user:1")).toBe(utf8Encode("Zoë"));
    await page.getByRole("textbox", { name: "Value" }).fill("Ann");
    await page.getByRole("button", { name: "Save" }).click();
    await page.getByText("Changed user:1").waitFor();
    expect(await node.command("GET", "user:1")).toBe("Ann");
    await page.getByRole("button", { name: "Delete" }).click();
    await page.getByText("Deleted user:1").waitFor();
    expect(await node.command("EXISTS", "user:1")).toBe(0);
    await page.getByRole("button", { name: "Undo" }).click();
    await page.getByText("Undone").waitFor();
    expect(await node.command("GET", "user:1")).toBe("Ann");

    await page.getByRole("link", { name: "Prompt" }).click();
    const prompt = page.getByPlaceholder("GET key");
    await page.locator("#command:focus").waitFor();
    await page.keyboard.type("incr visits");
    await page.keyboard.press("Enter");
    await page.getByText("(integer) 1").waitFor();
    await prompt.fill("flushall");
    await prompt.press("Enter");
    await answer(page, "Cancel");
    expect(await node.command("GET", "visits")).toBe("1");

    await page.getByRole("link", { name: "Diagnostics" }).click();
    await page.getByRole("link", { name: "Changes" }).click();
    await page.getByLabel("What the keys begin with").fill("session:*");
    await page.keyboard.press("Enter");
    await page.getByRole("button", { name: "Stop" }).waitFor();
    // The stream opens a moment after the click.
    const seen = page.getByRole("link", { name: "session:1", exact: true }).first();
    while (!(await seen.isVisible())) {
      await node.command("SET", "other", "1");
      await node.command("SET", "session:1", "1");
      await page.waitForTimeout(100);
    }
    expect(await page.getByRole("link", { name: "other" }).count()).toBe(0);

    await page.getByRole("link", { name: "Metrics" }).click();
    await page.getByText("Commands / s").first().waitFor();
    // The charts are drawn after their titles.
    await page.locator("canvas").nth(3).waitFor();
    await page.getByRole("row", { name: /^cache .*\d.*%/ }).waitFor();
    await page.close();
    await cluster.stop();
  }, 300_000);

  test("finds keys among many, and loads a folder when it is opened", async () => {
    const server = await startBalsa();
    const client = await RespClient.connect("127.0.0.1", server.port);
    const pairs = Array.from({ length: 6000 }, (_, i) => [`user:${i}:name`, `user ${i}`]).flat();
    await client.call(
      "MSET",
      ...pairs,
      ...Array.from({ length: 12 }, (_, i) => [`session:${i}`, "x"]).flat(),
    );
    const page = await open(server.httpPort, "/data/0");
    await page.getByRole("status").filter({ hasText: "6,012 keys" }).waitFor();
    await page.locator("summary").getByText("12", { exact: true }).waitFor();
    await page.locator("summary").getByText("≈ 6,000").waitFor();
    // By the keyboard alone: into the tree, down to the second folder, and into it.
    const folder = page.locator("summary").filter({ hasText: "user:" });
    await folder.waitFor();
    await page.locator("summary").first().focus();
    for (const key of ["ArrowDown", "ArrowRight"]) await page.keyboard.press(key);
    await page.locator("summary").filter({ hasText: "100:" }).first().waitFor();
    await page.getByLabel("Find keys").fill("user:42");
    await page.locator("summary").filter({ hasText: "4200:" }).waitFor();
    await page.getByLabel("Find keys").fill("*:4321:*");
    await page.getByRole("button", { name: /^name string/ }).click();
    await page.getByRole("button", { name: "Set TTL" }).click();
    await dialogOf(page).getByLabel("Seconds from now").fill("2h");
    await page.keyboard.press("Enter");
    await page.getByText("expires in").waitFor();
    expect(await client.call("TTL", "user:4321:name")).toBeGreaterThan(7000);

    await page.getByLabel("Database").selectOption("3");
    await page.getByText("Database 3 is empty").waitFor();
    await page.getByRole("button", { name: "New key" }).click();
    await dialogOf(page).getByLabel("Name").fill("user:1");
    await dialogOf(page).locator("select").selectOption("list");
    await dialogOf(page).getByLabel("First value").fill("Ann");
    await answer(page, "Create");
    await page.getByRole("cell", { name: "Ann" }).waitFor();
    await page.getByRole("button", { name: "Delete" }).click();
    await page.getByText("Deleted user:1").waitFor();
    await page.getByRole("button", { name: "Undo" }).click();
    await page.getByRole("button", { name: /^1 list/ }).click();
    await page.getByRole("cell", { name: "Ann" }).waitFor();
    expect(await client.call("EXISTS", "user:1")).toBe(0);
    await client.call("SELECT", "3");
    expect(await client.call("LRANGE", "user:1", "0", "-1")).toEqual(["Ann"]);
    await page.close();
    client.close();
    await server.stop();
  }, 300_000);

  test("shows a single node how others can join, by an address that they reach", async () => {
    const own = await startBalsa({});
    const page = await open(own.httpPort, "/cluster");
    await page.getByText("started with balsa serve --host 0.0.0.0 --advertise ADDRESS").waitFor();
    await own.stop();
    const reached = await startBalsa({ args: ["--advertise", "10.0.0.1:16379"] });
    await page.goto(`http://127.0.0.1:${reached.httpPort}/console#/cluster`);
    await page.getByText("--advertise ADDRESS --join 10.0.0.1:16379").waitFor();
    await page.close();
    await reached.stop();
  }, 300_000);

  test("asks for a token, and shows a reader what is not allowed", async () => {
    const args = ["--token", "writer", "--readonly-token", "reader"];
    const server = await startBalsa({ args });
    const page = await open(server.httpPort, "/data/0");
    await page.getByLabel("Token").fill("wrong");
    await page.getByRole("button", { name: "Sign in" }).click();
    await page.getByText("does not know this token").waitFor();
    await page.getByLabel("Token").fill("reader");
    await page.getByRole("button", { name: "Sign in" }).click();
    await page.getByText("This user may not list keys").waitFor();
    // The token lasts as long as the tab.
    await page.reload();
    await page.getByText("This user may not list keys").waitFor();
    await page.getByRole("button", { name: "New key" }).waitFor({ state: "hidden" });
    await page.goto(`http://127.0.0.1:${server.httpPort}/console#/cluster`);
    await page.getByRole("img", { name: "Node 1 leads" }).waitFor();
    await page.close();
    await server.stop();
  }, 300_000);

  test("brings deleted keys back from the backup while the leader is killed", async () => {
    const place = mkdtempSync(join(tmpdir(), "balsa-console-"));
    const args = ["--http-port", "auto", "--backup-to", pathToFileURL(place).href];
    const cluster = await TestCluster.start({ args });
    const leader = await cluster.leader();
    const node = cluster.nodes.find((each) => each !== leader)!;
    const port = httpPortOf(node);
    await backedUp(leader);
    await node.command("HSET", "user:1", "name", "Ann");
    await node.command("SET", "user:2", "old");
    // The page offers whole seconds, and log time may be half a second off the wall clock.
    const lastSeenMs = Math.ceil((Date.now() + 500) / 1000) * 1000;
    await Bun.sleep(lastSeenMs + 500 - Date.now());
    await node.command("DEL", "user:1");
    await node.command("SET", "user:2", "new");
    await backedUp(await cluster.leader());

    const page = await open(port, "/data/0/user%3A2");
    await page.getByRole("button", { name: "Earlier values" }).click();
    await page.getByRole("link", { name: "Restore keys by pattern" }).click();
    const local = lastSeenMs - new Date(lastSeenMs).getTimezoneOffset() * 60_000;
    // The field drops seconds that are zero, and `fill` fails unless it keeps the text.
    const time = new Date(local).toISOString().slice(0, 19).replace(/:00$/, "");
    await page.getByLabel("As they were at").fill(time);
    await page.getByLabel("Keys that match").fill("user:*");
    await page.getByRole("button", { name: "Find keys" }).click();
    await page.getByText("2 keys found").waitFor();
    await page.getByRole("row", { name: "user:1 hash missing" }).waitFor();
    await page.getByRole("row", { name: "user:2 string exists" }).waitFor();
    await leader.kill9();
    // From here on, notices of the failure move the buttons. A click is lost if that happens while
    // the mouse button is down.
    await page.getByRole("button", { name: "Bring back the 1 missing" }).press("Enter");
    await page.getByText(BROUGHT).waitFor();
    expect(await node.command("HGET", "user:1", "name")).toBe("Ann");
    expect(await node.command("GET", "user:2")).toBe("new");

    // Whoever looks next sees what has happened, and can have the other one too.
    const next = await open(port, "/backups");
    await next.getByText(BROUGHT).waitFor();
    await page.getByRole("button", { name: "Find keys" }).press("Enter");
    await next.getByRole("button", { name: "Replace 2 keys" }).press("Enter");
    await node.command("HSET", "user:1", "name", "Bob");
    await answer(next, "Replace");
    await page.getByText("1 key brought back; 1 in conflict and not written").waitFor();
    await page.getByText("user:1: changed since the preview").waitFor();
    expect(await node.command("HGET", "user:1", "name")).toBe("Bob");
    expect(await node.command("GET", "user:2")).toBe("old");

    await node.command("DEL", "user:1");
    await page.getByText("Restore from the command line").press("Enter");
    const command = await page.getByText("balsa restore file://").innerText();
    expect(command).toEndWith(`-h 127.0.0.1 -p ${node.port} --db 0 --key 'user:*'`);
    const balsa = 'balsa() { "$BUN" cli/main.ts "$@"; }';
    const shell = Bun.spawn(["bash", "-c", `${balsa}\n${command}`], {
      cwd: ROOT,
      env: { ...process.env, BUN: process.execPath },
      stderr: "pipe",
    });
    expect([await shell.exited, await new Response(shell.stderr).text()])
      .toEqual([1, `key "user:2": exists already\n`]);
    expect(await node.command("HGET", "user:1", "name")).toBe("Ann");
    await Promise.all([page.close(), next.close()]);
    await cluster.stop();
    rmSync(place, { recursive: true });
  }, 300_000);
});

const get = (port: number, path: string) => fetch(`http://127.0.0.1:${port}${path}`);

test("--console off takes it away, and its files ask for no token", async () => {
  const args = ["--token", "secret"];
  const on = await startBalsa({ args });
  const answer = await get(on.httpPort, "/console");
  expect(answer.status).toBe(200);
  expect(answer.headers.get("content-security-policy")).toContain("default-src 'none'");
  expect((await get(on.httpPort, "/console/nosuch")).status).toBe(404);
  expect((await get(on.httpPort, "/history")).status).toBe(401);
  await on.stop();
  const off = await startBalsa({ args: [...args, "--console", "off"] });
  expect((await get(off.httpPort, "/console")).status).toBe(401);
  await off.stop();
}, 300_000);
