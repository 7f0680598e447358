import { expect, test } from "bun:test";
import { Prng } from "../../src/base/prng.ts";
import type { DataCommand } from "../../src/commands/command.ts";
import { DataContext } from "../../src/commands/data_context.ts";
import { writeCommand } from "../../src/commands/define.ts";
import { commandAt, isUnknownAt, since } from "../../src/commands/since.ts";
import { findCommand } from "../../src/commands/table.ts";
import { ErrorReply, OK, SYNTAX_ERROR } from "../../src/resp/reply.ts";
import { ModelRedisOperations } from "../storage/model/redis_operations.ts";

const context = new DataContext(new ModelRedisOperations(), new Prng(1));
const command = writeCommand("thing", -1, () => 1);

test("a new command does nothing in the log before its version", () => {
  const added = since(2, command);
  expect([isUnknownAt(1, added), isUnknownAt(2, added), isUnknownAt(1, command)])
    .toEqual([true, false, false]);
  expect(commandAt(1, added).run(context, ["thing"])).toBeInstanceOf(ErrorReply);
  expect(commandAt(2, added).run(context, ["thing"])).toBe(1);
});

test("a new option is invalid before its version, and passes no wrapper afterwards", () => {
  const set = findCommand("set") as DataCommand;
  expect(commandAt(1, set).run(context, ["set", "k", "1", "IFEQ", "0"])).toBe(SYNTAX_ERROR);
  expect(commandAt(1, set).run(context, ["set", "k", "1"])).toBe(OK);
  expect(commandAt(2, set)).toBe(set);
});
