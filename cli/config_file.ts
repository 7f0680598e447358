import { existsSync, readFileSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { decodeSettings } from "../src/base/decode_text.ts";
import { messageOf } from "../src/base/errors.ts";
import { parseJsonText } from "../src/base/json_text.ts";
import { type Directive, directivesOf, filesOf, isDirectives, settingsOf } from "./directives.ts";
import type { FlagTable } from "./flags.ts";
import { nearest } from "./nearest.ts";
import { UsageError } from "./usage_error.ts";
import { checkedValue } from "./value_kinds.ts";

/**
 * Reads a configuration file: a JSON object with the names of `table`, or a redis.conf, in any
 * common text encoding. `report` gets a warning for each setting that works differently than in
 * Redis (name "": the line is ignored). Throws a UsageError that names the position and correction.
 */
export function readConfigFile(
  table: FlagTable,
  path: string,
  readFile: (path: string) => Uint8Array,
  report: (name: string, difference: string) => void,
): Record<string, unknown> {
  const readText = (path: string) => decodeFile(path, readFile);
  const text = readText(path);
  const isEmpty = text.trim() === "" && !path.endsWith(".json");
  if (isEmpty || isDirectives(text)) return readDirectives(table, path, text, readText, report);
  const json = parseFile(path, text);
  if (typeof json !== "object" || json === null || Array.isArray(json)) {
    throw new UsageError(`${path}: must hold one JSON object, such as {"port": 6379}`);
  }
  const settings: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(json)) {
    if (!isSetting(table, name)) throw unknownNameError(table, name, `${path}: unknown key`);
    const where = `${path}: "${name}"`;
    if (!table[name].secret && typeof value === "string" && hasControlCharacter(value)) {
      throw new UsageError(`${where}: contains a control character: write a backslash as \\\\`);
    }
    settings[name] = checkedValue(table[name], value, where);
  }
  return settings;
}

/** The directives of `--include PATTERN`. Throws UsageError. */
export function includedDirectives(table: FlagTable, pattern: string): readonly Directive[] {
  const readText = (path: string) => decodeFile(path, (path) => readFileSync(path), "--include");
  return filesOf(pattern).flatMap((path) => {
    const text = readText(path);
    // Only this check can name the file and line of a wrong setting.
    readDirectives(table, path, text, readText, () => {});
    return directivesOf(path, text, readText);
  });
}

/**
 * Finds a file that a configuration file names: relative to the working directory, as in Redis, or
 * else relative to the configuration file.
 */
export function locate(path: string, configPath: string): string {
  const besideConfig = resolve(dirname(configPath), path);
  return path !== "" && !existsSync(path) && existsSync(besideConfig) ? besideConfig : path;
}

/** Detects a Windows path with single backslashes: in JSON, "C:\new" contains a line break. */
function hasControlCharacter(text: string): boolean {
  return Array.from(text).some((char) => char < " ");
}

/** The settings of a redis.conf, which may also have the names of Balsa's own flags. */
function readDirectives(
  table: FlagTable,
  path: string,
  text: string,
  readText: (path: string) => string,
  report: (name: string, difference: string) => void,
): Record<string, unknown> {
  const directives = directivesOf(path, text, readText);
  const given = settingsOf(directives, (warning) => report("", warning));
  // If a parameter is set under several of its names, the last line wins.
  const lastNameOfFlag = new Map(directives.map(({ name }) => [table[name], name]));
  const isLastName = (name: string) => {
    const last = lastNameOfFlag.get(table[name]);
    return !isSetting(table, name) || last === undefined || last === name || !given.has(last);
  };
  return Object.fromEntries(
    [...given].filter(([name]) => isLastName(name)).map(([name, { value, where, difference }]) => {
      if (!isSetting(table, name)) {
        throw unknownNameError(table, name, `${where}: unknown directive`);
      }
      if (difference !== undefined) report(name, difference);
      return [name, checkedValue(table[name], value, `${where}: "${name}"`)];
    }),
  );
}

function isSetting(table: FlagTable, name: string): boolean {
  return Object.hasOwn(table, name) && !table[name].notInFile;
}

function unknownNameError(table: FlagTable, name: string, problem: string): UsageError {
  const names = Object.keys(table).filter((each) => !table[each].notInFile);
  const guess = nearest(name.replaceAll("_", "-"), names);
  const hint = guess === undefined ? "balsa serve --help lists them" : `did you mean "${guess}"?`;
  return new UsageError(`${problem} "${name}" (${hint})`);
}

function decodeFile(
  path: string,
  readFile: (path: string) => Uint8Array,
  flag = "--config",
): string {
  let content;
  try {
    content = readFile(path);
  } catch (error) {
    throw new UsageError(`${flag}: cannot read ${path}: ${messageOf(error)}`);
  }
  try {
    return decodeSettings(content);
  } catch (error) {
    // The comments of a redis.conf may be in any encoding.
    const text = new TextDecoder().decode(content).replace(/^[ \t]*#.*/gm, "#");
    if (isDirectives(text) && !/[\ufffd\0]/.test(text)) return text;
    throw new UsageError(`${path}: ${messageOf(error)}`);
  }
}

function parseFile(path: string, text: string): unknown {
  try {
    return parseJsonText(text);
  } catch (error) {
    throw new UsageError(`${path}: not JSON: ${messageOf(error)}`);
  }
}
