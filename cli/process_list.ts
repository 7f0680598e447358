import { rewriteCommandLine } from "../src/runtime/command_line.ts";
import { type FlagTable, withAliases } from "./flags.ts";

/** Removes the values of secret flags from the process list. Returns a warning if it cannot. */
export function hideSecrets(table: FlagTable, args: readonly string[]): string[] {
  const mask = (argv: readonly string[]) => maskSecrets(withAliases(table), argv);
  if (mask(args).every((arg, at) => arg === args[at]) || rewriteCommandLine(mask)) return [];
  return [
    "secrets on the command line are visible in the process list: use a configuration file, " +
    "or variables such as BALSA_PASSWORD_FILE",
  ];
}

/** The arguments, with each character of a secret replaced by an asterisk. */
function maskSecrets(flags: FlagTable, argv: readonly string[]): string[] {
  // Whether the latest flag is secret. All arguments up to the next flag are then masked.
  let isSecret = false;
  let isValueNext = false;
  return argv.map((arg) => {
    // A secret value may itself look like a flag.
    const match = isValueNext ? null : /^--([\w-]+)([=\s]|$)/.exec(arg);
    const [flagText = "", name, separator] = match ?? [];
    if (name !== undefined) isSecret = flags[name.toLowerCase()]?.secret === true;
    isValueNext = isSecret && separator === "";
    return isSecret ? flagText.padEnd(arg.length, "*") : arg;
  });
}
