import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply, NOT_INTEGER, SYNTAX_ERROR } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import type { NodeLimits } from "../../storage/streams/nodes.ts";
import type { TrimRequest } from "../../storage/streams/types.ts";
import { OptionParser } from "../option_parser.ts";
import { parseOffset } from "../parse.ts";
import { type NewId, parseId, parseNewId } from "./id.ts";
import { type References, referencesOf } from "./references.ts";

const TWO_STRATEGIES = err(
  "syntax error, MAXLEN and MINID options at the same time are not compatible",
);
const MAXLEN_NEGATIVE = err("The MAXLEN argument must be >= 0.");
const LIMIT_NEGATIVE = err("The LIMIT argument must be >= 0.");
const LIMIT_ALONE = err(
  "syntax error, LIMIT cannot be used without specifying a trimming strategy",
);
const LIMIT_EXACT = err("syntax error, LIMIT cannot be used without the special ~ option");
const NO_STRATEGY = err("syntax error, XTRIM must be called with a trimming strategy");

const PRODUCED_TWICE = err("syntax error, IDMP/IDMPAUTO specified multiple times");
const PRODUCED_WITH_ID = err(
  "syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs",
);

/** Redis's default limits for a node of a stream. They determine what trimming with "~" removes. */
export const NODE_LIMITS: NodeLimits = { entries: 100, bytes: 4096 };
/**
 * Balsa's own option of XADD and XTRIM, `NODELIMITS entries bytes`, which overrides NODE_LIMITS. It
 * must directly follow the key.
 */
export const NODE_LIMITS_OPTION = "NODELIMITS";
/** The maximum number of nodes that "~" removes without LIMIT. */
const NODES_PER_TRIM = 100;

/** The options of XADD and XTRIM. */
export interface AddOrTrimOptions {
  readonly trim: TrimRequest | undefined;
  readonly references: References | undefined;
  readonly limits: NodeLimits;
  readonly noMakeStream: boolean;
  /** The option IDMP or IDMPAUTO, which makes XADD idempotent. */
  readonly produced: IdempotencyOption | undefined;
  /** The ID of the new entry; undefined for "*". */
  readonly id: NewId | undefined;
  /** The index of the ID; argv.length when there is none. */
  readonly idAt: number;
}

/** The id that a producer has given a request of XADD. */
export interface IdempotencyOption {
  readonly producer: Bytes;
  /** Undefined for IDMPAUTO: the fields and values are the id. */
  readonly iid: Bytes | undefined;
}

type Strategy = { readonly lengthMax: number } | { readonly minId: TrimId };
type TrimId = Exclude<ReturnType<typeof parseId>, ErrorReply>;

/**
 * Parses the options of XADD, up to its ID, or of XTRIM, as this state machine version knows them.
 * The first version had no `references`. `isFromSource` is true for a command from the Redis server
 * that this cluster replicates.
 */
export function parseAddOrTrim(
  argv: readonly Bytes[],
  isAdd: boolean,
  version: number,
  isFromSource = false,
): AddOrTrimOptions | ErrorReply {
  let produced: IdempotencyOption | undefined;
  let references: References | undefined;
  let strategy: Strategy | undefined;
  let isApproximate = false;
  /** LIMIT: the most entries that a trim removes; 0 for any number. */
  let limit: number | undefined;
  let noMakeStream = false;
  let id: NewId | undefined;
  const nodeLimits = parseNodeLimits(argv);
  const isRedis8 = version >= SINCE.redis8Commands;
  const parser = new OptionParser(argv, nodeLimits === undefined ? 2 : 5);
  while (!parser.isDone) {
    const { name } = parser;
    if (isAdd && name === "*") break;
    if ((name === "maxlen" || name === "minid") && parser.accept(name, 1)) {
      if (strategy !== undefined) return TWO_STRATEGIES;
      isApproximate = parser.accept("~", 1);
      if (!isApproximate) parser.accept("=", 1);
      const parsed = parseStrategy(name, parser.take());
      if (parsed instanceof ErrorReply) return parsed;
      strategy = parsed;
    } else if (parser.accept("limit", 1)) {
      limit = parseOffset(parser.take());
      if (limit === undefined) return NOT_INTEGER;
      if (limit < 0) return LIMIT_NEGATIVE;
    } else if (isAdd && parser.accept("nomkstream")) noMakeStream = true;
    else if (isRedis8 && references === undefined && referencesOf(name) !== undefined) {
      references = referencesOf(parser.takeName());
    } else if (isRedis8 && isAdd && (parser.accept("idmp", 2) || parser.accept("idmpauto", 1))) {
      if (produced !== undefined) return PRODUCED_TWICE;
      const parsed = parseProduced(name, parser);
      if (parsed instanceof ErrorReply) return parsed;
      produced = parsed;
    } else if (isAdd) {
      const parsed = parseNewId(parser.word);
      if (parsed instanceof ErrorReply) return parsed;
      if (produced !== undefined && !isFromSource) return PRODUCED_WITH_ID;
      id = parsed;
      break;
    } else return SYNTAX_ERROR;
  }
  if (limit !== undefined && limit > 0 && strategy === undefined) return LIMIT_ALONE;
  if (!isAdd && strategy === undefined) return NO_STRATEGY;
  // Redis replaces "~" by "=" for its replicas, and leaves LIMIT in the command.
  if (isFromSource && version >= SINCE.redis88Replication && !isApproximate) limit = undefined;
  if (limit !== undefined && !isApproximate) return LIMIT_EXACT;
  limit ??= isApproximate ? defaultLimit((nodeLimits ?? NODE_LIMITS).entries) : 0;
  const trim = strategy &&
    ("minId" in strategy
      ? { minId: strategy.minId, isApproximate, limit }
      : { lengthMax: strategy.lengthMax, isApproximate, limit });
  return {
    trim,
    references,
    limits: nodeLimits ?? NODE_LIMITS,
    noMakeStream,
    produced,
    id,
    idAt: parser.at,
  };
}

/** Parses the operands of IDMP or IDMPAUTO. The caller has checked that they are present. */
function parseProduced(name: string, parser: OptionParser): IdempotencyOption | ErrorReply {
  const producer = parser.take();
  if (producer === "") {
    return err(`syntax error, ${name.toUpperCase()} requires a non-empty producer ID`);
  }
  if (name === "idmpauto") return { producer, iid: undefined };
  const iid = parser.take();
  if (iid === "") return err("syntax error, IDMP requires a non-empty idempotent ID");
  return { producer, iid };
}

/** Parses the node limits; undefined when they are missing or invalid. */
function parseNodeLimits(argv: readonly Bytes[]): NodeLimits | undefined {
  if (argv[2] !== NODE_LIMITS_OPTION || argv.length < 5) return undefined;
  const entries = parseOffset(argv[3]);
  const bytes = parseOffset(argv[4]);
  if (entries === undefined || bytes === undefined || entries < 0 || bytes < 0) return undefined;
  return { entries, bytes };
}

function parseStrategy(name: "maxlen" | "minid", text: Bytes): Strategy | ErrorReply {
  if (name === "minid") {
    const minId = parseId(text);
    return minId instanceof ErrorReply ? minId : { minId };
  }
  const lengthMax = parseOffset(text);
  if (lengthMax === undefined) return NOT_INTEGER;
  return lengthMax < 0 ? MAXLEN_NEGATIVE : { lengthMax };
}

/** The maximum number of entries that "~" removes without LIMIT. */
function defaultLimit(nodeEntries: number): number {
  return nodeEntries === 0 ? 10_000 : Math.min(NODES_PER_TRIM * nodeEntries, 1_000_000);
}
