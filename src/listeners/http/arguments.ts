import type { Bytes } from "../../base/bytes.ts";
import { HttpProblem } from "./types.ts";

/** The parts of a request target, still percent-encoded. */
export interface RequestTarget {
  /** With the leading slash. */
  readonly path: Bytes;
  /** Without the question mark; "" without a query. */
  readonly query: Bytes;
}

/** Splits a request target. Refuses a fragment, because it would silently shorten a key. */
export function splitTarget(target: Bytes): RequestTarget | HttpProblem {
  if (target.indexOf("#") >= 0) {
    return new HttpProblem(400, "ERR '#' in a URL must be written as %23");
  }
  const queryAt = target.indexOf("?");
  if (queryAt < 0) return { path: target, query: "" };
  return { path: target.slice(0, queryAt), query: target.slice(queryAt + 1) };
}

/** Removes one trailing slash: "/pipeline/" means "/pipeline". */
export function withoutTrailingSlash(path: Bytes): Bytes {
  return path.length > 1 && path.charCodeAt(path.length - 1) === SLASH ? path.slice(0, -1) : path;
}

/**
 * Returns the segments of a path as bytes. They are split before they are percent-decoded, so %2F
 * is data. One trailing slash is dropped. Other empty segments are empty arguments, and a plus
 * stays a plus.
 */
export function pathArguments(path: Bytes): Bytes[] | HttpProblem {
  const segments: Bytes[] = [];
  const hasTrailingSlash = path.length > 1 && path.charCodeAt(path.length - 1) === SLASH;
  const length = hasTrailingSlash ? path.length - 1 : path.length;
  let end = 0;
  do {
    const start = end + 1;
    end = path.indexOf("/", start);
    if (end < 0 || end > length) end = length;
    segments.push(path.slice(start, end));
  } while (end < length);
  if (path.indexOf("%") < 0) return segments;
  for (let index = 0; index < segments.length; index++) {
    const bytes = percentDecode(segments[index]);
    if (bytes === undefined) return malformedPercent(`path segment ${index}`);
    segments[index] = bytes;
  }
  return segments;
}

/**
 * Returns the query as arguments in order: `EX=100` gives two, `NX` one. A plus means a space, as
 * in forms. `_token` is left out.
 */
export function queryArguments(query: Bytes): Bytes[] | HttpProblem {
  const result: Bytes[] = [];
  if (query === "") return result;
  for (const pair of query.split("&")) {
    if (pair === "") continue;
    const equals = pair.indexOf("=");
    const name = formDecode(equals < 0 ? pair : pair.slice(0, equals));
    if (name === undefined) return malformedPercent("query");
    if (name === TOKEN_PARAMETER) continue;
    result.push(name);
    if (equals < 0) continue;
    const value = formDecode(pair.slice(equals + 1));
    if (value === undefined) return malformedPercent("query");
    result.push(value);
  }
  return result;
}

/** Returns the first `_token` of a query; "" when it is malformed, undefined when it is missing. */
export function queryToken(query: Bytes): Bytes | undefined {
  if (query === "") return undefined;
  for (const pair of query.split("&")) {
    const equals = pair.indexOf("=");
    if (formDecode(equals < 0 ? pair : pair.slice(0, equals)) !== TOKEN_PARAMETER) continue;
    return equals < 0 ? "" : formDecode(pair.slice(equals + 1)) ?? "";
  }
  return undefined;
}

/** Decodes percent-encoding; undefined when a % is not followed by two hex digits. */
export function percentDecode(bytes: Bytes): Bytes | undefined {
  if (bytes.indexOf("%") < 0) return bytes;
  if (MALFORMED_PERCENT.test(bytes)) return undefined;
  return bytes.replace(PERCENT, (_, digits: string) => String.fromCharCode(parseInt(digits, 16)));
}

function formDecode(text: Bytes): Bytes | undefined {
  return percentDecode(text.indexOf("+") < 0 ? text : text.replaceAll("+", " "));
}

function malformedPercent(where: string): HttpProblem {
  return new HttpProblem(400, `ERR malformed percent-encoding in the ${where}`);
}

const SLASH = 47;
const TOKEN_PARAMETER = "_token";
const MALFORMED_PERCENT = /%(?![0-9A-Fa-f]{2})/;
const PERCENT = /%([0-9A-Fa-f]{2})/g;
