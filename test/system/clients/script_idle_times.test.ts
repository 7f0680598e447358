import { afterAll, beforeAll, expect, test } from "bun:test";
import { startBalsa } from "../harness.ts";
import { RespClient } from "../resp_client.ts";

const IDLE = "local idle = redis.call('OBJECT', 'IDLETIME', KEYS[1]) ";
const cleanUp = (condition: string) =>
  `${IDLE} return ${condition} and redis.call('DEL', KEYS[1]) or 0`;
const CONDITIONS = [
  "idle >= 1000",
  "idle / 60 > 16.5",
  "(tonumber(idle) or 0) > 1000",
  "idle - idle % 1000 ~= 0",
];

let balsa: Awaited<ReturnType<typeof startBalsa>>;
let client: RespClient;

beforeAll(async () => {
  balsa = await startBalsa({ http: false });
  client = await RespClient.open(balsa.port);
  await client.command("SET", "model", "v");
  const dump = await client.command("DUMP", "model") as string;
  for (const key of [...CONDITIONS, "logged", "rewritten"]) {
    await client.command("RESTORE", key, "0", dump, "IDLETIME", "100000");
  }
});

afterAll(async () => {
  client.close();
  await balsa.stop();
});

test.each(CONDITIONS)("a script deletes a declared key only if it is idle: %s", async (text) => {
  expect(await client.command("EVAL", cleanUp(text), "1", text)).toBe(1);
  const replies = await client.pipeline([["SET", text, "v"], ["EVAL", cleanUp(text), "1", text]]);
  expect(replies).toEqual(["OK", 0]);
});

test("a write that is still on its way to the log resets the idle time", async () => {
  const sha = String(await client.command("SCRIPT", "LOAD", cleanUp("idle >= 1000")));
  const requests = [["SET", "rewritten", "new"], ["EVALSHA", sha, "1", "rewritten"]];
  expect(await client.pipeline(requests)).toEqual(["OK", 0]);
});

test("a function in a transaction can record the idle time of a declared key", async () => {
  const body = `${IDLE} if tonumber('1') > 0 then return string.format('idle %d', idle) end`;
  const library = `#!lua name=l\nredis.register_function('f', function(KEYS) ${body} end)`;
  await client.command("FUNCTION", "LOAD", library);
  const replies = await client.pipeline([["MULTI"], ["FCALL", "f", "1", "logged"], ["EXEC"]]);
  expect(replies[2]).toEqual([expect.stringMatching(/^idle 100\d{3}$/)]);
});
