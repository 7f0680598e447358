import { afterAll, expect, test } from "bun:test";
import { describeWith } from "../machine.ts";
import { cleanupAll, startBalsa } from "../system/harness.ts";
import { command } from "../system/http_client.ts";
import { useBrowser } from "./browser.ts";

afterAll(cleanupAll);

describeWith("chromium")("the console behind a proxy", () => {
  const open = useBrowser();

  test("works below a path, without a token", async () => {
    const { httpPort } = await startBalsa();
    await command(httpPort, ["SET", "greeting", "hello"]);
    const failed: string[] = [];
    using proxy = Bun.serve({
      hostname: "127.0.0.1",
      port: 0,
      async fetch(request) {
        const path = request.url.split("/kv/")[1];
        if (path === undefined) failed.push(request.url);
        const headers = new Headers(request.headers);
        // nginx replaces the first. Over plain HTTP, a browser sends the second only to localhost.
        for (const name of ["host", "sec-fetch-site", "accept-encoding"]) headers.delete(name);
        const { method, body } = request;
        const init = { method, headers, body, decompress: false };
        const response = await fetch(`http://127.0.0.1:${httpPort}/${path}`, init).catch(() =>
          new Response(null, { status: 502 })
        );
        if (response.status === 403) failed.push(request.url);
        return response;
      },
    });
    const page = await open(httpPort, "/data");
    for (const path of ["kv/console", "kv/console/"]) {
      await page.goto(`${proxy.url}${path}#/data`);
      await page.getByText("greeting").first().waitFor();
    }
    expect(failed).toEqual([]);
  });
});
