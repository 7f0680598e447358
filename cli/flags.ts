import { maxOf } from "../src/base/arrays.ts";
import type { GivenSettings } from "../src/server/config.ts";
import { locate, readConfigFile } from "./config_file.ts";
import { parseTokens } from "./parse_tokens.ts";
import { readSecret } from "./secret_file.ts";
import { isServiceVariable } from "./service_variables.ts";
import { HelpRequest } from "./usage_error.ts";
import { checkedValue, toggle, type ValueKind } from "./value_kinds.ts";

/** A setting: `--NAME` on the command line, BALSA_NAME in the environment, "NAME" in a file. */
export interface Flag<T> {
  readonly kind: ValueKind<T>;
  readonly help: string;
  readonly default?: T;
  /** The help shows this text instead of `default`. */
  readonly defaultText?: string;
  /** Other accepted names, from Redis. */
  readonly aliases?: readonly string[];
  /** The short flag, one letter as in `-p`. */
  readonly short?: string;
  /** If the flag is repeated, its values are joined with spaces. Otherwise the last value wins. */
  readonly isRepeatable?: boolean;
  /** The values from the file and from all flags are kept, each as one line. */
  readonly isCumulative?: boolean;
  /** Errors never show the value. */
  readonly secret?: boolean;
  /** The value is a path, which may be relative to the configuration file that sets it. */
  readonly isFile?: boolean;
  /** The configuration file may not contain it. */
  readonly notInFile?: boolean;
  /** The environment may not contain it. */
  readonly notInEnvironment?: boolean;
}

/** A flag without a value, which is off unless the command line has it. */
export function switchFlag(help: string): Flag<boolean> & { readonly default: boolean } {
  return { kind: toggle(), default: false, help, notInEnvironment: true };
}

export type Environment = Readonly<Record<string, string | undefined>>;

export type FlagTable = Readonly<Record<string, Flag<unknown>>>;

type ValueOf<F> = F extends { kind: ValueKind<infer T> } ? T : never;

/** The parsed settings of a table. Flags without a default may be undefined. */
export type Settings<T extends FlagTable> = {
  readonly [N in keyof T]: T[N] extends { default: unknown } ? ValueOf<T[N]>
    : ValueOf<T[N]> | undefined;
};

export interface SettingSources {
  readonly args: readonly string[];
  readonly environment?: Environment;
  /** Precedes the flags' names in their variables: with "proxy-", as in BALSA_PROXY_PORT. */
  readonly variablePrefix?: string;
  /** Reads a configuration file. Called when the flag `config` is set. */
  readonly readFile?: (path: string) => Uint8Array;
  /** Whether the file overrides the environment. */
  readonly prefersFile?: boolean;
  /** Whether a flag's value may begin with "-". */
  readonly takesAnyValue?: boolean;
  /** Whether flags may also follow positional arguments. */
  readonly mixed?: boolean;
  /** Gets a warning for each flag or variable that is ignored. By default, they go to stderr. */
  readonly warn?: (text: string) => void;
  /** With it, --help throws a HelpRequest with this text, followed by the flags. */
  readonly helpText?: string;
  /** Follows the flags in the help. */
  readonly helpFooter?: string;
}

export interface ParsedCommandLine<T extends FlagTable> {
  readonly settings: Settings<T>;
  /** The arguments after the flags. */
  readonly positionals: readonly string[];
  readonly help: boolean;
  /** A warning for each setting in the file that has no effect. */
  readonly differences: readonly string[];
  /** The settings that are not defaults, each with the rank of its source. */
  readonly given: GivenSettings;
}

/** The environment variable of a flag, as BALSA_HTTP_PORT. */
export function environmentName(flag: string): string {
  return "BALSA_" + flag.toUpperCase().replaceAll("-", "_");
}

/**
 * Parses the settings of `table`. Each comes from the first source that has it: flag, environment,
 * file, default. Flags end at the first positional argument, unless `mixed` is set. Throws a
 * UsageError that names the problem and its source.
 */
export function parseCommandLine<const T extends FlagTable>(
  table: T,
  sources: SettingSources,
): ParsedCommandLine<T> {
  const flagsByName = withAliases(table);
  const { values, positionals, help, replaced } = parseTokens(
    flagsByName,
    sources.args,
    sources.mixed,
    sources.takesAnyValue,
  );
  const settings: Record<string, unknown> = {};
  const differences: string[] = [];
  const given = new Map<string, "before file" | "file or lower">();
  const parsed = { settings: settings as Settings<T>, positionals, help, differences, given };
  // --help must work even if the environment has invalid settings.
  if (help && sources.helpText !== undefined) {
    const sections = [sources.helpText, flagHelp(table), sources.helpFooter];
    throw new HelpRequest(sections.filter((each) => each !== undefined).join("\n\n"));
  }
  if (help) return parsed;
  const { warn = warnOnce } = sources;
  for (const name of replaced) {
    warn(`--${name} is given more than once: only the last value counts`);
  }
  for (const [name, flag] of Object.entries(table)) {
    settings[name] = fromFlagOrVariable(name, flag, values, sources);
  }
  const overridesFile = new Set(
    Object.keys(table).filter((name) =>
      sources.prefersFile
        ? namesOf(name, table[name]).some((each) => values.has(each))
        : settings[name] !== undefined
    ),
  );
  if (typeof settings.config === "string" && sources.readFile !== undefined) {
    const differenceByKey = new Map<string, string>();
    const file = readConfigFile(flagsByName, settings.config, sources.readFile, (name, text) => {
      if (name === "") differences.push(text);
      else differenceByKey.set(name, text);
    });
    for (const [name, flag] of Object.entries(table)) {
      const key = namesOf(name, flag).find((each) => file[each] !== undefined);
      if (key === undefined) continue;
      if (overridesFile.has(name)) {
        if (flag.isCumulative) settings[name] = `${file[key]}\n${settings[name]}`;
        continue;
      }
      settings[name] = flag.isFile ? locate(String(file[key]), String(settings.config)) : file[key];
      if (differenceByKey.has(key)) differences.push(differenceByKey.get(key)!);
    }
  }
  for (const [name, flag] of Object.entries(table)) {
    const rank = overridesFile.has(name) ? "before file" : "file or lower";
    if (settings[name] === undefined) settings[name] = flag.default;
    else for (const each of namesOf(name, flag)) given.set(each, rank);
  }
  return parsed;
}

