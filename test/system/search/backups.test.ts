import { afterAll, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { testWith } from "../../machine.ts";
import {
  balsaCommand,
  cleanupAll,
  DEFAULT_RUNTIME,
  ROOT,
  runToEnd,
  scratchDirectory,
  startBalsa,
  startRedis,
  until,
} from "../harness.ts";
import { RespClient } from "../resp_client.ts";

afterAll(cleanupAll);

const hashes = (from: number, to: number) =>
  Array.from({ length: to - from }, (_, at) => ["HSET", `k${from + at}`, "n", `${from + at}`]);
const count = (client: RespClient) =>
  client.command(..."FT.SEARCH idx @n>=100 LIMIT 0 0".split(" "));

test("a restored backup has the indexes of its snapshot and of its log", async () => {
  const location = pathToFileURL(scratchDirectory()).href;
  const source = join(scratchDirectory(), "source");
  let server = await startBalsa({ data: source });
  let client = await RespClient.open(server.port);
  await client.pipeline([...hashes(0, 3000), "FT.CREATE idx SCHEMA n NUMERIC".split(" ")]);
  await server.kill9();

  server = await startBalsa({ data: source, args: ["--backup-to", location] });
  client = await RespClient.open(server.port);
  await until(async () => {
    const { backups } = await (await fetch(`http://127.0.0.1:${server.httpPort}/backups`)).json();
    return backups.length > 0;
  }, "the first snapshot");
  await client.pipeline([...hashes(3000, 4000), "FT.CREATE later SCHEMA n TAG".split(" ")]);
  await server.stop();

  const data = join(scratchDirectory(), "restored");
  const restore = [...balsaCommand(DEFAULT_RUNTIME)!, "restore", location, "--data", data];
  expect(await runToEnd(restore)).toMatchObject({ code: 0 });
  server = await startBalsa({ data });
  client = await RespClient.open(server.port);
  expect(await count(client)).toEqual([3900]);
  expect(await client.command("FT.SEARCH", "later", "@n:{7}")).toEqual([1, "k7", ["n", "7"]]);
  await server.stop();
}, 300_000);

testWith("redis-server")("an index follows the full sync and the writes of a source", async () => {
  const [redis, server] = [
    await startRedis(["--repl-diskless-sync-delay", "0"]),
    await startBalsa(),
  ];
  const [source, client] = [await RespClient.open(redis.port), await RespClient.open(server.port)];
  await source.pipeline(hashes(0, 500));
  await client.pipeline([...hashes(900, 950), "FT.CREATE idx SCHEMA n NUMERIC".split(" ")]);
  await client.command("REPLICAOF", "127.0.0.1", `${redis.port}`);
  await until(async () => await client.command("EXISTS", "k0") === 1, "the full sync");
  await source.pipeline([["DEL", "k499"], ["SET", "last", "1"]]);
  await until(async () => await client.command("EXISTS", "last") === 1, "the writes");
  expect(await count(client)).toEqual([399]);
  await Promise.all([server.stop(), redis.stop()]);
}, 300_000);

testWith("redis-cli")("the example of the manual runs", async () => {
  const server = await startBalsa();
  const [, example] = /```sh\n([^`]*)```/.exec(readFileSync(join(ROOT, "docs/search.md"), "utf8"))!;
  const script = example.replaceAll("redis-cli", `redis-cli -p ${server.port}`);
  const { output } = await runToEnd(["sh", "-c", script]);
  expect(output.trim().split("\n").join("|")).toBe(
    "OK|3|3|1|book:1|title|The Running Man|2|genre|thriller|count|1|genre|memoir|count|1",
  );
  await server.stop();
});
