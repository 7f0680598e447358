import type { Bytes } from "../../base/bytes.ts";
import type { Uint64 } from "../../base/uint64.ts";
import { type Reply, SYNTAX_ERROR } from "../../resp/reply.ts";
import type { WorkMeter } from "../../storage/meters/work_meter.ts";
import type { DataContext } from "../data_context.ts";
import { globMatches } from "../glob.ts";
import { optionName } from "../parse.ts";
import { arrayAt, before, indexReply, parseIndex, refuse } from "./indexes.ts";
import { parseLimit } from "./query.ts";
import { Regex } from "./regex.ts";

const PREDICATES_MAX = 250;
const REGEX_BYTES_MAX = 2048;
/** About the memory of a compiled byte of a pattern. */
const STEP_BYTES = 400;

/** Takes a value, and the same in lower case if case is ignored. */
type Test = (value: Bytes, folded: Bytes) => boolean;

function lowerAscii(text: Bytes): Bytes {
  return text.replace(/[A-Z]+/g, (letters) => letters.toLowerCase());
}

function testOf(kind: string, text: Bytes, ignoresCase: boolean, work: WorkMeter): Test {
  if (kind === "re") {
    if (text === "") refuse("regular expression is empty");
    const regex = new Regex(text, ignoresCase, work);
    return (value) => regex.isIn(value);
  }
  const wanted = ignoresCase ? lowerAscii(text) : text;
  if (kind === "exact") return (_, folded) => folded === wanted;
  if (kind === "match") return (_, folded) => folded.includes(wanted);
  return (_, folded) => globMatches(wanted, folded, work);
}

function parseBound(text: Bytes): Uint64 | "+" {
  return text === "+" ? text : text === "-" ? 0 : parseIndex(text);
}

/** ARGREP key start end predicate [predicate ...] [AND | OR] [LIMIT limit] [WITHVALUES] [NOCASE] */
export function argrep(context: DataContext, argv: readonly Bytes[]): Reply {
  const bounds = [parseBound(argv[2]), parseBound(argv[3])];
  const predicates: (readonly [kind: string, text: Bytes])[] = [];
  let [needsAll, withValues, ignoresCase, limit] = [false, false, false, Infinity];
  for (let at = 4; at < argv.length; at++) {
    const name = optionName(argv[at]);
    if (name === "and" || name === "or") needsAll = name === "and";
    else if (name === "withvalues") withValues = true;
    else if (name === "nocase") ignoresCase = true;
    else if (++at === argv.length || !/^(limit|exact|match|glob|re)$/.test(name)) {
      return SYNTAX_ERROR;
    } else if (name === "limit") limit = parseLimit(argv[at]);
    else if (predicates.push([name, argv[at]]) > PREDICATES_MAX) {
      refuse(`too many predicates, maximum is ${PREDICATES_MAX}`);
    } else if (name === "re") {
      if (argv[at].length > REGEX_BYTES_MAX) {
        refuse(`regular expression is too long, maximum is ${REGEX_BYTES_MAX} bytes`);
      }
      context.take(argv[at].length * STEP_BYTES);
    }
  }
  if (predicates.length === 0) return SYNTAX_ERROR;
  const { work } = context.ops;
  const tests = predicates.map(([kind, text]) => testOf(kind, text, ignoresCase, work));
  const array = arrayAt(context, argv[1]);
  if (array === undefined) return [];
  const [start, end] = bounds.map((bound) => bound === "+" ? before(array.length) : bound);
  const found: Reply[] = [];
  for (const [index, value] of array.elements(start, end)) {
    work.visitBytes(tests.length * (16 + value.length));
    const folded = ignoresCase ? lowerAscii(value) : value;
    const passes = (test: Test) => test(value, folded);
    if (!(needsAll ? tests.every(passes) : tests.some(passes))) continue;
    context.take(withValues ? value.length + 32 : 0);
    if (
      found.push(withValues ? [indexReply(context, index), value] : indexReply(context, index)) ===
        limit
    ) break;
  }
  return found;
}
