import type { Bytes } from "../../../base/bytes.ts";
import type { EntryRange } from "../../../storage/pages/paged_value.ts";
import { spansOf } from "../../geo/geohash.ts";
import {
  ALL_DOCUMENTS,
  numberTerm,
  postings,
  postingsWithPrefix,
  stemList,
  termList,
} from "../index/layout.ts";
import type { Field } from "../index/schema.ts";
import type { SearchIndex } from "../index/search_index.ts";
import { COST, type Task } from "../task.ts";
import type { Query, TermPattern, VectorTerm } from "./query.ts";
import type { Pacer } from "./scan.ts";

/** Entries whose tags are the ids of candidates. */
export type IdSource =
  /** With `test`, only the postings of the terms that pass it. */
  | { readonly range: EntryRange; readonly test?: (term: Bytes) => boolean }
  /** The vectors within a distance. */
  | { readonly near: VectorTerm & { readonly radius: number } };

/** Where to find all matches of a query. */
export interface Plan {
  readonly sources: readonly IdSource[];
  /**
   * The number of entries in the sources. Unless `isCounted`, it is only an estimate, because the
   * index may change while the plan is made.
   */
  readonly size: number;
  /** Whether all candidates match, so that their documents need not be read. */
  readonly isExact: boolean;
  /**
   * Whether the plan is one range with exactly one entry for each match, so `size` is the total.
   */
  readonly isCounted: boolean;
}

/**
 * Chooses the candidates for a query. For an "and", the plan scans the operand with the fewest
 * entries, which the tree counts in logarithmic time. The other operands are checked for each
 * document.
 */
export function* planOf(index: SearchIndex, query: Query, pacer: Pacer): Task<Plan> {
  function* plansOf(parts: readonly Query[]): Task<Plan[]> {
    const plans: Plan[] = [];
    for (const part of parts) {
      if (pacer.shouldYield(COST.large)) yield* pacer.pause();
      plans.push(yield* planOf(index, part, pacer));
    }
    return plans;
  }
  /** `isUnique`: no document has more than one entry in a source. */
  const scanPlan = (
    sources: readonly IdSource[],
    { isExact = true, isUnique = false } = {},
  ): Plan => {
    let size = 0;
    for (const source of sources) {
      size += "near" in source ? index.progress.documents : index.count(source.range);
    }
    return { sources, size, isExact, isCounted: isUnique && isExact && sources.length === 1 };
  };
  switch (query.kind) {
    case "all":
    case "optional":
      return scanPlan([{ range: ALL_DOCUMENTS }], { isUnique: true });
    case "not":
    case "missing":
    case "keys":
      return scanPlan([{ range: ALL_DOCUMENTS }], { isExact: false });
    case "weighted":
    case "constant":
      return yield* planOf(index, query.part, pacer);
    case "and":
    case "phrase": {
      const parts = query.kind === "phrase"
        ? query.parts.map((words): Query => ({ kind: "or", parts: words }))
        : query.parts;
      const plans = yield* plansOf(parts);
      const { sources, size } = plans.reduce((best, plan) => plan.size < best.size ? plan : best);
      return { sources, size, isExact: false, isCounted: false };
    }
    case "or": {
      const plans = yield* plansOf(query.parts);
      return {
        sources: plans.flatMap(({ sources }) => sources),
        size: plans.reduce((sum, { size }) => sum + size, 0),
        isExact: plans.every(({ isExact }) => isExact),
        isCounted: false,
      };
    }
    case "word":
      return scanPlan(query.fields.flatMap((field) => termSources(field, query.pattern)));
    case "tag": {
      const isUnique = query.pattern.kind === "exact";
      return scanPlan(termSources(query.field, query.pattern), { isUnique });
    }
    case "range": {
      const ranges = query.min > query.max ? [] : [rangeOf(query.field, query.min, query.max)];
      const isUnique = !index.progress.multiValued.includes(query.field.number);
      return scanPlan(ranges, { isUnique });
    }
    case "geo": {
      const ranges = spansOf(query.shape).map(({ from, to }) => rangeOf(query.field, from, to));
      return scanPlan(ranges, { isExact: false });
    }
    case "near":
      return scanPlan([{ near: query }], { isExact: query.doubleProbe === undefined });
  }
}

function rangeOf(field: Field, min: number, max: number): IdSource {
  return { range: postings(termList(field), numberTerm(min), numberTerm(max)) };
}

/** The postings of the terms that a pattern selects in a field. */
function termSources(field: Field, pattern: TermPattern): IdSource[] {
  const list = termList(field);
  if (pattern.kind === "expanded") {
    return [{ range: postingsWithPrefix(list, pattern.prefix), test: pattern.test }];
  }
  const ranges = [postings(list, pattern.term)];
  if (pattern.kind === "stemmed" && !field.flags.includes("NOSTEM")) {
    ranges.push(postings(stemList(field), pattern.stem));
    if (pattern.stem !== pattern.term) ranges.push(postings(list, pattern.stem));
  }
  return ranges.map((range) => ({ range }));
}
