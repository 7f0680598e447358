import type { Bytes } from "../../base/bytes.ts";
import { INT64_MAX, INT64_MIN, UINT64_MAX } from "../../base/int64.ts";

// The limits of the C types that Redis's parameters have.
export const INT_MAX = 2147483647n;
export const LONG_MAX = INT64_MAX;
export const ULONG_MAX = UINT64_MAX;

/** The type of a parameter: parses the value of CONFIG SET into the form that CONFIG GET shows. */
export interface ConfigType {
  /**
   * Returns the value in canonical form, or Redis's error text. `previous` is the current value:
   * the new text may change only a part of it.
   */
  parse(text: Bytes, previous?: Bytes): { readonly value: Bytes } | { readonly error: string };
}

/** A configuration parameter. */
export interface ConfigParameter {
  readonly name: string;
  /** An older name that is accepted too. */
  readonly alias?: string;
  /** The default value. */
  readonly value: string;
  readonly type: ConfigType;
  /**
   * Whether the value is fixed while the node runs. "another value": CONFIG SET refuses any value
   * but the current one. "after start": only a flag at the start can set the value.
   */
  readonly immutable?: boolean | "another value" | "after start";
  /** The value is node-local. All other values that CONFIG SET can change are cluster-wide. */
  readonly isOfNode?: boolean;
  /**
   * Returns why a value has no effect. Undefined if the value has an effect, or matches what Balsa
   * does anyway. Both values are in canonical form.
   */
  readonly whyNoEffect?: (value: Bytes, atStart: Bytes) => string | undefined;
  /** The value has several words. A flag for it may be given several times. */
  readonly isRepeatable?: boolean;
}

/** A setting that was accepted, but has no effect. */
export interface IneffectiveSetting {
  readonly name: string;
  /** Absent if it is a secret, or does not matter. */
  readonly value?: string;
  readonly reason: string;
}

/** The warning in the server log for a setting without effect. */
export function noEffectWarning({ name, value, reason }: IneffectiveSetting): string {
  return `${value ? `${name} ${value}` : name} has no effect: ${reason}`;
}

const INTEGER = /^(?:0|-?[1-9][0-9]*)$/;
/** Redis reads a missing number as 0. */
const MEMORY = /^([0-9]*)([a-z]*)$/;
const UNIT_BYTES: ReadonlyMap<string, bigint> = new Map([
  ["", 1n],
  ["b", 1n],
  ["k", 1000n],
  ["kb", 1024n],
  ["m", 1000n * 1000n],
  ["mb", 1024n * 1024n],
  ["g", 1000n * 1000n * 1000n],
  ["gb", 1024n * 1024n * 1024n],
]);

function inRange(value: bigint, min: bigint, max: bigint): ReturnType<ConfigType["parse"]> {
  return value >= min && value <= max
    ? { value: String(value) }
    : { error: `argument must be between ${min} and ${max} inclusive` };
}

/** An integer from min to max, inclusive. */
export function integer(min: bigint, max: bigint): ConfigType {
  return {
    parse: (text) => {
      const value = INTEGER.test(text) ? BigInt(text) : undefined;
      if (value === undefined || value < INT64_MIN || value > INT64_MAX) {
        return { error: "argument couldn't be parsed into an integer" };
      }
      return inRange(value, min, max);
    },
  };
}

/**
 * A number of bytes, with or without a unit ("1gb"). `kinds` names the accepted kinds in errors.
 */
export function memory(min: bigint, max: bigint, kinds = "memory"): ConfigType {
  return {
    parse: (text) => {
      const bytes = parseMemory(text);
      if (bytes === undefined) return { error: `argument must be a ${kinds} value` };
      return inRange(bytes, min, max);
    },
  };
}

/** A number of bytes or a percentage ("10%"). */
export function memoryOrPercent(max: bigint): ConfigType {
  const bytes = memory(0n, max, "memory or percent");
  return {
    parse: (text) => {
      const percent = /^(\d+)%$/.exec(text);
      if (percent === null) return bytes.parse(text);
      return BigInt(percent[1]) <= 100n
        ? { value: `${BigInt(percent[1])}%` }
        : { error: "percentage argument must be less or equal to 100" };
    },
  };
}

/** The permissions of a file, as "770". */
export function octal(): ConfigType {
  return {
    parse: (text) =>
      /^0*[0-7]{1,3}$/.test(text)
        ? { value: Number.parseInt(text, 8).toString(8) }
        : { error: "argument couldn't be parsed into an octal number" },
  };
}

/** "yes" or "no". */
export function yesNo(): ConfigType {
  return {
    parse: (text) => {
      const value = text.toLowerCase();
      return value === "yes" || value === "no"
        ? { value }
        : { error: "argument must be 'yes' or 'no'" };
    },
  };
}

/** One of some words. */
export function choice(...names: readonly string[]): ConfigType {
  return {
    parse: (text) => {
      const value = text.toLowerCase();
      return names.includes(value)
        ? { value }
        : { error: `argument(s) must be one of the following: ${names.join(", ")}` };
    },
  };
}

/** One or more of some words. */
export function choices(...names: readonly string[]): ConfigType {
  const one = choice(...names);
  return {
    parse: (text) =>
      text.split(" ").map((word) => one.parse(word)).find((parsed) => "error" in parsed) ??
        { value: text.toLowerCase() },
  };
}

