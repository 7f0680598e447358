/** By default, V8 limits its heap to half of the memory, and ends a process that needs more. */

import { expect } from "bun:test";
import { randomUUID } from "node:crypto";
import { Prng } from "../../../src/base/prng.ts";
import { type Runtime, sleep, startBalsa, until } from "../harness.ts";
import { textOf } from "../resp_client.ts";
import { CONSUMERS, DOCUMENT, encoded, MIB, times, Visitor, withNames } from "./consumers.ts";
import { testInMb } from "./small_node.ts";
import { sample } from "../../sample.ts";

testInMb(512)("full accounts and the largest values fit into the heap", async (options) => {
  const node = await startBalsa(options);
  const visitor = new Visitor(node);
  const client = await visitor.client();
  for (const name of ["definitions", "scripts", "blocked commands"]) {
    await CONSUMERS[name](visitor, new Prng(1));
  }
  visitor.send(
    encoded([["HELLO", "3"], ["CLIENT", "TRACKING", "ON"], ...withNames("EXISTS", 500)]),
  );
  const queued = encoded([["MULTI"], ...times(1000, () => ["SET", "k", "v".repeat(10_000)])]);
  times(8, () => visitor.send(queued));
  await sleep(2000);
  await visitor.run(times(100, (at) => ["JSON.SET", `catalog:${at}`, "$", DOCUMENT]));
  const value = randomUUID().padEnd(45 * MIB);
  await visitor.run([["SET", "large", value], ["GET", "large"]], 3);
  expect(node.output().match(/.*out of memory.*/)?.[0]).toBeUndefined();
  expect(await client.command("SET", "small", "v")).toBe("OK");

  visitor.leave();
  const next = await new Visitor(node).client();
  await until(async () => await next.command("SET", "large", value) === "OK", "free memory");
  await until(async () => await next.command("GET", "large") === value, "the value");
  await node.kill9();
}, sample<Runtime>(["deno", "node"], 2));

testInMb(2048)("the plan follows the heap limit that flags have set", async (options) => {
  const isNode = options.runtime === "node";
  const env = isNode ? { NODE_OPTIONS: "--max-old-space-size=200" } : undefined;
  const node = await startBalsa({ ...options, env });
  const info = await (await new Visitor(node).client()).command("INFO", "memory");
  await node.kill9();
  expect(textOf(info)).toContain(`budget_shared:${(isNode ? 100 : 1664) * MIB}\r`);
}, ["deno", "node"]);
