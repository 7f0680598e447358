import type { Bytes } from "../../base/bytes.ts";
import { BulkWriter } from "../../resp/bulk_writer.ts";
import {
  err,
  ErrorReply,
  NOT_INTEGER,
  type Reply,
  SYNTAX_ERROR,
  WRONG_TYPE,
} from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import {
  type Combination,
  combine,
  countCombined,
  EMPTY_INPUT,
  type ScoreRule,
} from "../../storage/collections/combine.ts";
import type { MemberBatch } from "../../storage/collections/member_batch.ts";
import type {
  CombinedInput,
  SetOperations,
  SortedSetOperations,
} from "../../storage/collections/types.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { ADDS_TO_KEY, countedReadCommand, type DataRun, writeCommand } from "../define.ts";
import { parseDouble, replyFormat } from "../numbers/double.ts";
import { OptionParser } from "../option_parser.ts";
import { LIMIT_NEGATIVE, parseAtLeast, parseOffset } from "../parse.ts";
import { storeCombination } from "../sets/store.ts";
import {
  type Aggregate,
  AGGREGATES,
  aggregatesByCount,
  numberOrZero,
  sortedBySize,
  type Source,
} from "./sources.ts";
import { storeSortedSet } from "./store.ts";
import { type Commands, verbatim } from "../rewrite.ts";
import { legacyCombine } from "./legacy.ts";

const WEIGHT_NOT_FLOAT = err("weight value is not a float");

/** The operation of a command and the form of its result. */
interface CommandForm {
  readonly name: string;
  readonly operation: Combination;
  readonly result: "reply" | "store" | "count";
}

interface Options {
  readonly weights: readonly number[] | undefined;
  readonly aggregate: Aggregate;
  /** AGGREGATE COUNT: every member counts as if its score were 1. */
  readonly ignoresScores: boolean;
  readonly withScores: boolean;
  /** 0: no limit. */
  readonly limit: number;
}

/**
 * ZUNION|ZINTER|ZDIFF numkeys key [key ...] [WEIGHTS weight ...] [AGGREGATE SUM|MIN|MAX|COUNT]
 * [WITHSCORES]; the STORE variants have a destination before numkeys; ZINTERCARD … [LIMIT limit].
 */
function combineHandler(form: CommandForm): DataRun {
  const keyCountAt = form.result === "store" ? 2 : 1;
  return (context, argv) => {
    const keyCount = parseOffset(argv[keyCountAt]);
    if (keyCount === undefined) return NOT_INTEGER;
    if (keyCount < 1) return err(`at least 1 input key is needed for '${form.name}' command`);
    if (keyCount > argv.length - keyCountAt - 1) return SYNTAX_ERROR;
    const optionsAt = keyCountAt + 1 + keyCount;
    const keys = argv.slice(keyCountAt + 1, optionsAt);
    const inputs = keys.map((key) => findInput(context, key));
    if (inputs.includes(WRONG_TYPE)) return WRONG_TYPE;
    const options = parseOptions(argv, optionsAt, keyCount, form);
    if (options instanceof ErrorReply) return options;
    const sources = inputs.map((input, i) => sourceOf(input, options.weights?.[i] ?? 1));
    if (form.result === "store" && context.version < SINCE.copiesKeepPositions) {
      const members = legacyCombine(form.operation, sources, options.aggregate);
      return storeSortedSet(context, argv[1], members, form.name);
    }
    if (form.result === "count" && context.version >= SINCE.chargedForWhatItHolds) {
      const smallestFirst = sortedBySize(sources).map(({ input }) => input);
      return countCombined(smallestFirst, form.operation, options.limit || Infinity);
    }
    const plan = planOf(form.operation, sources, options);
    if (form.result === "store") {
      const destination: Source | undefined = sources[keys.indexOf(argv[1])];
      return storeCombination(context, { key: argv[1], type: "zset", event: form.name }, {
        ...plan,
        combination: form.operation,
        destinationInput: destination?.input,
        rescores: destination?.weight !== 1 || options.ignoresScores,
      });
    }
    const limit = options.limit || Infinity;
    const members = combine(plan.inputs, form.operation, { score: plan.score, limit });
    if (form.result === "count") return members.length;
    return replyByScore(context, members, options.withScores);
  };
}

function replyByScore(context: DataContext, members: MemberBatch, withScores: boolean): Reply {
  const { scores } = members;
  const format = replyFormat(context.version);
  const writer = new BulkWriter();
  const order = members.orderBy(scores, context.ops.work);
  for (let i = 0; i < order.length; i++) {
    const at = order[i];
    context.chargeReply(members.nameLength(at));
    writer.add(members.source(at), members.start(at), members.end(at));
    if (withScores) writer.addScore(scores[at], format);
  }
  return writer.finish(withScores ? "scored" : "array", members.length);
}

