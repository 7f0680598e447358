import type { Bytes } from "../base/bytes.ts";
import { assert } from "../base/assert.ts";
import { type ErrorReply, wrongArity } from "../resp/reply.ts";
import { type Command, type RunnableCommand, withUniformShape } from "./command.ts";
import { aclCommand } from "./acl/acl.ts";
import { bitfieldCommands } from "./bitmaps/bitfield.ts";
import { bitmapCommands } from "./bitmaps/bitmap.ts";
import { connectionCommands } from "./connection/hello_auth_select.ts";
import { clusterCommands } from "./discovery/cluster.ts";
import { clusterScanCommand } from "./discovery/cluster_scan.ts";
import { sentinelCommand } from "./discovery/sentinel.ts";
import { dumpCommands } from "./keys/dump.ts";
import { restorePartCommand } from "./keys/rebuild.ts";
import { expireCommands } from "./keys/expire.ts";
import { errQuoting, quotedStart, unknownCommand } from "./help.ts";
import { flushSlotsCommands } from "./keys/flush_slots.ts";
import { functionCommands } from "./scripting/functions.ts";
import { geoCommands } from "./geo/positions.ts";
import { geoSearchCommands } from "./geo/search.ts";
import { hashCommands } from "./hashes/fields.ts";
import { hashExpireCommands } from "./hashes/expire.ts";
import { hashGetSetCommands } from "./hashes/get_and_expire.ts";
import { hashImportCommands } from "./hashes/import.ts";
import { hashIterateCommands } from "./hashes/iterate.ts";
import { hyperloglogCommands } from "./hyperloglogs/count.ts";
import { shardCommand } from "./sharding/admin.ts";
import { tenantCommand } from "./tenant_admin/tenant.ts";
import { idempotentCommand } from "./transactions/idempotent.ts";
import { introspectionCommands } from "./server/command.ts";
import { keyspaceCommands } from "./keys/delete_rename_copy.ts";
import { lcsCommands } from "./strings/lcs.ts";
import { withEarlierVersions } from "./legacy.ts";
import { listCommands } from "./lists/elements.ts";
import { listBlockingCommands } from "./lists/blocking.ts";
import { listMoveCommands } from "./lists/move.ts";
import { listMoveManyCommands } from "./lists/move_many.ts";
import { listSearchCommands } from "./lists/search.ts";
import { migrateCommand } from "./keys/migrate.ts";
import { MODULE_TYPES } from "./module_types.ts";
import { objectCommands } from "./keys/object.ts";
import { pubsubCommands } from "./pubsub/pubsub.ts";
import { raftCommands } from "./server/raft.ts";
import { withReadKeys } from "./read_keys.ts";
import { scanCommands } from "./keys/scan.ts";
import { scanNamesCommands } from "./keys/scan_names.ts";
import type { CommandTable } from "./scripting/calls.ts";
import { scriptCommands } from "./scripting/eval.ts";
import { searchCommands } from "./search/commands.ts";
import { serverCommands } from "./server/admin.ts";
import { setCommands } from "./sets/members.ts";
import { setAlgebraCommands } from "./sets/algebra.ts";
import { sortCommands } from "./sort/sort.ts";
import { streamClaimCommands } from "./streams/claim.ts";
import { streamCommands } from "./streams/entries.ts";
import { streamGroupCommands } from "./streams/group.ts";
import { streamInfoCommands } from "./streams/info.ts";
import { streamPendingCommands } from "./streams/pending.ts";
import { streamProducedCommands } from "./streams/produced.ts";
import { streamReadCommands } from "./streams/read.ts";
import { streamReadGroupCommands } from "./streams/read_group.ts";
import { streamReferenceCommands } from "./streams/references.ts";
import { streamReleaseCommands } from "./streams/release.ts";
import { stringCompareCommands } from "./strings/compare.ts";
import { stringCommands } from "./strings/get_set.ts";
import { stringNumberCommands } from "./strings/numbers.ts";
import { stringRangeCommands } from "./strings/ranges.ts";
import { stringIncrexCommands } from "./strings/increx.ts";
import { stringSetManyCommands } from "./strings/set_many.ts";
import { transactionCommands } from "./transactions/multi.ts";
import { zsetCombineCommands } from "./sorted_sets/combine.ts";
import { zsetCommands } from "./sorted_sets/members.ts";
import { zsetPopCommands } from "./sorted_sets/pop.ts";
import { zsetRandomCommands } from "./sorted_sets/random.ts";
import { zsetRangeCommands } from "./sorted_sets/range.ts";

/**
 * The table as scripts see it. It is passed to them because their commands are part of the table.
 */
const SCRIPT_TABLE: CommandTable = { find: (name) => findCommand(name), arityFits };

