import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply, NOT_INTEGER, type Reply, SYNTAX_ERROR } from "../../resp/reply.ts";
import type { ListOperations } from "../../storage/collections/types.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { FIRST_KEY, readCommand } from "../define.ts";
import { OptionParser } from "../option_parser.ts";
import { NOT_NEGATABLE, parseAtLeast, parseOffset } from "../parse.ts";

const RANK_ZERO = err(
  "RANK can't be zero: use 1 to start from the first match, 2 from the second ... " +
    "or use negative to start from the end of the list",
);
const COUNT_NEGATIVE = err("COUNT can't be negative");
const MAXLEN_NEGATIVE = err("MAXLEN can't be negative");

interface Search {
  /** The first match to return, counted from 1; negative: from the tail. */
  rank: number;
  /** The number of matches to return; 0: all. Undefined: one match, which is not in an array. */
  count: number | undefined;
  /** The number of elements to compare; 0: all. */
  maxLength: number;
}

function parseSearch(argv: readonly Bytes[]): Search | ErrorReply {
  const search: Search = { rank: 1, count: undefined, maxLength: 0 };
  for (const parser = new OptionParser(argv, 3); !parser.isDone;) {
    if (parser.accept("rank", 1)) {
      const text = parser.take();
      const rank = parseOffset(text);
      if (rank === undefined) return NOT_INTEGER;
      if (rank === 0) return RANK_ZERO;
      // -2^63 has no positive counterpart. It is checked as text because `rank` is rounded.
      if (text === "-9223372036854775808") return NOT_NEGATABLE;
      search.rank = rank;
    } else if (parser.accept("count", 1)) {
      const count = parseAtLeast(0, parser.take(), COUNT_NEGATIVE);
      if (count instanceof ErrorReply) return count;
      search.count = count;
    } else if (parser.accept("maxlen", 1)) {
      const maxLength = parseAtLeast(0, parser.take(), MAXLEN_NEGATIVE);
      if (maxLength instanceof ErrorReply) return maxLength;
      search.maxLength = maxLength;
    } else return SYNTAX_ERROR;
  }
  return search;
}

/** Returns the indexes of the elements that match the search, in search order. */
function indexesOf(
  context: DataContext,
  list: ListOperations,
  value: Bytes,
  search: Search,
): number[] {
  const { rank, count = 1, maxLength } = search;
  const reverse = rank < 0;
  const last = list.length - 1;
  const found: number[] = [];
  let matchesToSkip = Math.abs(rank) - 1;
  for (const offset of list.offsetsOf(value, reverse, maxLength || Infinity)) {
    if (matchesToSkip-- > 0) continue;
    context.chargeRow(/* items */ 0); // Charges only the overhead of one element of the reply.
    found.push(reverse ? last - offset : offset);
    if (found.length === count) break;
  }
  return found;
}

/** LPOS key element [RANK rank] [COUNT num-matches] [MAXLEN len] */
function lpos(context: DataContext, argv: readonly Bytes[]): Reply {
  const search = parseSearch(argv);
  if (search instanceof ErrorReply) return search;
  const list = context.read(argv[1], "list");
  if (list instanceof ErrorReply) return list;
  const found = list === undefined ? [] : indexesOf(context, list, argv[2], search);
  if (search.count !== undefined) return found;
  return found.length === 0 ? null : found[0];
}

/** The commands that search for elements of a list. */
export const listSearchCommands: readonly Command[] = [
  readCommand("lpos", -3, lpos, { keys: FIRST_KEY }),
];
