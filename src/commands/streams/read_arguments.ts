import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply, NOT_INTEGER, SYNTAX_ERROR } from "../../resp/reply.ts";
import { OptionParser } from "../option_parser.ts";
import { parseOffset } from "../parse.ts";
import { parseTimeoutMs } from "../waiting.ts";

export const UNBALANCED = err(
  "Unbalanced 'xread' list of streams: for each stream key an ID, '+', or '$' must be specified.",
);
/** The same error before version 6. It is kept because a script may have returned or stored it. */
export const LEGACY_UNBALANCED = err(
  "Unbalanced 'xread' list of streams: for each stream key an ID or '$' must be specified.",
);
const UNBALANCED_OF_GROUP = err(
  "Unbalanced 'xreadgroup' list of streams: for each stream key an ID or '>' must be specified.",
);
const IDLE_NOT_INTEGER = err("min-idle-time is not an integer or out of range");
const IDLE_NEGATIVE = err("min-idle-time must be a positive integer");
const MAXCOUNT_BELOW_COUNT = err("MAXCOUNT must be greater than or equal to COUNT");
const NO_GROUP_OPTION = err("Missing GROUP option for XREADGROUP");

function groupOnlyError(option: string): ErrorReply {
  return err(
    `The ${option} option is only supported by XREADGROUP. You called XREAD instead.`,
  );
}

/** The arguments of XREAD or XREADGROUP. */
export interface ReadRequest {
  /** The index of the first key in argv. The same number of IDs follows the keys. */
  readonly keysAt: number;
  readonly keys: readonly Bytes[];
  readonly ids: readonly Bytes[];
  /** The maximum number of entries per stream; 0: all. */
  readonly count: number;
  /** MAXCOUNT and MAXSIZE, for all streams together; Infinity without them. */
  readonly countMax: number;
  readonly bytesMax: number;
  /** 0: no timeout; undefined: do not block. */
  readonly blockMs: number | undefined;
  readonly noAck: boolean;
  /** Entries that are pending for this long are read again, before new ones; undefined: none. */
  readonly claimMs: number | undefined;
  /** For XREADGROUP only. */
  readonly group: Bytes;
  readonly consumer: Bytes;
}

/** Caches the last valid request, because the server parses each request several times in a row. */
let lastParsed: { argv: readonly Bytes[]; ofGroup: boolean; request: ReadRequest } | undefined;

/** Parses the arguments of XREAD or (`ofGroup`) XREADGROUP; Redis's error for invalid ones. */
export function parseRead(argv: readonly Bytes[], ofGroup: boolean): ReadRequest | ErrorReply {
  if (lastParsed?.argv === argv && lastParsed.ofGroup === ofGroup) return lastParsed.request;
  const request = parseUncached(argv, ofGroup);
  if (!(request instanceof ErrorReply)) lastParsed = { argv, ofGroup, request };
  return request;
}

function parseUncached(argv: readonly Bytes[], ofGroup: boolean): ReadRequest | ErrorReply {
  let count = 0;
  const replyLimits = { maxcount: Infinity, maxsize: Infinity };
  let blockMs: number | undefined;
  let noAck = false;
  let claimMs: number | undefined;
  let group: Bytes | undefined;
  let consumer: Bytes = "";
  const parser = new OptionParser(argv, 1);
  while (!parser.accept("streams", 1)) {
    const { name } = parser;
    if (parser.accept("block", 1)) {
      const parsed = parseTimeoutMs(parser.take());
      if (parsed instanceof ErrorReply) return parsed;
      blockMs = parsed;
    } else if (parser.accept("count", 1)) {
      const parsed = parseOffset(parser.take());
      if (parsed === undefined) return NOT_INTEGER;
      count = Math.max(0, parsed);
    } else if ((name === "maxcount" || name === "maxsize") && parser.accept(name, 1)) {
      const parsed = parseOffset(parser.take());
      if (parsed === undefined) return NOT_INTEGER;
      if (parsed < 1) return err(`${name.toUpperCase()} must be a positive integer`);
      replyLimits[name] = parsed;
    } else if (parser.accept("group", 2)) {
      if (!ofGroup) return groupOnlyError("GROUP");
      group = parser.take();
      consumer = parser.take();
    } else if (parser.accept("claim", 1)) {
      if (!ofGroup) return groupOnlyError("CLAIM");
      claimMs = parseOffset(parser.take());
      if (claimMs === undefined) return IDLE_NOT_INTEGER;
      if (claimMs < 0) return IDLE_NEGATIVE;
    } else if (parser.accept("noack")) {
      if (!ofGroup) return groupOnlyError("NOACK");
      noAck = true;
    } else return SYNTAX_ERROR;
  }
  const keysAt = parser.at;
  if (parser.remaining % 2 !== 0) return ofGroup ? UNBALANCED_OF_GROUP : UNBALANCED;
  if (ofGroup && group === undefined) return NO_GROUP_OPTION;
  if (replyLimits.maxcount < count) return MAXCOUNT_BELOW_COUNT;
  const idsAt = keysAt + (argv.length - keysAt) / 2;
  return {
    keysAt,
    keys: argv.slice(keysAt, idsAt),
    ids: argv.slice(idsAt),
    count,
    countMax: replyLimits.maxcount,
    bytesMax: replyLimits.maxsize,
    blockMs,
    noAck,
    claimMs,
    group: group ?? "",
    consumer,
  };
}

/** Whether BLOCK comes before STREAMS. The request need not be valid. */
export function hasBlockOption(argv: readonly Bytes[]): boolean {
  return argv.find((arg) => /^(block|streams)$/i.test(arg))?.toLowerCase() === "block";
}
