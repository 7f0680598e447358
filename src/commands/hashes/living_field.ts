import type { Bytes } from "../../base/bytes.ts";
import { BulkWriter } from "../../resp/bulk_writer.ts";
import type { BulkArray } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import type { HashField, HashOperations } from "../../storage/collections/types.ts";
import type { ElementParts, Run } from "../../storage/pages/run.ts";
import { NO_EXPIRY } from "../../storage/redis_operations.ts";
import type { DataContext } from "../data_context.ts";

/** Returns a field of a hash unless it has expired. */
export function findField(
  context: DataContext,
  hash: HashOperations | undefined,
  name: Bytes,
): HashField | undefined {
  const field = hash?.get(name);
  return field === undefined || context.isLiving(field) ? field : undefined;
}

/**
 * Returns a test of whether a field in a run (the elements of one page) is unexpired; undefined if
 * no field has an expiry. Call `run.detach` first, because the test reads other pages.
 */
export function livingTest(
  context: DataContext,
  hash: HashOperations,
): ((run: Run, at: number) => boolean) | undefined {
  if (hash.nextExpiryMs === NO_EXPIRY) return undefined;
  return (run, at) => context.isLiving({ expireAtMs: hash.expiryOf(run.name(at)) });
}

/** Returns the names, the values, or a map of both, of the unexpired fields in stored order. */
export function livingFields(
  context: DataContext,
  hash: HashOperations,
  parts: ElementParts,
): BulkArray {
  const chargedParts = context.version < SINCE.chargedForWhatItHolds ? "both" : parts;
  const isLiving = livingTest(context, hash);
  const writer = new BulkWriter();
  let count = 0;
  for (const run of hash.runs(/* units */ 1)) {
    if (isLiving === undefined) {
      context.chargeRun(run, chargedParts);
      addFields(writer, run, parts, 0, run.count);
      count += run.count;
      continue;
    }
    run.detach();
    for (let at = 0; at < run.count; at++) {
      run.meter(context.ops.work, at);
      if (!isLiving(run, at)) continue;
      context.chargeReply(run.bytesOf(chargedParts, at, at + 1));
      addFields(writer, run, parts, at, at + 1);
      count++;
    }
  }
  return writer.finish(parts === "both" ? "map" : "array", count);
}

function addFields(
  writer: BulkWriter,
  run: Run,
  parts: ElementParts,
  from: number,
  to: number,
): void {
  const { bytes, nameStarts, nameEnds, valueStarts, valueEnds } = run;
  const hasNames = parts !== "values";
  const hasValues = parts !== "names";
  for (let at = from; at < to; at++) {
    if (hasNames) writer.add(bytes, nameStarts[at], nameEnds[at]);
    if (hasValues) writer.add(bytes, valueStarts[at], valueEnds[at]);
  }
}
