import * as v from "valibot";
import { type Bytes, utf8Encode } from "../../src/base/bytes.ts";
import { ACCEPTED_PARAMETERS } from "../../src/commands/config/accepted.ts";
import { CONFIG_PARAMETERS } from "../../src/commands/config/parameters.ts";
import { type ConfigParameter, fixed } from "../../src/commands/config/types.ts";
import type { Flag } from "../flags.ts";
import type { ValueKind } from "../value_kinds.ts";
import { SERVE_FLAGS } from "./flags.ts";
import { SECRET_PARAMETERS } from "../../src/commands/config/config.ts";

/** Names that `balsa serve` already uses for its own flags. */
const SERVE_FLAG_NAMES = new Set(
  Object.entries(SERVE_FLAGS).flatMap(([name, flag]) => [
    name,
    ...("aliases" in flag ? flag.aliases : []),
  ]),
);

/** The parameters that `balsa serve --help` describes. It only lists the others. */
export const DESCRIBED_PARAMETERS: Readonly<Record<string, { placeholder: string; help: string }>> =
  {
    durability: {
      placeholder: "disk|memory",
      help: "acknowledge a write after a majority's fsync, or before it",
    },
    consistency: {
      placeholder: "linearizable|lease",
      help: "confirm reads with a majority, or by a lease",
    },
    "pop-delivery": {
      placeholder: "at-most-once|at-least-once",
      help: "a failure may lose a popped element, or repeat it",
    },
  };

/** The parameters of CONFIG SET as flags, by name, except those with a flag of `balsa serve`. */
export const PARAMETER_FLAGS: Readonly<Record<string, Flag<Bytes>>> = Object.fromEntries(
  CONFIG_PARAMETERS.filter(({ name }) => !SERVE_FLAG_NAMES.has(name)).map((parameter) => {
    const aliases = parameter.alias === undefined ? [] : [parameter.alias];
    const { name, isRepeatable, value: defaultText } = parameter;
    const { placeholder = "VALUE", help = "as CONFIG SET takes it" } = DESCRIBED_PARAMETERS[name] ??
      {};
    const kind = { ...valueKindOf(parameter), placeholder };
    return [name, {
      kind,
      help,
      defaultText,
      aliases,
      isRepeatable,
      secret: SECRET_PARAMETERS.test(name),
    }];
  }),
);

/** All flags of `balsa serve`. */
export const NODE_FLAGS = { ...SERVE_FLAGS, ...PARAMETER_FLAGS };

/** The parameters that accept more than one value and have an effect. */
export const CHANGEABLE_PARAMETERS: readonly string[] = CONFIG_PARAMETERS
  .filter((parameter) => !isFixed(parameter) && !SERVE_FLAG_NAMES.has(parameter.name))
  .filter((parameter) => !ACCEPTED_PARAMETERS.includes(parameter)).map(({ name }) => name);

/**
 * Returns the parameters given at the start, with values as CONFIG GET shows them. Immutable
 * parameters keep their built-in value.
 */
export function givenParameters(
  settings: Readonly<Record<string, unknown>>,
): Readonly<Record<string, Bytes>> {
  const given = CONFIG_PARAMETERS.filter((each) => isGiven(settings, each));
  return Object.fromEntries(
    given.map((each) => [each.name, isFixed(each) ? each.value : settings[each.name] as Bytes]),
  );
}

/** Whether not even a flag at the start can change the parameter. */
function isFixed({ immutable = false }: ConfigParameter): boolean {
  return immutable !== false && immutable !== "after start";
}

function isGiven(settings: Readonly<Record<string, unknown>>, { name }: ConfigParameter): boolean {
  return Object.hasOwn(PARAMETER_FLAGS, name) && settings[name] !== undefined;
}

/**
 * The kind of a parameter's value, as for CONFIG SET. A file may also have a number, true or false.
 */
function valueKindOf(parameter: ConfigParameter): Omit<ValueKind<Bytes>, "placeholder"> {
  const { type, value } = parameter;
  // The ACCEPTED_PARAMETERS have no effect, so they take any valid value.
  const takesOneValue = isFixed(parameter) && !ACCEPTED_PARAMETERS.includes(parameter);
  const { parse } = takesOneValue ? fixed(value, type) : type;
  return {
    fromText: (text) => text,
    schema: v.pipe(
      v.union([v.string(), v.number(), v.boolean()], "must be text, a number, true or false"),
      v.transform((given) => {
        if (typeof given === "boolean") return given ? "yes" : "no";
        return utf8Encode(`${given}`);
      }),
      v.rawTransform(({ dataset, addIssue, NEVER }) => {
        const parsed = parse(dataset.value);
        if ("value" in parsed) return parsed.value;
        addIssue({ message: rewordForFlag(parsed.error) });
        return NEVER;
      }),
    ),
  };
}

/** Rewords an error of CONFIG SET, so that it can follow the value of a flag. */
function rewordForFlag(error: string): string {
  const text = error
    .replace(/argument\(s\) must be one of the following:/, "must be one of")
    .replace(/argument couldn't be parsed into/, "must be")
    .replace(/percentage argument must be less or equal to 100/, "must be at most 100%")
    .replace(/argument must/, "must")
    .replace("'yes' or 'no'", "yes or no")
    .replace(/ inclusive$/, "")
    .replace(
      /must be a memory (or percent )?value/,
      "$&: use a whole number of bytes, or one with kb, mb or gb, such as 2gb",
    );
  if (text.startsWith("must ")) return text;
  return `is not accepted: ${text[0].toLowerCase()}${text.slice(1).replace(/\.$/, "")}`;
}
