import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply, type Reply, wrongArity } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { writeCommand } from "../define.ts";
import { keySlot, SLOTS } from "../key_slot.ts";
import { errQuoting } from "../help.ts";
import { optionName, parseOffset } from "../parse.ts";
import { since } from "../since.ts";

const INVALID_SLOT = err("Invalid or out of range slot");

interface SlotRange {
  readonly first: number;
  readonly last: number;
}

/**
 * SFLUSH slot-start slot-last [slot-start slot-last ...] [ASYNC|SYNC]: deletes the keys of these
 * slots, and returns the ranges. One shard has all slots, so all that are named are here.
 */
function sflush(context: DataContext, argv: readonly Bytes[]): Reply {
  const mode = optionName(argv[argv.length - 1]);
  const words = argv.slice(1, mode === "async" || mode === "sync" ? -1 : undefined);
  if (words.length % 2 !== 0 || words.length === 0) return wrongArity("sflush");
  const ranges = parseRanges(words);
  if (ranges instanceof ErrorReply) return ranges;
  const isMeant = new Uint8Array(SLOTS);
  for (const { first, last } of ranges) isMeant.fill(1, first, last + 1);
  if (isMeant.every((one) => one === 1)) {
    context.ops.deleteAll(context.db);
    context.onFlush();
  } else {
    const keys: Bytes[] = [];
    for (const key of context.ops.keys(context.db)) if (isMeant[keySlot(key)] === 1) keys.push(key);
    const remove = () => keys.forEach((key) => context.ops.del(context.db, key));
    if (context.version < SINCE.chargedForWhatItHolds) remove();
    else context.ops.work.memory.freeing(remove);
  }
  return rangesOf(isMeant).map(({ first, last }) => [first, last]);
}

function parseRanges(words: readonly Bytes[]): readonly SlotRange[] | ErrorReply {
  const ranges: SlotRange[] = [];
  for (let i = 0; i < words.length; i += 2) {
    const [first, last] = [parseOffset(words[i]), parseOffset(words[i + 1])];
    if (first === undefined || last === undefined) return INVALID_SLOT;
    if (first < 0 || last < 0 || first >= SLOTS || last >= SLOTS) return INVALID_SLOT;
    if (first > last) {
      return errQuoting(`start slot number ${first} is greater than end slot number ${last}`);
    }
    ranges.push({ first, last });
  }
  return ranges;
}

/** The marked slots as ranges. */
function rangesOf(isMeant: Uint8Array): readonly SlotRange[] {
  const ranges: SlotRange[] = [];
  for (let first = isMeant.indexOf(1); first >= 0;) {
    const end = isMeant.indexOf(0, first);
    const last = end < 0 ? SLOTS - 1 : end - 1;
    ranges.push({ first, last });
    first = end < 0 ? -1 : isMeant.indexOf(1, end);
  }
  return ranges;
}

/** The command SFLUSH. */
export const flushSlotsCommands: readonly Command[] = [
  since(SINCE.redis8Commands, writeCommand("sflush", -3, sflush)),
];
