import type { Bytes } from "../../base/bytes.ts";
import { SINCE } from "../../state_versions.ts";
import type { HashField, HashOperations } from "../../storage/collections/types.ts";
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

type Pair = readonly [name: Bytes, value: Bytes];

function livingPairs(context: DataContext, hash: HashOperations): Iterable<Pair> {
  return hash.nextExpiryMs === NO_EXPIRY ? hash.pairs() : unexpiredPairs(context, hash);
}

function* unexpiredPairs(context: DataContext, hash: HashOperations): Iterable<Pair> {
  for (const [name, field] of hash.entries()) {
    if (context.isLiving(field)) yield [name, field.value];
  }
}

/** Returns the unexpired fields with their values, in stored order. */
export function livingFields(
  context: DataContext,
  hash: HashOperations,
): Pair[] {
  const living: Pair[] = [];
  for (const pair of livingPairs(context, hash)) {
    context.take(pair[0].length + pair[1].length);
    living.push(pair);
  }
  return living;
}

/** Returns only the names, or only the values, of the unexpired fields. */
export function livingParts(
  context: DataContext,
  hash: HashOperations,
  part: "name" | "value",
): Bytes[] {
  const isChargedForBoth = context.version < SINCE.chargedForWhatItHolds;
  const parts: Bytes[] = [];
  for (const pair of livingPairs(context, hash)) {
    const taken = pair[part === "name" ? 0 : 1];
    context.take(isChargedForBoth ? pair[0].length + pair[1].length : taken.length);
    parts.push(taken);
  }
  return parts;
}
