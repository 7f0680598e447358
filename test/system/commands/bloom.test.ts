import { afterAll, expect, test } from "bun:test";
import { join } from "node:path";
import {
  balsaCommand,
  cleanupAll,
  DEFAULT_RUNTIME,
  runToEnd,
  scratchDirectory,
  startBalsa,
} from "../harness.ts";
import { RespClient, textOf } from "../resp_client.ts";

afterAll(cleanupAll);

const ITEMS = Array.from({ length: 600 }, (_, at) => `item ${at}`);
const ALL = ITEMS.map(() => 1);

test(
  "a filter beyond the cache and the command memory limit is kept, exported and moved",
  async () => {
    const options = { data: scratchDirectory(), args: ["--cache-mb", "4"] };
    let server = await startBalsa(options);
    let client = await RespClient.open(server.port);
    const run = (line: string) => client.command(...line.split(" "));
    const found = (key: string) => client.command("BF.MEXISTS", key, ...ITEMS);
    await run("CONFIG SET command-memory-limit 16mb");
    expect(await run("BF.RESERVE large 0.01 15000000")).toBe("OK");
    expect(await run("MEMORY USAGE large")).toBeGreaterThan(20_000_000);
    expect(await client.pipeline(ITEMS.map((item) => ["BF.ADD", "large", item]))).toEqual(ALL);
    expect(textOf(await run("DUMP large"))).toStartWith("OOM ");
    expect(textOf(await run("COPY large other"))).toStartWith("OOM ");
    // A command that changes too many pages is refused as a whole.
    const many = Array.from({ length: 5000 }, (_, at) => `other ${at}`);
    expect(textOf(await client.command("BF.MADD", "large", ...many))).toStartWith("OOM ");
    expect(await run("BF.CARD large")).toBe(ITEMS.length);

    await server.kill9();
    server = await startBalsa(options);
    client = await RespClient.open(server.port);
    expect(await found("large")).toEqual(ALL);

    for (let at = 0;;) {
      const [next, chunk] = await run(`BF.SCANDUMP large ${at}`) as [number, string];
      if ((at = next) === 0) break;
      expect(await client.command("BF.LOADCHUNK", "moved", `${at}`, chunk)).toBe("OK");
    }
    expect(await found("moved")).toEqual(ALL);
    expect(await run("DEL moved")).toBe(1);

    await run("BF.ADD small a");
    const file = join(scratchDirectory(), "filters.rdb");
    const balsa = (word: string) =>
      runToEnd([...balsaCommand(DEFAULT_RUNTIME)!, word, file, "-p", `${server.port}`]);
    expect(await balsa("export")).toMatchObject({ code: 0 });
    await run("FLUSHALL");
    await run("CONFIG SET command-memory-limit 256mb");
    expect((await balsa("import")).output).toInclude("2  MBbloom--");
    expect(await found("large")).toEqual(ALL);
    expect(await run("BF.MEXISTS small a b")).toEqual([1, 0]);
    client.close();
    await server.stop();
  },
  300_000,
);
