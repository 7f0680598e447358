import type { Bytes } from "../../base/bytes.ts";
import { BulkWriter } from "../../resp/bulk_writer.ts";
import { ErrorReply, type Reply, SYNTAX_ERROR } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import {
  type Combination,
  combine,
  countCombined,
  EMPTY_INPUT,
} from "../../storage/collections/combine.ts";
import type { MemberBatch } from "../../storage/collections/member_batch.ts";
import type { CombinedInput, SetOperations } from "../../storage/collections/types.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import {
  ADDS_TO_KEY,
  ALL_KEYS,
  countedReadCommand,
  type DataRun,
  type DataTraits,
  readCommand,
  writeCommand,
} from "../define.ts";
import { HyperLogLog } from "../hyperloglogs/value.ts";
import { OptionParser } from "../option_parser.ts";
import { LIMIT_NEGATIVE, NUMKEYS_NOT_POSITIVE, NUMKEYS_TOO_LARGE, parseAtLeast } from "../parse.ts";
import { setInReplyOrder } from "./members.ts";
import { storeCombination } from "./store.ts";

/** The sets at several keys; undefined for a missing key. */
type Sets = readonly (SetOperations | undefined)[];

function setsAt(context: DataContext, keys: readonly Bytes[]): Sets | ErrorReply {
  const sets: (SetOperations | undefined)[] = [];
  for (const key of keys) {
    const set = context.read(key, "set");
    if (set instanceof ErrorReply) return set;
    sets.push(set);
  }
  return sets;
}

function inputsOf(combination: Combination, sets: Sets): CombinedInput[] {
  const inputs = sets.map((set) => set ?? EMPTY_INPUT);
  // Redis looks up the members of the smallest set in the others.
  return combination === "inter" ? inputs.sort((a, b) => a.size - b.size) : inputs;
}

/** SINTER|SUNION|SDIFF key [key ...] */
function combineHandler(combination: Combination): DataRun {
  return (context, argv) => {
    const sets = setsAt(context, argv.slice(1));
    if (sets instanceof ErrorReply) return sets;
    const members = combine(inputsOf(combination, sets), combination);
    const order = members.orderBy(members.insertions, context.ops.work);
    const writer = new BulkWriter();
    addInOrder(writer, members, order);
    return setInReplyOrder(writer.finish("set", members.length));
  };
}

function addInOrder(writer: BulkWriter, members: MemberBatch, order: Int32Array): void {
  for (let i = 0; i < order.length; i++) {
    const at = order[i];
    writer.add(members.source(at), members.start(at), members.end(at));
  }
}

/** SINTERSTORE|SUNIONSTORE|SDIFFSTORE destination key [key ...] */
function storeHandler(event: Bytes, combination: Combination): DataRun {
  return (context, argv) => {
    const [, destination] = argv;
    const sourceKeys = argv.slice(2);
    const sets = setsAt(context, sourceKeys);
    if (sets instanceof ErrorReply) return sets;
    const inputs = inputsOf(combination, sets);
    // Undefined unless the destination is also a source.
    const destinationInput = sets[sourceKeys.indexOf(destination)];
    return storeCombination(context, { key: destination, type: "set", event }, {
      combination,
      inputs,
      destinationInput,
    });
  };
}

/** SINTERCARD|SDIFFCARD numkeys key [key ...] [LIMIT limit] */
function countHandler(combination: Combination): DataRun {
  return (context, argv) => {
    const request = parseCount(context, argv);
    if (request instanceof ErrorReply) return request;
    if (request.isApproximate) return SYNTAX_ERROR;
    return countOf(context, combination, request);
  };
}

/** SUNIONCARD numkeys key [key ...] [APPROX] [LIMIT limit] */
function sunioncard(context: DataContext, argv: readonly Bytes[]): Reply {
  const request = parseCount(context, argv);
  if (request instanceof ErrorReply) return request;
  const { sets, limit, isApproximate } = request;
  if (!isApproximate) return countOf(context, "union", request);
  const hyperLogLog = HyperLogLog.empty();
  for (const set of sets) for (const member of set?.members() ?? []) hyperLogLog.add(member);
  return Math.min(Number(hyperLogLog.cardinality()), limit);
}

function countOf(
  { version }: DataContext,
  combination: Combination,
  { sets, limit }: CountRequest,
): number {
  const inputs = inputsOf(combination, sets);
  if (version < SINCE.chargedForWhatItHolds) return combine(inputs, combination, { limit }).length;
  return countCombined(inputs, combination, limit);
}

interface CountRequest {
  readonly sets: Sets;
  /** Infinity when there is none. */
  readonly limit: number;
  readonly isApproximate: boolean;
}

function parseCount(context: DataContext, argv: readonly Bytes[]): CountRequest | ErrorReply {
  const keyCount = parseAtLeast(1, argv[1], NUMKEYS_NOT_POSITIVE);
  if (keyCount instanceof ErrorReply) return keyCount;
  if (keyCount > argv.length - 2) return NUMKEYS_TOO_LARGE;
  let limit = 0;
  let isApproximate = false;
  for (const parser = new OptionParser(argv, 2 + keyCount); !parser.isDone;) {
    if (parser.accept("approx")) isApproximate = true;
    else if (parser.accept("limit", 1)) {
      const parsed = parseAtLeast(0, parser.take(), LIMIT_NEGATIVE);
      if (parsed instanceof ErrorReply) return parsed;
      limit = parsed;
    } else return SYNTAX_ERROR;
  }
  const sets = setsAt(context, argv.slice(2, 2 + keyCount));
  if (sets instanceof ErrorReply) return sets;
  return { sets, limit: limit === 0 ? Infinity : limit, isApproximate };
}

const STORE_TRAITS: DataTraits = { ...ADDS_TO_KEY, keys: ALL_KEYS, copiesData: "always" };

/** The commands that combine sets. */
export const setAlgebraCommands: readonly Command[] = [
  readCommand("sinter", -2, combineHandler("inter"), { keys: ALL_KEYS }),
  readCommand("sunion", -2, combineHandler("union"), { keys: ALL_KEYS }),
  readCommand("sdiff", -2, combineHandler("diff"), { keys: ALL_KEYS }),
  writeCommand("sinterstore", -3, storeHandler("sinterstore", "inter"), STORE_TRAITS),
  writeCommand("sunionstore", -3, storeHandler("sunionstore", "union"), STORE_TRAITS),
  writeCommand("sdiffstore", -3, storeHandler("sdiffstore", "diff"), STORE_TRAITS),
  countedReadCommand("sintercard", -3, countHandler("inter")),
  countedReadCommand("sunioncard", -3, sunioncard),
  countedReadCommand("sdiffcard", -3, countHandler("diff")),
];
