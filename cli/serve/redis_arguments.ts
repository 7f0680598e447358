import { type Directive, DirectiveError, isSpecialDirective, settingsOf } from "../directives.ts";
import { UsageError } from "../usage_error.ts";
import { includedDirectives } from "../config_file.ts";
import { withAliases } from "../flags.ts";
import { isConfigPath } from "./config_path.ts";
import { SERVE_FLAGS } from "./flags.ts";
import { PARAMETER_FLAGS } from "./parameter_flags.ts";

const FLAGS = withAliases({ ...SERVE_FLAGS, ...PARAMETER_FLAGS });

/** Redis's parameters whose values have several words. */
const SEVERAL_WORDS = new Set([
  ...["save", "bind", "client-output-buffer-limit", "replicaof", "slaveof", "tls-protocols"],
  ...["oom-score-adj-values", "latency-tracking-info-percentiles", "ignore-warnings"],
  ...["shutdown-on-sigint", "shutdown-on-sigterm", "user"],
]);
/** Parameters whose values may begin with "-". */
const ANY_TEXT = new Set(["requirepass", "masterauth", "primaryauth"]);

/** A command line of redis-server in the form of `balsa serve`. */
export interface RedisArguments {
  readonly args: readonly string[];
  /** The configuration file of the first argument; "-" is standard input. */
  readonly file: string | undefined;
  /** A warning for each part without effect. */
  readonly differences: readonly string[];
}

/**
 * Converts the forms that redis-server takes: a file as the first argument, `--save 60 1`,
 * `--include FILE`, and a flag with its value in one argument. Other arguments stay as they are.
 * Throws UsageError.
 */
export function redisArguments(given: readonly string[], isRedisServer: boolean): RedisArguments {
  const [first = "--"] = given;
  const hasFile = isConfigPath(first) || (isRedisServer && !first.startsWith("-"));
  const words = given.slice(hasFile ? 1 : 0).flatMap(splitFlag);
  const args: string[] = [];
  const directives: Directive[] = [];
  const lastInclude = words.findLastIndex((word) => word.toLowerCase() === "--include");
  for (let at = 0; at < words.length; at++) {
    const name = words[at].startsWith("--") ? words[at].slice(2).toLowerCase() : "";
    let end = at + 1;
    while (end < words.length && !words[end].startsWith("--")) end++;
    const values = words.slice(at + 1, end);
    const isWhole = values.length > 0 || name === "save";
    if ((SEVERAL_WORDS.has(name) && isWhole) || isSpecialDirective(name)) {
      // The password of a user may have blanks.
      const split = values.flatMap((value) => /^>/.test(value) ? value : value.trim().split(/\s+/))
        // No shell has removed the quotes of '--rename-command FLUSHALL ""'.
        .map((word) => name === "rename-command" && /^(""|'')$/.test(word) ? "" : word);
      directives.push({ name, words: split, where: "the command line" });
      at = end - 1;
    } else if (name === "include" && values.length !== 1) {
      throw new UsageError("--include takes one file: repeat it for several");
    } else if (
      (ANY_TEXT.has(name) || at <= lastInclude && /^[\w-]+$/.test(name)) && values.length > 0
    ) {
      // An included file overrides the flags before it.
      directives.push({ name, words: [words[++at]], where: "the command line" });
    } else args.push(/^[\w-]+$/.test(name) ? `--${name}` : words[at]);
  }
  try {
    const differences: string[] = [];
    const all = directives.flatMap((each) =>
      each.name === "include" ? includedDirectives(FLAGS, each.words[0]) : each
    );
    const settings = settingsOf(all, (warning) => differences.push(warning));
    const flags = [...settings].map(([name, { value, difference }]) => {
      if (difference !== undefined) differences.push(difference);
      return `--${name}=${value}`;
    });
    const file = hasFile ? first : undefined;
    const config = file === undefined ? [] : [`--config=${file}`];
    return { args: [...config, ...flags, ...args], file, differences };
  } catch (error) {
    throw error instanceof DirectiveError ? new UsageError(error.message) : error;
  }
}

/** Splits "--requirepass x", which is a common item in the command of a Compose file. */
function splitFlag(word: string): string[] {
  const match = /^(--[\w-]+)\s+(.*)$/s.exec(word) ?? /^(--include)=(.*)$/s.exec(word);
  return match === null ? [word] : [match[1], match[2].replace(/^(["'])(.*)\1$/s, "$2")];
}
