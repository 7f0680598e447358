import type { Bytes } from "../../base/bytes.ts";
import { keySlot, SLOTS } from "../../base/slots.ts";
import { err, ErrorReply, MapReply, type Reply, SYNTAX_ERROR } from "../../resp/reply.ts";
import type { DataContext } from "../data_context.ts";
import { errQuoting, unknownSubcommandOrArity } from "../help.ts";
import { INVALID_SLOT } from "../keys/flush_slots.ts";
import { OptionParser } from "../option_parser.ts";
import { optionName, parseOffset } from "../parse.ts";

const NO_METRIC = err("Unrecognized sort metric for ORDERBY.");
const BAD_LIMIT = err("Limit has to lie in between 1 and 16384 (maximum number of slots).");
const TWICE = err("Multiple filters of the same type are disallowed.");
const LIMIT_DEFAULT = 16;

/** Chooses among the slots of this shard, which are in order. */
type Choice = (slots: number[], counts: Uint32Array) => number[];

/**
 * CLUSTER SLOT-STATS SLOTSRANGE start end | ORDERBY KEY-COUNT [LIMIT limit] [ASC|DESC]
 *
 * It reads the names of all keys of the client's tenant. As in Redis without
 * `cluster-slot-stats-enabled`, the only metric is `key-count`.
 */
export function slotStats(context: DataContext, argv: readonly Bytes[]): Reply {
  const form = optionName(argv[2]);
  const choose = form === "slotsrange" && argv.length === 5
    ? parseRange(argv)
    : form === "orderby"
    ? parseOrder(argv)
    : unknownSubcommandOrArity("cluster", argv[1]);
  if (choose instanceof ErrorReply) return choose;
  const { ops, tenantId } = context;
  const counts = new Uint32Array(SLOTS);
  for (const db of ops.databases(tenantId)) {
    ops.work.listedKeys = 0;
    for (const key of ops.keys(db)) counts[keySlot(key)]++;
  }
  const owned = [...counts.keys()].filter((slot) => ops.shards.owns(slot));
  return choose(owned, counts).map((slot) => [slot, new MapReply([["key-count", counts[slot]]])]);
}

function parseRange(argv: readonly Bytes[]): Choice | ErrorReply {
  const [first = -1, last = -1] = argv.slice(3).map(parseOffset);
  if (first < 0 || last < 0 || first >= SLOTS || last >= SLOTS) return INVALID_SLOT;
  if (first > last) {
    return errQuoting(`Start slot number ${first} is greater than end slot number ${last}`);
  }
  return (slots) => slots.filter((slot) => slot >= first && slot <= last);
}

function parseOrder(argv: readonly Bytes[]): Choice | ErrorReply {
  if (optionName(argv[3]) !== "key-count") return NO_METRIC;
  let limit: number | undefined;
  let sign: 1 | -1 | undefined;
  for (const parser = new OptionParser(argv, 4); !parser.isDone;) {
    const { name } = parser;
    if (parser.accept("limit", 1)) {
      const value = parseOffset(parser.take()) ?? 0;
      if (value < 1 || value > SLOTS) return BAD_LIMIT;
      if (limit !== undefined) return TWICE;
      limit = value;
    } else if (parser.accept("asc") || parser.accept("desc")) {
      if (sign !== undefined) return TWICE;
      sign = name === "asc" ? 1 : -1;
    } else return SYNTAX_ERROR;
  }
  return (slots, counts) =>
    slots.sort((a, b) => (sign ?? -1) * (counts[a] - counts[b]) || a - b)
      .slice(0, limit ?? LIMIT_DEFAULT);
}
