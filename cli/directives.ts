import { createHash } from "node:crypto";
import { existsSync, readdirSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { utf8Decode, utf8Encode } from "../src/base/bytes.ts";
import { globMatches } from "../src/commands/glob.ts";
import { DATABASES_MAX } from "../src/constants.ts";
import { splitInline } from "../src/resp/inline.ts";
import { UsageError } from "./usage_error.ts";

/** A line of a redis.conf: the name of a parameter and its value. */
export interface Directive {
  readonly name: string;
  readonly args: readonly string[];
  /** File and line. */
  readonly where: string;
}

/** The modules of Redis 8 and Valkey. Their images load them, and CONFIG REWRITE records that. */
const BUNDLED_MODULE =
  /(^|[/\\])(redis(bloom|earch|timeseries)|lib(json|search|valkey_?bloom|valkeylua))\.so$|rejson/i;
/** The maximum values of parameters for which Redis accepts larger numbers. */
const MAX_VALUES: ReadonlyMap<string, number> = new Map([
  ["databases", DATABASES_MAX],
  ["maxclients", 1_000_000],
  ["timeout", 24 * 86_400],
]);
/** The rules of a default user that has only a password, as CONFIG REWRITE writes them. */
const DEFAULT_RULE =
  /^(on|sanitize-payload|~\*|allkeys|&\*|allchannels|alldbs|\+@all|allcommands)$/;
/** Other names of Redis's parameters. */
const ALIASES: ReadonlyMap<string, string> = new Map([
  ["primaryauth", "masterauth"],
  ["primaryuser", "masteruser"],
  ["slaveof", "replicaof"],
]);
/** Lines that add to earlier ones of the same name. */
const CUMULATIVE: ReadonlySet<string> = new Set(["save", "client-output-buffer-limit", "db"]);
const LIST_DIRECTIVES: ReadonlySet<string> = new Set(["join"]);
const INCLUDE_DEPTH_MAX = 16;
const LINE_END = /\r\n?|\n/;

/** Whether the text is a redis.conf rather than JSON: its first word is a name. */
export function isDirectives(text: string): boolean {
  const first = text.split(LINE_END).find((line) => /^\s*[^\s#]/.test(line));
  // A redis.conf may have comments only.
  return first === undefined ? text.includes("#") : /^\s*[a-z][\w.-]*([\s=]|$)/i.test(first);
}

/** Splits the text of a redis.conf into its directives. `readText` reads the included files. */
export function directivesOf(
  path: string,
  text: string,
  readText: (path: string) => string,
  depth = 0,
): readonly Directive[] {
  return text.split(LINE_END).flatMap((line, i) => {
    const where = `${path}, line ${i + 1}`;
    if (/^\s*(#|$)/.test(line)) return [];
    const args = splitInline(utf8Encode(line))?.map(utf8Decode);
    if (args === undefined) throw new UsageError(`${where}: a quote is not closed`);
    // In the rules of a user, "#" begins the hash of a password.
    if (/\s#/.test(line) && args.slice(2).some((arg) => /^#(?![0-9a-f]{64}$)/.test(arg))) {
      throw new UsageError(`${where}: a comment needs a line of its own`);
    }
    // Catch "name=value" here: the error for an unknown name would show the value, maybe a secret.
    const name = /^\s*([\w.-]+)[^\w. \t-]/.exec(line.trimEnd())?.[1];
    if (name !== undefined) {
      throw new UsageError(`${where}: write "${name} VALUE", with only a space between them`);
    }
    const directive = { name: args[0].toLowerCase(), args: args.slice(1), where };
    if (directive.name !== "include") return [directive];
    if (depth === INCLUDE_DEPTH_MAX) {
      throw new UsageError(`${where}: too many files include each other`);
    }
    const files = directive.args.flatMap((each) => includedFiles(path, each));
    return files.flatMap((file) => directivesOf(file, readText(file), readText, depth + 1));
  });
}

/** A relative path is resolved from the including file, or else from the working directory. */
function includedFiles(path: string, included: string): readonly string[] {
  const beside = filesOf(resolve(dirname(path), included));
  const inCwd = filesOf(resolve(included));
  return !beside.some(existsSync) && inCwd.some(existsSync) ? inCwd : beside;
}

/** The files of an `include`. If the name is a glob pattern, the matching files, sorted by name. */
export function filesOf(path: string): readonly string[] {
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
  return ["loadmodule", "rename-command", "unixsocketgroup"].includes(name) ||
    whyIgnored(name) !== undefined;
}

/** The settings of a redis.conf, by name. `warn` gets each directive that is ignored. */
export function settingsOf(
  directives: readonly Directive[],
  warn: (warning: string) => void = () => {},
): ReadonlyMap<string, DirectiveSetting> {
  const settings = new Map<string, DirectiveSetting>();
  const password = directives.findLast(({ name }) => name === "requirepass")?.args.join(" ") ?? "";
  for (const { name: given, args, where } of directives) {
    const name = ALIASES.get(given) ?? given;
    const earlier = settings.get(name)?.value ?? "";
    const addLine = (line: readonly string[]) =>
      settings.set(name, { value: `${earlier}${line.join(" ")}\n`, where });
    if (name === "user" && isDefaultUser(args, password)) continue;
    if (name === "user") {
      addLine(args.map(withHashedPassword));
      continue;
    }
    if (name === "rename-command") {
      if (args.length !== 2) {
        throw new UsageError(`${where}: "${name}" takes a command, and its new name or ""`);
      }
      addLine(args);
      continue;
    }
    if (name === "loadmodule") {
      checkModule(args[0] ?? "", where, warn);
      continue;
    }
    if (name === "unixsocketgroup") {
      if (!args[0]) continue;
      throw new UsageError(
        `${where}: ${name} cannot be enforced: run the node in that group, and remove the setting`,
      );
    }
    const reason = name === "dbfilename" && args[0] === "" ? "it is empty" : whyIgnored(name);
    if (reason !== undefined) {
      warn(`${name} has no effect: ${reason}`);
      continue;
    }
    const max = MAX_VALUES.get(name) ?? Infinity;
    if (Number(args.join(" ")) > max) {
      const difference = `${name} ${args[0]} is reduced to ${max}, the greatest value`;
      settings.set(name, { value: `${max}`, where, difference });
      continue;
    }
    if (name === "bind") {
      // Alone, "*" and "::" are values of --host for IPv4 and IPv6.
      const value = args.join(" ").replace(/^\*$/, "0.0.0.0").replace(/^::$/, "::*") ||
        "127.0.0.1";
      settings.set(name, { value, where });
      continue;
    }
    const value = args.join(LIST_DIRECTIVES.has(name) ? "," : " ");
    // `save ""` cancels the lines before it.
    const isAdded = CUMULATIVE.has(name) && earlier !== "" && value !== "";
    settings.set(name, { value: isAdded ? `${earlier} ${value}` : value, where });
  }
  return settings;
}

/** Rejects a module that is not built in, because it may enforce access rules or hold data. */
function checkModule(path: string, where: string, warn: (warning: string) => void): void {
  if (path === "" || /rejson/i.test(path)) return;
  if (BUNDLED_MODULE.test(path)) {
    return warn(`loadmodule ${path} has no effect: only the built-in commands are available`);
  }
  throw new UsageError(
    `${where}: "loadmodule" cannot be used here: there are no modules; those of Redis 8 are built in`,
  );
}

/** Replaces the password of a rule, which may have blanks, by its hash. */
function withHashedPassword(rule: string): string {
  if (!/^[<>]/.test(rule)) return rule;
  return (rule[0] === ">" ? "#" : "!") + createHash("sha256").update(rule.slice(1)).digest("hex");
}

/** Whether a `user` line only repeats `requirepass`. */
function isDefaultUser([name, ...rules]: readonly string[], password: string): boolean {
  const valid = password === "" ? ["nopass"] : [withHashedPassword(`>${password}`), `>${password}`];
  const others = rules.filter((rule) => !DEFAULT_RULE.test(rule));
  const has = (pattern: RegExp) => rules.some((rule) => pattern.test(rule));
  return name === "default" && others.length === 1 && valid.includes(others[0]) &&
    has(/^on$/) && has(/^(~\*|allkeys)$/) && has(/^(\+@all|allcommands)$/);
}

/**
 * Changes the values of parameters in the text of a redis.conf. Its other lines stay. New ones are
 * added at the end, as CONFIG REWRITE of Redis does.
 */
export function editDirectives(text: string, values: ReadonlyMap<string, string>): string {
  const newline = text.includes("\r\n") ? "\r\n" : "\n";
  const lines = text.replace(/\r?\n$|\r$/, "").split(LINE_END);
  const unwritten = new Map(values);
  const argsOf = (line = "") => splitInline(utf8Encode(line))?.slice(1).map(utf8Decode) ?? [];
  const password = argsOf(lines.findLast((line) => nameOf(line) === "requirepass")).join(" ");
  const edited = lines.flatMap((line) => {
    const name = nameOf(line);
    // Drop a `user default` line that only repeats the former password.
    if (name === "user" && values.has("requirepass") && isDefaultUser(argsOf(line), password)) {
      return [];
    }
    if (name === undefined || !values.has(name)) return [line];
    const value = unwritten.get(name);
    unwritten.delete(name);
    return value === undefined ? [] : [`${name} ${formatDirectiveValue(value)}`];
  });
  if (unwritten.size > 0 && !edited.includes(GENERATED_HEADING)) edited.push("", GENERATED_HEADING);
  for (const [name, value] of unwritten) edited.push(`${name} ${formatDirectiveValue(value)}`);
  return edited.join(newline) + newline;
}

const GENERATED_HEADING = "# Generated by CONFIG REWRITE";

/** The names of the parameters in the text of a redis.conf. */
export function namesOf(text: string): readonly string[] {
  return text.split(LINE_END).flatMap((line) => nameOf(line) ?? []);
}

function nameOf(line: string): string | undefined {
  return /^\s*([a-z][\w-]*)/i.exec(line)?.[1].toLowerCase();
}

/** Formats a value for a redis.conf, with quotes where needed. */
export function formatDirectiveValue(value: string): string {
  const args = splitInline(utf8Encode(value))?.map(utf8Decode);
  if (value !== "" && args?.join(" ") === value) return value;
  const escaped = value.replace(/[\\"]/g, "\\$&").replaceAll("\n", "\\n").replaceAll("\r", "\\r")
    .replaceAll("\t", "\\t");
  return `"${escaped}"`;
}

// Directives of Redis 8.8, Valkey 9.1 and their modules that are not parameters of Balsa.

const IGNORED: readonly (readonly [reason: string, names: RegExp])[] = [
  [
    "Redis ignores it too",
    oneOf(["list-max-ziplist-(entries|value) lua-replicate-commands events-per-io-thread"]),
  ],
  [
    "it is for tests of the server",
    oneOf([
      "use-exit-on-panic aof-disable-auto-gc req-res-logfile (rdb-key-save|key-load)-delay",
      "watchdog-period client-default-resp enable-debug-assert debug-context",
    ]),
  ],
  [
    "it tunes a mechanism that Balsa does not have",
    oneOf([
      "repl-rdb-channel dual-channel-replication-enabled lazyexpire-nested-arbitrary-keys",
      "prefetch-batch-max-size loading-process-events-interval-bytes active-defrag-cycle-us",
      "io-threads-always-active min-(io-threads|string-size)-avoid-copy-reply(-threaded)?",
      "cluster-(ping-interval|blacklist-ttl|config-save-behavior|manual-failover-timeout)",
      "cluster-message-gossip-perc slot-migration-max-failover-repl-bytes",
      "cluster-slot-migration-(max-archived-tasks|sync-buffer-drain-timeout|log-max-len)",
    ]),
  ],
  [
    "this feature does not exist",
    oneOf([
      "lua-enable-(deprecated|insecure)-api extended-redis-compatibility log-timestamp-format",
      "hash-seed import-mode rdb-version-check (repl-)?mptcp tls-auto-reload-interval",
      "rdma-(bind|port|rx-size|completion-vector)",
    ]),
  ],
  ["the parameter databases sets their number", oneOf(["cluster-databases"])],
  [
    "set cluster-announce-ip and cluster-announce-port",
    oneOf(["cluster-announce-client-(ipv4|ipv6|port|tls-port)"]),
  ],
  [
    "give each series its settings with TS.CREATE, TS.ALTER and TS.CREATERULE",
    oneOf(["ts-[\\w-]+"]),
  ],
  ["give each filter its settings with BF.RESERVE or CF.RESERVE", oneOf(["(bf|cf)-[\\w-]+"])],
  [
    "the built-in modules have no such setting",
    oneOf(["search-(?!max-search-results$)[\\w-]+ (search|json|bf|lua)\\.[\\w-]+"]),
  ],
];

function oneOf(lines: readonly string[]): RegExp {
  return new RegExp(`^(${lines.join(" ").replaceAll(" ", "|")})$`);
}

/** Why a directive has no effect; undefined if it is not one of these. */
function whyIgnored(name: string): string | undefined {
  return IGNORED.find(([, names]) => names.test(name))?.[0];
}
