import type { Bytes } from "../../../base/bytes.ts";
import { STATE_VERSION_NEWEST } from "../../../state_versions.ts";
import type { JsonLocation } from "../../../storage/json/change.ts";
import type { WorkMeter } from "../../../storage/meters/work_meter.ts";
import { isContainer, JsonObject, type JsonValue } from "../../../storage/json/value.ts";
import { conditionHolds } from "./condition.ts";
import { type JsonPath, PathError, type Segment, type Selector } from "./path.ts";
import { estimate } from "../../../storage/meters/estimates.ts";

/** A selected value, with the chain of parents that leads to it. */
export interface Match {
  readonly value: JsonValue;
  /** Undefined for the root. */
  readonly parent: Match | undefined;
  /** The name or index in the parent. */
  readonly step: Bytes | number;
}

export interface SelectOptions {
  /** `..` selects from the inner values of a value before the value itself. */
  readonly deepestFirst?: boolean;
  /** Counts the values that are visited. */
  readonly work?: WorkMeter;
  /** The version of the state machine. Default: the newest. */
  readonly version?: number;
}

/** The units of work to look into an object or an array. */
const VISIT_UNITS = 4;

/**
 * The maximum number of matches in one selection. The document's size is no bound, because a path
 * such as `$..*..*..*` has more matches than the document has values.
 */
const MATCHES_MAX = 2 ** 22;
/** The memory of matches is checked once per this many matches. */
const MATCHES_PER_MEMORY_CHECK = 1024;

/**
 * Returns the values at a path, in the document's order. Throws PathError if there are too many.
 */
export function select(root: JsonValue, path: JsonPath, options: SelectOptions = {}): Match[] {
  return new Selection(root, options).from(root, path.segments);
}

/** The location of a match in its document. */
export function locationOf(match: Match): JsonLocation {
  const location: (Bytes | number)[] = [];
  for (let at = match; at.parent !== undefined; at = at.parent) location.push(at.step);
  return location.reverse();
}

/** Finds the matches of a path and of the paths in its filters. */
export class Selection {
  readonly root: JsonValue;
  readonly version: number;
  readonly work: WorkMeter | undefined;
  readonly #deepestFirst: boolean;
  #matchesLeft = MATCHES_MAX;

  constructor(root: JsonValue, options: SelectOptions) {
    this.root = root;
    this.version = options.version ?? STATE_VERSION_NEWEST;
    this.work = options.work;
    this.#deepestFirst = options.deepestFirst ?? false;
  }

  from(value: JsonValue, segments: readonly Segment[]): Match[] {
    let matches: Match[] = [{ value, parent: undefined, step: 0 }];
    for (const { isDeep, selectors } of segments) {
      const found: Match[] = [];
      for (const match of matches) {
        if (isDeep) this.#selectDeep(match, selectors, found);
        else this.#applySelectors(match, selectors, found);
      }
      matches = found;
    }
    return matches;
  }

  #selectDeep(match: Match, selectors: readonly Selector[], found: Match[]): void {
    this.work?.spend(VISIT_UNITS);
    if (!this.#deepestFirst) this.#applySelectors(match, selectors, found);
    const { value } = match;
    const children = valuesIn(value);
    for (let at = 0; at < children.length; at++) {
      if (!isContainer(children[at])) continue;
      const step = value instanceof JsonObject ? value.names[at] : at;
      this.#selectDeep({ value: children[at], parent: match, step }, selectors, found);
    }
    if (this.#deepestFirst) this.#applySelectors(match, selectors, found);
  }

  #applySelectors(match: Match, selectors: readonly Selector[], found: Match[]): void {
    this.work?.charge(selectors.length / 4);
    for (const selector of selectors) this.#applySelector(match, selector, found);
  }

  #applySelector(parent: Match, selector: Selector, found: Match[]): void {
    const { value } = parent;
    if (selector.kind === "name") {
      const child = value instanceof JsonObject ? value.get(selector.name) : undefined;
      if (child !== undefined) this.#addMatch(found, child, parent, selector.name);
      return;
    }
    if (selector.kind === "index" || selector.kind === "slice") {
      if (!Array.isArray(value)) return;
      const [start, end, step] = rangeOf(selector, value.length);
      for (let at = start; at < end; at += step) this.#addMatch(found, value[at], parent, at);
      return;
    }
    const children = valuesIn(value);
    this.work?.spend(children.length);
    for (let at = 0; at < children.length; at++) {
      const child = children[at];
      if (selector.kind === "filter" && !conditionHolds(selector.condition, child, this)) continue;
      const step = value instanceof JsonObject ? value.names[at] : at;
      this.#addMatch(found, child, parent, step);
    }
  }

  #addMatch(found: Match[], value: JsonValue, parent: Match, step: Bytes | number): void {
    if (--this.#matchesLeft < 0) {
      throw new PathError(`ERR the path matches more than ${MATCHES_MAX} values`);
    }
    this.work?.charge(1);
    found.push({ value, parent, step });
    if (found.length % MATCHES_PER_MEMORY_CHECK !== 0) return;
    const memory = this.work?.memory;
    const estimateName = memory?.isWriting ? "jsonWriteMatch" : "jsonReadMatch";
    memory?.need(found.length * estimate(estimateName, this.version));
  }
}

function valuesIn(value: JsonValue): readonly JsonValue[] {
  if (value instanceof JsonObject) return value.values;
  return Array.isArray(value) ? value : [];
}

/** The index range that an index or a slice selects. */
function rangeOf(
  selector: Extract<Selector, { readonly kind: "index" | "slice" }>,
  length: number,
): readonly [start: number, end: number, step: number] {
  const fromStart = (index: number) => index < 0 ? index + length : index;
  if (selector.kind === "index") {
    const at = fromStart(selector.index);
    return at < 0 || at >= length ? [0, 0, 1] : [at, at + 1, 1];
  }
  const { start = 0, end = length, step } = selector;
  return [Math.max(0, fromStart(start)), Math.min(length, fromStart(end)), step];
}
