import type { Bytes } from "../../../base/bytes.ts";
import type { JsonValue } from "../../../storage/json/value.ts";

/** What a segment of a path selects from an array or object. */
export type Selector =
  | { readonly kind: "name"; readonly name: Bytes }
  | { readonly kind: "index"; readonly index: number }
  | {
    readonly kind: "slice";
    readonly start: number | undefined;
    readonly end: number | undefined;
    readonly step: number;
  }
  | { readonly kind: "all" }
  | { readonly kind: "filter"; readonly condition: Condition };

export interface Segment {
  /** `..`: selects from a value and from all values in it. */
  readonly isDeep: boolean;
  /** Several for a union, as `["a","b"]`. */
  readonly selectors: readonly Selector[];
}

export interface JsonPath {
  /** Whether the path has the syntax of RedisJSON 1, whose replies have a single value. */
  readonly isLegacy: boolean;
  /** Empty for the root. */
  readonly segments: readonly Segment[];
  /** The log asks for inner values first: see ../reply_order.ts. */
  readonly deepestFirst?: boolean;
}

/** A path in a filter, from the current value (`@`) or from the root (`$`). */
export interface Query {
  readonly kind: "query";
  readonly isFromRoot: boolean;
  readonly segments: readonly Segment[];
}

export type Operand = Query | { readonly kind: "value"; readonly value: JsonValue };

export type Comparison = "==" | "!=" | "<" | "<=" | ">" | ">=" | "=~";

export type Condition =
  | { readonly kind: "or" | "and"; readonly parts: readonly Condition[] }
  | { readonly kind: "not"; readonly condition: Condition }
  | { readonly kind: "exists"; readonly query: Query }
  | {
    readonly kind: "compare";
    readonly comparison: Comparison;
    readonly left: Operand;
    readonly right: Operand;
  };

/** A path is invalid, or takes too long. The message is for the client. */
export class PathError extends Error {
  override name = "PathError";
}

/** Returns the last selector of a path of names and indexes alone; undefined for other paths. */
export function lastStep({ segments }: JsonPath): Bytes | number | undefined {
  let last: Bytes | number | undefined;
  for (const { isDeep, selectors: [selector, ...others] } of segments) {
    if (isDeep || others.length > 0) return undefined;
    if (selector.kind === "name") last = selector.name;
    else if (selector.kind === "index") last = selector.index;
    else return undefined;
  }
  return last;
}
