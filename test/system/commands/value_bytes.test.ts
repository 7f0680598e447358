/** The way from a string to bytes depends on the runtime, the length and the bytes. */

import { afterAll, expect, test } from "bun:test";
import { TURNS } from "../../machine.ts";
import { cleanupAll, startBalsa } from "../harness.ts";
import { RespClient } from "../resp_client.ts";

afterAll(cleanupAll);

const LENGTHS = [0, 14, 15, 128, 129, 256, 257, 258, 1025, 4095, 4096, 24_577, 70_000, 300_000];
const VALUES = LENGTHS.flatMap((length) =>
  [128, 256].map((codes) =>
    Array.from({ length }, (_, at) => String.fromCharCode((at * 31 + length) % codes)).join("")
  )
);
const KEYS = VALUES.map((_, at) => `key:${at}`);

async function expectValues(port: number): Promise<void> {
  const client = await RespClient.open(port);
  const alone = await client.pipeline(KEYS.map((key) => ["GET", key]));
  const inArrays = await client.pipeline(KEYS.map((key) => ["MGET", key]));
  const together = await client.command("MGET", ...KEYS);
  for (const found of [alone, inArrays.flat(), together as unknown[]]) {
    expect(KEYS.filter((_, at) => found[at] !== VALUES[at])).toEqual([]);
  }
  client.close();
}

for (const { runtime, isMissing, title } of TURNS) {
  test.skipIf(isMissing)(`values come back as they were set, on ${title}`, async () => {
    let server = await startBalsa({ runtime });
    const client = await RespClient.open(server.port);
    await client.pipeline(KEYS.map((key, at) => ["SET", key, VALUES[at]]));
    client.close();
    await expectValues(server.port);
    await server.stop();
    server = await startBalsa({ runtime, data: server.data });
    await expectValues(server.port);
    await server.stop();
  }, 300_000);
}
