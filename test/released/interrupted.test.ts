import { afterAll, expect } from "bun:test";
import { cpSync, rmSync, statSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { orThrow } from "../system/cluster/cluster.ts";
import { MIB, smallDisk, takeAll, testWithMount, unmountAll } from "../system/disks/small_disk.ts";
import {
  anyPort,
  balsaCommand,
  bunPath,
  cleanupAll,
  DEFAULT_RUNTIME,
  freePort,
  launch,
  type Launched,
  scratchDirectory,
  sleep,
  startBalsa,
} from "../system/harness.ts";
import { RespClient } from "../system/resp_client.ts";
import { checkOut, hasRelease, testWithRelease } from "./release.ts";

afterAll(() => {
  unmountAll();
  cleanupAll();
});

const MEMBERS = 200_000;

async function serve(program: readonly string[], data: string, port?: number): Promise<Launched> {
  const ports = ["--port", `${port ?? await anyPort()}`, "--peer-port", `${await freePort()}`];
  return launch([...program, "serve", "--data", data, "--http-port", "0", ...ports], data, {});
}

let written: Promise<string> | undefined;

/** A data directory of the release, with one large sorted set. */
async function writeDirectory(): Promise<string> {
  const [data, port] = [join(scratchDirectory(), "data"), await freePort()];
  const old = await serve([bunPath(), join(checkOut(), "cli/main.ts")], data, port);
  await old.waitFor(/ready to accept connections/);
  const client = await RespClient.open(port);
  for (let from = 0; from < MEMBERS; from += 5000) {
    const members = Array.from({ length: 5000 }, (_, at) => [`${from + at}`, `m${from + at}`]);
    orThrow(await client.command("ZADD", "zset", ...members.flat()));
  }
  client.close();
  expect((await old.server.stop()).code).toBe(0);
  return data;
}

async function copyTo(folder: string): Promise<string> {
  cpSync(await (written ??= writeDirectory()), join(folder, "data"), { recursive: true });
  return join(folder, "data");
}

async function expectWhole(data: string): Promise<void> {
  const server = await startBalsa({ data, http: false });
  expect(server.output()).toMatch(/state.db is converted/);
  const client = await RespClient.open(server.port);
  const members = Array.from({ length: MEMBERS }, (_, at) => `m${at}`);
  expect(await client.command("ZRANGE", "zset", "0", "-1")).toEqual(members);
  expect(await client.command("ZMSCORE", "zset", ...members)).toEqual(
    members.map((m) => m.slice(1)),
  );
  client.close();
  await server.stop();
}

testWithRelease("a node that is killed during the conversion continues it", async () => {
  const data = await copyTo(scratchDirectory());
  for (const afterMs of [0, 40, 80]) {
    const node = await serve(balsaCommand(DEFAULT_RUNTIME)!, data);
    await node.waitFor(/converting state.db/);
    await sleep(afterMs);
    await node.server.kill9();
  }
  await expectWhole(data);
});

(hasRelease ? testWithMount : testWithRelease)(
  "a full disk stops the conversion with the remedy, and a little space lets it finish",
  async () => {
    const disk = smallDisk();
    const data = await copyTo(disk);
    const filler = takeAll(disk);
    const free = (bytes: number) => truncateSync(filler, statSync(filler).size - bytes);
    rmSync(join(data, "reserve"), { force: true });
    takeAll(disk);
    free(MIB);
    const node = await serve(balsaCommand(DEFAULT_RUNTIME)!, data);
    expect((await node.server.exited).code).toBe(1);
    expect(node.output()).toMatch(/Cannot convert .*the disk is full.*start this release again/);
    free(12 * MIB);
    await expectWhole(data);
  },
);
