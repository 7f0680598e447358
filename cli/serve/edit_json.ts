import { type JsonMember, membersOf, skipBlanks } from "../../src/base/json_text.ts";

/** White space and comments up to the end of the line. */
const REST_OF_LINE = /^(?:[ \t]|\/\*.*?\*\/)*(?:\/\/[^\r\n]*|#[^\r\n]*)?/;

/**
 * Changes the values of some keys in the text of a JSON object, which may have comments. New keys
 * are added after the last one. The rest of the text stays as it is. Throws when the text is not an
 * object.
 */
export function editJson(text: string, values: ReadonlyMap<string, unknown>): string {
  const members = objectMembers(text);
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
  return objectMembers(text).map(({ name }) => name);
}

function withMembers(text: string, last: JsonMember | undefined, added: readonly string[]): string {
  const newline = text.includes("\r\n") ? "\r\n" : "\n";
  if (last === undefined) {
    const open = skipBlanks(text, 0) + 1;
    const lines = added.map((line) => `${newline}  ${line}`).join();
    return text.slice(0, open) + lines + newline + text.slice(open).trimStart();
  }
  const line = text.slice(text.lastIndexOf("\n", last.nameAt) + 1, last.nameAt);
  if (line.trim() !== "") {
    return text.slice(0, last.end) + added.map((each) => `, ${each}`).join("") +
      text.slice(last.end);
  }
  const comma = skipBlanks(text, last.end);
  const hasComma = text[comma] === ",";
  // A comment after the last value stays with it.
  const afterLast = hasComma ? comma + 1 : last.end;
  const at = afterLast + REST_OF_LINE.exec(text.slice(afterLast))![0].length;
  const lines = added.map((each) => `${newline}${line}${each}`).join();
  return text.slice(0, last.end) + (hasComma ? "" : ",") + text.slice(last.end, at) + lines +
    (hasComma ? "," : "") + text.slice(at);
}

function objectMembers(text: string): readonly JsonMember[] {
  if (text[skipBlanks(text, 0)] !== "{") throw new Error("it holds no JSON object");
  return membersOf(text);
}
