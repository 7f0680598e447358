import { afterAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { readConfigFile } from "../../../cli/config_file.ts";
import { parseCommandLine } from "../../../cli/flags.ts";
import { givenPassword } from "../../../cli/serve/configure_node.ts";
import { SERVE_FLAGS } from "../../../cli/serve/flags.ts";
import { cleanupAll, scratchDirectory, startBalsa } from "../harness.ts";
import { RespClient } from "../resp_client.ts";

afterAll(cleanupAll);

function fileWith(content: string | Uint8Array): string {
  const path = join(scratchDirectory(), "file");
  writeFileSync(path, content);
  return path;
}

test.each([
  ["REDIS_PASSWORD_FILE", "\ufeffsesame \r\n", "\ufeffsesame "],
  ["BALSA_CONFIG", "password = sesame\n", "= sesame"],
])("a password in %s works with and without stray characters", async (name, text, verbatim) => {
  const server = await startBalsa({ env: { [name]: fileWith(text) } });
  const client = await RespClient.open(server.port);
  const logsIn = async (password: string) =>
    await client.command("AUTH", Buffer.from(password).toString("latin1")) === "OK";
  const statusFor = async (token: string) => {
    const headers = { Authorization: `Bearer ${token}` };
    return (await fetch(`http://127.0.0.1:${server.httpPort}/dbsize`, { headers })).status;
  };
  expect(await Promise.all(["sesam", "sesame", verbatim].map(logsIn))).toEqual([false, true, true]);
  const token = String(await client.command("ACL", "RESTTOKEN", "default", "sesame"));
  expect(await Promise.all(["sesam", "sesame", token].map(statusFor))).toEqual([401, 200, 200]);
  await client.command("CONFIG", "SET", "requirepass", "other");
  expect([await logsIn("sesame"), await statusFor("sesame")]).toEqual([false, 401]);
  expect(server.output()).not.toContain("sesame");
  await server.kill9();
});

test("REDIS_PASSWORD_FILE may be in UTF-16 or have several lines, but is not empty", () => {
  const { settings } = parseCommandLine(SERVE_FLAGS, { args: [] });
  const read = (content: string | Uint8Array, mayBeEmpty = false) =>
    givenPassword(settings, { REDIS_PASSWORD_FILE: fileWith(content) }, mayBeEmpty);
  expect(read(Buffer.from("\ufeffsesame\r\n", "utf16le")).password).toBe("sesame");
  expect(read("a\nb\n"))
    .toMatchObject({ password: "a\nb", warnings: [expect.stringContaining("several lines")] });
  expect(() => read("\n")).toThrow("is empty");
  expect(read("\n", true).password).toBe("");
});

test.each([
  "password=sesame",
  "port 1\npassword=sesame",
  "port 1\ntoken:sesame",
  'port 1\npassword"sesame"',
  "cluster-secret\u00a0sesame",
])("the error for %j does not show the secret", (text) => {
  expect(() => readConfigFile(SERVE_FLAGS, "f", () => Buffer.from(text), () => {}))
    .toThrow(/^f, line \d: write "[a-z-]+ VALUE", with only a space between them$/);
});
