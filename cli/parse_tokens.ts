import { parseArgs } from "node:util";
import type { FlagTable } from "./flags.ts";
import { nearest } from "./nearest.ts";
import { UsageError } from "./usage_error.ts";

export interface TokenResult {
  /** The text of each given flag; undefined for a switch. */
  readonly values: Map<string, string | undefined>;
  readonly positionals: readonly string[];
  readonly help: boolean;
  /** The flags of which a later value has replaced an earlier one. */
  readonly replaced: ReadonlySet<string>;
}

/**
 * Splits a command line into flags and positional arguments. Flags end at the first positional
 * argument, unless `mixed` is set.
 */
export function parseTokens(
  table: FlagTable,
  args: readonly string[],
  mixed = false,
  takesAnyValue = false,
): TokenResult {
  const positionals: string[] = [];
  const values = new Map<string, string | undefined>();
  const replaced = new Set<string>();
  let help = false;
  // In non-strict mode parseArgs returns tokens, and Balsa words the errors itself.
  const { tokens } = parseArgs({
    args: [...args],
    options: parseArgsOptions(table),
    strict: false,
    allowPositionals: true,
    tokens: true,
  });
  for (const token of tokens) {
    if (token.kind === "option-terminator") {
      const rest = args.slice(token.index + 1);
      return { values, positionals: [...positionals, ...rest], help, replaced };
    }
    if (token.kind === "positional" && mixed) {
      positionals.push(token.value);
      continue;
    }
    if (token.kind === "positional") {
      return { values, positionals: args.slice(token.index), help, replaced };
    }
    if (token.name === "help") {
      help = true;
      continue;
    }
    const flag = table[token.name];
    if (!Object.hasOwn(table, token.name)) throw flagError(token.rawName, table);
    const isSwitch = flag.kind.placeholder === "";
    if (isSwitch) {
      if (token.value !== undefined && !token.inlineValue) throw flagError(token.rawName, table);
    } else if (token.value === undefined) {
      throw new UsageError(
        `${token.rawName} needs a value: ${token.rawName} ${flag.kind.placeholder}`,
      );
    } else if (!takesAnyValue && !token.inlineValue && /^-[^\d]/.test(token.value)) {
      throw new UsageError(
        `${token.rawName} needs a value (one that starts with "-" is written ` +
          `--${token.name}=VALUE)`,
      );
    }
    // The values of a repeated flag are joined if it has a separator. Otherwise the last one counts.
    const separator = separatorOf(flag);
    const former = separator === undefined ? undefined : values.get(token.name);
    const differs = values.has(token.name) && values.get(token.name) !== token.value;
    if (differs && separator === undefined) replaced.add(token.name);
    values.set(token.name, former === undefined ? token.value : former + separator + token.value);
  }
  return { values, positionals, help, replaced };
}

function separatorOf({ isCumulative, isRepeatable, kind }: FlagTable[string]): string | undefined {
  if (isCumulative) return "\n";
  return isRepeatable ? " " : kind.separator;
}

function parseArgsOptions(table: FlagTable) {
  const options: Record<string, { type: "string" | "boolean"; short?: string }> = {};
  let isShortHelpFree = true;
  for (const [name, flag] of Object.entries(table)) {
    options[name] = { type: flag.kind.placeholder === "" ? "boolean" : "string" };
    if (flag.short !== undefined) options[name].short = flag.short;
    if (flag.short === "h") isShortHelpFree = false;
  }
  options.help = isShortHelpFree ? { type: "boolean", short: "h" } : { type: "boolean" };
  return options;
}

function flagError(rawName: string, table: FlagTable): UsageError {
  const guess = rawName.startsWith("--")
    ? nearest(rawName.slice(2), [...Object.keys(table), "help"])
    : undefined;
  const hint = guess === undefined ? "--help lists the flags" : `did you mean --${guess}?`;
  return new UsageError(`unknown flag ${rawName} (${hint})`);
}
