import type { Bytes } from "../../base/bytes.ts";
import { parseInt64 } from "../../base/int64.ts";
import {
  BooleanReply,
  DoubleReply,
  err,
  ErrorReply,
  type Reply,
  Status,
} from "../../resp/reply.ts";
import type { VectorSetHeader, VectorSetOperations } from "../../storage/vectors/vector_set.ts";
import type { Command, DataCommand } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { type DataRun, FIRST_KEY, readCommand, writeCommand } from "../define.ts";
import { formatShortDouble } from "../numbers/double.ts";
import { verbatim } from "../rewrite.ts";
import { sampleCount, takeSample } from "../sample.ts";
import { Arguments, orRefusal, SearchError } from "../search/arguments.ts";
import { statusMap } from "../search/results.ts";
import {
  fitted,
  integerOf,
  lengthMismatch,
  PROJECTION_SIZE_MAX,
  VECTOR_SET,
  vectorOf,
} from "./parse.ts";
import {
  Q8,
  QUANTIZATION_NAMES,
  QUANTIZATION_OPTIONS,
  quantize,
  restored,
  toRaw,
} from "./quantize.ts";

/** The default of the option M, the number of links of a node in Redis's HNSW graph. */
const LINKS_DEFAULT = 16;
const FALSE = new BooleanReply(false);

/** VADD key [REDUCE dim] FP32 blob | VALUES count value … element [option …] */
function vadd(context: DataContext, argv: readonly Bytes[]): Reply {
  const args = new Arguments(argv, 2);
  const reduced = args.accept("REDUCE") ? integerOf(args, "invalid vector specification") : 0;
  const vector = vectorOf(args);
  if (reduced > vector.length) throw new SearchError("invalid vector specification");
  if (reduced * vector.length > PROJECTION_SIZE_MAX) {
    throw new SearchError(`REDUCE times the input dimension may be at most ${PROJECTION_SIZE_MAX}`);
  }
  if (args.isEnd) return err("wrong number of arguments for 'VADD' command");
  const name = args.text("");
  let [quantization, links, attribute]: [number, number, Bytes?] = [Q8, LINKS_DEFAULT];
  while (!args.isEnd) {
    const option = args.keyword("");
    if (QUANTIZATION_OPTIONS.includes(option)) quantization = QUANTIZATION_OPTIONS.indexOf(option);
    else if (option === "EF" && !args.isEnd) integerOf(args, "invalid EF", 1, 1_000_000);
    else if (option === "M" && !args.isEnd) links = integerOf(args, "invalid M", 4, 4096);
    else if (option === "SETATTR" && !args.isEnd) attribute = args.text("");
    else if (option !== "CAS") return err("invalid option after element");
  }
  const set = context.edit(argv[1], VECTOR_SET);
  if (set instanceof ErrorReply) return set;
  const inputDimensions = reduced && vector.length;
  const asked = { dimensions: reduced || vector.length, quantization, links, inputDimensions };
  const header = set.size === 0 ? asked : set.header();
  checkHeader(header, asked);
  if (reduced === 0 && header.inputDimensions !== 0) throw lengthMismatch(vector, header);
  context.ops.work.spend(header.dimensions * header.inputDimensions / 8);
  const stored = quantize(fitted(vector, header), quantization);
  if (set.size === 0) set.create(header);
  const isNew = set.set(name, stored);
  if (attribute !== undefined) set.setAttribute(name, attribute);
  return new BooleanReply(isNew);
}

function checkHeader(header: VectorSetHeader, asked: VectorSetHeader): void {
  if (header.quantization !== asked.quantization) {
    throw new SearchError("asked quantization mismatch with existing vector set");
  }
  if (header.links !== asked.links) {
    throw new SearchError("asked M value mismatch with existing vector set");
  }
  if (asked.inputDimensions === 0) return;
  if (header.inputDimensions === 0) {
    throw new SearchError("cannot add projection to existing set without projection");
  }
  if (header.dimensions !== asked.dimensions) {
    throw new SearchError("asked dimension reduction mismatch with existing vector set");
  }
}

/** A command on an existing set. `missing` is the reply without the key. */
function onSet(
  missing: Reply,
  run: (set: VectorSetOperations, argv: readonly Bytes[], context: DataContext) => Reply,
): DataRun {
  return (context, argv) => {
    const set = context.read(argv[1], VECTOR_SET);
    return set === undefined ? missing : set instanceof ErrorReply ? set : run(set, argv, context);
  };
}

