import type { Bytes } from "../../base/bytes.ts";
import { SINCE } from "../../state_versions.ts";
import type { HashField, HashOperations } from "../../storage/collections/types.ts";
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

/** Returns the unexpired fields with their values, in stored order. */
export function livingFields(
  context: DataContext,
  hash: HashOperations,
): (readonly [name: Bytes, value: Bytes])[] {
  const living: (readonly [Bytes, Bytes])[] = [];
  for (const [name, field] of hash.entries()) {
    if (!context.isLiving(field)) continue;
    context.take(name.length + field.value.length);
    living.push([name, field.value]);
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
  for (const [name, field] of hash.entries()) {
    if (!context.isLiving(field)) continue;
    const taken = part === "name" ? name : field.value;
    context.take(isChargedForBoth ? name.length + field.value.length : taken.length);
    parts.push(taken);
  }
  return parts;
}
