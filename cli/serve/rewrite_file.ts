import {
  closeSync,
  fchmodSync,
  fsyncSync,
  openSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { dirname } from "node:path";
import { type Bytes, utf8Decode, utf8Encode } from "../../src/base/bytes.ts";
import { decodeText } from "../../src/base/decode_text.ts";
import { type JsonMember, membersOf, skipBlanks } from "../../src/base/json_text.ts";
import { editDirectives, isDirectives, namesOf as directiveNames } from "../directives.ts";
import { SERVE_FLAGS } from "./flags.ts";

const FLAG_NAMES: readonly (readonly string[])[] = Object.entries(SERVE_FLAGS).map((
  [name, flag],
) => [name, ...("aliases" in flag ? flag.aliases : [])]);
const PASSWORD_PARAMETER = "requirepass";

/**
 * Writes parameters, with their names in CONFIG GET, to a configuration file. Keeps the rest of the
 * file, including comments. The file is replaced atomically. Throws the system's error, or why the
 * file cannot be parsed.
 */
export function rewriteConfigFile(path: string, values: ReadonlyMap<string, Bytes>): void {
  // For a symbolic link, replace its target.
  const realPath = realpathSync(path);
  const text = decodeText(readFileSync(realPath));
  replaceFile(realPath, isDirectives(text) ? withDirectives(text, values) : withKeys(text, values));
}

/** The text of a JSON file with other values. New keys have the names of Balsa's flags. */
function withKeys(text: string, values: ReadonlyMap<string, Bytes>): string {
  const keys = keysOf(text);
  const json = [...values].map(([name, value]) => {
    const names = namesOf(name);
    return [names.find((each) => keys.includes(each)) ?? names[0], jsonValue(name, value)] as const;
  });
  return editJson(text, new Map(json));
}

/** The text of a redis.conf with other values. New lines have Redis's names. */
function withDirectives(text: string, values: ReadonlyMap<string, Bytes>): string {
  const inFile = directiveNames(text);
  const lines = [...values].map(([name, value]) =>
    [namesOf(name).find((each) => inFile.includes(each)) ?? name, textOf(name, value)] as const
  );
  return editDirectives(text, new Map(lines));
}

function namesOf(name: string): readonly string[] {
  return FLAG_NAMES.find((each) => each.includes(name)) ?? [name];
}

function jsonValue(name: string, value: Bytes): string | number {
  const isNumber = name !== PASSWORD_PARAMETER && /^(?:0|-?[1-9]\d{0,14})$/.test(value);
  return isNumber ? Number(value) : textOf(name, value);
}

function textOf(name: string, value: Bytes): string {
  const text = utf8Decode(value);
  if (utf8Encode(text) !== value) throw new Error(`the value of ${name} is not UTF-8`);
  return text;
}

/** Replaces the content of a file atomically, and keeps its mode. */
export function replaceFile(path: string, content: string | Uint8Array): void {
  const temporary = `${path}.tmp`;
  const { mode } = statSync(path);
  try {
    const fd = openSync(temporary, "w", 0o600);
    try {
      writeFileSync(fd, content);
      fchmodSync(fd, mode & 0o777);
      fsyncSync(fd);
    } finally {
      closeSync(fd);
    }
    renameSync(temporary, path);
  } catch (error) {
    rmSync(temporary, { force: true });
    throw error;
  }
  syncDirectory(dirname(path));
}

/** Makes a directory's entries durable, where the system supports it. */
export function syncDirectory(path: string): void {
  try {
    const fd = openSync(path, "r");
    fsyncSync(fd);
    closeSync(fd);
  } catch {
    // The file is complete in either case.
  }
}

/** White space and comments up to the end of the line. */
const REST_OF_LINE = /^(?:[ \t]|\/\*.*?\*\/)*(?:\/\/[^\r\n]*|#[^\r\n]*)?/;

/**
 * Changes the values of some keys in the text of a JSON object, which may have comments. New keys
 * are added after the last one. The rest of the text stays as it is. Throws when the text is not an
 * object.
 */
export function editJson(text: string, values: ReadonlyMap<string, unknown>): string {
  const members = objectMembers(text);
  const existingKeys = new Set(members.map(({ name }) => name));
  const added = [...values].filter(([name]) => !existingKeys.has(name))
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
function keysOf(text: string): readonly string[] {
  return objectMembers(text).map(({ name }) => name);
}

function withMembers(text: string, last: JsonMember | undefined, added: readonly string[]): string {
  const newline = text.includes("\r\n") ? "\r\n" : "\n";
  if (last === undefined) {
    const open = skipBlanks(text, 0) + 1;
    const lines = added.map((line) => `${newline}  ${line}`).join(",");
    return text.slice(0, open) + lines + newline + text.slice(open).trimStart();
  }
  const indent = text.slice(text.lastIndexOf("\n", last.nameAt) + 1, last.nameAt);
  // If the last key does not begin its line, the new keys go on the same line.
  if (indent.trim() !== "") {
    return text.slice(0, last.end) + added.map((each) => `, ${each}`).join("") +
      text.slice(last.end);
  }
  const commaAt = skipBlanks(text, last.end);
  const hasComma = text[commaAt] === ",";
  // A comment after the last value stays with it.
  const afterLast = hasComma ? commaAt + 1 : last.end;
  const lineEnd = afterLast + REST_OF_LINE.exec(text.slice(afterLast))![0].length;
  const lines = added.map((each) => `${newline}${indent}${each}`).join(",");
  return text.slice(0, last.end) + (hasComma ? "" : ",") + text.slice(last.end, lineEnd) + lines +
    (hasComma ? "," : "") + text.slice(lineEnd);
}

function objectMembers(text: string): readonly JsonMember[] {
  if (text[skipBlanks(text, 0)] !== "{") throw new Error("it holds no JSON object");
  return membersOf(text);
}