/** A distance, score or component as a reply. */
export function numberReply(value: number): Reply {
  return new DoubleReply(formatShortDouble(value));
}

/** VEMB key element [RAW] */
function vemb(set: VectorSetOperations, [, , name, option, more]: readonly Bytes[]): Reply {
  if (more !== undefined || (option ?? "RAW").toUpperCase() !== "RAW") return err("invalid option");
  const id = set.idOf(name);
  if (id === 0) return null;
  const [header, vector] = [set.header(), set.vector(id)];
  const { quantization } = header;
  if (option === undefined) return Array.from(restored(vector, quantization), numberReply);
  const numbers = quantization === Q8 ? [vector.norm, vector.range] : [vector.norm];
  return [
    new Status(QUANTIZATION_NAMES[quantization]),
    toRaw(vector, header),
    ...numbers.map(numberReply),
  ];
}

/** VINFO key. There is no graph, so it has one level. */
function vinfo(set: VectorSetOperations): Reply {
  const { quantization, links, dimensions, inputDimensions, attributes } = set.header();
  return statusMap([
    ["quant-type", new Status(QUANTIZATION_NAMES[quantization])],
    ["hnsw-m", links],
    ["vector-dim", dimensions],
    ["projection-input-dim", inputDimensions],
    ["size", set.size],
    ["max-level", 0],
    ["attributes-count", attributes],
    ["vset-uid", 0],
    ["hnsw-max-node-uid", set.record!.lastInsertion],
  ]);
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
    const one = () => {
      const name = set.nameAt(context.prng.below(set.size));
      context.take(name.length);
      return name;
    };
    context.willSample(count ?? 1, set.size);
    const draw = (length: number) => Array.from({ length }, one);
    return count === undefined
      ? one()
      : takeSample(count, set.size, () => context.takeAll(set.names()), draw);
  })(context, argv);
}

/** VRANGE key start end [count] */
function vrange(context: DataContext, argv: readonly Bytes[]): Reply {
  const [, , start, end, countText = "-1"] = argv;
  if (argv.length > 5) return err("wrong number of arguments for 'VRANGE' command");
  const count = parseInt64(countText);
  if (count === undefined) return err("invalid COUNT value");
  if (!/^([-+]$|[[(])/.test(start)) return err("invalid start range format");
  if (!/^([-+]$|[[(])/.test(end)) return err("invalid end range format");
  if (start === "+" || end === "-") {
    return err("'-' can only be used as first argument, '+' only as second");
  }
  const from = start.slice(1) + (start[0] === "(" ? "\0" : "");
  const to = end === "+" ? undefined : end.slice(1) + (end[0] === "[" ? "\0" : "");
  return onSet([], (set) => {
    const names: Bytes[] = [];
    for (const name of set.names(from)) {
      if (names.length === count || (to !== undefined && name >= to)) break;
      context.take(name.length);
      names.push(name);
    }
    return names;
  })(context, argv);
}

function write(name: string, arity: number, run: DataRun, denyOom = false): DataCommand {
  const answer: DataRun = (context, argv) => orRefusal(() => run(context, argv));
  return writeCommand(name, arity, answer, { keys: FIRST_KEY, denyOom, rewrite: verbatim });
}

function read(name: string, arity: number, run: DataRun): DataCommand {
  return readCommand(name, arity, run, { keys: FIRST_KEY });
}

/** The commands on vector sets, except searches. */
export const vectorElementCommands: readonly Command[] = [
  write("vadd", -5, vadd, /* denyOom */ true),
  write("vrem", 3, onSet(FALSE, (set, argv) => new BooleanReply(set.remove(argv[2])))),
  write(
    "vsetattr",
    4,
    onSet(FALSE, (set, argv) => new BooleanReply(set.setAttribute(argv[2], argv[3]))),
    /* denyOom */ true,
  ),
  read("vcard", 2, onSet(0, (set) => set.size)),
  read("vdim", 2, onSet(err("key does not exist"), (set) => set.header().dimensions)),
  read("vemb", -3, onSet(null, vemb)),
  read("vgetattr", 3, onSet(null, (set, argv) => set.attribute(argv[2]) || null)),
  read("vinfo", 2, onSet(null, vinfo)),
  read("vismember", 3, onSet(FALSE, (set, argv) => new BooleanReply(set.idOf(argv[2]) !== 0))),
  read("vrandmember", -2, vrandmember),
  read("vrange", -4, vrange),
];
