// Finds the commands whose result a script may use. The result of PUBLISH must come with the log
// entry, but most scripts that publish, such as those of locks and queues, ignore it.
//
// A call counts as unused only if it is a statement of its own, and the script reaches `redis.call`
// in no way that the analysis cannot follow. Otherwise a PUBLISH without a logged count fails, so
// a change of `UsedResults.commands` or `hasUnknownCommand` needs a new state machine version.

import type { Bytes } from "../../base/bytes.ts";
import type { LuaSource } from "../../scripting/lua_engine.ts";
import { luaTokens } from "./lua_tokens.ts";

/** A part of a channel's name: a text, or an element of KEYS or ARGV, counted from 1. */
type NamePart = Bytes | { readonly table: "KEYS" | "ARGV"; readonly index: number };

export interface UsedResults {
  /** The commands whose result the script uses, by the names in its text. */
  readonly commands: readonly Bytes[];
  /** Whether the script may also use the result of a command that its text does not name. */
  readonly hasUnknownCommand: boolean;
  /** The channel of each PUBLISH, used or not, whose name follows from the request alone. */
  readonly channels: readonly (readonly NamePart[])[];
  /** Whether the script may publish to another channel. */
  readonly hasUnknownChannel: boolean;
}

/** The names through which a script can reach `redis.call`. */
const API_TABLE = /^(redis|server)$/;
const REFLECTION = /^(_G|getfenv|load|loadstring)$/;
/** After these tokens, a call is part of an expression, and not a statement. */
const BEFORE_EXPRESSION = /^([-+*/%^#=<>({[,.:]|\.\.|return|if|elseif|while|until|and|or|not|in)$/;
const PLAIN_STRING = /^(["'])[^\\]*\1$/;

/** At this size, `CACHE` is emptied. */
const CACHED_MAX = 1024;
const CACHE = new Map<LuaSource["id"], UsedResults>();

export function isPublishName(name: Bytes): boolean {
  return (name.length === 7 || name.length === 8) && /^s?publish$/i.test(name);
}

/** Like `usedResultsIn`, with a cache. */
export function usedResultsOf({ id, text }: LuaSource): UsedResults {
  if (!CACHE.has(id)) {
    if (CACHE.size === CACHED_MAX) CACHE.clear();
    CACHE.set(id, usedResultsIn(text));
  }
  return CACHE.get(id)!;
}

/** Analyzes the text of a script or a library. */
export function usedResultsIn(text: Bytes): UsedResults {
  const tokens = luaTokens(text);
  const commands = new Set<Bytes>();
  const channels: NamePart[][] = [];
  let hasUnknownCommand = false;
  let hasUnknownChannel = false;
  /** The local variables that hold `redis.call` or `redis.pcall`. */
  const aliases = new Set<Bytes>();
  let openBraces = 0;
  for (let at = 0; at < tokens.length; at++) {
    const token = tokens[at];
    const before = tokens[at - 1] ?? "";
    if (token === "{") openBraces++;
    else if (token === "}") openBraces--;
    else if (REFLECTION.test(token)) hasUnknownCommand = true;
    else if (token === "KEYS" || token === "ARGV") {
      // The script may change the table, as in `table.remove(ARGV, 1)`.
      hasUnknownChannel ||= tokens[at + 1] !== "[" && before !== "#";
    } else if (API_TABLE.test(token) && tokens[at + 1] !== ".") hasUnknownCommand = true;

    const isMember = API_TABLE.test(token) && /^p?call$/.test(tokens[at + 2] ?? "");
    if (!isMember && !aliases.has(token)) continue;
    const alias = before === "=" && tokens[at - 3] === "local" ? tokens[at - 2] : undefined;
    if (isMember) at += 2;
    if (tokens[at + 1] !== "(") {
      if (alias !== undefined) aliases.add(alias);
      else hasUnknownCommand = true;
      continue;
    }
    // In a table constructor, a semicolon separates values.
    const isUsed = BEFORE_EXPRESSION.test(before) || (before === ";" && openBraces > 0);
    const command = literalArgumentAt(tokens, at + 2);
    if (command === undefined) hasUnknownCommand ||= isUsed;
    else if (isUsed) commands.add(command);
    if (command !== undefined && !isPublishName(command)) continue;
    const channel = command === undefined ? undefined : namePartsAt(tokens, at + 4);
    if (channel !== undefined) channels.push(channel);
    else hasUnknownChannel = true;
  }
  hasUnknownChannel ||= hasUnknownCommand;
  return { commands: [...commands], hasUnknownCommand, channels, hasUnknownChannel };
}

/** The text of an argument that is a string without escapes; otherwise undefined. */
function literalArgumentAt(tokens: readonly Bytes[], at: number): Bytes | undefined {
  const isLiteral = PLAIN_STRING.test(tokens[at] ?? "") && /^[,)]$/.test(tokens[at + 1] ?? "");
  return isLiteral ? tokens[at].slice(1, -1) : undefined;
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

/** The names of `UsedResults.channels` for one request. */
export function channelNames(
  { channels }: UsedResults,
  tables: Readonly<Record<"KEYS" | "ARGV", readonly Bytes[]>>,
): Bytes[] {
  const textOf = (part: NamePart) =>
    typeof part === "string" ? part : tables[part.table][part.index - 1] ?? "";
  return channels.map((parts) => parts.map(textOf).join(""));
}
