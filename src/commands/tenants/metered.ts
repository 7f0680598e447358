/**
 * Meters the commands of tenants against `max-work`. Besides the work that a command reports
 * itself, it pays a base cost for its arguments and its reply. Removing data is mostly free.
 * `work.owedUnits` is reported work that is deducted from `work.unitsLeft` when the command ends.
 */

import type { Bytes } from "../../base/bytes.ts";
import {
  BulkArray,
  KeyedReply,
  MapReply,
  PairsReply,
  type Reply,
  SetReply,
} from "../../resp/reply.ts";
import { encodedBytes } from "../../resp/reply_slices.ts";
import { TooMuchWork, type WorkMeter } from "../../storage/meters/work_meter.ts";
import type { DataCommand } from "../command.ts";
import type { DataContext } from "../data_context.ts";

/** The commands that only remove data. */
const FREEING_COMMANDS: ReadonlySet<string> = new Set(
  [
    "del unlink delex delifeq getdel flushdb flushall sflush hdel hgetdel srem spop vrem",
    "ltrim lrem lpop rpop lmpop zrem zremrangebyscore zremrangebyrank zremrangebylex",
    "zpopmin zpopmax zmpop xdel xdelex xack xackdel xtrim xgroup|destroy xgroup|delconsumer",
    "json.del json.forget json.clear json.arrtrim json.arrpop",
    "ft.dropindex ft.drop ft._dropindexifx ft._dropifx search.drop",
  ].flatMap((line) => line.split(" ")),
);

/** The free work units that a command gets for each key or element that it removes. */
const REMOVAL_UNITS = 400;
/**
 * The base cost that each command gets free, because the cost of the key lookup already covers a
 * short request and reply.
 */
const FREE_BASE_UNITS = 40;
/** The base cost of one argument. */
const ARGUMENT_UNITS = 4;
const ARGUMENT_BYTES_PER_UNIT = 128;
const REPLY_BYTES_PER_UNIT = 48;
/** The base cost of one item in a reply. */
const REPLY_ITEM_UNITS = 3;

/** Whether a command only removes data. */
export function onlyFrees({ name }: Pick<DataCommand, "name">): boolean {
  return FREEING_COMMANDS.has(name);
}

/**
 * Runs and meters a tenant's command, including one inside a script or transaction. Work that is
 * charged after it was done never aborts the command itself. It only aborts the script or
 * transaction at the next command.
 */
export function runMetered(
  context: DataContext,
  command: DataCommand,
  argv: readonly Bytes[],
): Reply {
  const { work } = context.ops;
  if (command.runsScript || command.name === "exec") return command.run(context, argv);
  if (work.unitsLeft <= 0) {
    throw new TooMuchWork("The commands before this one have done all the work");
  }
  if (onlyFrees(command)) return runFreeing(context, command, argv);
  let bytes = 0;
  for (let at = 0; at < argv.length; at++) bytes += argv[at].length;
  // An upper bound on the added data, which limits the charge for updating search indexes.
  work.addedBytes += movesValues(command) ? Infinity : bytes;
  const { listedKeys } = work;
  const reply = command.run(context, argv);
  // Listed keys are counted already.
  const replyUnits = work.listedKeys > listedKeys
    ? 0
    : encodedBytes(reply, 2) / REPLY_BYTES_PER_UNIT + countItems(reply) * REPLY_ITEM_UNITS;
  const units = argv.length * ARGUMENT_UNITS + bytes / ARGUMENT_BYTES_PER_UNIT + replyUnits;
  settle(work, work.owedUnits + Math.max(0, units - FREE_BASE_UNITS));
  return reply;
}

/**
 * Runs a command that only removes data. Only work beyond the allowance for removals is charged.
 */
function runFreeing(context: DataContext, command: DataCommand, argv: readonly Bytes[]): Reply {
  const { work } = context.ops;
  const { unitsLeft, changes, unitsMax, owedUnitsMax } = work;
  work.unitsLeft = unitsMax;
  work.owedUnitsMax = unitsMax;
  const reply = command.run(context, argv);
  const units = unitsMax - work.unitsLeft + work.owedUnits + argv.length * ARGUMENT_UNITS;
  // One change may remove many items, so also use an integer reply as their number.
  const removedCount = Math.max(work.changes - changes, typeof reply === "number" ? reply : 0);
  work.unitsLeft = unitsLeft;
  work.owedUnitsMax = owedUnitsMax;
  settle(work, Math.max(0, units - (work.changes > changes ? removedCount * REMOVAL_UNITS : 0)));
  return reply;
}

/** Deducts `units` from the remaining work without throwing, and clears the deferred charges. */
function settle(work: WorkMeter, units: number): void {
  work.unitsLeft = Math.max(0, work.unitsLeft - units);
  work.owedUnits = 0;
}

/** Whether a command may store much more data than its arguments contain, as COPY and RENAME do. */
function movesValues({ name, copiesData }: DataCommand): boolean {
  return copiesData !== undefined || /^(rename|move|restore)/.test(name);
}

function countItems(reply: Reply): number {
  if (Array.isArray(reply)) return reply.reduce((sum, item) => sum + countItems(item), 1);
  if (reply instanceof BulkArray) {
    const hasPairs = reply.shape === "map" || reply.shape === "scored";
    return 1 + reply.sizes.items + (hasPairs ? reply.length : 0);
  }
  if (reply instanceof SetReply) return countItems(reply.items);
  if (reply instanceof PairsReply) return countItems(reply.pairs);
  return reply instanceof MapReply || reply instanceof KeyedReply ? countItems(reply.entries) : 1;
}
