import { type Directive, isSpecialDirective, settingsOf } from "../directives.ts";
import { UsageError } from "../usage_error.ts";
import { includedDirectives } from "../config_file.ts";
import { withAliases } from "../flags.ts";
import { isConfigPath } from "./config_path.ts";
import { NODE_FLAGS } from "./parameter_flags.ts";

const FLAGS = withAliases(NODE_FLAGS);

/** Redis's parameters that take several values. */
const MULTI_VALUE_PARAMETERS = new Set([
  ...["save", "bind", "client-output-buffer-limit", "replicaof", "slaveof", "tls-protocols"],
  ...["oom-score-adj-values", "latency-tracking-info-percentiles", "ignore-warnings"],
  ...["shutdown-on-sigint", "shutdown-on-sigterm", "user"],
]);
/** Parameters whose values may begin with "-". */
const FREE_TEXT_PARAMETERS = new Set(["requirepass", "masterauth", "primaryauth"]);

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
  const tokens = given.slice(hasFile ? 1 : 0).flatMap(splitFlag);
  const args: string[] = [];
  const directives: Directive[] = [];
  const lastInclude = tokens.findLastIndex((token) => token.toLowerCase() === "--include");
  for (let at = 0; at < tokens.length; at++) {
    const name = tokens[at].startsWith("--") ? tokens[at].slice(2).toLowerCase() : "";
    const isFlag = /^[\w-]+$/.test(name);
    let end = at + 1;
    while (end < tokens.length && !tokens[end].startsWith("--")) end++;
    const values = tokens.slice(at + 1, end);
    const hasItsValues = values.length > 0 || name === "save"; // A bare --save means `save ""`.
    // An included file overrides the flags before it, so those flags become directives too.
    const isUpToInclude = isFlag && at <= lastInclude;
    if ((MULTI_VALUE_PARAMETERS.has(name) && hasItsValues) || isSpecialDirective(name)) {
      // The password of a user may have blanks.
      const parts = values.flatMap((value) => /^>/.test(value) ? value : value.trim().split(/\s+/))
        // No shell has removed the quotes of '--rename-command FLUSHALL ""'.
        .map((token) => name === "rename-command" && /^(""|'')$/.test(token) ? "" : token);
      directives.push({ name, args: parts, where: "the command line" });
      at = end - 1;
    } else if (name === "include" && values.length !== 1) {
      throw new UsageError("--include takes one file: repeat it for several");
    } else if ((FREE_TEXT_PARAMETERS.has(name) || isUpToInclude) && values.length > 0) {
      directives.push({ name, args: [tokens[++at]], where: "the command line" });
    } else args.push(isFlag ? `--${name}` : tokens[at]);
  }
  const differences: string[] = [];
  const expanded = directives.flatMap((each) =>
    each.name === "include" ? includedDirectives(FLAGS, each.args[0]) : each
  );
  const settings = settingsOf(expanded, (warning) => differences.push(warning));
  const flags = [...settings].map(([name, { value, difference }]) => {
    if (difference !== undefined) differences.push(difference);
    return `--${name}=${value}`;
  });
  const file = hasFile ? first : undefined;
  const config = file === undefined ? [] : [`--config=${file}`];
  return { args: [...config, ...flags, ...args], file, differences };
}

/** Splits "--requirepass x", which is a common item in the command of a Compose file. */
function splitFlag(token: string): string[] {
  const match = /^(--[\w-]+)\s+(.*)$/s.exec(token) ?? /^(--include)=(.*)$/s.exec(token);
  if (match === null) return [token];
  const [, flag, value] = match;
  return [flag, value.replace(/^(["'])(.*)\1$/s, "$2")];
}
