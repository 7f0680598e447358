import type { Bytes } from "../base/bytes.ts";

/**
 * The reply of a command before it is encoded for a RESP version. A `Bytes` string is a bulk
 * string, `null` is nil, a `number` or `bigint` is an integer, and a plain array is an array. All
 * other types have one of the classes below. RESP2 has fewer types, and the encoder converts to
 * them.
 *
 * Replies never change, so constants may be shared. `kind` exists only for the type checker, which
 * would otherwise treat classes with the same fields as one.
 */
export type Reply =
  | Bytes
  | number
  | bigint
  | null
  | readonly Reply[]
  | Status
  | ErrorReply
  | NilArray
  | MapReply
  | SetReply
  | PairsReply
  | KeyedReply
  | BulkArray
  | DoubleReply
  | BooleanReply
  | VerbatimReply
  | BigNumberReply
  | PushReply
  | AnnouncedReply
  | ByProtocolReply
  | SequenceReply
  | TransactionReply;

/** A simple string: `+text`. */
export class Status {
  declare readonly kind: "status";
  readonly text: Bytes;
  constructor(text: Bytes) {
    this.text = text;
  }
}

/** An error: `-text`, with its code word ("ERR …", "WRONGTYPE …") and without CR or LF. */
export class ErrorReply {
  declare readonly kind: "error";
  readonly text: Bytes;
  constructor(text: Bytes) {
    this.text = text;
  }
}

/**
 * An error that a script passes on from a command that it called. The error statistics have already
 * counted it for that command.
 */
export class CalledErrorReply extends ErrorReply {}

/** The nil of array-valued commands: `*-1` in RESP2, `_` in RESP3. */
export class NilArray {
  declare readonly kind: "nil array";
  readonly nil = true;
}

/** A map; in RESP2 a flat array of keys and values. */
export class MapReply {
  declare readonly kind: "map";
  readonly entries: readonly (readonly [Reply, Reply])[];
  constructor(entries: readonly (readonly [Reply, Reply])[]) {
    this.entries = entries;
  }
}

/** A map of the properties that are not undefined, in their order. No name may be a number. */
export function mapOf(fields: Readonly<Record<string, Reply | undefined>>): MapReply {
  const entries = Object.entries(fields);
  return new MapReply(entries.filter((entry): entry is [string, Reply] => entry[1] !== undefined));
}

/** A set; in RESP2 an array. */
export class SetReply {
  declare readonly kind: "set";
  readonly items: readonly Reply[];
  constructor(items: readonly Reply[]) {
    this.items = items;
  }
}

/**
 * An array of arrays in RESP3 (ZRANGE WITHSCORES, HRANDFIELD WITHVALUES); in RESP2 a flat array.
 */
export class PairsReply {
  declare readonly kind: "pairs";
  readonly pairs: readonly (readonly Reply[])[];
  constructor(pairs: readonly (readonly Reply[])[]) {
    this.pairs = pairs;
  }
}

/** A map in RESP3 (XREAD: entries by stream); in RESP2 an array of [key, value] arrays. */
export class KeyedReply {
  declare readonly kind: "keyed";
  readonly entries: readonly (readonly [Reply, Reply])[];
  constructor(entries: readonly (readonly [Reply, Reply])[]) {
    this.entries = entries;
  }
}

/**
 * The reply that a BulkArray stands for: an array, a SetReply, a MapReply, or a PairsReply of
 * members and their scores.
 */
export type BulkShape = "array" | "set" | "map" | "scored";

/** A part of the RESP2 encoding of a BulkArray. */
export interface BulkChunk {
  /** Complete items. If `long` is not empty, they end with the header of that string. */
  readonly encoded: Bytes;
  /** A long bulk string, which is not copied. The next chunk begins with its line end. */
  readonly long: Bytes;
}

/**
 * Many bulk strings that are already encoded, so that there is no object for each of them. An array
 * may also contain arrays. `BulkWriter` creates this reply, and bulk_array.ts reads it.
 */
export class BulkArray {
  declare readonly kind: "bulk array";
  readonly shape: BulkShape;
  /** The number of elements. A pair counts as one. */
  readonly length: number;
  readonly chunks: readonly BulkChunk[];
  readonly sizes: BulkSizes;
  constructor(shape: BulkShape, length: number, chunks: readonly BulkChunk[], sizes: BulkSizes) {
    this.shape = shape;
    this.length = length;
    this.chunks = chunks;
    this.sizes = sizes;
  }
}

/** The sizes of a BulkArray. They equal those of the reply that it stands for. */
export interface BulkSizes {
  /** The size of the items in each RESP version, without the header of the reply. */
  readonly resp2Bytes: number;
  readonly resp3Bytes: number;
  /** The result of `memoryBytes`. */
  readonly memoryBytes: number;
  /** The number of strings, scores and nested arrays. */
  readonly items: number;
}