type Input = SortedSetOperations | SetOperations | undefined | ErrorReply;

function findInput(context: DataContext, key: Bytes): Input {
  const type = context.find(key)?.type;
  if (type === undefined) return undefined;
  if (type !== "zset" && type !== "set") return WRONG_TYPE;
  // A tenant is charged for a second lookup, as in all versions, but the key is one keyspace hit.
  return context.findSilently(key) && context.ops.collection(context.db, key, type);
}

function sourceOf(input: Input, weight: number): Source {
  const isMissing = input === undefined || input instanceof ErrorReply;
  return { input: isMissing ? EMPTY_INPUT : input, weight };
}

/** The inputs in the order of their combination, and the rule for their scores. */
function planOf(
  operation: Combination,
  sources: readonly Source[],
  { aggregate, ignoresScores }: Options,
): { readonly inputs: readonly CombinedInput[]; readonly score: ScoreRule } {
  const sorted = operation === "diff" ? sources : sortedBySize(sources);
  const weighted = (at: number, score: number) => sorted[at].weight * (ignoresScores ? 1 : score);
  // Infinity times 0 is NaN. It counts as 0, except in the later inputs of an intersection.
  const score: ScoreRule = {
    first: (at, score) => numberOrZero(weighted(at, score)),
    next: (total, at, score) => {
      const weightedScore = weighted(at, score);
      return aggregate(total, operation === "union" ? numberOrZero(weightedScore) : weightedScore);
    },
  };
  return { inputs: sorted.map(({ input }) => input), score };
}

function parseOptions(
  argv: readonly Bytes[],
  start: number,
  keyCount: number,
  { operation, result }: CommandForm,
): Options | ErrorReply {
  const isWeighted = operation !== "diff" && result !== "count";
  const options = {
    weights: undefined as number[] | undefined,
    aggregate: AGGREGATES.sum,
    ignoresScores: false,
    withScores: false,
    limit: 0,
  };
  for (const parser = new OptionParser(argv, start); !parser.isDone;) {
    if (isWeighted && parser.accept("weights", keyCount)) {
      options.weights = [];
      for (let left = keyCount; left > 0; left--) {
        const weight = parseDouble(parser.take());
        if (weight === undefined) return WEIGHT_NOT_FLOAT;
        options.weights.push(weight);
      }
    } else if (isWeighted && parser.accept("aggregate", 1)) {
      const arg = parser.takeName();
      options.ignoresScores = arg === "count";
      const aggregate = options.ignoresScores ? "sum" : arg;
      if (!Object.hasOwn(AGGREGATES, aggregate)) return SYNTAX_ERROR;
      options.aggregate = AGGREGATES[aggregate];
    } else if (result === "reply" && parser.accept("withscores")) options.withScores = true;
    else if (result === "count" && parser.accept("limit", 1)) {
      const limit = parseAtLeast(0, parser.take(), LIMIT_NEGATIVE);
      if (limit instanceof ErrorReply) return limit;
      options.limit = limit;
    } else return SYNTAX_ERROR;
  }
  return options;
}

/**
 * Replicates ZUNIONSTORE and ZINTERSTORE verbatim unless the result may differ: a sum of three or
 * more scores depends on the order of addition, which each server chooses.
 */
function rewriteStore(argv: readonly Bytes[]): Commands | undefined {
  const count = Number(argv[2]);
  const aggregate = argv.slice(3 + count).findLast((arg) => /^(sum|min|max|count)$/i.test(arg));
  const kind = aggregate?.toLowerCase() ?? "sum";
  return !aggregatesByCount(argv) && (kind !== "sum" || count <= 2) ? [argv] : undefined;
}

/** Defines ZUNION, ZINTER or ZDIFF, and its variant that stores the result. */
function commandsOf(operation: "union" | "inter" | "diff"): Command[] {
  const name = `z${operation}`;
  const store = combineHandler({ name: `${name}store`, operation, result: "store" });
  return [
    countedReadCommand(name, -3, combineHandler({ name, operation, result: "reply" })),
    writeCommand(`${name}store`, -4, store, {
      ...ADDS_TO_KEY,
      copiesData: "always",
      rewrite: operation === "diff" ? verbatim : rewriteStore,
    }),
  ];
}

const zintercard = combineHandler({ name: "zintercard", operation: "inter", result: "count" });

/** The commands on several sorted sets. */
export const zsetCombineCommands: readonly Command[] = [
  ...commandsOf("union"),
  ...commandsOf("inter"),
  ...commandsOf("diff"),
  countedReadCommand("zintercard", -3, zintercard),
];
