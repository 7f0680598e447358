// What HSCAN, SSCAN and ZSCAN have in common.
import type { Bytes } from "../../base/bytes.ts";
import { BulkWriter } from "../../resp/bulk_writer.ts";
import type { Reply } from "../../resp/reply.ts";
import type { Run } from "../../storage/pages/run.ts";
import type { DataContext } from "../data_context.ts";
import { globMatches } from "../glob.ts";

export interface ElementsOptions {
  readonly cursor: Bytes;
  readonly pattern: Bytes | undefined;
  /** Whether an element may be returned. It is called before the pattern is matched. */
  readonly isLiving?: (run: Run, at: number) => boolean;
  /** Adds the string that follows the name of an element. */
  readonly addValue?: (writer: BulkWriter, run: Run, at: number) => void;
}

/** The reply with the next cursor and the elements that match. */
export function elementsReply(
  { ops: { work } }: DataContext,
  runs: Iterable<Run>,
  { cursor, pattern, isLiving, addValue }: ElementsOptions,
): Reply {
  const writer = new BulkWriter();
  let count = 0;
  for (const run of runs) {
    // Detach the run, because `isLiving` may access storage.
    if (isLiving !== undefined) run.detach();
    const { bytes, nameStarts, nameEnds } = run;
    const { text, offset } = pattern === undefined ? { text: "", offset: 0 } : run.namesAsText();
    for (let at = 0; at < run.count; at++) {
      if (isLiving !== undefined && !isLiving(run, at)) continue;
      const start = nameStarts[at];
      const end = nameEnds[at];
      const isMatch = pattern === undefined ||
        globMatches(pattern, text, work, start - offset, end - offset);
      if (!isMatch) continue;
      writer.add(bytes, start, end);
      addValue?.(writer, run, at);
      count++;
    }
  }
  return [cursor, writer.finish("array", addValue === undefined ? count : 2 * count)];
}
