import type { Bytes } from "../../base/bytes.ts";
import { parseInt64, toUint64, type Uint64, UINT64_MAX } from "../../base/int64.ts";
import { err, ErrorReply, type Reply } from "../../resp/reply.ts";
import {
  ID_MAX,
  ID_ZERO,
  idAfter,
  idBefore,
  idText,
  type StreamId,
} from "../../storage/streams/id.ts";
import type { StreamEntry } from "../../storage/streams/types.ts";
import type { DataContext } from "../data_context.ts";
import { cString } from "../parse.ts";

const INVALID_ID = err("Invalid stream ID specified as stream command argument");
const INVALID_START = err("invalid start ID for the interval");
const INVALID_END = err("invalid end ID for the interval");
/** The maximum length of the text of an ID. */
const ID_BYTES_MAX = 127;

/** The ID of an entry to add. `seq` undefined: the next number for that time. */
export interface NewId {
  readonly ms: Uint64;
  readonly seq: Uint64 | undefined;
}

/**
 * Parses an ID "ms-seq", or "ms" with the sequence number `missingSeq`; Redis's error otherwise.
 */
export function parseId(text: Bytes, missingSeq: Uint64 = 0): StreamId | ErrorReply {
  const parsed = parseParts(text, /* takesStar */ false);
  if (parsed === undefined) return INVALID_ID;
  return { ms: parsed.ms, seq: parsed.seq ?? missingSeq };
}

/** `parseId` that also accepts "-" and "+" for the lowest and the highest ID. */
export function parseIdOrEnd(text: Bytes, missingSeq: Uint64 = 0): StreamId | ErrorReply {
  if (text.length <= ID_BYTES_MAX) {
    const textToNul = cString(text);
    if (textToNul === "-") return ID_ZERO;
    if (textToNul === "+") return ID_MAX;
  }
  return parseId(text, missingSeq);
}

/** `parseId` for XADD, which also accepts "ms-*". */
export function parseNewId(text: Bytes): NewId | ErrorReply {
  return parseParts(text, /* takesStar */ true) ?? INVALID_ID;
}

/** Parses the start of a range. "(" excludes the ID itself. */
export function parseRangeStart(text: Bytes): StreamId | ErrorReply {
  if (!isExclusive(text)) return parseIdOrEnd(text);
  const id = parseId(text.slice(1));
  return id instanceof ErrorReply ? id : idAfter(id) ?? INVALID_START;
}

/** Parses the end of a range. "(" excludes the ID itself. */
export function parseRangeEnd(text: Bytes): StreamId | ErrorReply {
  if (!isExclusive(text)) return parseIdOrEnd(text, UINT64_MAX);
  const id = parseId(text.slice(1), UINT64_MAX);
  return id instanceof ErrorReply ? id : idBefore(id) ?? INVALID_END;
}

/** Parses the IDs from `argv[start]` on. Returns the error of the first invalid one. */
export function parseIds(argv: readonly Bytes[], start: number): StreamId[] | ErrorReply {
  const ids: StreamId[] = [];
  for (let i = start; i < argv.length; i++) {
    const id = parseId(argv[i]);
    if (id instanceof ErrorReply) return id;
    ids.push(id);
  }
  return ids;
}

/** An entry as a reply. */
export function entryReply(entry: StreamEntry): Reply {
  return [idText(entry), entry.words];
}

/** An entry as a reply of a read, counted by `DataContext.chargeReply`. */
export function meteredEntryReply(context: DataContext, entry: StreamEntry): Reply {
  let bytes = 0;
  for (const word of entry.words) bytes += word.length;
  context.chargeReply(bytes);
  return entryReply(entry);
}

/** The next ID. As in Redis, the highest ID is followed by the lowest. */
export function nextIdWrapping(id: StreamId): StreamId {
  return idAfter(id) ?? ID_ZERO;
}

function isExclusive(text: Bytes): boolean {
  return text.length > 1 && text[0] === "(";
}

/** `seq` is undefined for "ms-*" with `takesStar`, and for a bare "ms" without `takesStar`. */
function parseParts(text: Bytes, takesStar: boolean): NewId | undefined {
  if (text.length > ID_BYTES_MAX) return undefined;
  const textToNul = cString(text);
  const dash = textToNul.indexOf("-");
  const ms = parseUint64(dash < 0 ? textToNul : textToNul.slice(0, dash));
  if (ms === undefined) return undefined;
  const rest = textToNul.slice(dash + 1);
  if (dash < 0) return { ms, seq: takesStar ? 0 : undefined };
  if (takesStar && rest === "*") return { ms, seq: undefined };
  const seq = parseUint64(rest);
  return seq === undefined ? undefined : { ms, seq };
}

/**
 * Parses as Redis's string2ull: texts that are not signed integers are read like C's strtoull does.
 */
function parseUint64(text: Bytes): Uint64 | undefined {
  const signed = parseInt64(text);
  if (signed !== undefined) return signed < 0 ? undefined : signed;
  const match = /^[\t-\r ]*([+-]?)(\d+)$/.exec(text);
  if (match === null) return undefined;
  const [, sign, digits] = match;
  const value = BigInt(digits);
  if (value > UINT64_MAX) return undefined;
  return toUint64(sign === "-" ? -value : value);
}
