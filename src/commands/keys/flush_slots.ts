import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply, type Reply, wrongArity } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { writeCommand } from "../define.ts";
import { keySlot, rangesOf, slotMask, type SlotRange, SLOTS } from "../../base/slots.ts";
import { errQuoting } from "../help.ts";
import { optionName, parseOffset } from "../parse.ts";

export const INVALID_SLOT: ErrorReply = err("Invalid or out of range slot");

/**
 * SFLUSH slot-start slot-last [slot-start slot-last ...] [ASYNC|SYNC]: deletes the keys of these
 * slots, and returns the ranges. It leaves out the slots of other shards.
 */
function sflush(context: DataContext, argv: readonly Bytes[]): Reply {
  const mode = optionName(argv[argv.length - 1]);
  const args = argv.slice(1, mode === "async" || mode === "sync" ? -1 : undefined);
  if (args.length % 2 !== 0 || args.length === 0) return wrongArity("sflush");
  const ranges = parseRanges(args);
  if (ranges instanceof ErrorReply) return ranges;
  const { shards } = context.ops;
  const base = shards.baseOf(context.tenantId);
  const flushMask = slotMask(ranges).map((bit, slot) => shards.owns(base + slot) ? bit : 0);
  if (flushMask.every((bit) => bit === 1)) {
    context.ops.deleteAll(context.db);
    context.onFlush();
  } else {
    const keys: Bytes[] = [];
    for (const key of context.ops.keys(context.db)) {
      // Count the names, because those of deleted keys stay in memory until state.db is written.
      if (flushMask[keySlot(key)] === 1) keys.push(context.chargeLongText(key));
    }
    const remove = () => keys.forEach((key) => context.ops.del(context.db, key));
    if (context.version < SINCE.chargedForWhatItHolds) remove();
    else context.ops.work.memory.withoutLimit(remove);
  }
  // `held` has the popped elements that await their delivery (`pop-delivery`).
  context.held?.flush((db, key) => db === context.db && flushMask[keySlot(key)] === 1);
  return rangesOf(flushMask);
}

/** Parses `first last [first last ...]`. */
export function parseRanges(args: readonly Bytes[]): readonly SlotRange[] | ErrorReply {
  const ranges: SlotRange[] = [];
  for (let i = 0; i < args.length; i += 2) {
    const first = parseOffset(args[i]);
    const last = parseOffset(args[i + 1]);
    if (first === undefined || last === undefined) return INVALID_SLOT;
    if (first < 0 || last < 0 || first >= SLOTS || last >= SLOTS) return INVALID_SLOT;
    if (first > last) {
      return errQuoting(`start slot number ${first} is greater than end slot number ${last}`);
    }
    ranges.push([first, last]);
  }
  return ranges;
}

/** The command SFLUSH. */
export const flushSlotsCommands: readonly Command[] = [
  writeCommand("sflush", -3, sflush),
];
