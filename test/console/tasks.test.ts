import { afterAll, beforeAll, expect, test } from "bun:test";
import { pathToFileURL } from "node:url";
import { BALSA_VERSION } from "../../src/constants.ts";
import { describeWith } from "../machine.ts";
import { type ClusterNode, TestCluster } from "../system/cluster/cluster.ts";
import { cleanupAll, scratchDirectory, until } from "../system/harness.ts";
import { answer, dialogOf, httpPortOf, press, useBrowser } from "./browser.ts";

afterAll(cleanupAll);

const SLOW_SCRIPT = "for i = 1, 5000000 do end return 'slow'";

describeWith("chromium")("an operator's tasks in the console", () => {
  const open = useBrowser();
  let cluster: TestCluster;
  /** The node that serves the pages, and another follower. */
  let node: ClusterNode;
  let other: ClusterNode;
  let otherId: string;
  const openPage = (path: string, options = {}) => open(httpPortOf(node), path, options);
  const run = (line: string, ...more: string[]) => node.command(...line.split(" "), ...more);

  beforeAll(async () => {
    const backups = pathToFileURL(scratchDirectory()).href;
    cluster = await TestCluster.start({ args: ["--http-port", "auto", "--backup-to", backups] });
    [node, other] = await cluster.followers();
    otherId = (await other.info())!.raft_node_id;
  }, 300_000);
  afterAll(() => cluster.stop());

  /** Sends commands to the other node until `check` has ended. */
  async function whileOtherRuns(commands: string[][], check: () => Promise<void>): Promise<void> {
    let isOver = false;
    const load = (async () => {
      while (!isOver) {
        for (const argv of commands) await other.command(...argv);
        await Bun.sleep(50);
      }
    })();
    await check().finally(() => isOver = true);
    await load;
  }

  async function backedUp(): Promise<void> {
    const applied = Number((await node.info())!.raft_applied);
    await until(async () => {
      const { backups } = await (await fetch(`http://127.0.0.1:${httpPortOf(node)}/backups`))
        .json();
      return backups[0]?.to.index >= applied;
    }, "the backup");
  }

  test("a key's earlier values are listed, and one is restored unless the key has changed", async () => {
    await backedUp();
    for (const line of ["SET plan free", "SET plan pro", "DEL plan", "HSET plan tier team"]) {
      await run(line);
    }
    await backedUp();
    const page = await openPage("/data/0/plan");
    await press(page, "Earlier values");
    const versions = page.getByRole("region", { name: "Earlier values" }).getByRole("listitem");
    await versions.first().waitFor();
    const texts = await versions.allInnerTexts();
    const expected = ["tier  team", "did not exist", "pro", "free", "did not exist"];
    expect(texts).toEqual(expected.map((text) => expect.stringContaining(text)));
    const restore = async () => {
      await versions.filter({ hasText: "free" }).getByRole("button", { name: "Restore" }).click();
      await answer(page, "Restore");
    };
    await run("HSET plan tier enterprise");
    await restore();
    await page.getByText("Nothing was written").waitFor();
    await answer(page, "Close");
    await page.getByRole("cell", { name: "enterprise" }).waitFor();
    await restore();
    await page.getByText("Restored plan").waitFor();
    expect(await run("GET plan")).toBe("free");
    await press(page, "Undo");
    await page.getByText("Undone").waitFor();
    expect(await run("HGETALL plan")).toEqual(["tier", "enterprise"]);

    await page.getByRole("cell", { name: "enterprise" }).waitFor();
    await run("HSET plan seats 5");
    await restore();
    await answer(page, "Restore anyway");
    await page.getByText(/^Restored plan/).waitFor();
    expect(await run("GET plan")).toBe("free");
  });

  test("a deleted key's earlier values are found by its name", async () => {
    await run("SET", "Zo\xc3\xab", "last value");
    await run("DEL", "Zo\xc3\xab");
    await backedUp();
    const page = await openPage("/data/0");
    await page.getByLabel("Find keys").fill("Zoë");
    await press(page, "Open it to see its earlier values");
    await press(page, "Earlier values");
    await page.getByText("last value").waitFor();
  });

  test("Storage shows the prefix that fills the disk, though each of its keys is small", async () => {
    await run(
      "MSET",
      ...Array.from({ length: 300 }, (_, i) => [`thumb:${i}`, "x".repeat(10_000)]).flat(),
    );
    await run("RPUSH log:app", "x".repeat(1_000_000));
    const page = await openPage("/storage");
    await page.getByText(/All \d+ keys measured/).waitFor();
    const rows = page.getByRole("list", { name: "Prefixes" }).getByRole("listitem");
    expect(await rows.first().innerText()).toMatch(
      /^thumb:\*\s+2\.[89]\d? MiB\s+7\d % · 300 keys$/,
    );
    await rows.nth(1).getByRole("img", { name: /^list 9\d\d KiB$/ }).waitFor();
    await press(page, "log:*");
    await rows.getByRole("link", { name: "log:app" }).click();
    await page.getByRole("button", { name: "app list" }).waitFor();
  });

  test("Storage estimates a large database first, and then finds its one large key", async () => {
    await run("SELECT 5");
    await run("SET rare", "x".repeat(5_000_000));
    await run("MSET", ...Array.from({ length: 12_000 }, (_, i) => [`small:${i}`, "x"]).flat());
    const page = await openPage("/storage");
    await page.getByText("Estimated from a sample").waitFor();
    await page.getByText(/All [\d,]+ keys measured/).waitFor();
    const first = page.getByRole("list", { name: "Prefixes" }).getByRole("listitem").first();
    expect(await first.innerText()).toStartWith("rare");
    await run("FLUSHDB");
    await run("SELECT 0");
  });

  test("slow commands and hot keys of another node are shown, and earlier ones are not", async () => {
    await other.command("EVAL_RO", SLOW_SCRIPT, "0");
    const commands = [["GET", "hot:get"], ["HGETALL", "hot:hash"], ["INCR", "hot:count"]];
    await whileOtherRuns([...commands, ["MEMORY", "USAGE", "hot:get"]], async () => {
      const page = await openPage("/live");
      const slowest = page.getByRole("region", { name: "Slowest commands" });
      await slowest.getByRole("row", { name: new RegExp(`HGETALL.*node ${otherId}`) }).waitFor();
      expect(await slowest.getByText("EVAL_RO").count()).toBe(0);
      const logged = page.getByRole("region", { name: "Slow log" }).getByRole("row");
      const cells = logged.filter({ hasText: "EVAL_RO" }).getByRole("cell");
      expect(await cells.nth(1).innerText()).toBe(otherId);

      await page.getByRole("link", { name: "Hot keys" }).click();
      const keys = page.getByRole("region", { name: "By network traffic" }).getByRole("link");
      await keys.first().waitFor();
      expect((await keys.allInnerTexts()).sort()).toEqual(["hot:count", "hot:get", "hot:hash"]);
    });
  });

  test("a sorted set of 100,000 shows its top and finds a member", async () => {
    for (let from = 0; from < 100_000; from += 10_000) {
      const pairs = Array.from({ length: 10_000 }, (_, i) => [`${from + i}`, `player${from + i}`]);
      await run("ZADD scores", ...pairs.flat());
    }
    const page = await openPage("/data/0/scores");
    await page.getByRole("row", { name: "0 99999 player99999" }).waitFor();
    await page.getByLabel("Find a member").fill("yer54321");
    await page.getByRole("row", { name: "45678 54321 player54321" }).waitFor();
    await page.getByText("1 found of 100,000").waitFor();
    await page.getByLabel("Find a member").fill("");
    await press(page, "Lowest first");
    await page.getByRole("row", { name: "0 0 player0" }).waitFor();
  });

  test("a HyperLogLog shows its count, and on a phone all fits and names stay whole", async () => {
    await run("PFADD visitors a b c");
    await run("HSET profile subscription_status", "long text ".repeat(100));
    const bytes = await run("GET visitors");
    const page = await openPage("/data/0/visitors", { width: 360 });
    await page.getByText("about 3 distinct elements").waitFor();
    expect(await run("GET visitors")).toBe(bytes);
    await page.evaluate("location.hash = '/data/0/profile'");
    for (const width of [1000, 360]) {
      await page.setViewportSize({ width, height: 800 });
      expect((await page.getByText("subscription_status").boundingBox())!.height).toBeLessThan(30);
    }
    await page.getByRole("link", { name: "Prompt" }).click();
    await page.getByPlaceholder("GET key").fill("hgetall profile");
    await page.keyboard.press("Enter");
    const name = page.getByRole("log").getByText("subscription_status");
    expect((await name.boundingBox())!.height).toBeLessThan(30);
    await page.getByRole("link", { name: "Diagnostics" }).click();
    await page.getByRole("link", { name: "Pub/Sub" }).waitFor();
    const tabs = await page.getByRole("navigation").getByRole("link").all();
    expect(tabs.length).toBe(18);
    for (const tab of tabs) {
      const { x, width } = (await tab.boundingBox())!;
      expect([await tab.innerText(), x >= 0 && x + width <= 360]).toEqual([
        expect.any(String),
        true,
      ]);
    }
  });

  test("a new user's token signs in, and each page says what is not permitted", async () => {
    const admin = await openPage("/users");
    await press(admin, "New user");
    await dialogOf(admin).getByLabel("Name").fill("oncall");
    await answer(admin, "Create");
    const token = await admin.getByRole("group", { name: "Token" }).locator("code").innerText();
    const ask = (path: string) =>
      fetch(`http://127.0.0.1:${httpPortOf(node)}${path}?_token=${token}`);
    expect([(await ask("/get/a")).status, (await ask("/set/a/b")).status]).toEqual([200, 400]);

    await run("ACL SETUSER oncall -@all +@read");
    const page = await openPage("/data");
    await press(page, "Sign in");
    await page.getByLabel("Token").fill(token);
    await page.keyboard.press("Enter");
    await page.getByText("Signed in: oncall (read-only)").waitFor();
    const refused = {
      Cluster: "INFO",
      Metrics: "INFO",
      Diagnostics: "SLOWLOG GET",
      Backups: "RAFT.BACKUP",
      Users: "ACL USERS",
      Settings: "CONFIG GET",
    };
    for (const [name, command] of Object.entries(refused)) {
      await page.getByRole("link", { name, exact: true }).click();
      await page.getByRole("heading", { name, exact: true }).waitFor();
      await page.getByText(`Not permitted. This user may not run ${command}`).waitFor();
    }
    await page.getByRole("link", { name: "Storage" }).click();
    await page.getByText(/All \d+ keys? measured/).waitFor();
    await press(page, "Sign out");
    await page.getByText("Not signed in").waitFor();
  });

  test("maxmemory is changed for all nodes, with a warning if the data exceed it", async () => {
    await run("SET large", "x".repeat(2_000_000));
    const page = await openPage("/settings");
    const set = async (value: string) => {
      await press(page, "Edit", "The limit for the size");
      await dialogOf(page).getByLabel("Value").fill(value);
      await answer(page, "Save");
    };
    await set("1mb");
    await page.getByText("more than the limit of 1 MiB: writes that add data are refused")
      .waitFor();
    await answer(page, "Cancel");
    await set("2gb");
    await page.getByRole("cell", { name: "2 GiB" }).waitFor();
    await cluster.converged();
    expect(await other.command("CONFIG", "GET", "maxmemory")).toEqual(["maxmemory", "2147483648"]);

    await press(page, "Edit", "The limit for the size");
    await run("CONFIG SET maxmemory 3gb");
    await dialogOf(page).getByLabel("Value").fill("4gb");
    await answer(page, "Save");
    await page.getByText("Somebody has set maxmemory to 3 GiB").waitFor();
    expect(await run("CONFIG GET maxmemory")).toEqual(["maxmemory", "3221225472"]);
  });

  test("a dead node keeps no rate, and a page whose node hangs is marked as stale", async () => {
    const leader = await cluster.leader();
    const page = await openPage("/cluster");
    const metrics = await openPage("/now");
    const rate = metrics.getByRole("figure").filter({ hasText: "Commands / s" })
      .getByRole("listitem").filter({ hasText: `node ${otherId}` });
    await rate.getByText(/^\d+$/).waitFor();
    await page.getByText("3 of 3", { exact: true }).waitFor();
    await page.getByRole("cell", { name: BALSA_VERSION, exact: true }).nth(2).waitFor();

    await other.kill9();
    await page.getByRole("cell", { name: "down" }).waitFor();
    await press(page, "Remove", leader.address);
    await page.getByText("to 2 of 2. With 1 of them up, that is not a majority").waitFor();
    await answer(page, "Cancel");
    await rate.getByText("no data").waitFor();

    node.signal("SIGSTOP");
    await page.getByText("Everything on this page is stale").waitFor();
    expect(await page.getByText(/^\d of \d/).count()).toBe(0);
    // The dead node has a link too, unless its ports were forgotten before this one stopped.
    const host = `127.0.0.1:${httpPortOf(leader)}`;
    expect(await page.getByRole("alert").getByRole("link", { name: host }).getAttribute("href"))
      .toBe(`http://${host}/console#/cluster`);
    await metrics.getByText("Everything on this page is stale").waitFor();
    expect(new Set(await metrics.locator(".chart li b").allInnerTexts())).toEqual(
      new Set(["no data"]),
    );
    node.signal("SIGCONT");
    await page.getByText("2 of 3", { exact: true }).waitFor();
    await node.kill9();
    await page.getByText("Everything on this page is stale").waitFor();
  }, 300_000);
});
