import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply, OK, type Reply, Status, WRONG_TYPE } from "../../resp/reply.ts";
import { type KeyRecord, NO_EXPIRY } from "../../storage/redis_operations.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import {
  ADDS_TO_KEY,
  ALL_KEYS,
  type DataRun,
  readCommand,
  SUBCOMMAND_KEY,
  writeCommand,
} from "../define.ts";
import { errQuoting, quoted } from "../help.ts";
import {
  cardinalityOf,
  CorruptHyperLogLog,
  HyperLogLog,
  isCounted,
  REGISTERS,
  SPARSE_BYTES_DEFAULT,
} from "./value.ts";
import { optionName } from "../parse.ts";
import { verbatim } from "../rewrite.ts";

const NOT_HYPERLOGLOG = new ErrorReply(
  "WRONGTYPE Key is not a valid HyperLogLog string value.",
);
const CORRUPT = new ErrorReply("INVALIDOBJ Corrupted HLL object detected");

const NO_KEY = err("The specified key does not exist");
const NOT_SPARSE = err("HLL encoding is not sparse");
const DENSE = new Status("dense");
const SPARSE = new Status("sparse");

/** The work of hashing an element and finding its register, besides half a unit for each byte. */
const ELEMENT_UNITS = 40;
/** The work of reading all registers of a value. */
const REGISTERS_UNITS = REGISTERS / 8;

/** Returns the HyperLogLog at a key; undefined when the key does not exist. */
function findHll(context: DataContext, key: Bytes): HyperLogLog | ErrorReply | undefined {
  const record = context.find(key);
  return record && hllOf(context, record);
}

function sparseBytesMaxOf(context: DataContext): number {
  return context.setting("hll-sparse-max-bytes", SPARSE_BYTES_DEFAULT);
}

function hllOf(context: DataContext, record: KeyRecord): HyperLogLog | ErrorReply {
  if (record.type !== "string") return WRONG_TYPE;
  return HyperLogLog.from(record.value, sparseBytesMaxOf(context)) ?? NOT_HYPERLOGLOG;
}

function store(context: DataContext, key: Bytes, hll: HyperLogLog): void {
  const expireAtMs = context.find(key)?.expireAtMs ?? NO_EXPIRY;
  context.ops.set(context.db, key, hll.toValue(), expireAtMs, "raw");
}

/** PFADD key [element ...] */
function pfadd(context: DataContext, argv: readonly Bytes[]): Reply {
  // Charge extra, because the hash is slow and a sparse value is searched from its start.
  context.ops.work.charge(
    argv.reduce((units, { length }) => units + ELEMENT_UNITS + length / 2, 0),
  );
  if (pfaddNoop(context, argv) !== undefined) return 0;
  const found = findHll(context, argv[1]);
  if (found instanceof ErrorReply) return found;
  const hll = found ?? HyperLogLog.empty(sparseBytesMaxOf(context));
  let changed = found === undefined;
  for (let index = 2; index < argv.length; index++) {
    if (hll.add(argv[index])) changed = true;
  }
  if (changed) {
    store(context, argv[1], hll);
    context.notify("string", "pfadd", argv[1]);
  }
  return changed ? 1 : 0;
}

/** The no-op check of PFADD: no element would raise a register. */
function pfaddNoop(context: DataContext, argv: readonly Bytes[]): Reply | undefined {
  const record = context.find(argv[1]);
  if (record?.type !== "string" || argv.length === 2) return undefined;
  const { value } = record;
  for (let at = 2; at < argv.length; at++) if (!isCounted(value, argv[at])) return undefined;
  return 0;
}

/** Caches the value that PFCOUNT has counted last, and the result. */
const lastCount: { value: Bytes; cardinality: Reply } = { value: "", cardinality: 0 };

/**
 * PFCOUNT key [key ...]
 *
 * This is a read: unlike Redis, it does not update the cached cardinality in the value.
 */
