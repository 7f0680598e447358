import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply, type Reply, SYNTAX_ERROR } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import { NO_EXPIRY } from "../../storage/redis_operations.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { writeCommand } from "../define.ts";
import { parseExpiry } from "../keys/expiry_time.ts";
import { optionName, parseInt32 } from "../parse.ts";
import { overwrite, parseOptions, setUntil } from "./get_set.ts";

const WRONG_COUNT = err("invalid numkeys value");
const TOO_FEW_PAIRS = err("wrong number of key-value pairs");

/** MSETEX numkeys key value [key value ...] [NX|XX] [EX s|PX ms|EXAT s|PXAT ms|KEEPTTL] */
function msetex(context: DataContext, argv: readonly Bytes[]): Reply {
  const count = parseInt32(argv[1]);
  if (count instanceof ErrorReply || count < 1) return WRONG_COUNT;
  const optionsAt = 2 + count * 2;
  if (optionsAt > argv.length) return TOO_FEW_PAIRS;
  const isRewritten = context.isFromSource && context.version >= SINCE.redis88Replication;
  const effectiveArgv = isRewritten ? withoutRelativeExpiries(argv, optionsAt) : argv;
  const options = parseOptions(effectiveArgv, optionsAt, /* getex */ false);
  if (options instanceof ErrorReply) return options;
  const { condition, unit, keepTtl } = options;
  if (options.get || options.operand !== undefined) return SYNTAX_ERROR;
  const expireAtMs = unit === undefined
    ? NO_EXPIRY
    : parseExpiry(options.expiry, unit, context, "msetex");
  if (expireAtMs instanceof ErrorReply) return expireAtMs;
  if (condition !== undefined) {
    for (let i = 2; i < optionsAt; i += 2) {
      const exists = context.find(argv[i]) !== undefined;
      if (condition === "nx" ? exists : !exists) return 0;
    }
  }
  for (let i = 2; i < optionsAt; i += 2) {
    const keptExpireAtMs = keepTtl ? context.find(argv[i])?.expireAtMs : undefined;
    if (keptExpireAtMs === undefined) setUntil(context, argv[i], argv[i + 1], expireAtMs);
    else overwrite(context, argv[i], argv[i + 1], keptExpireAtMs);
    if (unit !== undefined) context.notify("generic", "expire", argv[i]);
    context.notify("string", "set", argv[i]);
    if (context.isPast(expireAtMs)) context.notify("expired", "expired", argv[i]);
  }
  return 1;
}

/**
 * Drops the relative expiries if the options have a PXAT. If EX or PX is repeated, Redis 8.8
 * rewrites only the last one to PXAT for its replicas.
 */
function withoutRelativeExpiries(argv: readonly Bytes[], optionsAt: number): readonly Bytes[] {
  const names = argv.slice(optionsAt).map(optionName);
  if (!names.includes("pxat")) return argv;
  const isRelative = (at: number) =>
    names[at - optionsAt] === "ex" || names[at - optionsAt] === "px";
  // Drop each such option, and its operand.
  return argv.filter((_, at) => !isRelative(at) && !isRelative(at - 1));
}

/** The command MSETEX. */
export const stringSetManyCommands: readonly Command[] = [
  writeCommand("msetex", -4, msetex, { changesOnlyKeys: true, denyOom: true }),
];
