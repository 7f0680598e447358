import { splitInline } from "../../../src/resp/inline.ts";
import { contentsOf, type Protocol } from "../../../src/resp/contents.ts";
import { DoubleReply, ErrorReply, type Reply, Status } from "../../../src/resp/reply.ts";
import { commandAt } from "../../../src/commands/since.ts";
import { resolve } from "../../../src/commands/table.ts";
import type { RedisOperations } from "../../../src/storage/redis_operations.ts";
import { LocalRunner } from "../local_runner.ts";

const NOW_MS = 1_800_000_000_000;

/** Runs commands as redis-cli takes them, and shows their replies as plain values. */
export class Asker {
  readonly runner: LocalRunner;

  constructor(ops?: RedisOperations) {
    this.runner = new LocalRunner(NOW_MS, ops);
  }

  ask(line: string, protocol: Protocol = 2): unknown {
    const argv = splitInline(Buffer.from(line).toString("latin1"));
    if (argv === undefined) throw new Error(`quotes are not balanced: ${line}`);
    return this.run(argv, protocol);
  }

  run(argv: readonly string[], protocol: Protocol = 2): unknown {
    const command = resolve(argv);
    if (command instanceof ErrorReply) return shown(command, protocol);
    if (command.path === "local") throw new Error(`${argv[0]} is no command on data`);
    const { context } = this.runner;
    return shown(commandAt(context.version, command).run(context, argv), protocol);
  }
}

/** Statuses begin with `+`, errors with `-`, and doubles with `,` in RESP3. */
function shown(reply: Reply, protocol: Protocol): unknown {
  if (reply instanceof Status) return `+${reply.text}`;
  if (reply instanceof ErrorReply) return `-${reply.text}`;
  if (reply instanceof DoubleReply) return protocol === 2 ? reply.text : `,${reply.text}`;
  if (typeof reply === "string") return Buffer.from(reply, "latin1").toString("utf8");
  const contents = contentsOf(reply, protocol);
  if (contents === undefined) return reply;
  const items = (contents.items ?? []).map((item) => shown(item, protocol));
  return contents.sigil === "" ? items[0] : items;
}