/** All commands, by group. */
const GROUPS: readonly (readonly Command[])[] = [
  connectionCommands,
  introspectionCommands(() => table),
  [aclCommand(() => table, (argv) => resolve(argv))],
  [idempotentCommand((argv) => resolve(argv))],
  scriptCommands(SCRIPT_TABLE),
  functionCommands(SCRIPT_TABLE),
  serverCommands,
  raftCommands,
  [tenantCommand, shardCommand],
  [sentinelCommand],
  clusterCommands,
  [clusterScanCommand],
  pubsubCommands,
  transactionCommands,
  stringCommands,
  stringCompareCommands,
  stringIncrexCommands,
  stringSetManyCommands,
  stringNumberCommands,
  stringRangeCommands,
  lcsCommands,
  bitmapCommands,
  bitfieldCommands,
  hyperloglogCommands,
  listCommands,
  listMoveCommands,
  listMoveManyCommands,
  listBlockingCommands,
  listSearchCommands,
  setCommands,
  setAlgebraCommands,
  hashCommands,
  hashIterateCommands,
  hashExpireCommands,
  hashGetSetCommands,
  hashImportCommands,
  sortCommands,
  keyspaceCommands,
  flushSlotsCommands,
  scanCommands,
  scanNamesCommands,
  expireCommands,
  objectCommands,
  zsetCommands,
  zsetRangeCommands,
  zsetCombineCommands,
  zsetPopCommands,
  zsetRandomCommands,
  geoCommands,
  geoSearchCommands,
  streamCommands,
  streamReadCommands,
  streamGroupCommands,
  streamReadGroupCommands,
  streamPendingCommands,
  streamClaimCommands,
  streamReferenceCommands,
  streamReleaseCommands,
  streamProducedCommands,
  streamInfoCommands,
  ...MODULE_TYPES.map((type) => type.commands),
  searchCommands,
  dumpCommands,
  [restorePartCommand, migrateCommand],
];

const table = new Map<string, Command>();
for (const group of GROUPS) {
  for (const command of group) {
    assert(!table.has(command.name), `two commands named ${command.name}`);
    table.set(command.name, withUniformShape(withEarlierVersions(withReadKeys(command))));
  }
}

/** Holds upper-case names too, so that the usual spellings are found without creating a string. */
const byExactName = new Map<string, Command>();
for (const [name, command] of table) {
  byExactName.set(name, command).set(name.toUpperCase(), command);
}

/** All commands by name in lower case: containers, but not their subcommands. */
export const commands: ReadonlyMap<string, Command> = table;

/** Finds a command by its name in any case. */
export function findCommand(name: Bytes): Command | undefined {
  return byExactName.get(name) ?? table.get(name.toLowerCase());
}

/**
 * Returns the command that runs for `argv`, with its arity checked, or Redis's error for an unknown
 * command, an unknown subcommand or a wrong number of arguments.
 */
export function resolve(argv: readonly Bytes[]): RunnableCommand | ErrorReply {
  const command = findCommand(argv[0]);
  if (command === undefined) return unknownCommand(argv);
  if (command.path !== "container") return checkArity(command, argv);
  if (argv.length === 1) return command.alone ?? wrongArity(command.name);
  const subcommand = command.subcommands.get(argv[1]) ??
    command.subcommands.get(argv[1].toLowerCase());
  if (subcommand === undefined) {
    const name = quotedStart(argv[1]);
    return errQuoting(`unknown subcommand '${name}'. Try ${command.name.toUpperCase()} HELP.`);
  }
  return checkArity(subcommand, argv);
}

function checkArity(
  command: RunnableCommand,
  argv: readonly Bytes[],
): RunnableCommand | ErrorReply {
  if (!arityFits(command.arity, argv.length)) return wrongArity(command.name);
  return command.path === "local" ? command.onData?.(argv) ?? command : command;
}

/** Whether `count` arguments, including the name, fit an arity. A negative arity is a minimum. */
export function arityFits(arity: number, count: number): boolean {
  return arity > 0 ? count === arity : count >= -arity;
}

/** Returns the keys in `argv` in order; empty without keys. Expects a valid arity. */
export function keysOf(command: Command, argv: readonly Bytes[]): readonly Bytes[] {
  if (command.findKeys !== undefined) return command.findKeys(argv);
  const keys: Bytes[] = [];
  for (const index of keyIndexesOf(command, argv.length)) keys.push(argv[index]);
  return keys;
}

/** The positions of the keys in a request with `count` arguments. */
function keyIndexesOf(command: Command, count: number): readonly number[] {
  const { keys } = command;
  if (keys === undefined || keys.first === 0) return [];
  const last = keys.last < 0 ? count + keys.last : keys.last;
  const indexes: number[] = [];
  for (let i = keys.first; i <= last && i < count; i += keys.step) indexes.push(i);
  return indexes;
}
