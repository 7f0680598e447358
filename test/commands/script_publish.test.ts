import { expect, test } from "bun:test";
import { storedRunners } from "./typed_runner.ts";

const open = storedRunners();

/** Runs a script whose entry has no counts. Returns its reply, and the number of its messages. */
function run(script: string): [reply: unknown, messages: number] {
  const { ask, runner: { context } } = open();
  let messages = 0;
  context.scripting!.outlets = { publish: () => void messages++, log() {} };
  return [ask(["EVAL", script, 0, "PUBLISH"]), messages];
}

const ARGS = "('PUBLISH', 'c', 'm')";

test.each([
  `return redis.call${ARGS} == 0`,
  "return redis.call(ARGV[1], 'c', 'm')",
  "return redis.call('PUB' .. 'LISH', 'c', 'm')",
  "return redis.call('\\80UBLISH', 'c', 'm')",
  `return redis['call']${ARGS}`,
  `return server.pcall${ARGS}`,
  `local api = redis return api.call${ARGS}`,
  `return _G.redis.call${ARGS}`,
  `return loadstring("return redis.call${ARGS}")()`,
  `return {1; redis.call${ARGS}}`,
  `local t = {run = redis.call} return t.run${ARGS}`,
  `local run local function f() return run${ARGS} end run = redis.call return f()`,
  `local a = redis.call local b = a return b${ARGS}`,
  `-- a comment\rreturn redis.call${ARGS}`,
  `local text = [=[ ]] ' ]=] .. "\\"" --[[ " ]] return redis.call${ARGS}`,
])("a script that may use an unknown result of PUBLISH gets an error: %j", (script) => {
  expect(run(script)).toEqual([expect.stringContaining("were not counted"), 0]);
});

test.each([
  `redis.call${ARGS}`,
  `local run = redis.call if run('EXISTS', 'k') == 0 then run${ARGS} end`,
  "local t = {}; redis.pcall(ARGV[1], 'c', 'm');",
  `redis.call${ARGS} -- return redis.call${ARGS}`,
  `local text = "return redis.call${ARGS}" redis.call${ARGS}`,
])("a script that ignores the result of PUBLISH needs no count: %j", (script) => {
  expect(run(script)).toEqual([null, 1]);
});
