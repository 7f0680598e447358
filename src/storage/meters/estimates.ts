import { SINCE } from "../../state_versions.ts";
import { ITEM_BYTES } from "./memory_meter.ts";

/** The bytes that a command counts for each such thing, from a version of the state machine on. */
const ESTIMATES = {
  /** A number or a short string in a row of a reply. */
  rowItem: { bytes: 24, since: SINCE.countedCopies },
  aclRulePart: { bytes: ITEM_BYTES, since: SINCE.countedCopies },
  /** A byte of the arguments of `redis.call`. */
  calledByte: { bytes: 1, since: SINCE.countedCopies },
  jsonPathPart: { bytes: ITEM_BYTES, since: SINCE.countedCopies },
  jsonPatternByte: { bytes: ITEM_BYTES, since: SINCE.countedCopies },
  jsonReadMatch: { bytes: 24, since: SINCE.countedCopies },
  /** A write also sorts the locations. */
  jsonWriteMatch: { bytes: 80, since: SINCE.countedCopies },
  /** A byte of a parsed value that is written as text, and of that text's indentation. */
  jsonValueByte: { bytes: 1 / 2, since: SINCE.countedCopies },
  jsonLayoutByte: { bytes: 1, since: SINCE.countedCopies },
  seriesLabelByte: { bytes: 3, since: SINCE.countedCopies },
  seriesFilterValue: { bytes: 100, since: SINCE.countedCopies },
  sortedByte: { bytes: 1, since: SINCE.countedCopies },
  geoPoint: { bytes: ITEM_BYTES, since: SINCE.countedCopies },
  /** A byte by which the elements that are read exceed the average of their list. */
  listByte: { bytes: 1, since: SINCE.countedCopies },
} as const;

/** The bytes for one thing at a version; 0 before it was counted. */
export function estimate(thing: keyof typeof ESTIMATES, version: number): number {
  const { bytes, since } = ESTIMATES[thing];
  return version < since ? 0 : bytes;
}
