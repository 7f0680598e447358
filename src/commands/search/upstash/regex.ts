import { type Bytes, utf8Decode } from "../../../base/bytes.ts";
import { fail } from "../../command_error.ts";
import { Pattern, PATTERN_STEPS_MAX } from "../../json/paths/pattern.ts";
import { quoteArgument } from "../arguments.ts";
import type { TaskContext } from "../task.ts";

const PATTERN_BYTES_MAX = 1024;
const PATTERNS_MAX = 32;
/** The limit for the work on one key, in steps of at most about 1 µs. */
const STEPS_MAX = 250_000;
/** The number of terms at which a pattern's cache of results is cleared. */
const CACHED_TERMS_MAX = 4096;
/** The length of the longest term whose result is cached. */
const CACHED_TERM_BYTES_MAX = 64;

/**
 * The regular expressions of one command. They do not backtrack, so the cost of a match is known in
 * advance. The cost counts toward the time slice, and is limited between two checks of the clock.
 */
export class Regexes {
  /** The context for the task to use. Its `shouldYield` includes the cost of matching. */
  readonly context: TaskContext;
  /** The cost of the matches since the last call of `shouldYield`. */
  #unreportedSteps = 0;
  #patternCount = 0;

  constructor(context: TaskContext) {
    const shouldYield = (steps = 1) => {
      steps += this.#unreportedSteps;
      this.#unreportedSteps = 0;
      return context.shouldYield(steps);
    };
    this.context = { ...context, shouldYield };
  }

  /** Returns a test of whether a whole term matches. This method and the test throw CommandError. */
  compile(source: Bytes, ignoresCase: boolean): (term: Bytes) => boolean {
    if (source.length > PATTERN_BYTES_MAX || ++this.#patternCount > PATTERNS_MAX) {
      fail(
        `A command may have ${PATTERNS_MAX} regular expressions of ${PATTERN_BYTES_MAX} bytes each`,
      );
    }
    const text = utf8Decode(source);
    // Compile the text alone first, because an unbalanced parenthesis in it could close the group
    // that is wrapped around it.
    const pattern = Pattern.of(text) && Pattern.of(`^(?${ignoresCase ? "i" : ""}:${text})$`);
    if (pattern === undefined) {
      fail(
        `The regular expression ${quoteArgument(source)} is invalid or repeats too much; ` +
          "lookaround, backreferences and \\p are not supported",
      );
    }
    // The estimated cost of one byte of a term: a fixed part, and a part for each state.
    const stepsPerByte = 0.25 + statesOf(source) / 50;
    const resultCache = new Map<Bytes, boolean>();
    return (term) => {
      let matches = resultCache.get(term);
      if (matches !== undefined) return matches;
      this.#unreportedSteps += 1 + term.length * stepsPerByte;
      if (this.#unreportedSteps > STEPS_MAX) {
        fail(
          `The regular expression ${quoteArgument(source)} takes too long for the text of one ` +
            "key: simplify it, or begin it with literal characters",
        );
      }
      matches = pattern.matches(utf8Decode(term));
      if (resultCache.size === CACHED_TERMS_MAX) resultCache.clear();
      if (term.length <= CACHED_TERM_BYTES_MAX) resultCache.set(term, matches);
      return matches;
    };
  }
}

/** An upper estimate of the states of a pattern. `+` and `{n,m}` copy what they repeat. */
function statesOf(source: Bytes): number {
  let states = source.length + (source.match(/\+/g)?.length ?? 0);
  // Multiply for the last count of each `{…}`. A `+` after a group or a repetition doubles.
  for (const [, count] of source.matchAll(/(\d+),?\}|[)+*?}]\+/g)) states *= 1 + Number(count ?? 1);
  return Math.min(states, PATTERN_STEPS_MAX);
}

/** The letters and digits with which each match begins, in lower case. */
export function literalPrefix(source: Bytes): Bytes {
  return source.includes("|") ? "" : /^(?:[a-z\d](?![*?{+]))*/i.exec(source)![0].toLowerCase();
}
