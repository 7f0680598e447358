import type { Bytes } from "../../src/base/bytes.ts";
import { Prng } from "../../src/base/prng.ts";
import type { RunnableCommand } from "../../src/commands/command.ts";
import { DataContext } from "../../src/commands/data_context.ts";
import type { LocalContext } from "../../src/commands/local_context.ts";
import { ScriptSurroundings } from "../../src/commands/scripting/surroundings.ts";
import { commandAt } from "../../src/commands/since.ts";
import { resolve } from "../../src/commands/table.ts";
import { SCRIPT_TEXTS_BYTES_MAX } from "../../src/constants.ts";
import { encodeReply, type Protocol } from "../../src/resp/encoder.ts";
import { ErrorReply, OK, type Reply } from "../../src/resp/reply.ts";
import { RowsTable } from "../../src/storage/metadata/rows_table.ts";
import { ScriptsTable } from "../../src/storage/metadata/scripts.ts";
import type { RedisOperations } from "../../src/storage/redis_operations.ts";
import { ModelRedisOperations } from "../storage/model/redis_operations.ts";

/**
 * Runs commands in process, as the server would. The data are in a model of storage, unless other
 * operations are given.
 */
export class LocalRunner {
  readonly context: DataContext;

  constructor(nowMs: number, ops: RedisOperations = new ModelRedisOperations()) {
    this.context = new DataContext(ops, new Prng(1), {
      scripting: new ScriptSurroundings(
        new ScriptsTable(SCRIPT_TEXTS_BYTES_MAX),
        new RowsTable("library"),
      ),
    });
    this.context.logTimeMs = nowMs;
    this.context.nowMs = nowMs;
  }

  /** Returns the encoded reply. */
  exec(argv: readonly Bytes[], protocol: Protocol): Bytes {
    return encodeReply(this.#run(argv), protocol);
  }

  #run(argv: readonly Bytes[]): Reply {
    const name = argv[0].toLowerCase();
    if (name === "select") {
      this.context.db = Number(argv[1]);
      return OK;
    }
    const command = resolve(argv);
    if (command instanceof ErrorReply) return command;
    return runCommand(command, this.context, argv);
  }
}

function runCommand(command: RunnableCommand, context: DataContext, argv: readonly Bytes[]): Reply {
  if (command.path !== "local") return commandAt(context.version, command).run(context, argv);
  // The local commands that run here (HELP) do not use the context.
  return command.run({} as LocalContext, argv) as Reply;
}
