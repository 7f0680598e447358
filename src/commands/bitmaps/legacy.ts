import type { Bytes } from "../../base/bytes.ts";
import { type Reply, WRONG_TYPE } from "../../resp/reply.ts";
import type { DataContext } from "../data_context.ts";
import type { DataRun } from "../define.ts";
import { optionName, parseOffset } from "../parse.ts";
import { countRangeError, NEWER_OPERATIONS, positionRangeError } from "./bitmap.ts";

/** Whether BITOP has an operation that the first release did not know. */
export function hasLaterOperation(argv: readonly Bytes[]): boolean {
  return NEWER_OPERATIONS.includes(optionName(argv[1]));
}

/**
 * The legacy BITCOUNT checks the key before the range, and the unit only if the range is not
 * reversed.
 */
export function legacyBitcount(context: DataContext, argv: readonly Bytes[], run: DataRun): Reply {
  const error = countRangeError(argv);
  if (error === undefined) return run(context, argv);
  const [start = 0, end = 0] = argv.slice(2, 4).map(parseOffset);
  const isReversed = argv.length === 5 && end < start && start < 0;
  return replyByType(context, argv[1], { ifMissing: 0, ifString: isReversed ? 0 : error });
}

/** The legacy BITPOS checks the key before the range. */
export function legacyBitpos(context: DataContext, argv: readonly Bytes[], run: DataRun): Reply {
  const bit = parseOffset(argv[2]);
  const error = bit === 0 || bit === 1 ? positionRangeError(argv) : undefined;
  if (error === undefined) return run(context, argv);
  return replyByType(context, argv[1], { ifMissing: bit === 1 ? -1 : 0, ifString: error });
}

function replyByType(
  context: DataContext,
  key: Bytes,
  { ifMissing, ifString }: { readonly ifMissing: Reply; readonly ifString: Reply },
): Reply {
  const record = context.find(key);
  if (record === undefined) return ifMissing;
  return record.type === "string" ? ifString : WRONG_TYPE;
}
