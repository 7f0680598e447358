/** White space and comments, which may stand between the tokens of a JSON text. */
const TRIVIA = /(?:\s|\/\/[^\r\n]*|#[^\r\n]*|\/\*[^]*?\*\/)*/y;
/** White space and comments up to the end of the line. */
const REST_OF_LINE = /(?:[ \t]|\/\*.*?\*\/)*(?:\/\/[^\r\n]*|#[^\r\n]*)?/y;
const STRING = /"(?:[^"\\]|\\.)*"/y;
const WORD = /[^\s"{}[\]:,/#]+/y;

/** A key of an object and the position of its value. */
interface Member {
  readonly name: string;
  readonly nameAt: number;
  readonly start: number;
  readonly end: number;
}

/**
 * Changes the values of some keys in the text of a JSON object, which may have comments. New keys
 * are added after the last one. The rest of the text stays as it is. Throws when the text is not an
 * object.
 */
export function editJson(text: string, values: ReadonlyMap<string, unknown>): string {
  const members = membersOf(text);
  const known = new Set(members.map(({ name }) => name));
  const added = [...values].filter(([name]) => !known.has(name))
    .map(([name, value]) => `${JSON.stringify(name)}: ${JSON.stringify(value)}`);
  let edited = added.length === 0 ? text : withMembers(text, members.at(-1), added);
  // Edit from the end, so that earlier positions stay valid.
  for (const { name, start, end } of members.toReversed()) {
    if (!values.has(name)) continue;
    edited = edited.slice(0, start) + JSON.stringify(values.get(name)) + edited.slice(end);
  }
  return edited;
}

/** Returns the keys of a JSON object, which may have comments. */
export function keysOf(text: string): readonly string[] {
  return membersOf(text).map(({ name }) => name);
}

function withMembers(text: string, last: Member | undefined, added: readonly string[]): string {
  const newline = text.includes("\r\n") ? "\r\n" : "\n";
  if (last === undefined) {
    const open = skip(text, 0) + 1;
    const lines = added.map((line) => `${newline}  ${line}`).join();
    return text.slice(0, open) + lines + newline + text.slice(open).trimStart();
  }
  const line = text.slice(text.lastIndexOf("\n", last.nameAt) + 1, last.nameAt);
  if (line.trim() !== "") {
    return text.slice(0, last.end) + added.map((each) => `, ${each}`).join("") +
      text.slice(last.end);
  }
  const comma = skip(text, last.end);
  const hasComma = text[comma] === ",";
  // A comment after the last value stays with it.
  const afterLast = hasComma ? comma + 1 : last.end;
  const at = afterLast + (take(REST_OF_LINE, text, afterLast)?.length ?? 0);
  const lines = added.map((each) => `${newline}${line}${each}`).join();
  return text.slice(0, last.end) + (hasComma ? "" : ",") + text.slice(last.end, at) + lines +
    (hasComma ? "," : "") + text.slice(at);
}

function membersOf(text: string): Member[] {
  const members: Member[] = [];
  let at = skip(text, 0);
  if (text[at] !== "{") throw new Error("it holds no JSON object");
  at = skip(text, at + 1);
  while (text[at] !== "}") {
    const name = take(STRING, text, at);
    const colon = skip(text, at + (name?.length ?? 0));
    if (name === undefined || text[colon] !== ":") throw new Error("it is not JSON");
    const start = skip(text, colon + 1);
    const end = endOfValue(text, start);
    members.push({ name: JSON.parse(name), nameAt: at, start, end });
    at = skip(text, end);
    if (text[at] === ",") at = skip(text, at + 1);
  }
  return members;
}

function endOfValue(text: string, start: number): number {
  let depth = 0;
  let at = start;
  do {
    const word = take(STRING, text, at) ?? take(WORD, text, at) ?? text.charAt(at);
    if (word === "") throw new Error("it is not JSON");
    if (word === "{" || word === "[") depth++;
    if (word === "}" || word === "]") depth--;
    at += word.length;
    if (depth > 0) at = skip(text, at);
  } while (depth > 0);
  return at;
}

function skip(text: string, at: number): number {
  return at + (take(TRIVIA, text, at)?.length ?? 0);
}

function take(pattern: RegExp, text: string, at: number): string | undefined {
  pattern.lastIndex = at;
  return pattern.exec(text)?.[0];
}