function pfcount(context: DataContext, argv: readonly Bytes[]): Reply {
  if (argv.length === 2) {
    const record = context.find(argv[1]);
    if (record === undefined) return 0;
    context.ops.work.spend(REGISTERS_UNITS);
    if (record.value !== "" && record.value === lastCount.value) return lastCount.cardinality;
    const hll = hllOf(context, record);
    if (hll instanceof ErrorReply) return hll;
    const cardinality = hll.cardinality();
    if (record.long === undefined) Object.assign(lastCount, { value: record.value, cardinality });
    return cardinality;
  }
  const union = unionOf(context, argv);
  return union instanceof ErrorReply ? union : cardinalityOf(union.registers);
}

/** PFMERGE destkey [sourcekey ...] */
function pfmerge(context: DataContext, argv: readonly Bytes[]): Reply {
  const union = unionOf(context, argv);
  if (union instanceof ErrorReply) return union;
  const found = findHll(context, argv[1]);
  if (found instanceof ErrorReply) return found;
  const hll = found ?? HyperLogLog.empty(sparseBytesMaxOf(context));
  if (union.anyDense) hll.makeDense();
  hll.raiseAll(union.registers);
  store(context, argv[1], hll);
  // Redis sends the event "pfadd" for PFMERGE too.
  context.notify("string", "pfadd", argv[1]);
  return OK;
}

/** PFDEBUG GETREG|DECODE|ENCODING|TODENSE key */
function pfdebug(context: DataContext, argv: readonly Bytes[]): Reply {
  const hll = findHll(context, argv[2]);
  if (hll === undefined) return NO_KEY;
  if (hll instanceof ErrorReply) return hll;
  const wasDense = hll.isDense;
  switch (optionName(argv[1])) {
    case "encoding":
      return wasDense ? DENSE : SPARSE;
    case "decode":
      return wasDense ? NOT_SPARSE : hll.describeRuns();
    case "todense":
    case "getreg":
      break;
    default:
      return errQuoting(`Unknown PFDEBUG subcommand '${quoted(argv[1])}'`);
  }
  hll.makeDense();
  if (!wasDense) store(context, argv[2], hll);
  if (optionName(argv[1]) === "getreg") return Array.from(hll.registers());
  return wasDense ? 0 : 1;
}

/** PFSELFTEST: does nothing, as the tests are in the test suite. */
function pfselftest(): Reply {
  return OK;
}

interface Union {
  readonly registers: Uint8Array;
  /** Whether any source is dense. */
  readonly anyDense: boolean;
}

/** Merges the keys from argv[1] on: each register has the highest value of all keys. */
function unionOf(context: DataContext, argv: readonly Bytes[]): Union | ErrorReply {
  const registers = new Uint8Array(REGISTERS);
  let anyDense = false;
  for (let index = 1; index < argv.length; index++) {
    const hll = findHll(context, argv[index]);
    if (hll instanceof ErrorReply) return hll;
    if (hll === undefined) continue;
    if (hll.isDense) anyDense = true;
    const others = hll.registers();
    context.ops.work.spend(REGISTERS_UNITS);
    for (let at = 0; at < REGISTERS; at++) registers[at] = Math.max(registers[at], others[at]);
  }
  return { registers, anyDense };
}

/** Wraps `run` to return Redis's error for a corrupt value, which stays unchanged. */
function catchCorruption(run: DataRun): DataRun {
  return (context, argv) => {
    try {
      return run(context, argv);
    } catch (error) {
      if (error instanceof CorruptHyperLogLog) return CORRUPT;
      throw error;
    }
  };
}

/** The commands that estimate the number of distinct elements. */
export const hyperloglogCommands: readonly Command[] = [
  writeCommand("pfadd", -2, catchCorruption(pfadd), { ...ADDS_TO_KEY, noopReply: pfaddNoop }),
  readCommand("pfcount", -2, catchCorruption(pfcount), { keys: ALL_KEYS, countsAsWrite: true }),
  writeCommand("pfmerge", -2, catchCorruption(pfmerge), {
    keys: ALL_KEYS,
    // Without a source, Redis's key specifications find no key at all.
    keysAndFlags: ([, key]) => [{ key, flags: ["RW", "access", "insert"] }],
    denyOom: true,
    copiesData: "always",
    rewrite: verbatim,
  }),
  writeCommand("pfdebug", 3, catchCorruption(pfdebug), {
    denyOom: true,
    keys: SUBCOMMAND_KEY,
    rewrite: verbatim,
  }),
  { name: "pfselftest", arity: 1, path: "local", run: pfselftest },
];
