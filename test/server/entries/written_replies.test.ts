import { expect, test } from "bun:test";
import type { DataCommand } from "../../../src/commands/command.ts";
import type { DataContext } from "../../../src/commands/data_context.ts";
import { TRANSACTION_REPLIES_BYTES_MAX } from "../../../src/constants.ts";
import type { ErrorReply } from "../../../src/resp/reply.ts";
import { WrittenReplies } from "../../../src/server/writes/transaction_entry.ts";
import { WorkMeter } from "../../../src/storage/meters/work_meter.ts";

test("after replies of too many bytes an EXEC runs no more writes, from version 2 on", () => {
  const half = "v".repeat(TRANSACTION_REPLIES_BYTES_MAX / 2);
  for (const [version, runs] of [[1, 5], [2, 2]]) {
    let count = 0;
    const run = () => {
      count++;
      return half;
    };
    const command: DataCommand = { name: "eval", arity: -3, path: "write", run };
    const replies = new WrittenReplies();
    for (let i = 0; i < 5; i++) {
      const context = { version, ops: { work: new WorkMeter() }, countReadKeys() {} };
      replies.run(context as unknown as DataContext, command, []);
    }
    expect([count, replies.all.length]).toEqual([runs, 5]);
    if (version === 2) expect((replies.all[4] as ErrorReply).text).toStartWith("ERR not carried");
  }
});
