import type { Bytes } from "../../../base/bytes.ts";
import { MapReply, type Reply } from "../../../resp/reply.ts";
import { fail } from "../../command_error.ts";
import type { LocalContext } from "../../local_context.ts";
import { quoteArgument } from "../arguments.ts";
import { compareKeys, matchingIds } from "../query/execute.ts";
import { sortInSlices } from "../sliced.ts";
import { COST, Outdated, type Task } from "../task.ts";
import {
  type AggregateState,
  type Aggregator,
  Bucket,
  type NamedAggregation,
  Operand,
} from "./aggregator.ts";
import { GROUPINGS } from "./buckets.ts";
import { JsonMembers, parseArgument } from "./json_arguments.ts";
import { METRICS } from "./metrics.ts";
import { readIndexOr } from "./read.ts";
import { Regexes } from "./regex.ts";
import { parseRetriever } from "./retrievers.ts";

const AGGREGATIONS_MAX = 64;

/**
 * SEARCH.AGGREGATE index filter aggregations. As for FT.AGGREGATE, the set of matches is taken at
 * one log index, and their values may be newer.
 */
export function searchAggregate(
  local: LocalContext,
  argv: readonly Bytes[],
): Reply | Promise<Reply> {
  const what = "The argument with the aggregations";
  const aggregationsJson = parseArgument(what, argv[3]);
  return readIndexOr(null, local, argv[1], function* (taskContext, index) {
    const regexes = new Regexes(taskContext);
    const { context } = regexes;
    const { query } = parseRetriever(index, regexes, argv[2]).filter;
    const state = { index, regexes, aggregationCount: 0, bucketCount: 0 };
    const aggregations = parseAggregations(
      state,
      new JsonMembers(what, aggregationsJson),
      /* isOutermost */ true,
    );
    const rootBucket = new Bucket(aggregations);
    for (const id of yield* matchingIds(context, index, { query })) {
      if (context.shouldYield(COST.medium)) yield;
      if (index.isClosed) throw new Outdated();
      const document = index.document(id);
      if (document === undefined) continue;
      if (context.seesAllKeys || context.isVisible(document.key)) yield* rootBucket.add(document);
    }
    return new MapReply(yield* rootBucket.entries());
  });
}

function parseAggregations(
  state: AggregateState,
  members: JsonMembers,
  isOutermost: boolean,
): NamedAggregation[] {
  return members.takeRest().map(([name, value]) => {
    if (++state.aggregationCount > AGGREGATIONS_MAX) {
      fail(`A command may have ${AGGREGATIONS_MAX} aggregations`);
    }
    const what = `Aggregation ${quoteArgument(name)}`;
    const parts = new JsonMembers(what, value);
    const inner = parts.object("$aggs");
    const [[operator, options] = ["", null], ...others] = parts.takeRest();
    const grouping = GROUPINGS.get(operator);
    const parse = grouping ?? (operator === "$facet" ? facet : METRICS.get(operator));
    if (parse === undefined || others.length > 0) {
      const knownOperators = [...METRICS.keys(), ...GROUPINGS.keys(), "$facet"];
      fail(`${what} needs exactly one of the operators ${knownOperators.join(", ")}`);
    }
    if (inner !== undefined && grouping === undefined) {
      fail(`${what} cannot have $aggs, as ${operator} has no buckets for them`);
    }
    if (operator === "$facet" && !isOutermost) fail(`${what} cannot use $facet within $aggs`);
    const operand = new Operand(state, new JsonMembers(what, options));
    const nested = inner ? parseAggregations(state, inner, /* isOutermost */ false) : [];
    const aggregator = parse(operand, nested);
    operand.options.rejectUnknown();
    return { name, operator, aggregator };
  });
}

const DEPTH_MAX = 32;

/** A path, and the number of documents at or below it. */
class FacetNode {
  readonly path: Bytes;
  readonly children = new Map<Bytes, FacetNode>();
  count = 0;
  /** The ordinal of the last counted document, which may have several values below the path. */
  lastCountedOrdinal = 0;

  constructor(path: Bytes) {
    this.path = path;
  }
}

/** `$facet`: counts the documents for the paths below one path. */
function facet(operand: Operand): Aggregator {
  const { options, context } = operand.requireFieldType(["FACET"]);
  const path = options.text("path") ?? options.failMissing("path");
  if (!path.startsWith("/")) throw options.invalidError("path", "a path that begins with /");
  const base = path.replace(/\/$/, "");
  const depth = options.integer("depth", 1, DEPTH_MAX) ?? 1;
  const size = options.integer("size", 1) ?? 10;
  const countMin = options.integer("minDocCount", 0) ?? 1;
  const [by, direction] = operand.order(["count", "path"]);
  const compare = (a: FacetNode, b: FacetNode) =>
    direction * (by === "count" ? a.count - b.count : compareKeys(a.path, b.path)) ||
    compareKeys(a.path, b.path);

  function* replyOf(node: FacetNode, level: number): Task<Reply> {
    const sortedChildren = yield* sortInSlices([...node.children.values()], compare, context);
    const shownChildren = sortedChildren.filter(({ count }) => count >= countMin).slice(0, size);
    operand.countReplyBuckets(shownChildren.length);
    const sum = (nodes: FacetNode[]) => nodes.reduce((total, { count }) => total + count, 0);
    const entries: [Bytes, Reply][] = level === 0
      ? [["path", path]]
      : [["path", node.path], ["docCount", node.count]];
    entries.push(["sumOtherDocCount", sum(sortedChildren) - sum(shownChildren)]);
    const children: Reply[] = [];
    for (const child of shownChildren) children.push(yield* replyOf(child, level + 1));
    if (level === 0 || children.length > 0) entries.push(["children", children]);
    if (context.shouldYield(COST.small)) yield;
    return new MapReply(entries);
  }

  return () => {
    const root = new FacetNode(base);
    let documentOrdinal = 0;
    return {
      *add(document) {
        documentOrdinal++;
        for (const value of operand.valuesOf(document) as readonly Bytes[]) {
          if (!value.startsWith(base + "/")) continue;
          let node = root;
          for (const name of value.slice(base.length + 1).split("/", depth)) {
            if (name === "") break;
            if (!node.children.has(name)) {
              operand.holdItems(1, node.path.length + name.length);
              node.children.set(name, new FacetNode(`${node.path}/${name}`));
            }
            node = node.children.get(name)!;
            if (node.lastCountedOrdinal !== documentOrdinal) node.count++;
            node.lastCountedOrdinal = documentOrdinal;
          }
          if (context.shouldYield(depth)) yield;
        }
      },
      reply: () => replyOf(root, /* level */ 0),
    };
  };
}
