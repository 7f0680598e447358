// Finds the calls of PUBLISH whose result a script uses. Only such a script needs subscriber counts
// in its log entry. Most scripts that publish, such as those of locks and queues, ignore the result.
// The analysis runs only on the client's node, so changing it needs no state machine version.

import type { Bytes } from "../../../base/bytes.ts";

/** A part of a channel's name: a text, or an element of KEYS or ARGV, counted from 1. */
type NamePart = Bytes | { readonly table: "KEYS" | "ARGV"; readonly index: number };

export interface PublishCalls {
  /** The channel of each call whose result is used, if its name follows from the request alone. */
  readonly channels: readonly (readonly NamePart[])[];
  /** Whether the script uses the result for a channel whose name it computes in another way. */
  readonly hasComputedChannel: boolean;
  /** Whether it uses the result of a command whose name it computes, which may be PUBLISH. */
  readonly hasComputedCommand: boolean;
}

/** A comment, a long string, a short string, a name or number, or an operator. */
const TOKEN =
  /--\[(=*)\[[^]*?(?:\]\1\]|$)|--[^\n]*|\[(=*)\[[^]*?(?:\]\2\]|$)|"(?:[^"\\]|\\[^])*"?|'(?:[^'\\]|\\[^])*'?|\w+|\.{2,3}|\S/g;
/** After these tokens, a call is part of an expression, and not a statement. */
const BEFORE_EXPRESSION = /^([-+*/%^#=<>({[,]|\.\.|return|if|elseif|while|until|and|or|not|in)$/;
const PLAIN_STRING = /^(["'])[^\\]*\1$/;

export function isPublishName(name: Bytes): boolean {
  return (name.length === 7 || name.length === 8) && /^s?publish$/i.test(name);
}

/** Analyzes the text of a script or a library. */
export function publishCallsIn(text: Bytes): PublishCalls {
  const tokens = (text.match(TOKEN) ?? []).filter((token) => !token.startsWith("--"));
  const channels: NamePart[][] = [];
  let hasComputedChannel = false;
  let hasComputedCommand = false;
  /** The variables that hold `redis.call` or `redis.pcall`. */
  const aliases = new Set<Bytes>();
  for (let at = 0; at < tokens.length; at++) {
    const isMember = tokens[at - 1] === "." && /^p?call$/.test(tokens[at]);
    if (!isMember && !aliases.has(tokens[at])) continue;
    const start = isMember ? at - 2 : at;
    if (tokens[at + 1] !== "(") {
      const isAlias = tokens[start - 1] === "=" && tokens[start - 3] !== ",";
      if (isAlias) aliases.add(tokens[start - 2]);
      else hasComputedCommand = true;
    } else if (!BEFORE_EXPRESSION.test(tokens[start - 1] ?? "")) continue;
    else if (!PLAIN_STRING.test(tokens[at + 2] ?? "") || !/^[,)]$/.test(tokens[at + 3] ?? "")) {
      hasComputedCommand = true;
    } else if (isPublishName(tokens[at + 2].slice(1, -1))) {
      const parts = namePartsAt(tokens, at + 4);
      if (parts === undefined) hasComputedChannel = true;
      else channels.push(parts);
    }
  }
  return { channels, hasComputedChannel, hasComputedCommand };
}

/** Parses an argument such as `"room:" .. ARGV[1]`; undefined for any other kind of expression. */
function namePartsAt(tokens: readonly Bytes[], start: number): NamePart[] | undefined {
  const parts: NamePart[] = [];
  for (let at = start; at < tokens.length; at++) {
    const [token, open, index, close] = tokens.slice(at, at + 4);
    const isElement = open === "[" && /^\d+$/.test(index) && close === "]";
    if (PLAIN_STRING.test(token)) parts.push(token.slice(1, -1));
    else if ((token === "KEYS" || token === "ARGV") && isElement) {
      parts.push({ table: token, index: Number(index) });
      at += 3;
    } else return undefined;
    if (tokens[++at] !== "..") return tokens[at] === "," ? parts : undefined;
  }
  return undefined;
}

/** The names of `PublishCalls.channels` for one request. */
export function channelNames(
  { channels }: PublishCalls,
  tables: Readonly<Record<"KEYS" | "ARGV", readonly Bytes[]>>,
): Bytes[] {
  const textOf = (part: NamePart) =>
    typeof part === "string" ? part : tables[part.table][part.index - 1] ?? "";
  return channels.map((parts) => parts.map(textOf).join(""));
}
