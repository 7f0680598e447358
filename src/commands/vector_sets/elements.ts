import type { Bytes } from "../../base/bytes.ts";
import { parseInt64 } from "../../base/int64.ts";
import { BooleanReply, err, ErrorReply, type Reply, Status } from "../../resp/reply.ts";
import type { PagedVectorSet, VectorSetHeader } from "../../storage/vectors/vector_set.ts";
import type { Command } from "../command.ts";
import { fail } from "../command_error.ts";
import type { DataContext } from "../data_context.ts";
import { type DataRun } from "../define.ts";
import { shortDoubleReply } from "../numbers/double.ts";
import { sampleCount, takeSample } from "../sample.ts";
import { Arguments } from "../search/arguments.ts";
import { namedValues, reads, writes } from "../type_commands.ts";
import {
  fitToSet,
  lengthMismatch,
  parseIntegerArg,
  parseVectorArg,
  PROJECTION_SIZE_MAX,
  VECTOR_SET,
} from "./parse.ts";
import {
  dequantize,
  Q8,
  QUANTIZATION_NAMES,
  QUANTIZATION_OPTIONS,
  quantize,
  toRaw,
} from "./quantize.ts";

/** The default of the option M, the number of links of a node in Redis's HNSW graph. */
const LINKS_DEFAULT = 16;
const FALSE = new BooleanReply(false);
/** A bound of VRANGE is `-`, `+`, `[name` or `(name`. */
const RANGE_BOUND = /^([-+]$|[[(])/;

/** VADD key [REDUCE dim] FP32 blob | VALUES count value … element [option …] */
function vadd(context: DataContext, argv: readonly Bytes[]): Reply {
  const args = new Arguments(argv, 2);
  const invalid = "invalid vector specification";
  const reduceTo = args.accept("REDUCE") ? parseIntegerArg(args, invalid) : 0;
  const vector = parseVectorArg(args);
  if (reduceTo > vector.length) fail(invalid);
  if (reduceTo * vector.length > PROJECTION_SIZE_MAX) {
    fail(`REDUCE times the input dimension may be at most ${PROJECTION_SIZE_MAX}`);
  }
  if (args.isEnd) return err("wrong number of arguments for 'VADD' command");
  const name = args.text("");
  let quantization = Q8;
  let links = LINKS_DEFAULT;
  let attribute: Bytes | undefined;
  while (!args.isEnd) {
    const option = args.keyword("");
    // EF and CAS tune Redis's graph, so they are accepted and have no effect.
    if (QUANTIZATION_OPTIONS.includes(option)) quantization = QUANTIZATION_OPTIONS.indexOf(option);
    else if (option === "EF" && !args.isEnd) parseIntegerArg(args, "invalid EF", 1, 1_000_000);
    else if (option === "M" && !args.isEnd) links = parseIntegerArg(args, "invalid M", 4, 4096);
    else if (option === "SETATTR" && !args.isEnd) attribute = args.text("");
    else if (option !== "CAS") return err("invalid option after element");
  }
  const set = context.edit(argv[1], VECTOR_SET);
  if (set instanceof ErrorReply) return set;
  // REDUCE projects vectors from `inputDimensions` to `dimensions`. 0 means no projection.
  const inputDimensions = reduceTo === 0 ? 0 : vector.length;
  const dimensions = reduceTo || vector.length;
  const wanted = { dimensions, quantization, links, inputDimensions };
  const header = set.size === 0 ? wanted : set.header();
  checkHeader(header, wanted);
  if (reduceTo === 0 && header.inputDimensions !== 0) throw lengthMismatch(vector, header);
  // Eight multiplications of the projection count as one unit of work.
  context.ops.work.spend(header.dimensions * header.inputDimensions / 8);
  const stored = quantize(fitToSet(vector, header), quantization);
  if (set.size === 0) set.create(header);
  const isNew = set.set(name, stored);
  if (attribute !== undefined) set.setAttribute(name, attribute);
  return new BooleanReply(isNew);
}

function checkHeader(header: VectorSetHeader, wanted: VectorSetHeader): void {
  if (header.quantization !== wanted.quantization) {
    fail("asked quantization mismatch with existing vector set");
  }
  if (header.links !== wanted.links) fail("asked M value mismatch with existing vector set");
  if (wanted.inputDimensions === 0) return;
  if (header.inputDimensions === 0) {
    fail("cannot add projection to existing set without projection");
  }
  if (header.dimensions !== wanted.dimensions) {
    fail("asked dimension reduction mismatch with existing vector set");
  }
}

/** A command on an existing set. `missingKeyReply` is the reply without the key. */
function onSet(
  missingKeyReply: Reply,
  run: (set: PagedVectorSet, argv: readonly Bytes[], context: DataContext) => Reply,
): DataRun {
  return (context, argv) => {
    const set = context.read(argv[1], VECTOR_SET);
    if (set === undefined) return missingKeyReply;
    return set instanceof ErrorReply ? set : run(set, argv, context);
  };
}

/** VEMB key element [RAW] */
function vemb(set: PagedVectorSet, [, , name, option, extraArg]: readonly Bytes[]): Reply {
  const isUnknownOption = option !== undefined && option.toUpperCase() !== "RAW";
  if (isUnknownOption || extraArg !== undefined) return err("invalid option");
  const id = set.idOf(name);
  if (id === 0) return null;
  const header = set.header();
  const vector = set.vector(id);
  const { quantization } = header;
  if (option === undefined) return Array.from(dequantize(vector, quantization), shortDoubleReply);
  const numbers = quantization === Q8 ? [vector.norm, vector.range] : [vector.norm];
  return [
    new Status(QUANTIZATION_NAMES[quantization]),
    toRaw(vector, header),
    ...numbers.map(shortDoubleReply),
  ];
}

/** VINFO key. There is no graph, so it has one level. */
function vinfo(set: PagedVectorSet): Reply {
  const { quantization, links, dimensions, inputDimensions, attributes } = set.header();
  return namedValues({
    "quant-type": new Status(QUANTIZATION_NAMES[quantization]),
    "hnsw-m": links,
    "vector-dim": dimensions,
    "projection-input-dim": inputDimensions,
    "size": set.size,
    "max-level": 0,
    "attributes-count": attributes,
    "vset-uid": 0,
    "hnsw-max-node-uid": set.record!.lastInsertion,
  });
}

/** VRANDMEMBER key [count] */
function vrandmember(context: DataContext, argv: readonly Bytes[]): Reply {
  if (argv.length > 3) return err("wrong number of arguments for 'VRANDMEMBER' command");
  if (argv.length === 3 && parseInt64(argv[2]) === undefined) {
    return err("COUNT value is not an integer");
  }
  const count = argv.length === 3 ? sampleCount(argv[2]) : undefined;
  if (count instanceof ErrorReply) return count;
  return onSet(count === undefined ? null : [], (set) => {
    const drawOne = () => {
      const name = set.nameAt(context.prng.below(set.size));
      context.chargeReply(name.length);
      return name;
    };
    context.chargeSample(count ?? 1, set.size);
    const draw = (length: number) => Array.from({ length }, drawOne);
    return count === undefined
      ? drawOne()
      : takeSample(count, set.size, () => context.collectReply(set.names()), draw);
  })(context, argv);
}

/** VRANGE key start end [count] */
function vrange(context: DataContext, argv: readonly Bytes[]): Reply {
  const [, , start, end, countText = "-1"] = argv;
  if (argv.length > 5) return err("wrong number of arguments for 'VRANGE' command");
  const count = parseInt64(countText);
  if (count === undefined) return err("invalid COUNT value");
  if (!RANGE_BOUND.test(start)) return err("invalid start range format");
  if (!RANGE_BOUND.test(end)) return err("invalid end range format");
  if (start === "+" || end === "-") {
    return err("'-' can only be used as first argument, '+' only as second");
  }
  // The range is [from, to). Appending "\0" to a name gives the next possible name.
  const from = start.slice(1) + (start[0] === "(" ? "\0" : "");
  const to = end === "+" ? undefined : end.slice(1) + (end[0] === "[" ? "\0" : "");
  return onSet([], (set) => {
    const names: Bytes[] = [];
    for (const name of set.names(from)) {
      if (names.length === count || (to !== undefined && name >= to)) break;
      context.chargeReply(name.length);
      names.push(name);
    }
    return names;
  })(context, argv);
}

const vrem = onSet(FALSE, (set, argv) => new BooleanReply(set.remove(argv[2])));
const vsetattr = onSet(FALSE, (set, argv) => new BooleanReply(set.setAttribute(argv[2], argv[3])));

/** The commands on vector sets, except searches. */
export const vectorElementCommands: readonly Command[] = [
  writes("vadd", -5, vadd),
  writes("vrem", 3, vrem, { denyOom: false }),
  writes("vsetattr", 4, vsetattr),
  reads("vcard", 2, onSet(0, (set) => set.size)),
  reads("vdim", 2, onSet(err("key does not exist"), (set) => set.header().dimensions)),
  reads("vemb", -3, onSet(null, vemb)),
  reads("vgetattr", 3, onSet(null, (set, argv) => set.attribute(argv[2]) || null)),
  reads("vinfo", 2, onSet(null, vinfo)),
  reads("vismember", 3, onSet(FALSE, (set, argv) => new BooleanReply(set.idOf(argv[2]) !== 0))),
  reads("vrandmember", -2, vrandmember),
  reads("vrange", -4, vrange),
];
