import { expect, test } from "bun:test";
import { SINCE } from "../../src/state_versions.ts";
import { storedRunners } from "./typed_runner.ts";

const IDLE = "redis.call('OBJECT', 'IDLETIME', 'k')";
const CLEAN = `if ${IDLE} >= 3 then redis.call('DEL', 'k') end return 'done'`;
const ADVICE = /^ERR OBJECT IDLETIME is unknown in a script that may write/;

const open = storedRunners();

function start() {
  const { ask, runner: { context } } = open();
  ask("SET k v");
  return { ask, context, run: (script: string) => ask(["EVAL", script, 0]) };
}

test.each([
  CLEAN,
  `return ${IDLE}`,
  `return (tonumber(${IDLE}) or 0) ~= 0`,
  "return redis.pcall('object', 'idletime', 'k')",
])("a script that may write gets an error for the idle time of an undeclared key: %s", (script) => {
  const { ask, run } = start();
  expect(run(script)).toMatch(ADVICE);
  ask(["FUNCTION", "LOAD", `#!lua name=l\nredis.register_function('f', function() ${script} end)`]);
  expect(ask("FCALL f 0")).toMatch(ADVICE);
});

test.each([
  [`return ${IDLE}`, -1],
  [`return string.format('idle: %d', tonumber(${IDLE}))`, "idle: -1"],
  [`if #KEYS < 1 then return string.format('idle: %d', ${IDLE}) end`, "idle: -1"],
  [`if tonumber('1') > 0 then return 'idle: ' .. ${IDLE} end`, "idle: unknown"],
  ["return 1 > 0 and redis.call('OBJECT', 'IDLETIME', 'missing')", null],
  [CLEAN, expect.stringMatching(/attempt to compare .*OBJECT IDLETIME is unknown/)],
  ["return redis.call('PUBLISH', 'c', 'm')", 0],
])("an entry of version 13 keeps its placeholder: %s", (script, reply) => {
  const { context, run } = start();
  context.version = SINCE.noInventedNumbers - 1;
  expect(run(script)).toEqual(reply);
});

test("a read gets the idle time, and earlier entries of the log keep their results", () => {
  const { ask, context, run } = start();
  const frequency = "return redis.call('OBJECT', 'FREQ', 'k')";
  expect(run(frequency)).toMatch(/^ERR OBJECT FREQ is unknown in a script that may write/);
  context.isLocal = true;
  expect(ask(["EVAL_RO", `return ${IDLE} >= 0`, 0])).toBe(1);
  context.isLocal = false;
  context.version = SINCE.unknownKeyUse - 1;
  expect([run(CLEAN), run(`return ${IDLE}`)]).toEqual(["done", 0]);
  expect(run(frequency)).toMatch(/^ERR An LFU maxmemory policy is not selected/);
});
