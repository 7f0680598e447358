import type { Bytes } from "../../../base/bytes.ts";
import type { JsonLocation } from "../../../storage/json/change.ts";
import { JsonObject, type JsonValue } from "../../../storage/json/value.ts";
import { locationOf, type Match } from "./select.ts";

/** The locations of matches, as a tree. */
interface Branch {
  /** Created lazily, because most branches have no children and a map would triple their size. */
  children?: Map<Bytes | number, Branch>;
  /** The index of the first match that has this location. */
  match?: number;
}

/** Builds the tree. `repeats` maps each duplicate match to the first match at the same location. */
function treeOf(matches: readonly Match[], repeats?: Map<number, number>): Branch {
  const root: Branch = { children: undefined, match: undefined };
  for (const [index, match] of matches.entries()) {
    let branch = root;
    for (const step of locationOf(match)) {
      branch.children ??= new Map();
      branch = branch.children.getOrInsert(step, { children: undefined, match: undefined });
    }
    if (branch.match === undefined) branch.match = index;
    else repeats?.set(index, branch.match);
  }
  return root;
}

/** Orders later elements first, so that removing one does not shift the others. */
function stepsInRemovalOrder(branch: Branch): (Bytes | number)[] {
  return [...branch.children?.keys() ?? []].sort((a, b) => {
    if (typeof a === "number") return (b as number) - a;
    const indexA = indexOf(a);
    const indexB = indexOf(b as Bytes);
    if (indexA !== undefined && indexB !== undefined) return indexB - indexA;
    // Other names precede those that are numbers.
    if (indexA !== undefined) return 1;
    if (indexB !== undefined) return -1;
    return a < b ? -1 : 1;
  });
}

/** RedisJSON sorts names that are numbers as if they were indexes. */
function indexOf(name: Bytes): number | undefined {
  return /^\d{1,15}$/.test(name) ? Number(name) : undefined;
}

/**
 * The distinct locations of the matches that are not nested in another match, in an order in which
 * they can be removed.
 */
export function outermostLocations(matches: readonly Match[]): JsonLocation[] {
  const locations: JsonLocation[] = [];
  const visit = (branch: Branch, location: JsonLocation) => {
    if (branch.match !== undefined) {
      locations.push(location);
      return;
    }
    for (const step of stepsInRemovalOrder(branch)) {
      visit(branch.children!.get(step)!, location.concat(step));
    }
  };
  visit(treeOf(matches), []);
  return locations;
}

/**
 * Calls `change` once for each location of the matches, inner locations first, so that no change
 * shifts a location that is still to be visited. `index` is the index of the match. Returns the
 * results in the order of the matches.
 */
export function changeEach<T>(
  matches: readonly Match[],
  change: (value: JsonValue, location: JsonLocation, index: number) => T,
): T[] {
  const results: T[] = new Array(matches.length);
  const visit = (branch: Branch, location: JsonLocation) => {
    for (const step of stepsInRemovalOrder(branch)) {
      visit(branch.children!.get(step)!, location.concat(step));
    }
    const { match } = branch;
    if (match !== undefined) results[match] = change(matches[match].value, location, match);
  };
  const repeats = new Map<number, number>();
  visit(treeOf(matches, repeats), []);
  for (const [index, first] of repeats) results[index] = results[first];
  return results;
}

/** The value at a location; undefined if there is none. */
export function valueAt(root: JsonValue, location: JsonLocation): JsonValue | undefined {
  let value: JsonValue | undefined = root;
  for (const step of location) {
    if (value instanceof JsonObject) value = value.get(step as Bytes);
    else if (Array.isArray(value)) value = value[step as number];
    else return undefined;
  }
  return value;
}
