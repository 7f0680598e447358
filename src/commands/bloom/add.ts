import type { Bytes } from "../../base/bytes.ts";
import { BooleanReply, err, ErrorReply, OK, type Reply, wrongArity } from "../../resp/reply.ts";
import type { BloomOperations } from "../../storage/bloom/filter.ts";
import type { DataCommand } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { parseDouble } from "../numbers/double.ts";
import { optionName, parseOffset } from "../parse.ts";
import { writes } from "../type_commands.ts";
import { existingFilter, filterToCreate, NOT_FOUND } from "./filters.ts";
import { type AddResult, BloomItems } from "./items.ts";
import { type BloomOptions, newHeader } from "./sizing.ts";

/** RedisBloom's defaults. */
const DEFAULTS: Readonly<BloomOptions> = {
  errorRate: 0.01,
  capacity: 100,
  expansion: 2,
  isNonScaling: false,
};
/** A higher error rate is lowered to this one, as in RedisBloom. */
const ERROR_RATE_MAX = 0.25;
const CAPACITY_MAX = 2 ** 30;
const EXPANSION_MAX = 32768;

const REPLIES: Readonly<Record<AddResult, Reply>> = {
  "added": new BooleanReply(true),
  "present": new BooleanReply(false),
  "full": err("non scaling filter is full"),
  "too large": err("problem inserting into filter"),
};

function isErrorRate(value: number | undefined): value is number {
  return value !== undefined && value > 0 && value < 1;
}

function isWithin(value: number | undefined, min: number, max: number): value is number {
  return value !== undefined && value >= min && value <= max;
}

/** Creates a filter at a missing key. */
function create(
  context: DataContext,
  key: Bytes,
  options: BloomOptions,
): BloomOperations | ErrorReply {
  const header = newHeader({ ...options, errorRate: Math.min(options.errorRate, ERROR_RATE_MAX) });
  if (header === undefined) return err("Insufficient memory to create filter");
  const stored = filterToCreate(context, key);
  stored.create(header);
  return stored;
}

/** BF.RESERVE key error_rate capacity [EXPANSION expansion] [NONSCALING] */
function reserve(context: DataContext, argv: readonly Bytes[]): Reply {
  const options = parseReserveOptions(argv);
  if (options instanceof ErrorReply) return options;
  const found = existingFilter(context, argv[1]);
  if (found !== NOT_FOUND) return found instanceof ErrorReply ? found : err("item exists");
  const created = create(context, argv[1], options);
  return created instanceof ErrorReply ? created : OK;
}

/** As in RedisBloom, unknown arguments are ignored. */
function parseReserveOptions(argv: readonly Bytes[]): BloomOptions | ErrorReply {
  if (argv.length > 7) return wrongArity("bf.reserve");
  const errorRate = parseDouble(argv[2]);
  if (errorRate === undefined) return err("bad error rate");
  if (!isErrorRate(errorRate)) return err("error rate must be in the range (0.000000, 1.000000)");
  const capacity = parseOffset(argv[3]);
  if (capacity === undefined) return err("bad capacity");
  if (!isWithin(capacity, 1, CAPACITY_MAX)) {
    return err(`capacity must be in the range [1, ${CAPACITY_MAX}]`);
  }
  const args = argv.slice(4).map(optionName);
  const options = { ...DEFAULTS, errorRate, capacity, isNonScaling: args.includes("nonscaling") };
  const at = args.indexOf("expansion");
  if (at < 0) return options;
  if (at === args.length - 1) return err("no expansion");
  const expansion = parseOffset(argv[5 + at]);
  if (expansion === undefined) return err("bad expansion");
  if (expansion !== 0 && options.isNonScaling) {
    return new ErrorReply("Nonscaling filters cannot expand");
  }
  return isWithin(expansion, 0, EXPANSION_MAX)
    ? { ...options, expansion }
    : err(`expansion must be in the range [0, ${EXPANSION_MAX}]`);
}

/**
 * Adds items, up to the first one that finds the filter full. With `options`, a missing key is
 * created.
 */
function addItems(
  context: DataContext,
  key: Bytes,
  items: readonly Bytes[],
  options: BloomOptions | undefined,
): Reply[] | ErrorReply {
  let stored = existingFilter(context, key);
  if (stored === NOT_FOUND && options !== undefined) stored = create(context, key, options);
  if (stored instanceof ErrorReply) return stored;
  const filter = new BloomItems(stored);
  const replies: Reply[] = [];
  for (const item of items) {
    const result = filter.add(item);
    replies.push(REPLIES[result]);
    if (result === "full") break;
  }
  return replies;
}

/** BF.MADD key item [item ...] */
function madd(context: DataContext, argv: readonly Bytes[]): Reply[] | ErrorReply {
  return addItems(context, argv[1], argv.slice(2), DEFAULTS);
}

/** BF.ADD key item */
function add(context: DataContext, argv: readonly Bytes[]): Reply {
  const replies = madd(context, argv);
  return replies instanceof ErrorReply ? replies : replies[0];
}

/**
 * BF.INSERT key [CAPACITY capacity] [ERROR error] [EXPANSION expansion] [NOCREATE] [NONSCALING]
 * ITEMS item [item ...]. As in RedisBloom, the first letters of an option are enough.
 */
function insert(context: DataContext, argv: readonly Bytes[]): Reply {
  const options = { ...DEFAULTS };
  let mayCreate = true;
  let at = 2;
  const isItemsKeyword = (arg: Bytes) => /^i/i.test(arg);
  for (; at < argv.length && !isItemsKeyword(argv[at]); at++) {
    const arg = argv[at].slice(0, 3).toLowerCase();
    if (arg[0] === "n") {
      if (arg[2] === "c") mayCreate = false; // NOCREATE
      else options.isNonScaling = true;
    } else if (arg[0] !== "c" && arg[0] !== "e") {
      return new ErrorReply("Unknown argument received");
    } else if (++at < argv.length) {
      const refusal = setNumericOption(options, arg, argv[at]);
      if (refusal !== undefined) return new ErrorReply(refusal);
    }
  }
  if (at + 1 >= argv.length) return wrongArity("bf.insert");
  return addItems(context, argv[1], argv.slice(at + 1), mayCreate ? options : undefined);
}

/** Sets CAPACITY, ERROR or EXPANSION. Returns the text of the error for a bad value. */
function setNumericOption(options: BloomOptions, arg: Bytes, text: Bytes): Bytes | undefined {
  if (arg.startsWith("er")) {
    const errorRate = parseDouble(text);
    if (!isErrorRate(errorRate)) return "Bad error rate";
    options.errorRate = errorRate;
  } else if (arg[0] === "c") {
    const capacity = parseOffset(text);
    if (!isWithin(capacity, 1, CAPACITY_MAX)) return "Bad capacity";
    options.capacity = capacity;
  } else {
    const expansion = parseOffset(text);
    if (!isWithin(expansion, 0, EXPANSION_MAX)) return "Bad expansion";
    options.expansion = expansion;
  }
}

/** The commands that create filters and add items. */
export const bloomAddCommands: readonly DataCommand[] = [
  writes("bf.reserve", -4, reserve),
  writes("bf.add", 3, add),
  writes("bf.madd", -3, madd),
  writes("bf.insert", -4, insert),
];
