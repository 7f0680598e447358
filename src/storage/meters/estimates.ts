import { SINCE } from "../../state_versions.ts";

/**
 * The bytes that a command counts for each such thing: from `SINCE.countedCopies` on, and from
 * `SINCE.lowerEstimates` on if that differs. Earlier versions count none of them.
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
  /** A write also sorts the locations. */
  jsonWriteMatch: [80],
  /** A byte of a parsed value that is written as text, and of that text's indentation. */
  jsonValueByte: [1 / 2],
  jsonLayoutByte: [1],
  seriesLabelByte: [3],
  seriesFilterValue: [100],
  sortedByte: [1],
  geoPoint: [64],
  /** A byte by which the elements that are read exceed the average of their list. */
  listByte: [1],
  /** A byte of a new name. Each name is compared with the limit by itself. */
  keyNameByte: [8, 2],
  sortedNameByte: [4, 2],
  sharedPrefixByte: [32, 8],
};

export type Estimated = keyof typeof ESTIMATES;

export function estimate(thing: Estimated, version: number): number {
  if (version < SINCE.countedCopies) return 0;
  return ESTIMATES[thing].at(version < SINCE.lowerEstimates ? 0 : -1)!;
}
