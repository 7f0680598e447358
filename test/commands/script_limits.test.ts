import { expect, test } from "bun:test";
import { Prng } from "../../src/base/prng.ts";
import type { DataCommand } from "../../src/commands/command.ts";
import { DataContext } from "../../src/commands/data_context.ts";
import { resolve } from "../../src/commands/table.ts";
import { LEGACY_SCRIPT_UNITS_MAX, SCRIPT_UNITS_MAX } from "../../src/constants.ts";
import type { ErrorReply } from "../../src/resp/reply.ts";
import { makeMetadata } from "../../src/server/metadata.ts";
import { ModelRedisOperations } from "../storage/model/redis_operations.ts";

test("how much a script may do depends on the version of the log", () => {
  const context = new DataContext(new ModelRedisOperations(), new Prng(1), makeMetadata());
  const argv = ["EVAL", "while true do end", "0"];
  const { run } = resolve(argv) as DataCommand;
  for (const [version, units] of [[1, LEGACY_SCRIPT_UNITS_MAX], [2, SCRIPT_UNITS_MAX]]) {
    context.version = version;
    const { text } = run(context, argv) as ErrorReply;
    expect(text).toStartWith(`ERR Script stopped after ${units} units of work.`);
  }
});
