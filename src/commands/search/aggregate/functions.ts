import { upperAscii } from "../../../base/byte_text.ts";
import { type Bytes, isUtf8, utf8Decode, utf8Encode } from "../../../base/bytes.ts";
import { type UtcTime, utcTime } from "../../../base/dates.ts";
import { fail } from "../../command_error.ts";
import { distanceMeters } from "../../geo/distance.ts";
import type { Position } from "../../geo/geohash.ts";
import { quoteArgument } from "../arguments.ts";
import { foldCase } from "../index/text.ts";
import { isList, isNumber, isNumeric, toNumber, toText, type Value } from "./values.ts";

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

/** The number in a value. Throws CommandError if there is none. */
export function requireNumber(value: Value): number {
  if (isNumeric(value)) return toNumber(value);
  fail(`Could not convert ${describe(value)} to a number`);
}

function requireText(value: Value): Bytes {
  if (typeof value === "string") return value;
  fail(`Invalid type: expected a string, but got ${describe(value)}`);
}

function describe(value: Value): Bytes {
  if (value === null || isList(value)) return value === null ? "null" : "a list";
  return `the ${isNumber(value) ? "number" : "value"} ${quoteArgument(toText(value))}`;
}

function numberFunction(run: (number: number) => number): Builtin {
  return [1, 1, ([value]) => run(toNumber(value))];
}

/** A function of `min` to `max` arguments, which must all be texts. */
function textFunction(min: number, max: number, run: (texts: Bytes[]) => Value): Builtin {
  return [min, max, (args) => run(args.map(requireText))];
}

/** A change of case. Its result is null unless the argument is a text. */
function caseFunction(run: (text: Bytes) => Bytes): Builtin {
  return [1, 1, ([text]) => typeof text === "string" ? run(text) : null];
}

/** A function of a Unix time in seconds. Its result is null before 1970, as in RediSearch. */
function timeFunction(run: (time: UtcTime, seconds: number) => number): Builtin {
  return [1, 1, ([value]) => {
    const seconds = toNumber(value);
    const time = seconds < 0 ? undefined : utcTime(seconds);
    return time === undefined ? null : run(time, seconds);
  }];
}

/** The functions of expressions, by name. */
export const FUNCTIONS: ReadonlyMap<string, Builtin> = new Map(Object.entries<Builtin>({
  exists: [1, 1, ([value]) => Number(value !== null)],
  to_number: [1, 1, ([value]) => requireNumber(value)],
  to_str: [1, 1, ([value]) => toText(value)],
  abs: numberFunction(Math.abs),
  ceil: numberFunction(Math.ceil),
  floor: numberFunction(Math.floor),
  sqrt: numberFunction(Math.sqrt),
  exp: numberFunction(Math.exp),
  log: numberFunction(Math.log),
  log2: numberFunction(Math.log2),
  lower: caseFunction(foldCase),
  upper: caseFunction(upperCase),
  strlen: textFunction(1, 1, ([text]) => text.length),
  startswith: textFunction(2, 2, ([text, prefix]) => Number(text.startsWith(prefix))),
  contains: textFunction(2, 2, ([text, part]) => occurrences(text, part)),
  substr: [3, 3, ([text, ...range]) => substring(requireText(text), range.map(requireNumber))],
  split: textFunction(1, 3, ([text, separators, stripped]) => split(text, separators, stripped)),
  format: [1, FORMAT_ARGUMENTS_MAX, ([template, ...args]) => format(requireText(template), args)],
  minute: timeFunction((_, seconds) => seconds - seconds % 60),
  hour: timeFunction((_, seconds) => seconds - seconds % 3600),
  day: timeFunction((_, seconds) => seconds - seconds % DAY_S),
  month: timeFunction(({ day }, seconds) => seconds - seconds % DAY_S - (day - 1) * DAY_S),
  year: timeFunction(({ year }) => year),
  monthofyear: timeFunction(({ month }) => month - 1),
  dayofmonth: timeFunction(({ day }) => day),
  dayofweek: timeFunction(({ dayOfWeek }) => dayOfWeek),
  dayofyear: timeFunction(({ dayOfYear }) => dayOfYear),
  timefmt: [1, 2, ([time, form = "%FT%TZ"]) => formatTime(toNumber(time), requireText(form))],
  geodistance: [2, 4, geoDistance],
}));

/** The meters between two positions, each a text or two numbers. NaN if a position is invalid. */
function geoDistance(args: readonly Value[]): number {
  const firstLength = args.length === 4 || (args.length === 3 && isNumeric(args[0])) ? 2 : 1;
  const from = positionIn(args.slice(0, firstLength));
  const to = positionIn(args.slice(firstLength));
  if (from === undefined || to === undefined) return NaN;
  return Math.round(distanceMeters(from, to) * 100) / 100;
}

function positionIn(values: readonly Value[]): Position | undefined {
  const parts = values.length === 1 ? toText(values[0]).trim().split(/[, ]+/, 3) : values;
  const [longitude, latitude] = parts.map(toNumber);
  const isValid = parts.length === 2 && Math.abs(longitude) <= 180 && Math.abs(latitude) <= 90;
  return isValid ? { longitude, latitude } : undefined;
}

/** A negative offset counts from the end, and a negative length leaves out the last bytes. */
function substring(text: Bytes, range: readonly number[]): Bytes {
  const [offset, length] = range.map(Math.trunc);
  const rest = offset < -text.length ? "" : text.slice(offset);
  return rest.slice(0, length);
}

function upperCase(text: Bytes): Bytes {
  return isUtf8(text) ? utf8Encode(utf8Decode(text).toUpperCase()) : upperAscii(text);
}

function occurrences(text: Bytes, part: Bytes): number {
  if (part === "") return text.length + 1;
  let count = 0;
  for (let at = text.indexOf(part); at >= 0; at = text.indexOf(part, at + 1)) count++;
  return count;
}

function split(text: Bytes, separators: Bytes = ",", stripped: Bytes = " "): Value {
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
  const texts = args.map((value) => value === null ? "(null)" : toText(value));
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
  const time = utcTime(Math.trunc(seconds));
  if (time === undefined || template === "") return null;
  if (template.length > TIME_FORMAT_BYTES_MAX) {
    fail(`A format of timefmt may have ${TIME_FORMAT_BYTES_MAX} bytes`);
  }
  const [, Y, m, d, H, M, S] = /^(.+)-(..)-(..)T(..):(..):(..)/.exec(time.iso)!;
  const parts = new Map(Object.entries({
    ...{ Y, m, d, H, M, S, y: Y.slice(-2), F: `${Y}-${m}-${d}`, T: `${H}:${M}:${S}`, "%": "%" },
    j: `${time.dayOfYear + 1}`.padStart(3, "0"),
    s: `${Math.trunc(seconds)}`,
  }));
  return template.replace(/%([^]?)/g, (found, letter) => {
    const text = parts.get(letter);
    if (text === undefined) fail(`${quoteArgument(found)} is not supported in timefmt`);
    return text;
  });
}
