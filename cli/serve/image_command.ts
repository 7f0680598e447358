import { readFileSync } from "node:fs";
import process from "node:process";
import { CONFIG_PARAMETERS } from "../../src/commands/config/parameters.ts";
import { readConfigFile } from "../config_file.ts";
import { variablesOf, withAliases } from "../flags.ts";
import { parseTokens } from "../parse_tokens.ts";
import { isServiceVariable } from "../service_variables.ts";
import { UsageError } from "../usage_error.ts";
import { NODE_FLAGS } from "./parameter_flags.ts";
import { redisArguments } from "./redis_arguments.ts";

const FLAGS = withAliases(NODE_FLAGS);
const BALSA_ONLY_PARAMETERS: readonly string[] = [
  "command-memory-limit",
  "db",
  "durability",
  "consistency",
  "pop-delivery",
];
const REDIS_NAMES: ReadonlySet<string> = new Set(
  [
    "user",
    "rename-command",
    ...CONFIG_PARAMETERS.flatMap(({ name, alias }) => [name, alias ?? name]),
  ]
    .filter((name) => !BALSA_ONLY_PARAMETERS.includes(name)),
);

/**
 * Whether a container command without a program name means `redis-server`, as in the redis image.
 * It does, unless a flag, a line of the configuration file or a variable is specific to Balsa.
 */
export function meansRedisServer(args: readonly string[]): boolean {
  if (/^(-v|--version)$/.test(args[0] ?? "")) return true;
  if (variablesOf(FLAGS).some(isSetByUser)) return false;
  try {
    const { args: flags, file } = redisArguments(args, /* isRedisServer */ false);
    if (file?.endsWith(".json")) return false;
    const { values } = parseTokens(FLAGS, file === undefined ? flags : flags.slice(1));
    const fileSettings = file === undefined || file === "-"
      ? {}
      : readConfigFile(FLAGS, file, (path) => readFileSync(path), () => {});
    // Ignore --peer-port here, so that it does not open the client ports that `--port 0` turns off.
    if (values.get("port") === "0" && values.has("unixsocket")) values.delete("peer-port");
    return [...values.keys(), ...Object.keys(fileSettings)].every((name) => REDIS_NAMES.has(name));
  } catch (error) {
    // The server reports the error when it starts.
    if (error instanceof UsageError) return true;
    throw error;
  }
}

/** Whether a variable has another value than the image gives it. */
function isSetByUser(name: string): boolean {
  const value = process.env[name];
  if (!value || isServiceVariable(name, value)) return false;
  if (name === "BALSA_DATA") return value !== "/data" && value !== process.cwd();
  return name !== "BALSA_HOST" || value !== "*";
}
