import { afterAll, expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import { serverPath, testWithServer } from "../../machine.ts";
import { cleanupAll, scratchDirectory, startBalsa, startRedis } from "../harness.ts";
import { type Decoded, RespClient, textOf } from "../resp_client.ts";
import { blob } from "./random_queries.ts";

afterAll(cleanupAll);

const FILTERS = [
  ".y > 1",
  ".y >= 1 and .name in ['bob'] or .y == 3",
  "'b' in .tags && !(.y % 2)",
  ".y ** 2 - 1 == 3",
  "'o' in .name",
  ".ok == 1",
  ".y >",
];

function lines(option: string): string[][] {
  const add = (values: string, name: string) =>
    `VADD k ${option.startsWith("REDUCE") ? option : ""} VALUES 3 ${values} ${name} ${
      option.startsWith("REDUCE") ? "" : option
    }`;
  return [
    "DEL k",
    "VDIM k",
    "VSIM k ELE a",
    add("1 2 3", "a"),
    `${add("-4 1 9", "b")} SETATTR {"y":2,"tags":["a","b"],"name":"bob"}`,
    `${add("-7 -1 2", "c")} SETATTR {"y":3,"ok":true}`,
    add("-1 -5 -3", "d"),
    add("1 2 3.5", "a"),
    "VADD k VALUES 2 1 2 e",
    "VADD k VALUES 3 1 2 x e",
    `${add("1 1 1", "e")} M 8`,
    "VSETATTR k a {",
    ..."VCARD k,VDIM k,TYPE k,VEMB k b,VEMB k b RAW,VEMB k z,VGETATTR k b,VGETATTR k d".split(","),
    ..."VRANGE k - +,VRANGE k (a [c,VRANGE k [b + 2,VRANGE k a b,VISMEMBER k a".split(","),
    // As bits, a and c are equally near to b, and Redis returns either.
    `VSIM k ELE b WITHSCORES WITHATTRIBS COUNT 2 ${option === "BIN" ? "FILTER .y>1" : ""}`,
    "VSIM k VALUES 3 1 2 4 COUNT 1",
    "VSIM k ELE a EPSILON 0.01",
    "VSIM k ELE z",
    ...FILTERS.map((filter) => ["VSIM", "k", "ELE", "b", "FILTER", filter]),
    "VREM k d",
    "VREM k d",
  ].map((line) => typeof line === "string" ? line.trim().split(/ +/) : line);
}

/** The runtimes sum in different orders, and Redis computes with the quantized integers. */
function rounded(reply: Decoded): Decoded {
  if (Array.isArray(reply)) return reply.map(rounded);
  const isNumber = typeof reply === "string" && /^-?[\d.]+(e-\d+)?$/.test(reply);
  return isNumber ? Math.round(Number(reply) * 20) + 0 : textOf(reply);
}

testWithServer("REDIS8").each(["", "NOQUANT", "BIN", "REDUCE 2"])(
  "vector sets answer as in Redis, and take its dumps: %s",
  async (option) => {
    const servers = [await startBalsa({ http: false }), await startRedis([], serverPath("REDIS8"))];
    const [balsa, redis] = await Promise.all(servers.map(({ port }) => RespClient.open(port)));
    for (const argv of lines(option)) {
      const [own, expected] = [await balsa.command(...argv), await redis.command(...argv)];
      expect(rounded(own), argv.join(" ")).toEqual(rounded(expected));
    }
    for (const source of [redis, balsa]) {
      const dump = await source.command("DUMP", "k") as string;
      expect(await balsa.command("RESTORE", "copy", "0", dump, "REPLACE")).toBe("OK");
      for (
        const [name, ...rest] of [["VEMB", "b", "RAW"], ["VGETATTR", "c"], ["VRANGE", "-", "+"]]
      ) {
        expect(await balsa.command(name, "copy", ...rest)).toEqual(
          await source.command(name, "k", ...rest),
        );
      }
    }
    const dump = await balsa.command("DUMP", "k") as string;
    expect(textOf(await redis.command("RESTORE", "copy", "0", dump))).toStartWith("ERR");
    await Promise.all(servers.map((server) => server.stop()));
  },
  300_000,
);

test("a set beyond the cache is searched after a kill, also while it is replaced", async () => {
  const options = { http: false, data: scratchDirectory(), args: ["--cache-mb", "1"] };
  let server = await startBalsa(options);
  let client = await RespClient.open(server.port);
  const prng = new Prng(1);
  const vectors = Array.from(
    { length: 3000 },
    () => blob(Array.from({ length: 128 }, () => prng.next() - 0.5)),
  );
  await client.pipeline(
    vectors.map((vector, n) => ["VADD", "k", "FP32", vector, `e${n}`, "SETATTR", `{"n":${n}}`]),
  );
  await server.kill9();
  server = await startBalsa(options);
  client = await RespClient.open(server.port);
  for (const n of [0, 1234, 2999]) {
    expect(await client.command("VSIM", "k", "FP32", vectors[n], "COUNT", "1")).toEqual([`e${n}`]);
  }
  expect(await client.command("VSIM", "k", "ELE", "e0", "FILTER", ".n == 77")).toEqual(["e77"]);
  const other = await RespClient.open(server.port);
  const search = client.command("VSIM", "k", "FP32", vectors[5], "FILTER", ".n == 77");
  await other.pipeline([["FLUSHALL"], ["VADD", "k", "FP32", vectors[5], "new"]]);
  expect([["e77"], []]).toContainEqual(await search as string[]);
  expect(await client.command("INFO", "stats")).toInclude("total_command_defects:0");
  await server.stop();
}, 300_000);