/** Any bytes. */
export function text(): ConfigType {
  return { parse: (value) => ({ value }) };
}

/** A type that accepts only one value, because the server always behaves that way. */
export function fixed(only: string, type: ConfigType): ConfigType {
  return {
    parse: (text) => {
      const parsed = type.parse(text);
      if ("error" in parsed || parsed.value === only) return parsed;
      return { error: `only '${only}' is supported` };
    },
  };
}

/** Percentiles, from 0 to 100. */
export function percentiles(): ConfigType {
  return {
    parse: (text) => {
      const numbers = text.split(" ").filter((word) => word !== "").map(Number);
      if (numbers.some(Number.isNaN)) {
        return { error: "Invalid latency-tracking-info-percentiles parameters" };
      }
      if (numbers.some((number) => number < 0 || number > 100)) {
        const range = "parameters should sit between [0.0,100.0]";
        return { error: `latency-tracking-info-percentiles ${range}` };
      }
      return { value: numbers.map(String).join(" ") };
    },
  };
}

/**
 * The limits of a client's unread replies: `hardBytes` at any moment, or `softBytes` for
 * `softSeconds`. 0: no limit.
 */
export interface OutputLimit {
  readonly hardBytes: number;
  readonly softBytes: number;
  readonly softSeconds: number;
}

/**
 * The client classes in the order that CONFIG GET shows, each with the names that CONFIG SET
 * accepts.
 */
const CLIENT_CLASSES: readonly (readonly [name: string, alias: string])[] = [
  ["normal", "normal"],
  ["slave", "replica"],
  ["pubsub", "pubsub"],
];
const NO_OUTPUT_LIMIT: OutputLimit = { hardBytes: 0, softBytes: 0, softSeconds: 0 };

/** Parses a canonical value of `client-output-buffer-limit`. */
export function parseOutputLimits(text: Bytes): ReadonlyMap<string, OutputLimit> {
  const fields = text.split(" ");
  const limits = new Map<string, OutputLimit>();
  for (let at = 0; at + 3 < fields.length; at += 4) {
    const [hardBytes, softBytes, softSeconds] = fields.slice(at + 1, at + 4).map(Number);
    limits.set(fields[at], { hardBytes, softBytes, softSeconds });
  }
  return limits;
}

/**
 * Output buffer limits by client class. Classes that the new value omits keep their `previous`
 * limits.
 */
export function outputLimits(defaults: Bytes): ConfigType {
  return {
    parse: (text, previous = defaults) => {
      const fields = text.split(" ").filter((word) => word !== "");
      if (fields.length === 0 || fields.length % 4 !== 0) {
        return { error: "Wrong number of arguments in buffer limit configuration." };
      }
      const limits = new Map(parseOutputLimits(previous));
      for (let at = 0; at < fields.length; at += 4) {
        const name = fields[at].toLowerCase();
        const found = CLIENT_CLASSES.find((each) => each.includes(name));
        if (found === undefined) {
          return { error: "Invalid client class specified in buffer limit configuration." };
        }
        const [hard, soft] = fields.slice(at + 1, at + 3).map(parseMemory);
        const softSeconds = INTEGER.test(fields[at + 3]) ? Number(fields[at + 3]) : -1;
        if (hard === undefined || soft === undefined || softSeconds < 0) {
          return {
            error: "Error in hard, soft or soft_seconds setting in buffer limit configuration.",
          };
        }
        limits.set(found[0], { hardBytes: Number(hard), softBytes: Number(soft), softSeconds });
      }
      const parts = CLIENT_CLASSES.map(([name]) => {
        const { hardBytes, softBytes, softSeconds } = limits.get(name) ?? NO_OUTPUT_LIMIT;
        return `${name} ${hardBytes} ${softBytes} ${softSeconds}`;
      });
      return { value: parts.join(" ") };
    },
  };
}

/** Parses a number of bytes with or without a unit; undefined when invalid. */
function parseMemory(text: Bytes): bigint | undefined {
  const match = MEMORY.exec(text.toLowerCase());
  const unit = match === null ? undefined : UNIT_BYTES.get(match[2]);
  return match === null || unit === undefined ? undefined : BigInt(match[1]) * unit;
}

/** The event classes that "A" includes, in the order that CONFIG GET shows. */
const ALL_CLASSES = "g$lshzxetda";
const OTHER_CLASSES = "KEmSTIV";
/** Events of new and overwritten keys, which "A" does not include. */
const NEW_KEYS = "noc";

/** The classes of keyspace notifications, one letter each. */
export function eventClasses(): ConfigType {
  return {
    parse: (text) => {
      const letters = new Set(text.replaceAll("A", () => ALL_CLASSES));
      const known = ALL_CLASSES + OTHER_CLASSES + NEW_KEYS;
      if ([...letters].some((letter) => !known.includes(letter))) {
        return { error: "Invalid event class character. Use 'Ag$lshzxeKEtmdnocaSTIV'." };
      }
      const chosenFrom = (group: string) =>
        [...group].filter((letter) => letters.has(letter)).join("");
      const classes = chosenFrom(ALL_CLASSES) === ALL_CLASSES ? "A" : chosenFrom(ALL_CLASSES);
      return { value: classes + chosenFrom(NEW_KEYS + OTHER_CLASSES) };
    },
  };
}
