// The console as it is deployed: over HTTPS behind nginx, with encrypted backups in a bucket.
import { afterAll, beforeAll, expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describeWhere, serverPath } from "../machine.ts";
import { makeCertificates } from "../runtime/contract/certificates.ts";
import { backedUp, call, FAST } from "../system/backups/backed_up.ts";
import { ENVIRONMENT, startSeaweed } from "../system/backups/seaweed.ts";
import {
  cleanupAll,
  freePort,
  hasProgram,
  isFree,
  launch,
  ROOT,
  scratchDirectory,
  type Server,
  startBalsa,
  until,
} from "../system/harness.ts";
import { answer, dialogOf, press, useBrowser } from "./browser.ts";
import { done, show, undo } from "./key_page.ts";

afterAll(cleanupAll);

const token = "admin";

/**
 * Starts nginx with the manual's block, and returns its URL. The path /kv has the manual's limit
 * for a body, and /small has nginx's default.
 */
async function startNginx(httpPort: number): Promise<string> {
  const scratch = scratchDirectory();
  makeCertificates(scratch);
  const port = await freePort();
  const [, manual] = /```nginx\n([^`]*)```/.exec(readFileSync(`${ROOT}/docs/http.md`, "utf8"))!;
  const block = manual.replace("8080", `${httpPort}`);
  const small = block.slice(block.indexOf("location")).replaceAll("/kv", "/small")
    .replace(/client_max_body_size.*/, "");
  const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
    .map((kind) => `${kind}_temp_path ${scratch}/${kind};`).join(" ");
  writeFileSync(
    join(scratch, "nginx.conf"),
    `daemon off; master_process off; pid ${scratch}/pid; error_log stderr; events {}
    http { access_log off; ${paths} server { listen 127.0.0.1:${port} ssl http2;
      ssl_certificate ${scratch}/of-ca.pem; ssl_certificate_key ${scratch}/of-ca.key;
      ${block} ${small} } }`,
  );
  launch(["nginx", "-c", join(scratch, "nginx.conf")], scratch, {});
  await until(async () => !await isFree(port), "nginx");
  return `https://127.0.0.1:${port}`;
}

describeWhere(
  ["chromium", "nginx", "openssl"].every(hasProgram) && serverPath("WEED") !== "",
  "chromium, nginx, openssl, and SeaweedFS in $WEED",
)("the console over HTTPS, with backups in a bucket", () => {
  const open = useBrowser();
  let server: Server;
  let origin: string;
  let endpoint: string;
  beforeAll(async () => {
    endpoint = await startSeaweed();
    const keyFile = join(scratchDirectory(), "backup.key");
    writeFileSync(keyFile, randomBytes(32).toString("hex"), { mode: 0o600 });
    const bucket = ["--backup-to", "s3://bucket/console", "--backup-endpoint", endpoint];
    const args = ["--token", token, ...bucket, "--backup-key-file", keyFile, ...FAST];
    server = await startBalsa({ args, env: ENVIRONMENT });
    origin = await startNginx(server.httpPort);
    await backedUp(server);
  }, 300_000);
  afterAll(() => server.stop());

  const openPage = (path: string, prefix = "/kv") =>
    open(server.httpPort, path, { token, proxy: origin + prefix });

  test("Undo is offered only if the proxy takes the copy of the key", async () => {
    const value = randomBytes(1_000_000).toString("latin1");
    await call(server, "SET", "photo", value);
    const strict = await openPage("/data/0", "/small");
    await show(strict, "photo");
    await press(strict, "Delete");
    await dialogOf(strict).getByText(/This cannot be undone.*413/).waitFor();
    await answer(strict, "Cancel");

    const page = await openPage("/data/0");
    await show(page, "photo");
    await press(page, "Delete");
    await done(page, "Deleted");
    await undo(page);
    expect(await call(server, "GET", "photo") === value).toBe(true);
    await call(server, "DEL", "photo");
  });

  test("events arrive one by one, and a tenant gets the proxy's URL", async () => {
    const page = await openPage("/live");
    await page.getByRole("link", { name: "Monitor" }).click();
    await press(page, "Start");
    await until(async () => {
      await call(server, "GET", "watched");
      return await page.getByRole("log").getByText("watched").count() > 0;
    }, "an event");
    await page.getByRole("link", { name: "Tenants" }).click();
    await press(page, "New tenant");
    await dialogOf(page).getByLabel("Name").fill("shop");
    await answer(page, "Create");
    await page.getByText(`UPSTASH_REDIS_REST_URL=${origin}/kv`).waitFor();
  });

  test("a value and a deleted key come back from the bucket, and all data download", async () => {
    await call(server, "MSET", "plan", "free", "user:1", "Ann");
    await backedUp(server);
    await call(server, "SET", "plan", "pro");
    const index = await backedUp(server);
    await call(server, "DEL", "user:1");
    await backedUp(server);
    const page = await openPage("/data/0");
    await show(page, "plan");
    await press(page, "Earlier values");
    await page.getByRole("listitem").filter({ hasText: "free" })
      .getByRole("button", { name: "Restore" }).click();
    await answer(page, "Restore");
    await done(page, "Restored plan");

    await page.evaluate(`location.hash = "/backups/0/user%3A1/${index}"`);
    await press(page, "Find keys");
    await press(page, "Bring back 1 key");
    await page.getByText("1 key brought back").waitFor();
    expect(await call(server, "MGET", "plan", "user:1")).toEqual(["free", "Ann"]);
    expect(await page.locator("details code").last().textContent())
      .toMatch(
        new RegExp(`s3://bucket/console --backup-key-file .* --backup-endpoint ${endpoint}`),
      );

    const [download] = await Promise.all([page.waitForEvent("download"), press(page, "Download")]);
    expect(statSync(await download.path()).size).toBeGreaterThan(0);
  });
});
