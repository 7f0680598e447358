import { afterAll, expect, test } from "bun:test";
import { describeWith } from "../machine.ts";
import { cleanupAll, startBalsa } from "../system/harness.ts";
import { RespClient } from "../system/resp_client.ts";
import { useBrowser } from "./browser.ts";

afterAll(cleanupAll);

describeWith("chromium")("a time series in the console", () => {
  const open = useBrowser();

  test("is plotted, in buckets if it is long", async () => {
    const server = await startBalsa({ args: ["--token", "admin"] });
    const client = await RespClient.open(server.port);
    await client.pipeline(Array.from({ length: 12_000 }, (_, at) => {
      const value = (Math.sin(at / 900) * 9).toFixed(2);
      return ["TS.ADD", "t", `${1_700_000_000_000 + at * 5000}`, value, "LABELS", "room", "<b>"];
    }));
    const page = await open(server.httpPort, "/data/0/t", { token: "admin" });
    await page.getByText("room=<b>").waitFor();
    await page.getByRole("heading", { name: /^Buckets of / }).waitFor();
    expect(await page.locator(".chart canvas").count()).toBe(1);
    client.close();
    await server.stop();
  }, 300_000);
});
