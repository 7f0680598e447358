import type { Bytes } from "../../base/bytes.ts";
import type { Reply } from "../../resp/reply.ts";
import type { PagedOperations } from "../../storage/collections/types.ts";
import type { DataContext } from "../data_context.ts";
import { globMatches } from "../glob.ts";
import type { ScanOptions } from "./scan.ts";

/** SCAN of the first release, from the oldest key to the newest. */
export function legacyScan(context: DataContext, cursor: number, options: ScanOptions): Reply {
  const page = cursor > Number.MAX_SAFE_INTEGER
    ? { cursor: 0, keys: [] }
    : context.ops.scan(context.db, cursor, options.count);
  const { pattern, type, withTypes } = options;
  const checked = type !== undefined || withTypes || context.ops.sizeWithExpiry(context.db) > 0;
  const found: Bytes[] = [];
  for (const key of page.keys) {
    if (pattern !== undefined && !globMatches(pattern, key, context.ops.work)) continue;
    if (checked) {
      const record = context.findSilently(key);
      if (record === undefined || (type !== undefined && record.type !== type)) continue;
      if (withTypes) {
        found.push(key, record.type);
        continue;
      }
    }
    found.push(key);
  }
  return [String(page.cursor), found];
}

/** A page of HSCAN, SSCAN or ZSCAN of the first release. */
export function legacyElementsAt(
  cursor: number,
  count: number,
  elements: PagedOperations,
): { readonly cursor: Bytes; readonly found: readonly Bytes[] } {
  if (cursor > Number.MAX_SAFE_INTEGER) return { cursor: "0", found: [] };
  const page = elements.scan(cursor, count);
  return { cursor: String(page.cursor), found: page.elements };
}
