import { Database } from "bun:sqlite";
import { afterEach, expect, test } from "bun:test";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import { balsa } from "../damage/support.ts";
import { cleanupAll, scratchDirectory, type Server, startBalsa, until } from "../harness.ts";
import { ask, command, SseReader } from "../http_client.ts";

afterEach(cleanupAll);

async function backUp({ port }: Server): Promise<string> {
  const file = join(scratchDirectory(), "backup");
  expect(await balsa("backup", file, "-p", port)).toMatchObject({ code: 0 });
  return file;
}

async function restore(file: string): Promise<string> {
  const data = join(scratchDirectory(), "data");
  expect(await balsa("restore", file, "--data", data)).toMatchObject({ code: 0 });
  return data;
}

function storedKeys(data: string): number {
  using state = new Database(join(data, "state.db"), { readonly: true });
  return (state.query("SELECT total(keys) AS keys FROM database").get() as { keys: number }).keys;
}

test("the change feed of a restored cluster refuses all positions of the former one", async () => {
  const write = async ({ httpPort }: Server) =>
    Number((await ask(httpPort, "/incr/n")).headers.get("balsa-index"));
  const former = await startBalsa();
  const positions = [await write(former)];
  const file = await backUp(former);
  for (let n = 0; n < 5; n++) positions.push(await write(former));
  const restored = await startBalsa({ data: await restore(file) });
  const since = await write(restored);
  for (let n = 0; n < 20; n++) await write(restored);
  for (const position of positions) {
    expect((await ask(restored.httpPort, `/changes?since=${position}`)).status).toBe(410);
  }
  const reader = new SseReader(restored.httpPort, `/changes?since=${since}`, {});
  await until(() => reader.events.length === 20, "the changes after the restore");
  reader.close();
});

test("a backup from the middle of a full sync is restored without the keys of that sync", async () => {
  const keys = Array.from(
    { length: 20_000 },
    (_, n) => `\x00\x06k${10_000 + n}\x3f${"v".repeat(63)}`,
  );
  const half = `REDIS0011\xfe\x00${keys.join("")}`;
  const source = createServer((socket) => {
    socket.on("error", () => {}).on("data", (request) => {
      const sync = `+FULLRESYNC ${"a".repeat(40)} 0\r\n$${2 * half.length}\r\n${half}`;
      const other = request.includes("PING") ? "+PONG\r\n" : "+OK\r\n";
      socket.write(request.includes("PSYNC") ? sync : other, "latin1");
    });
  }).listen(0, "127.0.0.1").unref();
  const former = await startBalsa();
  await command(former.httpPort, ["SET", "own", "1"]);
  const { port } = source.address() as AddressInfo;
  await command(former.httpPort, ["REPLICAOF", "127.0.0.1", port]);
  await until(() => storedKeys(former.data) > 1000, "a part of the full sync");
  const data = await restore(await backUp(former));
  source.close();
  expect(storedKeys(data)).toBe(1);
});
