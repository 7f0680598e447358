/** A short command may take several times `command-memory-limit`, and no account shrinks in it. */

import { expect } from "bun:test";
import { planMemory } from "../../../src/server/memory/plan.ts";
import { sleep, startBalsa } from "../harness.ts";
import { textOf } from "../resp_client.ts";
import { encoded, MIB, Visitor, withNames } from "./consumers.ts";
import { sweepInMb } from "./small_node.ts";

const LIMIT_MIB = planMemory(512 * MIB).commandBytes / MIB;
const test = sweepInMb(512);

/** Opens connections that hold 4 MB each. */
async function occupy(visitor: Visitor, count: number): Promise<void> {
  const request = encoded([["CLIENT", "SETNAME", "v".repeat(4e6)]]);
  for (let at = 0; at < count; at++) {
    visitor.send(request);
    await sleep(30);
  }
  await sleep(1000);
}

test("clients leave space for the largest heap of a script", async (options) => {
  const node = await startBalsa({ ...options, args: ["--request-timeout=100s"] });
  const visitor = new Visitor(node);
  const client = await visitor.client();
  visitor.send(
    encoded([["HELLO", "3"], ["CLIENT", "TRACKING", "ON"], ...withNames("EXISTS", 200)]),
  );
  await occupy(visitor, 70);
  const count = LIMIT_MIB * 35;
  const fill = `local s, t = string.rep('x', 1e5), {} for i = 1, ${count} do t[i] = s .. i end`;
  expect(await client.command("EVAL", `${fill} return redis.call('INCRBY', 'n', #t)`, "0"))
    .toBe(count);
  visitor.leave();
  await node.kill9();
});

test("a write may dump the largest stream entry", async (options) => {
  const node = await startBalsa({ ...options, args: ["--request-timeout=100s"] });
  const visitor = new Visitor(node);
  const client = await visitor.client();
  const bytes = (LIMIT_MIB - 2) * MIB;
  expect(await client.command("XADD", "s", "1", "f", "x".repeat(bytes))).toBe("1-0");
  await occupy(visitor, 30);
  const replies = await client.pipeline([["MULTI"], ["INCR", "n"], ["DUMP", "s"], ["EXEC"]]);
  expect((replies[3] as string[])[1].length).toBeGreaterThan(bytes);
  visitor.leave();
  await node.kill9();
});

test("a long argument does not raise the limit of a script's heap", async (options) => {
  const node = await startBalsa({ ...options, args: ["--request-timeout=100s"] });
  const visitor = new Visitor(node);
  const client = await visitor.client();
  await occupy(visitor, 36);
  const text = `[${'{"id":1,"n":"abcd"},'.repeat((LIMIT_MIB - 3) * MIB / 20)}1]`;
  const store = (value: string) =>
    client.command("EVAL", `return redis.call('SET', 'k', ${value})`, "0", text);
  expect(textOf(await store("#cjson.decode(ARGV[1])"))).toStartWith("OOM ");
  expect(await store("ARGV[1]")).toBe("OK");
  visitor.leave();
  await node.kill9();
});
