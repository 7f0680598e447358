import { expect, test } from "bun:test";
import type { CallObserver } from "../../src/commands/scripting/surroundings.ts";
import { SINCE } from "../../src/state_versions.ts";
import { storedRunners } from "./typed_runner.ts";

const IDLE = "redis.call('OBJECT', 'IDLETIME', 'k')";
const CLEAN = `if ${IDLE} >= 3 then redis.call('DEL', 'k') end return 'done'`;
const ADVICE = /attempt to .*OBJECT IDLETIME is unknown in a script that may write/;

const open = storedRunners();

function start() {
  const { ask, runner: { context } } = open();
  ask("SET k v");
  return { ask, context, run: (script: string) => ask(["EVAL", script, 0]) };
}

test.each([
  CLEAN,
  `return tonumber(${IDLE}) > 3`,
  `return ${IDLE} * 1000 > tonumber('3000')`,
  `for _, key in ipairs(redis.call('KEYS', '*')) do
     if 3 < redis.pcall('object', 'idletime', key) then redis.call('DEL', key) end
   end`,
])("a script that may write cannot compare an idle time: %s", (script) => {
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
])("a script that may write can record an idle time: %s", (script, reply) => {
  expect(start().run(script)).toBe(reply);
});

test("only the client's node warns of the placeholder, and only once", () => {
  const { context, run } = start();
  const lines: string[] = [];
  context.scripting!.outlets = { publish() {}, log: (_level, text) => void lines.push(text) };
  run(`return ${IDLE}`);
  expect(lines).toEqual([]);
  context.callObserver = { onCallStart() {}, onCallEnd() {} } as Partial<
    CallObserver
  > as CallObserver;
  run(`return ${IDLE}`);
  run(`return ${IDLE}`);
  expect(lines).toEqual([expect.stringContaining("OBJECT IDLETIME is unknown")]);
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
