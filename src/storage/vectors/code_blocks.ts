import type { Bytes } from "../../base/bytes.ts";
import type { PagedValue } from "../pages/paged_value.ts";
import { codeBits, encodeCode, NORM_BYTES } from "./encoding.ts";

/**
 * The codes (see encoding.ts) of consecutive ids share one tree entry, a block, because a scan
 * spends more time on an entry and its page than on a code. The tag is the first id of the block.
 * The value has one record for each id that has a code, in id order: id minus first id u8 | the
 * code.
 */

/** The maximum number of codes in a block. */
const BLOCK_CODES_MAX = 256;
/** A larger block is faster to scan, and slower to change. Stored blocks depend on it. */
const BLOCK_BYTES = 8000;

/** Where the codes of some vectors are stored. */
export interface CodeList {
  readonly section: number;
  readonly key: number;
  readonly dimensions: number;
  /** The name of the block that begins with an id. */
  nameOf(firstId: number): Bytes;
}

/** Stores the code of a vector for an id. Without a vector it removes the code, if there is one. */
export function setCode(tree: PagedValue, list: CodeList, id: number, vector?: Float32Array): void {
  const recordBytes = 1 + NORM_BYTES + codeBits(list.dimensions) / 8;
  const offset = id % Math.min(BLOCK_CODES_MAX, Math.floor(BLOCK_BYTES / recordBytes));
  const name = list.nameOf(id - offset);
  const oldBlock = tree.valueAt(list.section, list.key, name) ?? "";
  // Find the id's record, or the place for it. Beyond the block, `charCodeAt` is NaN.
  let at = 0;
  while (oldBlock.charCodeAt(at) < offset) at += recordBytes;
  const record = vector === undefined ? "" : String.fromCharCode(offset) + encodeCode(vector);
  const replacedBytes = oldBlock.charCodeAt(at) === offset ? recordBytes : 0;
  const block = oldBlock.slice(0, at) + record + oldBlock.slice(at + replacedBytes);
  if (block === "") tree.delete(list.section, list.key, name);
  else tree.put(list.section, list.key, name, id - offset, block);
}
