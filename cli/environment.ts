import { type Environment, environmentName, variablesOf } from "./flags.ts";
import { nearest } from "./nearest.ts";
import { SERVE_FLAGS } from "./serve/flags.ts";
import { NODE_FLAGS } from "./serve/parameter_flags.ts";
import { isServiceVariable } from "./service_variables.ts";

/** Variables of other commands than `balsa serve`, and of tests. */
const NON_SERVE_VARIABLE = /^BALSA_(HISTORY|PROXY_.*|STOP_AT_STDIN_END|TEST_.*)$/;

/** A BALSA_… variable that is not a setting. */
export interface UnknownVariable {
  readonly name: string;
  /** The setting that was probably meant. */
  readonly meant: string | undefined;
}

/**
 * Returns the unknown variables. Without a warning, a misspelt setting would be ignored silently.
 */
export function unknownVariables(environment: Environment): UnknownVariable[] {
  const names = variablesOf(NODE_FLAGS);
  const found: UnknownVariable[] = [];
  for (const [name, value] of Object.entries(environment)) {
    const upper = name.toUpperCase();
    if (!upper.startsWith("BALSA_") || NON_SERVE_VARIABLE.test(name) || !value) continue;
    // Where names of variables are case-insensitive, a lower-case name is read too.
    if (names.includes(upper) && environment[upper] !== undefined) continue;
    if (isServiceVariable(upper, value)) continue;
    found.push({ name, meant: nearestVariable(upper, names) });
  }
  return found;
}

/** Returns the warning for an unknown variable. */
export function describeUnknown({ name, meant }: UnknownVariable): string {
  const hint = meant === undefined ? "balsa serve --help lists all" : `did you mean ${meant}?`;
  return `${name} is not a setting and is ignored (${hint})`;
}

/**
 * Finds a setting with a similar spelling, or one that shares a word: BALSA_SECRT, BALSA_DATA_DIR.
 */
function nearestVariable(name: string, names: readonly string[]): string | undefined {
  const wordsOf = (variable: string) => variable.toLowerCase().split("_").slice(1);
  const guess = nearest(withoutPrefix(name), names.map(withoutPrefix));
  if (guess !== undefined) return names.find((each) => withoutPrefix(each) === guess);
  const serveVariables = Object.keys(SERVE_FLAGS).map(environmentName);
  const knownWords = serveVariables.flatMap(wordsOf);
  const word = wordsOf(name).find((each) => knownWords.includes(each)) ??
    nearest(withoutPrefix(name), knownWords);
  return word && serveVariables.find((each) => wordsOf(each).includes(word));
}

function withoutPrefix(variable: string): string {
  return variable.slice("BALSA_".length).toLowerCase();
}
