import type { Bytes } from "../base/bytes.ts";
import type { AllRows } from "../storage/collections/all_rows.ts";
import type { ElementRow } from "../storage/collections/element_tables.ts";
import type { NewCollection } from "../storage/collections/types.ts";
import { NameMap } from "../storage/keys/name_map.ts";
import type { WorkMeter } from "../storage/keys/work_meter.ts";
import type { DataContext } from "./data_context.ts";

/** From so many elements on, a new collection is given all at once. */
export const MANY_ELEMENTS = 2000;

/** Whether no two names are the same. */
export function areDistinct(names: readonly Bytes[], work: WorkMeter | undefined): boolean {
  // A Set of a million names stands still for 100 ms when it grows.
  const known = new NameMap<true>();
  for (const name of names) {
    if (known.get(name)) return false;
    known.add(name, true);
    work?.step();
  }
  return true;
}

/** The elements for `takeNew`. `restOf`: the columns behind the name and the place. */
export function newElements(
  names: readonly Bytes[],
  work: WorkMeter | undefined,
  restOf: (at: number) => ElementRow = () => [],
): AllRows {
  const { length } = names;
  let stringBytes = 0;
  for (let at = 0; at < length; at++) {
    work?.step();
    stringBytes += names[at].length;
    for (const value of restOf(at)) if (typeof value === "string") stringBytes += value.length;
  }
  return { length, row: (at) => [names[at], at + 1, ...restOf(at)], stringBytes };
}

/** Gives a new collection many elements at once. Returns false if it has some, or a name is twice. */
export function takesAtOnce(
  { ops }: DataContext,
  collection: NewCollection & { readonly size: number },
  names: readonly Bytes[],
  restOf?: (at: number) => ElementRow,
): boolean {
  if (collection.size > 0 || !areDistinct(names, ops.work)) return false;
  collection.takeNew(newElements(names, ops.work, restOf));
  return true;
}
