import { afterAll, beforeAll, expect, test } from "bun:test";
import { dialogOf, httpPortOf, press, useBrowser } from "../../console/browser.ts";
import { describeWith } from "../../machine.ts";
import { issue } from "../tenants/logins.ts";
import { succeeds } from "./command_line.ts";
import { asTenant, furnish } from "./furnished.ts";
import { ask, urlOf, WITH_HTTP } from "./http_support.ts";
import { TestShards } from "./sharded.ts";

// The first shard has the key b, and the second has the key a and the tenant shop.
let all: TestShards;
let token: string;
beforeAll(async () => {
  all = await TestShards.start(2, { args: WITH_HTTP });
  token = await asTenant(all.node(0), undefined, (admin) => issue(admin, "ADD shop"));
  await asTenant(all.node(0), token, furnish);
  await succeeds(all.node(0), `tenant move shop ${await all.idOf(1)}`);
});
afterAll(() => all.kill());

/** The reply of the console's API, in RESP. */
async function api(name: string, request: object): Promise<string> {
  const url = `${urlOf(all.node(0))}/console/api/${name}`;
  return (await fetch(url, { method: "POST", body: JSON.stringify(request) })).text();
}

test("a change of a user or setting reaches all shards, and a conflict none", async () => {
  const change = (line: string) => api("configure", { command: line.split(" "), version: 0 });
  for (const start of ["ACL SETUSER ann ~", "CONFIG SET slowlog-max-len "]) {
    expect([await change(`${start}1`), await change(`${start}2`)]).toEqual(["+OK\r\n", "$-1\r\n"]);
  }
  expect(await all.node(1).command("ACL", "GETUSER", "ann")).toContain("~1");
  expect(await all.node(1).command("CONFIG", "GET", "slowlog-max-len")).toContain("1");
});

test("an edit compares the version on the key's shard", async () => {
  await ask(all.node(0), "SET a 1");
  const [version] = /:\d+/.exec(await api("versions", { kind: "key", names: ["a"] }))!;
  const conditions = [{ read: ["VERSION", "a"], reply: `${version};` }];
  const edit = (value: string) =>
    api("edit", { conditions, writes: [["SET", "a", value]], before: [], after: [] });
  expect([await edit("2"), await edit("3")]).toEqual([expect.stringContaining("OK"), "$-1\r\n"]);
});

describeWith("chromium")("the console", () => {
  const open = useBrowser();

  test("shows where a tenant lives, and browses, searches and edits it from any node", async () => {
    const [port, home] = [httpPortOf(all.node(0)), await all.idOf(1)];
    const tenants = await open(port, "/tenants");
    await tenants.getByRole("row", { name: new RegExp(`shop ${home} 4 `) }).waitFor();
    const cluster = await open(port, "/cluster");
    await cluster.getByRole("row", { name: new RegExp(`^${home} .* shop `) }).waitFor();

    const page = await open(port, "/data/0/a");
    // A node without a password shows no form for the token.
    await page.evaluate(`sessionStorage.setItem("balsa.token", "${token}")`);
    await page.reload();
    await page.getByRole("textbox", { name: "Value" }).fill("new");
    await press(page, "Save");
    await page.getByRole("button", { name: "Undo" }).waitFor();
    await press(page, "Rename");
    await dialogOf(page).getByLabel("New name").fill("renamed");
    await page.keyboard.press("Enter");
    await page.locator(".tree").getByText("renamed").waitFor();
    expect(await asTenant(all.node(1), token, (shop) => shop.command("GET", "renamed"))).toBe(
      "new",
    );
    await page.getByRole("link", { name: "Search" }).click();
    await page.getByText("kettle").waitFor();
    await page.getByRole("link", { name: "Usage" }).click();
    await page.getByRole("region", { name: "Data" }).getByText(home).waitFor();
    expect(await page.getByRole("region", { name: "Data" }).textContent()).toContain("indexes1");
  });

  test("edits the keys of another shard, and shows shards and moves", async () => {
    const node = all.node(0);
    for (const key of ["a", "b"]) await ask(node, `SET ${key} old`);
    const data = await open(httpPortOf(node), "/data/0/a");
    await data.getByRole("textbox", { name: "Value" }).fill("new");
    await press(data, "Save");
    await data.getByRole("button", { name: "Undo" }).waitFor();
    expect(await all.node(1).command("GET", "a")).toBe("new");
    await press(data, "Rename");
    await dialogOf(data).getByLabel("New name").fill("c");
    await data.keyboard.press("Enter");
    await data.getByText("the same {hash tag}").waitFor();

    const page = await open(httpPortOf(node), "/cluster");
    const shards = page.getByRole("region", { name: "Shards" });
    await shards.getByText("8192-16383").waitFor();
    const target = String(await all.node(1).command("CLUSTER", "MYID"));
    await all.node(1).kill9();
    await node.command("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "0", "9", "NODE", target);
    expect(await (await fetch(`${urlOf(node)}/metrics`)).text()).toMatch(
      /^balsa_shard_moving_slots\S+ 10$/m,
    );
    await shards.getByText("Moving 10 slots").waitFor();
    await shards.getByText("Unreachable").waitFor();
    await page.getByText("has no reachable leader").first().waitFor();
  });
});
