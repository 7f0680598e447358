import type { Bytes } from "./bytes.ts";

/** Only spaces and tabs separate words: `\s` would match the byte a0 within a UTF-8 character. */
const WORD =
  /[ \t]*(?:"((?:[^"\\]|\\.)*)"(?=[ \t]|$)|'((?:[^'\\]|\\.)*)'(?=[ \t]|$)|([^ \t"'][^ \t]*))/y;
const ESCAPES: Readonly<Record<string, string>> = {
  n: "\n",
  r: "\r",
  t: "\t",
  b: "\b",
  a: "\x07",
};

/** Splits a line into arguments as redis-cli does; undefined for quotes that are not closed. */
export function splitLine(line: Bytes): Bytes[] | undefined {
  const words: Bytes[] = [];
  const text = line.replace(/[ \t]+$/, "");
  for (let at = 0; at < text.length; at = WORD.lastIndex) {
    WORD.lastIndex = at;
    const match = WORD.exec(text);
    if (match === null) return undefined;
    const [, double, single, plain] = match;
    words.push(
      double?.replace(
        /\\(?:x([0-9a-fA-F]{2})|(.))/g,
        (_, hex, char) => hex ? String.fromCharCode(parseInt(hex, 16)) : ESCAPES[char] ?? char,
      ) ?? single?.replaceAll("\\'", "'") ?? plain,
    );
  }
  return words.length === 0 ? undefined : words;
}