/** A double as Redis formats it ("1.5", "inf", "-inf", "nan"); in RESP2 a bulk string. */
export class DoubleReply {
  declare readonly kind: "double";
  readonly text: Bytes;
  constructor(text: Bytes) {
    this.text = text;
  }
}

/** A boolean; in RESP2 the integer 1 or 0. */
export class BooleanReply {
  declare readonly kind: "boolean";
  readonly value: boolean;
  constructor(value: boolean) {
    this.value = value;
  }
}

/** A verbatim string with its three-letter format; in RESP2 a bulk string. */
export class VerbatimReply {
  declare readonly kind: "verbatim";
  readonly format: "txt" | "mkd";
  readonly text: Bytes;
  constructor(format: "txt" | "mkd", text: Bytes) {
    this.format = format;
    this.text = text;
  }
}

/** An integer of any size in decimal digits; in RESP2 a bulk string. */
export class BigNumberReply {
  declare readonly kind: "big number";
  readonly digits: Bytes;
  constructor(digits: Bytes) {
    this.digits = digits;
  }
}

/** An out-of-band message (Pub/Sub, invalidation); in RESP2 an array. */
export class PushReply {
  declare readonly kind: "push";
  readonly items: readonly Reply[];
  constructor(items: readonly Reply[]) {
    this.items = items;
  }
}

/**
 * A reply preceded by attributes (a map) or a push message. RESP2 has neither, and only gets the
 * reply.
 */
export class AnnouncedReply {
  declare readonly kind: "announced";
  readonly before: MapReply | PushReply;
  readonly reply: Reply;
  constructor(before: MapReply | PushReply, reply: Reply) {
    this.before = before;
    this.reply = reply;
  }
}

/** A reply whose shape differs between the RESP versions by more than its types: JSON.TYPE. */
export class ByProtocolReply {
  declare readonly kind: "by protocol";
  readonly resp2: Reply;
  readonly resp3: Reply;
  constructor(resp2: Reply, resp3: Reply) {
    this.resp2 = resp2;
    this.resp3 = resp3;
  }
}

/** A long reply with precomputed sizes, so that delivering it needs no full traversal up front. */
export class MeasuredReply extends ByProtocolReply {
  readonly sizes: ReplySizes;
  constructor(reply: Reply, sizes: ReplySizes) {
    super(reply, reply);
    this.sizes = sizes;
  }
}

/** The results of `encodedBytes` for one RESP version, and of `memoryBytes`. */
export interface ReplySizes {
  readonly protocol: 2 | 3;
  readonly encodedBytes: number;
  readonly memoryBytes: number;
}

/** Several replies in sequence, as for SUBSCRIBE with several channels; at least one. */
export class SequenceReply {
  declare readonly kind: "sequence";
  readonly replies: readonly Reply[];
  constructor(replies: readonly Reply[]) {
    this.replies = replies;
  }
}

/** The reply of EXEC if the transaction included commands for the connection or the node. */
export class TransactionReply {
  declare readonly kind: "transaction";
  /** The replies of all commands, in order. */
  readonly replies: readonly Reply[];
  /** The replies of the data commands, which are the same on every node. */
  readonly dataReplies: readonly Reply[];
  /** The RESP version of each reply, if HELLO was among the commands. */
  readonly protocols: readonly (2 | 3)[] | undefined;
  constructor(
    replies: readonly Reply[],
    dataReplies: readonly Reply[],
    protocols?: readonly (2 | 3)[],
  ) {
    this.replies = replies;
    this.dataReplies = dataReplies;
    this.protocols = protocols;
  }
}

export const OK = new Status("OK");
export const PONG = new Status("PONG");
export const QUEUED = new Status("QUEUED");
export const NIL_ARRAY = new NilArray();

/** An error reply with the generic code: `ERR text`. */
export function err(text: Bytes): ErrorReply {
  return new ErrorReply("ERR " + text);
}

/**
 * The error for a command that may have had an effect. Every other code promises that it had none
 * (docs/errors.md).
 */
export function unknownOutcome(text: Bytes): ErrorReply {
  return new ErrorReply("UNKNOWN " + text);
}

export const WRONG_TYPE = new ErrorReply(
  "WRONGTYPE Operation against a key holding the wrong kind of value",
);
export const SYNTAX_ERROR = err("syntax error");
export const NOT_INTEGER = err("value is not an integer or out of range");
export const NOT_FLOAT = err("value is not a valid float");
export const NO_SUCH_KEY = err("no such key");
export const DB_OUT_OF_RANGE = err("DB index is out of range");

/**
 * Redis's error for a wrong number of arguments. `name` is in lower case, as "get" or
 * "object|freq".
 */
export function wrongArity(name: Bytes): ErrorReply {
  return err(`wrong number of arguments for '${name}' command`);
}
