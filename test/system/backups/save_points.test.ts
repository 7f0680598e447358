// dump.rdb follows the data as it does in Redis, or else loses its name.
import { afterEach, expect, test } from "bun:test";
import * as fs from "node:fs";
import { join } from "node:path";
import { cleanupAll, scratchDirectory, type Server, sleep, startBalsa, until } from "../harness.ts";
import { call, field } from "./backed_up.ts";

afterEach(cleanupAll);

function dumpHas({ data }: Pick<Server, "data">, text: string): boolean {
  const path = join(data, "dump.rdb");
  return fs.existsSync(path) && fs.readFileSync(path, "latin1").includes(text);
}

/** A directory with the dump of another server, in which `k` is "imported". */
async function volumeWithDump(): Promise<string> {
  const [source, data] = [await startBalsa(), scratchDirectory()];
  await call(source, "SET", "k", "imported");
  await call(source, "SAVE");
  fs.copyFileSync(join(source.data, "dump.rdb"), join(data, "dump.rdb"));
  await source.kill9();
  return data;
}

test("a save point needs both its time and its changes, and CONFIG SET changes it", async () => {
  const node = await startBalsa({ args: ["--save", "1 2 3600 1"] });
  const startS = Number(await call(node, "LASTSAVE"));
  await call(node, "SET", "k", "first");
  await sleep(1500);
  expect(await field(node, "rdb_saves")).toBe("0");
  await call(node, "SET", "k", "second");
  await until(async () => await field(node, "rdb_saves") === "1", "a save");
  expect(dumpHas(node, "second")).toBe(true);
  expect(await field(node, "rdb_changes_since_last_save")).toBe("0");
  expect(await call(node, "LASTSAVE")).toBeGreaterThan(startS);
  await call(node, "CONFIG", "SET", "save", "1 1");
  await call(node, "FLUSHALL");
  await until(() => !dumpHas(node, "second"), "a dump without the key");
  await call(
    node,
    "FUNCTION",
    "LOAD",
    "#!lua name=l\nredis.register_function('f', function() end)",
  );
  await until(() => dumpHas(node, "name=l"), "a dump with the function");
  await call(node, "CONFIG", "SET", "save", "");
  await call(node, "SET", "k", "third");
  await node.stop();
  expect(dumpHas(node, "third")).toBe(false);
});

test.each([
  ["--save=3600 1", "SIGTERM", true],
  ["--save=3600 1", "SHUTDOWN", true],
  ["--save=3600 1", "SHUTDOWN NOSAVE", false],
  ["--save=", "SHUTDOWN SAVE", true],
  ["--shutdown-on-sigterm=save", "SIGTERM", true],
])("with %s, %s saves: %p", async (flag, stop, saves) => {
  const node = await startBalsa({ args: [flag] });
  await call(node, "SET", "k", "latest");
  if (stop === "SIGTERM") await node.stop();
  else await expect(call(node, ...stop.split(" "))).rejects.toThrow();
  expect(await node.exited).toMatchObject({ code: 0 });
  expect(dumpHas(node, "latest")).toBe(saves);
});

test("changes from before a crash are saved, although no other follows", async () => {
  const first = await startBalsa();
  await call(first, "SAVE");
  await call(first, "SET", "k", "latest");
  await call(first, "RAFT.SNAPSHOT");
  await first.kill9();
  const second = await startBalsa({ data: first.data, args: ["--save", "1 1"] });
  await until(() => dumpHas(second, "latest"), "a save");
});

test.each(["", "3600 1"])(
  "with save %j, the first change renames an imported dump",
  async (save) => {
    const data = await volumeWithDump();
    fs.writeFileSync(join(data, "dump.rdb.replaced"), "earlier");
    await (await startBalsa({ data, args: ["--save="] })).stop();
    expect(dumpHas({ data }, "imported")).toBe(true);
    const node = await startBalsa({ data, args: [`--save=${save}`] });
    await call(node, "SET", "k", "later");
    await until(() => !dumpHas({ data }, "imported"), "the end of the outdated dump");
    await until(() => dumpHas({ data }, "later") === (save !== ""), "a new dump");
    expect(fs.readFileSync(join(data, "dump.rdb.replaced"), "latin1")).toBe("earlier");
    expect(fs.readFileSync(join(data, "dump.rdb.replaced-2"), "latin1")).toContain("imported");
  },
);

test("a dump that cannot be updated is renamed until a save succeeds", async () => {
  const node = await startBalsa({ args: ["--save", "1 1"] });
  await call(node, "SAVE");
  const obstacle = join(node.data, "temp-balsa.rdb");
  fs.mkdirSync(obstacle);
  await call(node, "SET", "k", "latest");
  await until(() => fs.existsSync(join(node.data, "dump.rdb.outdated")), "a failed save");
  expect(await field(node, "rdb_last_bgsave_status")).toBe("err");
  expect(fs.existsSync(join(node.data, "dump.rdb"))).toBe(false);
  fs.rmdirSync(obstacle);
  await node.stop();
  expect(dumpHas(node, "latest")).toBe(true);
  expect(fs.existsSync(join(node.data, "dump.rdb.outdated"))).toBe(false);
});
