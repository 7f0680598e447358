import { environmentName, type Flag, type FlagTable } from "../flags.ts";
import { nearest } from "../nearest.ts";
import { NODE_FLAGS } from "../serve/parameter_flags.ts";
import { checkedValue } from "../value_kinds.ts";

const FLAGS: FlagTable = NODE_FLAGS;
/** The name of the flag for each name and alias. */
const CANONICAL_NAMES: ReadonlyMap<string, string> = new Map(
  Object.entries(FLAGS).flatMap(([name, { aliases = [] }]) =>
    [name, ...aliases].map((each) => [each, name] as const)
  ),
);

/** Settings of a server: the text of each flag, by its name. */
export type FlagTexts = Readonly<Record<string, string | undefined>>;

/** How a node gets its settings. Other users of the machine can see `args`. */
export interface Invocation {
  readonly args: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
}

/**
 * Converts options, in camel case or named as flags. Warns of unknown ones, and of those that are
 * `reserved`. Throws UsageError for a wrong value.
 */
export function flagTextsOf(options: object, reserved: readonly string[] = []): FlagTexts {
  const texts: Record<string, string> = {};
  for (const [option, value] of Object.entries(options)) {
    if (value === undefined || value === null) continue;
    const kebabName = option.replace(/[A-Z]/g, "-$&").toLowerCase();
    const name = CANONICAL_NAMES.get(kebabName);
    if (name === undefined) {
      console.warn(`balsa: the option ${option} is unknown and is ignored (${hintFor(kebabName)})`);
    } else if (reserved.includes(name)) {
      console.warn(`balsa: the option ${option} is ignored: the cluster chooses its addresses`);
    } else {
      texts[name] = textOf(FLAGS[name], value);
      checkedValue(FLAGS[name], texts[name], option);
    }
  }
  return texts;
}

/** Passes secrets in the environment where it can, and the rest as flags. */
export function invocationOf(texts: FlagTexts): Invocation {
  const args: string[] = [];
  const environment: Record<string, string> = {};
  for (const [name, text] of Object.entries(texts)) {
    const { secret, notInEnvironment } = FLAGS[name];
    // An empty variable counts as unset.
    if (text && secret && !notInEnvironment) environment[environmentName(name)] = text;
    else if (text !== undefined) args.push(`--${name}=${text}`);
  }
  return { args, environment };
}

function textOf({ kind, isCumulative, isRepeatable }: Flag<unknown>, value: unknown): string {
  if (Array.isArray(value) && isCumulative) return value.join("\n");
  if (Array.isArray(value)) return value.join(isRepeatable ? " " : ",");
  if (typeof value !== "boolean") return String(value);
  if (kind.placeholder === "on|off") return value ? "on" : "off";
  return value ? "yes" : "no";
}

function hintFor(kebabName: string): string {
  const guess = nearest(
    kebabName,
    [...CANONICAL_NAMES.keys(), "nodes", "proxy", "log"].filter((each) => each !== kebabName),
  );
  if (guess === undefined) return "balsa serve --help lists the settings";
  return `did you mean ${guess.replace(/-(.)/g, (_, letter) => letter.toUpperCase())}?`;
}
