import process from "node:process";
import { isNodeError, PASSWORD_REMEDY, reportFailure } from "../admin/cluster_client.ts";
import { ADMIN_FLAGS } from "../admin/flags.ts";
import { serverAddress } from "../client/server_address.ts";
import { SERVER_FLAGS } from "../data/flags.ts";
import { flagHelp, type FlagTable, parseCommandLine, switchFlag } from "../flags.ts";
import { parseAddress } from "../peer_address.ts";
import { UsageError } from "../usage_error.ts";
import * as kinds from "../value_kinds.ts";
import {
  fix,
  list,
  rebalance,
  remove,
  type ShardOptions,
  type ShardRequest,
  sync,
} from "./actions.ts";
import { ShardAdmin } from "./shard_admin.ts";
import { add } from "./add.ts";
import { parseClientCommandLine } from "../client_command_line.ts";

interface Action {
  readonly operand?: "HOST:PORT" | "SHARD";
  /** The first line is the summary. */
  readonly help: readonly string[];
  readonly flags?: FlagTable;
  readonly run: (request: ShardRequest) => Promise<object>;
}

const SHARD_FLAGS = {
  ...SERVER_FLAGS,
  json: ADMIN_FLAGS.json,
  yes: switchFlag("skip any confirmation"),
} as const satisfies FlagTable;
const DRY_RUN_FLAGS: FlagTable = { "dry-run": switchFlag("print the moves, and change nothing") };
const REPEATABLE_NOTE = "It can be interrupted and repeated: a move that has begun ends by itself.";

const ACTIONS: Readonly<Record<string, Action>> = {
  add: {
    operand: "HOST:PORT",
    help: [
      "Adds an empty cluster with the same cluster secret, as a shard without slots.",
      "HOST:PORT is the client or peer address of one of its nodes. No client is interrupted.",
    ],
    flags: {
      replace: {
        kind: kinds.name("SHARD"),
        help: "take the place of this lost shard; with several addresses, once for each",
        isRepeatable: true,
        notInEnvironment: true,
      },
    },
    run: add,
  },
  rebalance: {
    help: [
      "Moves tenants and slots until the shards have equal amounts of data.",
      "The first time, it spreads the default tenant, and asks if that would break clients or end a",
      "feature.",
      REPEATABLE_NOTE,
    ],
    flags: {
      ...DRY_RUN_FLAGS,
      "keep-whole": switchFlag("keep the default tenant on one shard, also in later rebalances"),
    },
    run: rebalance,
  },
  remove: {
    operand: "SHARD",
    help: [
      "Moves all tenants and slots of a shard to the others, and removes it.",
      "SHARD is its id (at least 4 characters), or the CLUSTER MYID or HOST:PORT of one of its nodes.",
      "A shard that is down can be removed only if it has no slots.",
      REPEATABLE_NOTE,
    ],
    flags: DRY_RUN_FLAGS,
    run: remove,
  },
  list: {
    help: ["Shows the shards with their tenants, slots, data and running moves."],
    run: list,
  },
  sync: {
    help: [
      "Gives all shards the users, functions and cluster settings of the connected one.",
      "It fails if they still differ in flags for backups or TLS, which need a restart.",
    ],
    run: sync,
  },
  fix: {
    help: [
      "Gives the connected shard the slots that have no owner, or two with equal claims.",
      "Keys that it lacks are lost. It also clears the problem shard_writes_lost.",
    ],
    run: fix,
  },
};

/** `balsa shard ACTION`. Returns the exit code: 1 after an error. */
export async function shard(args: readonly string[]): Promise<number> {
  // Flags may come before the action too.
  const allFlags = { ...SHARD_FLAGS, ...ACTIONS.rebalance.flags, ...ACTIONS.add.flags };
  const { positionals: [verb = "", ...operands], help } = parseCommandLine(allFlags, {
    args,
    mixed: true,
  });
  const action = Object.hasOwn(ACTIONS, verb) ? ACTIONS[verb] : undefined;
  const flags = { ...action?.flags, ...SHARD_FLAGS };
  if (help) {
    console.log(
      action
        ? [`Usage: ${usage(verb)}`, "", ...action.help, "", flagHelp(flags)].join("\n")
        : shardHelp(),
    );
    return 0;
  }
  if (action === undefined) {
    throw new UsageError(`usage: balsa shard ${Object.keys(ACTIONS).join("|")} [FLAGS]`);
  }
  const { settings } = await parseClientCommandLine(flags, { args, mixed: true });
  checkUsage(verb, operands, settings);
  const address = serverAddress(settings);
  let admin: ShardAdmin | undefined;
  try {
    admin = await ShardAdmin.connect(address);
    const print = settings.json ? console.error : console.log;
    const fields = await action.run({ admin, operands, options: settings, print });
    if (settings.json) console.log(JSON.stringify({ ok: true, ...fields }));
    return 0;
  } catch (error) {
    if (!isNodeError(error)) throw error;
    const text = error.message +
      (!admin && error.message.includes("NOAUTH ") ? ` ${PASSWORD_REMEDY}` : "");
    return reportFailure(text, settings);
  } finally {
    admin?.close();
  }
}

function checkUsage(
  verb: string,
  operands: readonly string[],
  { replace, yes }: ShardOptions,
): void {
  const { operand } = ACTIONS[verb];
  const count = replace?.split(" ").length ?? (operand ? 1 : 0);
  if (operands.length !== count) throw new UsageError(`usage: ${usage(verb)}`);
  const invalidAddress = operands.find((each) => operand === "HOST:PORT" && !parseAddress(each));
  if (invalidAddress !== undefined) {
    throw new UsageError(`${JSON.stringify(invalidAddress)} is not a HOST:PORT of a node`);
  }
  if (verb === "fix" && !yes && !process.stdin.isTTY) {
    throw new UsageError("fix needs --yes without a terminal: it gives up the keys of lost slots");
  }
  if (replace !== undefined && !yes && !process.stdin.isTTY) {
    throw new UsageError("--replace needs --yes without a terminal: it gives up the old shard");
  }
}

function usage(verb: string): string {
  return ["balsa shard", verb, ACTIONS[verb].operand ?? [], "[FLAGS]"].flat().join(" ");
}

function shardHelp(): string {
  return [
    "Usage: balsa shard ACTION [FLAGS]",
    "",
    "A shard is a cluster that serves whole tenants, and some hash slots of each spread tenant.",
    "",
    ...Object.entries(ACTIONS).map(([verb, { help }]) => `  ${verb.padEnd(10)} ${help[0]}`),
    "",
    "balsa shard ACTION --help shows the flags. -h and -p name any node of any shard.",
  ].join("\n");
}
