import { createHash } from "node:crypto";
import { readdirSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { utf8Decode, utf8Encode } from "../src/base/bytes.ts";
import { globMatches } from "../src/commands/glob.ts";
import { splitInline } from "../src/resp/inline.ts";

/** A line of a redis.conf: the name of a parameter and its value. */
export interface Directive {
  readonly name: string;
  readonly words: readonly string[];
  /** File and line. */
  readonly where: string;
}

/** Directives that are unsafe to ignore, each with a remedy. */
const REFUSED: ReadonlyMap<string, string> = new Map([
  ["loadmodule", "there are no modules; those of Redis 8 are built in"],
  ["rename-command", "take commands away with ACL SETUSER, such as: ACL SETUSER default -flushall"],
]);
/** The modules that come with Redis 8. Its image loads them, and CONFIG REWRITE records that. */
const BUNDLED_MODULE = /(^|[/\\])(rejson|redisbloom|redisearch|redistimeseries)\.so$|rejson/i;
/** The rules of a default user that has only a password, as CONFIG REWRITE writes them. */
const DEFAULT_RULE =
  /^(on|sanitize-payload|~\*|allkeys|&\*|allchannels|alldbs|\+@all|allcommands)$/;
/** Valkey's names of Redis's parameters. */
const RENAMED: ReadonlyMap<string, string> = new Map([
  ["primaryauth", "masterauth"],
  ["primaryuser", "masteruser"],
]);
/** Lines that add to earlier ones of the same name. */
const ADDING: ReadonlySet<string> = new Set(["save", "client-output-buffer-limit", "db"]);
const LISTS: ReadonlySet<string> = new Set(["join"]);
const ANY_IPV4 = "0.0.0.0";
const ANY = "::";
const LINE_END = /\r\n?|\n/;

/** Why a directive cannot be used. */
export class DirectiveError extends Error {}

/** Whether the text is a redis.conf rather than JSON: its first word is a name. */
export function isDirectives(text: string): boolean {
  const first = text.split(LINE_END).find((line) => /^\s*[^\s#]/.test(line));
  // A redis.conf may have comments only.
  return first === undefined ? text.includes("#") : /^\s*[a-z][\w-]*(\s|$)/i.test(first);
}

/** Splits the text of a redis.conf into its directives. `include` reads another file. */
export function directivesOf(
  path: string,
  text: string,
  readText: (path: string) => string,
  depth = 0,
): readonly Directive[] {
  return text.split(LINE_END).flatMap((line, i) => {
    const where = `${path}, line ${i + 1}`;
    if (/^\s*(#|$)/.test(line)) return [];
    const words = splitInline(utf8Encode(line))?.map(utf8Decode);
    if (words === undefined) throw new DirectiveError(`${where}: a quote is not closed`);
    // In the rules of a user, "#" begins the hash of a password.
    if (/\s#/.test(line) && words.slice(2).some((word) => /^#(?![0-9a-f]{64}$)/.test(word))) {
      throw new DirectiveError(`${where}: a comment needs a line of its own`);
    }
    const directive = { name: words[0].toLowerCase(), words: words.slice(1), where };
    if (directive.name !== "include") return [directive];
    if (depth === 16) throw new DirectiveError(`${where}: too many files include each other`);
    return directive.words.flatMap((each) => filesOf(resolve(dirname(path), each))).flatMap((
      file,
    ) => directivesOf(file, readText(file), readText, depth + 1));
  });
}

/** The files of an `include`: with a pattern as name, those that match, by name. */
function filesOf(path: string): readonly string[] {
  if (!/[*?[]/.test(basename(path))) return [path];
  try {
    return readdirSync(dirname(path)).filter((name) =>
      !name.startsWith(".") && globMatches(utf8Encode(basename(path)), utf8Encode(name))
    ).sort().map((name) => join(dirname(path), name));
  } catch {
    return [];
  }
}

/** A setting of a redis.conf. */
export interface DirectiveSetting {
  readonly value: string;
  /** File and line. */
  readonly where: string;
  /** A warning if part of the line has no effect. */
  readonly difference?: string;
}

/** Whether `settingsOf` treats a directive specially, because it is not a Balsa setting. */
export function isSpecialDirective(name: string): boolean {
  return REFUSED.has(name);
}

/** The settings of a redis.conf, by name. `warn` gets each directive that is ignored. */
export function settingsOf(
  directives: readonly Directive[],
  warn: (warning: string) => void = () => {},
): ReadonlyMap<string, DirectiveSetting> {
  const settings = new Map<string, DirectiveSetting>();
  const password = directives.findLast(({ name }) => name === "requirepass")?.words.join(" ") ?? "";
  for (const { name: given, words, where } of directives) {
    const name = RENAMED.get(given) ?? given;
    if (name === "user" && isDefaultUser(words, password)) continue;
    if (name === "user") {
      const line = words.map(withoutPassword).join(" ");
      settings.set(name, { value: `${settings.get(name)?.value ?? ""}${line}\n`, where });
      continue;
    }
    if (name === "loadmodule" && BUNDLED_MODULE.test(words[0] ?? "")) {
      if (/rejson/i.test(words[0])) continue;
      warn(`loadmodule ${words[0]} has no effect: only the built-in commands are available`);
      continue;
    }
    const advice = REFUSED.get(name);
    if (advice !== undefined && words.join("") !== "") {
      throw new DirectiveError(`${where}: "${name}" cannot be used here: ${advice}`);
    }
    if (advice !== undefined) continue;
    if (name === "bind") {
      settings.set(name, { ...addressOf(words), where });
      continue;
    }
    const former = ADDING.has(name) ? settings.get(name)?.value ?? "" : "";
    const value = words.join(LISTS.has(name) ? "," : " ");
    // `save ""` cancels the lines before it.
    const isAdded = former !== "" && value !== "";
    settings.set(name, { value: isAdded ? `${former} ${value}` : value, where });
  }
  return settings;
}

/** Replaces the password of a rule, which may have blanks, by its hash. */
function withoutPassword(rule: string): string {
  if (!/^[<>]/.test(rule)) return rule;
  return (rule[0] === ">" ? "#" : "!") + createHash("sha256").update(rule.slice(1)).digest("hex");
}

/** Whether a `user` line only repeats `requirepass`. */
function isDefaultUser([name, ...rules]: readonly string[], password: string): boolean {
  const same = password === "" ? ["nopass"] : [withoutPassword(`>${password}`), `>${password}`];
  const others = rules.filter((rule) => !DEFAULT_RULE.test(rule));
  const has = (pattern: RegExp) => rules.some((rule) => pattern.test(rule));
  return name === "default" && others.length === 1 && same.includes(others[0]) &&
    has(/^on$/) && has(/^(~\*|allkeys)$/) && has(/^(\+@all|allcommands)$/);
}

/**
 * The one address for those of a `bind`. Balsa listens on one: on all of them when the line names
 * any, else on the first.
 */
function addressOf(words: readonly string[]): { value: string; difference?: string } {
  const addresses = words.map((word) => word.replace(/^-/, ""))
    .map((word) => word === "*" ? ANY_IPV4 : word === "::*" ? ANY : word);
  if (addresses.includes(ANY) && addresses.includes(ANY_IPV4)) return { value: "*" };
  const wildcard = addresses.find((each) => each === ANY) ??
    addresses.find((each) => each === ANY_IPV4);
  if (wildcard !== undefined) return { value: wildcard };
  const [value = ""] = addresses;
  if (addresses.length < 2) return { value };
  const difference = `bind ${words.join(" ")}: it listens on ${value} alone; ` +
    "bind * listens on all addresses";
  return { value, difference };
}

/**
 * Changes the values of parameters in the text of a redis.conf. Its other lines stay. New ones are
 * added at the end, as CONFIG REWRITE of Redis does.
 */
export function editDirectives(text: string, values: ReadonlyMap<string, string>): string {
  const newline = text.includes("\r\n") ? "\r\n" : "\n";
  const lines = text.replace(/\r?\n$|\r$/, "").split(LINE_END);
  const left = new Map(values);
  const wordsOf = (line = "") => splitInline(utf8Encode(line))?.slice(1).map(utf8Decode) ?? [];
  const password = wordsOf(lines.findLast((line) => nameOf(line) === "requirepass")).join(" ");
  const edited = lines.flatMap((line) => {
    const name = nameOf(line);
    // It repeats the former password.
    if (name === "user" && values.has("requirepass") && isDefaultUser(wordsOf(line), password)) {
      return [];
    }
    if (name === undefined || !values.has(name)) return [line];
    const value = left.get(name);
    left.delete(name);
    return value === undefined ? [] : [`${name} ${written(value)}`];
  });
  if (left.size > 0 && !edited.includes(GENERATED)) edited.push("", GENERATED);
  for (const [name, value] of left) edited.push(`${name} ${written(value)}`);
  return edited.join(newline) + newline;
}

const GENERATED = "# Generated by CONFIG REWRITE";

/** The names of the parameters in the text of a redis.conf. */
export function namesOf(text: string): readonly string[] {
  return text.split(LINE_END).flatMap((line) => nameOf(line) ?? []);
}

function nameOf(line: string): string | undefined {
  return /^\s*([a-z][\w-]*)/i.exec(line)?.[1].toLowerCase();
}

/** Formats a value for a redis.conf, with quotes where needed. */
function written(value: string): string {
  const words = splitInline(utf8Encode(value))?.map(utf8Decode);
  if (value !== "" && words?.join(" ") === value) return value;
  const escaped = value.replace(/[\\"]/g, "\\$&").replaceAll("\n", "\\n").replaceAll("\r", "\\r")
    .replaceAll("\t", "\\t");
  return `"${escaped}"`;
}