/** Returns a setting from the command line, or else from the environment, or undefined. */
function fromFlagOrVariable(
  name: string,
  flag: Flag<unknown>,
  values: ReadonlyMap<string, string | undefined>,
  { environment = {}, variablePrefix = "", warn = warnOnce }: SettingSources,
): unknown {
  const names = namesOf(name, flag);
  const [flagName, ...otherFlags] = names.filter((each) => values.has(each));
  const [variable, ...otherVariables] = names
    .map((each) => environmentName(variablePrefix + each))
    .filter((each) => isVariableSet(each, environment[each]));
  for (const other of otherFlags) {
    if (values.get(other) === values.get(flagName)) continue;
    warn(`--${other} is ignored: --${flagName} is the same setting`);
  }
  for (const other of otherVariables) {
    if (environment[other] === environment[variable]) continue;
    warn(`${other} is ignored: ${variable} is the same setting`);
  }
  if (flagName !== undefined) {
    return checkedValue(flag, values.get(flagName) ?? "true", `--${flagName}`);
  }
  if (variable !== undefined && !flag.notInEnvironment) {
    return checkedValue(flag, environment[variable], variable);
  }
  const fileVariable = fileVariables(name, flag).find((each) => environment[each]);
  if (fileVariable === undefined) return undefined;
  return checkedValue(flag, readSecret(fileVariable, environment[fileVariable]!), fileVariable);
}

const warned = new Set<string>();

/** Prints each warning only once, because some commands parse their arguments twice. */
function warnOnce(text: string): void {
  if (!warned.has(text)) console.error(`balsa: warning: ${text}`);
  warned.add(text);
}

/** The variables that name a file with the value of a secret flag, as BALSA_PASSWORD_FILE. */
function fileVariables(name: string, flag: Flag<unknown>): readonly string[] {
  if (!flag.secret || flag.notInEnvironment) return [];
  return namesOf(name, flag).map((each) => `${environmentName(each)}_FILE`);
}

/** The names of all environment variables of a table. */
export function variablesOf(table: FlagTable): string[] {
  return Object.entries(table).flatMap(([name, flag]) => [
    ...namesOf(name, flag).map(environmentName),
    ...fileVariables(name, flag),
  ]);
}

function isVariableSet(name: string, value = ""): boolean {
  return value !== "" && !isServiceVariable(name, value);
}

function namesOf(name: string, { aliases = [] }: Flag<unknown>): readonly string[] {
  return [name, ...aliases];
}

/** Returns the flags by all of their names. */
export function withAliases(table: FlagTable): FlagTable {
  return Object.fromEntries(
    Object.entries(table).flatMap(([name, flag]) =>
      namesOf(name, flag).map((each) => [each, flag] as const)
    ),
  );
}

/** The widest first column of a help text. A longer flag has its description on the next line. */
const FLAG_COLUMN_MAX = 32;

type HelpRow = readonly [flag: string, description: string];

/** Returns the help lines of a table: flag, description, default. */
export function flagHelp(table: FlagTable): string {
  const rows = Object.entries(table).map(([name, flag]) => helpRow(name, flag));
  const helpLetter = Object.values(table).some((flag) => flag.short === "h") ? "    " : "-h, ";
  rows.push([`  ${helpLetter}--help`, "show this help"]);
  return formatRows(rows, Math.min(FLAG_COLUMN_MAX, maxOf(rows.map(([left]) => left.length))));
}

/** Returns the help lines of a table in sections. `groups` has the flag names for each heading. */
export function groupedFlagHelp(
  table: FlagTable,
  groups: Readonly<Record<string, readonly string[]>>,
): string {
  return Object.entries(groups).map(([heading, names]) => {
    const rows = names.map((name) => helpRow(name, table[name]));
    return `${heading}:\n${formatRows(rows, FLAG_COLUMN_MAX)}`;
  }).join("\n\n");
}

function helpRow(name: string, flag: Flag<unknown>): HelpRow {
  const { placeholder } = flag.kind;
  const short = flag.short === undefined ? "    " : `-${flag.short}, `;
  return [`  ${short}--${name}${placeholder ? " " + placeholder : ""}`, describe(flag)];
}

function formatRows(rows: readonly HelpRow[], width: number): string {
  const indent = "\n" + " ".repeat(width + 2);
  return rows
    .map(([left, right]) =>
      left.length > width ? left + indent + right : left.padEnd(width + 2) + right
    )
    .join("\n");
}

/** Returns the description of a flag, with its default in brackets. */
export function describe(flag: Flag<unknown>): string {
  const fallback = flag.defaultText ??
    (flag.default === undefined || flag.default === false ? "" : String(flag.default));
  return fallback === "" ? flag.help : `${flag.help} (${fallback})`;
}
