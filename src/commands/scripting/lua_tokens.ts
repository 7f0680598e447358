import type { Bytes } from "../../base/bytes.ts";

/** The start of a long string or long comment; a short comment; a name or number; an operator. */
const TOKEN = /(?:--)?\[(=*)\[|--[^\r\n]*|\w+|\.{2,3}|\S/g;

/**
 * Splits Lua code into tokens, and omits the comments. A string keeps its delimiters. An operator
 * such as `==` becomes two tokens, except for `..` and `...`.
 */
export function luaTokens(code: Bytes): Bytes[] {
  const tokens: Bytes[] = [];
  TOKEN.lastIndex = 0;
  for (let match; (match = TOKEN.exec(code)) !== null;) {
    const [start, level] = match;
    // No regular expression matches whole strings, because each runtime limits those differently.
    if (level !== undefined) TOKEN.lastIndex = endOfLongString(code, TOKEN.lastIndex, level);
    else if (start === '"' || start === "'") TOKEN.lastIndex = endOfString(code, match.index);
    if (!start.startsWith("--")) tokens.push(code.slice(match.index, TOKEN.lastIndex));
  }
  return tokens;
}

/** `level`: the equals signs between the brackets. */
function endOfLongString(code: Bytes, contentAt: number, level: Bytes): number {
  const closing = `]${level}]`;
  const closingAt = code.indexOf(closing, contentAt);
  return closingAt < 0 ? code.length : closingAt + closing.length;
}

function endOfString(code: Bytes, quoteAt: number): number {
  let at = quoteAt + 1;
  while (at < code.length && code[at] !== code[quoteAt]) at += code[at] === "\\" ? 2 : 1;
  return at + 1;
}
