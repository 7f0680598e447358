import type { Bytes } from "../../base/bytes.ts";
import { littleEndian, signedLittleEndian } from "../../base/fixed_integers.ts";
import {
  err,
  ErrorReply,
  NO_SUCH_KEY,
  NOT_INTEGER,
  OK,
  type Reply,
  SYNTAX_ERROR,
} from "../../resp/reply.ts";
import { compareIds, type StreamId } from "../../storage/streams/id.ts";
import { PRODUCED_LIMITS } from "../../storage/streams/produced.ts";
import type { StreamOperations } from "../../storage/streams/types.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { FIRST_KEY, writeCommand } from "../define.ts";
import { OptionParser } from "../option_parser.ts";
import { parseOffset } from "../parse.ts";
import { xxh128 } from "../../base/xxh3.ts";
import { SINCE } from "../../state_versions.ts";
import { parseId } from "./id.ts";
import type { IdempotencyOption } from "./trim.ts";
import { notReplicated } from "../rewrite.ts";
import { legacyDigestOf } from "./legacy.ts";

const NO_PARAMETER = err("At least one parameter must be specified");
const NO_PRODUCER = err("producer ID must be non-empty");
const NO_IID = err("idempotent ID must be non-empty");
const NO_ENTRY = err("No such message in stream");
const OTHER_ENTRY = err("IID already exists for this producer with a different stream ID");

/** The parameters of XCFGSET with their greatest values. */
const PARAMETERS = {
  "idmp-duration": { field: "durationS", max: 86_400, unit: "seconds" },
  "idmp-maxsize": { field: "sizeMax", max: 10_000, unit: "entries" },
} as const;

/**
 * The idempotency key of an XADD request: the producer's name, and the idempotent id (iid) that the
 * producer has chosen.
 */
interface RequestId {
  readonly producer: Bytes;
  readonly iid: Bytes;
  /** The id under which the request was recorded before version 5 of the state machine. */
  readonly formerIid?: () => Bytes;
}

/**
 * Returns the idempotency key of a request. With IDMPAUTO, the iid is a digest of the fields and
 * values that ignores their order.
 */
export function requestIdOf(
  { producer, iid }: IdempotencyOption,
  pairs: readonly Bytes[],
  version: number,
): RequestId {
  if (iid !== undefined) return { producer, iid };
  if (version < SINCE.redisEntryDigest) return { producer, iid: legacyDigestOf(pairs) };
  return { producer, iid: digestOf(pairs), formerIid: () => legacyDigestOf(pairs) };
}

/** The digest of Redis 8.8, so that ids stay known when a stream moves between the servers. */
function digestOf(pairs: readonly Bytes[]): Bytes {
  const sum = { low: 0n, high: 0n };
  const xor = { low: 0n, high: 0n };
  for (let i = 0; i < pairs.length; i += 2) {
    const { low, high } = xxh128(pairs[i] + littleEndian(pairs[i].length, 8) + pairs[i + 1]);
    sum.low += low;
    sum.high += high;
    xor.low ^= low;
    xor.high ^= high;
  }
  const rotated = (value: bigint) => (value << 1n) | (value >> 63n);
  return signedLittleEndian(sum.low ^ rotated(xor.high), 8) +
    signedLittleEndian(sum.high ^ rotated(xor.low), 8);
}

/** Returns the entry that an earlier request with this id has added, and counts the duplicate. */
export function findAndCountDuplicate(
  { produced }: StreamOperations,
  { producer, iid, formerIid }: RequestId,
  wallMs: number,
): StreamId | undefined {
  if (!produced.isUsed) return undefined;
  const knownId = produced.find(producer, iid, wallMs) ??
    (formerIid && produced.find(producer, formerIid(), wallMs));
  if (knownId !== undefined) produced.countDuplicate();
  return knownId;
}

/** Gives a new stream the limits of `stream-idmp-*`. The defaults need not be stored. */
export function setInitialLimits(context: DataContext, { produced }: StreamOperations): void {
  const durationS = context.setting("stream-idmp-duration", PRODUCED_LIMITS.durationS);
  const sizeMax = context.setting("stream-idmp-maxsize", PRODUCED_LIMITS.sizeMax);
  if (durationS === PRODUCED_LIMITS.durationS && sizeMax === PRODUCED_LIMITS.sizeMax) return;
  produced.setLimits({ durationS, sizeMax });
}

/** XCFGSET key [IDMP-DURATION seconds] [IDMP-MAXSIZE count] */
function xcfgset(context: DataContext, argv: readonly Bytes[]): Reply {
  const existingStream = context.read(argv[1], "stream");
  if (existingStream === undefined) return NO_SUCH_KEY;
  if (existingStream instanceof ErrorReply) return existingStream;
  if (argv.length === 2) return NO_PARAMETER;
  const limits: { durationS?: number; sizeMax?: number } = {};
  for (const parser = new OptionParser(argv, 2); !parser.isDone;) {
    const name = parser.takeName();
    // Earlier versions also accept inherited names, such as "constructor".
    const isKnown = context.version < SINCE.streamParameterNames
      ? name in PARAMETERS
      : Object.hasOwn(PARAMETERS, name);
    if (!isKnown || parser.isDone) return SYNTAX_ERROR;
    const { field, max, unit } = PARAMETERS[name as keyof typeof PARAMETERS];
    const title = name.toUpperCase();
    if (limits[field] !== undefined) return err(`${title} specified multiple times`);
    const value = parseOffset(parser.take());
    if (value === undefined) return NOT_INTEGER;
    if (value < 1 || value > max) return err(`${title} must be between 1 and ${max} ${unit}`);
    limits[field] = value;
  }
  const stream = context.edit(argv[1], "stream");
  if (stream instanceof ErrorReply) return stream;
  const { durationS, sizeMax } = stream.produced;
  stream.produced.setLimits({ durationS, sizeMax, ...limits });
  return OK;
}

/** XIDMPRECORD key producer idempotent-id id: records an entry as if XADD IDMP had added it. */
function xidmprecord(context: DataContext, argv: readonly Bytes[]): Reply {
  const [, key, producer, iid] = argv;
  const id = parseId(argv[4]);
  if (id instanceof ErrorReply) return id;
  if (producer === "") return NO_PRODUCER;
  if (iid === "") return NO_IID;
  if (context.find(key) === undefined) return NO_SUCH_KEY;
  const stream = context.edit(key, "stream");
  if (stream instanceof ErrorReply) return stream;
  if (!stream.has(id)) return NO_ENTRY;
  const { produced } = stream;
  const knownId = produced.isUsed ? produced.find(producer, iid, context.wallMs) : undefined;
  if (knownId !== undefined) return compareIds(knownId, id) === 0 ? OK : OTHER_ENTRY;
  produced.add(producer, iid, id, context.wallMs);
  return OK;
}

/** The commands that configure and record the idempotent ids of XADD. */
export const streamProducedCommands: readonly Command[] = [
  writeCommand("xcfgset", -2, xcfgset, { keys: FIRST_KEY, rewrite: notReplicated }),
  writeCommand("xidmprecord", 5, xidmprecord, {
    keys: FIRST_KEY,
    denyOom: true,
    rewrite: notReplicated,
  }),
];
