import { upperAscii } from "../../../base/byte_text.ts";
import { type Bytes, isUtf8, utf8Decode, utf8Encode } from "../../../base/bytes.ts";
import { type UtcTime, utcTime } from "../../../base/dates.ts";
import { fail } from "../../command_error.ts";
import { distanceMeters } from "../../geo/distance.ts";
import { quoteArgument } from "../arguments.ts";
import { foldCase } from "../index/text.ts";
import { isTrue, toNumber, toText, type Value } from "./values.ts";

/** The minimum and maximum number of arguments, and the function itself. */
type Builtin = readonly [min: number, max: number, run: (args: readonly Value[]) => Value];

/** The longest text that `format` makes. */
const TEXT_BYTES_MAX = 1024 * 1024;
/** The longest format string that `timefmt` accepts. */
const TIME_FORMAT_BYTES_MAX = 256 * 1024;
/** The maximum number of parts that `split` returns. */
const PARTS_MAX = 500_000;
const DAY_S = 86_400;
const FORMAT_ARGUMENTS_MAX = 64;

function numberFunction(run: (number: number) => number): Builtin {
  return [1, 1, ([value]) => run(toNumber(value))];
}

/** A function of `min` to `max` arguments. Its result is null unless the first one is a text. */
function ofText(min: number, max: number, run: (text: Bytes, args: Value[]) => Value): Builtin {
  return [min, max, ([text, ...args]) => typeof text === "string" ? run(text, args) : null];
}

/** A function of a Unix time in seconds. */
function timeFunction(run: (time: UtcTime, seconds: number) => number): Builtin {
  return [1, 1, ([value]) => {
    const time = utcTime(toNumber(value));
    return time === undefined ? null : run(time, toNumber(value));
  }];
}

/** The functions of expressions, by name. */
export const FUNCTIONS: ReadonlyMap<string, Builtin> = new Map(Object.entries<Builtin>({
  exists: [1, 1, ([value]) => Number(value !== null)],
  case: [3, 3, ([condition, ifTrue, ifFalse]) => isTrue(condition) ? ifTrue : ifFalse],
  to_number: numberFunction((number) => number),
  to_str: [1, 1, ([value]) => toText(value)],
  abs: numberFunction(Math.abs),
  ceil: numberFunction(Math.ceil),
  floor: numberFunction(Math.floor),
  sqrt: numberFunction(Math.sqrt),
  exp: numberFunction(Math.exp),
  log: numberFunction(Math.log),
  log2: numberFunction(Math.log2),
  lower: ofText(1, 1, foldCase),
  upper: ofText(1, 1, upperCase),
  strlen: ofText(1, 1, (text) => text.length),
  startswith: ofText(2, 2, (text, [prefix]) => Number(text.startsWith(toText(prefix)))),
  contains: ofText(2, 2, (text, [part]) => occurrences(text, toText(part))),
  substr: ofText(3, 3, (text, [offset, count]) => {
    const rest = toNumber(offset) < -text.length ? "" : text.slice(toNumber(offset));
    const length = toNumber(count);
    return rest.slice(0, length < 0 ? Math.max(0, rest.length + length) : length);
  }),
  split: ofText(
    1,
    3,
    (text, [separators = ",", stripped = " "]) => split(text, toText(separators), toText(stripped)),
  ),
  format: ofText(1, FORMAT_ARGUMENTS_MAX, format),
  minute: timeFunction((_, seconds) => seconds - seconds % 60),
  hour: timeFunction((_, seconds) => seconds - seconds % 3600),
  day: timeFunction((_, seconds) => seconds - seconds % DAY_S),
  month: timeFunction(({ day }, seconds) => seconds - seconds % DAY_S - (day - 1) * DAY_S),
  year: timeFunction(({ year }) => year),
  monthofyear: timeFunction(({ month }) => month - 1),
  dayofmonth: timeFunction(({ day }) => day),
  dayofweek: timeFunction(({ dayOfWeek }) => dayOfWeek),
  dayofyear: timeFunction(({ dayOfYear }) => dayOfYear),
  timefmt: [1, 2, ([time, template = "%FT%TZ"]) => formatTime(toNumber(time), toText(template))],
  geodistance: [2, 4, (args) => {
    const numbers = args.flatMap((value) => toText(value).split(",", 4)).map(toNumber);
    const from = { longitude: numbers[0], latitude: numbers[1] };
    const meters = distanceMeters(from, { longitude: numbers[2], latitude: numbers[3] });
    return Math.round(meters * 100) / 100;
  }],
}));

function upperCase(text: Bytes): Bytes {
  return isUtf8(text) ? utf8Encode(utf8Decode(text).toUpperCase()) : upperAscii(text);
}

function occurrences(text: Bytes, part: Bytes): number {
  if (part === "") return text.length + 1;
  let count = 0;
  for (let at = text.indexOf(part); at >= 0; at = text.indexOf(part, at + 1)) count++;
  return count;
}

function split(text: Bytes, separators: Bytes, stripped: Bytes): Value {
  const parts: Bytes[] = [];
  let start = 0;
  for (let at = 0; at <= text.length; at++) {
    if (at < text.length && !separators.includes(text[at])) continue;
    let end = at;
    while (start < end && stripped.includes(text[start])) start++;
    while (end > start && stripped.includes(text[end - 1])) end--;
    if (end > start) parts.push(text.slice(start, end));
    if (parts.length > PARTS_MAX) fail(`split makes at most ${PARTS_MAX} parts`);
    start = at + 1;
  }
  return parts;
}

function format(template: Bytes, args: Value[]): Bytes {
  const texts = args.map(toText);
  if (texts.reduce((sum, { length }) => sum + length, template.length) > TEXT_BYTES_MAX) {
    fail(`format makes at most ${TEXT_BYTES_MAX} bytes`);
  }
  return template.replace(/%([^]?)/g, (_, letter) => {
    if (letter === "%") return "%";
    const text = letter === "s" ? texts.shift() : undefined;
    if (text === undefined) fail("format takes %% and %s, with an argument for each %s");
    return text;
  });
}

function formatTime(seconds: number, template: Bytes): Value {
  const time = utcTime(seconds);
  if (time === undefined || template === "") return null;
  if (template.length > TIME_FORMAT_BYTES_MAX) {
    fail(`A format of timefmt may have ${TIME_FORMAT_BYTES_MAX} bytes`);
  }
  const [, Y, m, d, H, M, S] = /^(.+)-(..)-(..)T(..):(..):(..)/.exec(time.iso)!;
  const parts = new Map(Object.entries({
    ...{ Y, m, d, H, M, S, y: Y.slice(-2), F: `${Y}-${m}-${d}`, T: `${H}:${M}:${S}`, "%": "%" },
    j: `${time.dayOfYear + 1}`.padStart(3, "0"),
    s: `${Math.floor(seconds)}`,
  }));
  return template.replace(/%([^]?)/g, (found, letter) => {
    const text = parts.get(letter);
    if (text === undefined) fail(`${quoteArgument(found)} is not supported in timefmt`);
    return text;
  });
}
