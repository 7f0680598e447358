import { SINCE } from "../../state_versions.ts";

/**
 * The estimated memory, in bytes, that a command is charged for each kind of item. The first number
 * applies from `SINCE.countedCopies` on. A second number replaces it from `SINCE.lowerEstimates`
 * on. Earlier state machine versions charge nothing for these items.
 */
const ESTIMATES = {
  /** A number or a short string in a row of a reply. */
  rowItem: [24],
  aclRulePart: [64],
  /** A byte of the arguments of `redis.call`. */
  calledByte: [1],
  /** A byte of a new script or library. */
  luaByte: [4, 1],
  jsonPathPart: [64],
  jsonPatternByte: [64],
  jsonReadMatch: [24],
  /** Higher than for a read, because a write also sorts the matched locations. */
  jsonWriteMatch: [80],
  /** A byte of a parsed value that is serialized to text, and a byte of that text's indentation. */
  jsonValueByte: [1 / 2],
  jsonLayoutByte: [1],
  seriesLabelByte: [3],
  seriesFilterValue: [100],
  sortedByte: [1],
  geoPoint: [64],
  /** A byte by which the elements read from a list exceed the list's average element size. */
  listByte: [1],
  /** A byte of a new name. Each name is checked against the limit separately. */
  keyNameByte: [8, 2],
  sortedNameByte: [4, 2],
  sharedPrefixByte: [32, 8],
};

export type EstimatedItem = keyof typeof ESTIMATES;

export function estimate(item: EstimatedItem, version: number): number {
  if (version < SINCE.countedCopies) return 0;
  const bytes = ESTIMATES[item];
  const isLowered = bytes.length > 1 && version >= SINCE.lowerEstimates;
  return bytes[isLowered ? 1 : 0];
}
