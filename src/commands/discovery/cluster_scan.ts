// Valkey's CLUSTERSCAN, which iterates over the keys of all shards in the order of their slots.
//
// A cursor is `fingerprint-{tag}-position`. The tag has the first slot that is not finished, so
// clients route the cursor like a key. A shard scans all consecutive slots that it owns from there
// in one pass, and `position` is the SCAN cursor of that pass. The fingerprint changes if one of
// these slots moves. The pass then restarts, so a key may be returned again, but none is missed.

import { pushAll } from "../../base/arrays.ts";
import type { Bytes } from "../../base/bytes.ts";
import { keySlot, type SlotRange, SLOTS, tagOfSlot } from "../../base/slots.ts";
import { err, ErrorReply, type Reply } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import { fingerprint } from "../../storage/metadata/idempotency.ts";
import type { ShardTable } from "../../storage/metadata/shards.ts";
import { KEY_TYPES } from "../../storage/types.ts";
import type { DataCommand } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { FIRST_KEY, readCommand } from "../define.ts";
import { literalsOf } from "../glob.ts";
import { errQuoting, quotedStart } from "../help.ts";
import { parseCursor, parseScanOptions, scanKeys, type ScanOptions } from "../keys/scan.ts";
import { optionName, parseOffset } from "../parse.ts";
import { since } from "../since.ts";

const CURSOR = /^([^-{}]*)-\{([^{}]+)\}-(\d+)$/;
const INVALID_CURSOR = err("Invalid cursor");
const INVALID_SLOT = err("Invalid or out of range slot");
const SECOND_SLOT = err("SLOT option can only be specified once");
const OTHER_SLOT = err("Cursor slot mismatch with SLOT argument");
const END: Reply = ["0", []];

interface Options extends ScanOptions {
  readonly slot: number | undefined;
}

/** CLUSTERSCAN cursor [MATCH pattern] [COUNT count] [TYPE type] [SLOT slot] */
function clusterScan(context: DataContext, argv: readonly Bytes[]): Reply {
  const options = parseOptions(argv);
  if (options instanceof ErrorReply) return options;
  const patternSlot = slotOfPattern(options.pattern);
  const onlySlot = options.slot ?? patternSlot;
  const isImpossible = patternSlot !== undefined && patternSlot !== onlySlot;
  if (argv[1] === "0") return isImpossible ? END : [startOf(onlySlot ?? 0), []];

  const [, given, tag, positionText = ""] = CURSOR.exec(argv[1]) ?? [];
  const position = parseCursor(positionText);
  if (position instanceof ErrorReply) return INVALID_CURSOR;
  const first = keySlot(tag);
  if (options.slot !== undefined && options.slot !== first) return OTHER_SLOT;
  if (isImpossible) return END;
  if (onlySlot !== undefined && onlySlot !== first) return [startOf(onlySlot), []];

  const { shards } = context.ops;
  const base = shards.baseOf(context.tenantId);
  let last = first;
  while (onlySlot === undefined && last + 1 < SLOTS && shards.owns(base + last + 1)) last++;
  const current = fingerprintOf(shards, [base + first, base + last]);
  const [next, keys] = scanKeys(context, given === current ? position : 0, options, (key) => {
    const slot = keySlot(key);
    return first <= slot && slot <= last;
  });
  if (next !== "0") return [`${current}-{${tag}}-${next}`, keys];
  return [onlySlot !== undefined || last + 1 === SLOTS ? "0" : startOf(last + 1), keys];
}

function parseOptions(argv: readonly Bytes[]): Options | ErrorReply {
  const others: Bytes[] = [];
  let slot: number | undefined;
  for (let at = 2; at < argv.length; at += 2) {
    if (optionName(argv[at]) !== "slot" || at + 1 === argv.length) {
      pushAll(others, argv.slice(at, at + 2));
      continue;
    }
    if (slot !== undefined) return SECOND_SLOT;
    slot = parseOffset(argv[at + 1]);
    if (slot === undefined || slot < 0 || slot >= SLOTS) return INVALID_SLOT;
  }
  const options = parseScanOptions(others, 0, "keys");
  if (options instanceof ErrorReply) return options;
  const { type } = options;
  const isKnown = type === undefined || KEY_TYPES.some((each) => each === type);
  return isKnown ? { ...options, slot } : errQuoting(`unknown type name '${quotedStart(type)}'`);
}

/** The slot of all keys that match, if the pattern has a hash tag before its first wildcard. */
function slotOfPattern(pattern: Bytes | undefined): number | undefined {
  const prefix = pattern === undefined ? "" : literalsOf(pattern).prefix;
  return /^[^{]*\{[^}]+\}/.test(prefix) ? keySlot(prefix) : undefined;
}

function startOf(slot: number): Bytes {
  return `0-{${tagOfSlot(slot)}}-0`;
}

/** Identifies the slots of a pass, with their owners and the moves that they have had. */
function fingerprintOf({ state }: ShardTable, [first, last]: SlotRange): Bytes {
  const runs = state.runs.filter(([from, to]) => from <= last && first <= to);
  return fingerprint(last, runs.flat().map(String)).slice(0, 12);
}

/** The command CLUSTERSCAN. Its cursor has the position of a key, so that clients route it. */
export const clusterScanCommand: DataCommand = since(
  SINCE.valkeyDiscovery,
  readCommand("clusterscan", -2, clusterScan, { keys: FIRST_KEY, readOnlyToken: false }),
);
