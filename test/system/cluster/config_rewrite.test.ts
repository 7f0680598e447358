import { afterAll, expect, test } from "bun:test";
import { chmodSync, readFileSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { utf8Encode } from "../../../src/base/bytes.ts";
import { cleanupAll, scratchDirectory, startBalsa } from "../harness.ts";
import { RespClient, RespError } from "../resp_client.ts";

afterAll(cleanupAll);

test("CONFIG REWRITE puts what CONFIG SET has changed into the file of --config", async () => {
  const folder = scratchDirectory();
  const file = join(folder, "real.json");
  const link = join(folder, "balsa.json");
  const text =
    '{ // ours\n  "slowlog-max-len": 5,\n  "maxclients": 50,\n  "requirepass": "first"\n}\n';
  writeFileSync(file, text);
  chmodSync(file, 0o640);
  symlinkSync("real.json", link);
  const args = ["--config", link, "--latency-monitor-threshold", "3"];
  const server = await startBalsa({ http: false, args });
  const client = await RespClient.open(server.port);
  const ok = async (...argv: string[]) => expect(await client.command(...argv)).toBe("OK");
  await ok("AUTH", "first");
  await ok("CONFIG", "REWRITE");
  expect(readFileSync(file, "utf8")).toBe(text);

  await ok("CONFIG", "SET", "maxclients", "60", "notify-keyspace-events", "KEA", "timeout", "9");
  const password = utf8Encode("zwölf");
  await ok("CONFIG", "SET", "requirepass", "\xff");
  expect(await client.command("CONFIG", "REWRITE"))
    .toMatchObject({ text: "ERR Rewriting config file: the value of requirepass is not UTF-8" });
  await ok("CONFIG", "SET", "requirepass", password);
  await ok("CONFIG", "REWRITE");
  const changed = text.replace("50", "60").replace(
    '"first"\n',
    '"zwölf",\n  "timeout": 9,\n  "notify-keyspace-events": "AKE"\n',
  );
  expect(readFileSync(link, "utf8")).toBe(changed);
  expect(statSync(file).mode & 0o777).toBe(0o640);
  // Set it back to the value at the start.
  await ok("CONFIG", "SET", "maxclients", "50");
  await ok("CONFIG", "REWRITE");
  expect(readFileSync(link, "utf8")).toBe(changed.replace("60", "50"));

  writeFileSync(file, "[]");
  await ok("CONFIG", "SET", "maxclients", "70");
  expect(await client.command("CONFIG", "REWRITE"))
    .toMatchObject({ text: "ERR Rewriting config file: it holds no JSON object" });
  // When the file is valid again, the next rewrite includes the values that failed before.
  writeFileSync(file, changed);
  await ok("CONFIG", "REWRITE");
  expect(readFileSync(link, "utf8")).toBe(changed.replace("60", "70"));
  client.close();
  await server.stop();

  // A new node with this file has the same settings.
  const other = await startBalsa({ http: false, args: ["--config", link] });
  const next = await RespClient.open(other.port);
  expect(await next.command("AUTH", password)).toBe("OK");
  expect(await next.command("CONFIG", "GET", "maxclients", "notify-keyspace-events", "timeout"))
    .toEqual(["maxclients", "70", "notify-keyspace-events", "AKE", "timeout", "9"]);
  next.close();
  await other.stop();
}, 300_000);

test("CONFIG REWRITE without a configuration file says that it needs one", async () => {
  const server = await startBalsa({ http: false });
  const client = await RespClient.open(server.port);
  const reply = await client.command("CONFIG", "REWRITE");
  expect(reply).toBeInstanceOf(RespError);
  expect((reply as RespError).text).toStartWith("ERR The server is running without a config file");
  client.close();
  await server.stop();
}, 300_000);
