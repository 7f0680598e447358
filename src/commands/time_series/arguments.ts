import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply, wrongArity } from "../../resp/reply.ts";
import type { Label, SeriesSettings } from "../../storage/time_series/series.ts";
import { fail } from "../command_error.ts";
import { parseDouble } from "../numbers/double.ts";
import { optionName, parseOffset } from "../parse.ts";

/** The duplicate policies, at the numbers that RDB files give them. */
export const POLICIES = ["", "block", "last", "first", "min", "max", "sum"] as const;
export type Policy = typeof POLICIES[number];

export const DEFAULT_SETTINGS: Readonly<SeriesSettings> = {
  retentionMs: 0,
  chunkBytes: 4096,
  isCompressed: true,
  policy: POLICIES.indexOf("block"),
  ignoredMs: 0,
  ignoredChange: 0,
};

/** The highest timestamp. Timestamps are keys of the tree, which are doubles. */
export const TIME_MAX: number = Number.MAX_SAFE_INTEGER;
const CHUNK_BYTES_MIN = 48;
export const CHUNK_BYTES_MAX: number = 2 ** 20;

/** An error with the text of RedisTimeSeries. */
export function tsError(text: Bytes): ErrorReply {
  return err(`TSDB: ${text}`);
}

/** Ends the command with an error. Call it only before the first change. */
export function refuse(reason: Bytes | ErrorReply): never {
  fail(typeof reason === "string" ? tsError(reason) : reason);
}

/** A request whose options may come in any order. As in Redis, unknown arguments are ignored. */
export class Options {
  readonly argv: readonly Bytes[];
  readonly #names: readonly string[];
  readonly #from: number;

  /** The options are the arguments [from, to). */
  constructor(argv: readonly Bytes[], from: number, to = argv.length) {
    this.argv = argv;
    this.#from = from;
    // The aggregator "count" is not the option COUNT.
    this.#names = argv.slice(from, to).map(optionName)
      .map((name, at, names) => at > 0 && names[at - 1] === "aggregation" ? "" : name);
  }

  /** The index of a keyword in `argv`, or -1. */
  indexOf(name: string): number {
    const at = this.#names.indexOf(name);
    return at < 0 ? at : at + this.#from;
  }

  has(name: string): boolean {
    return this.#names.includes(name);
  }

  /**
   * The `count` arguments after a keyword; undefined if it is absent. Throws if there are fewer.
   */
  argumentsAfter(
    name: string,
    count: number,
    error: Bytes | ErrorReply,
  ): readonly Bytes[] | undefined {
    const at = this.indexOf(name);
    if (at < 0) return undefined;
    return at + count < this.argv.length ? this.argv.slice(at + 1, at + 1 + count) : refuse(error);
  }

  /** The integer after a keyword; undefined without it. */
  integer(name: string, invalidError: Bytes): number | undefined {
    const args = this.argumentsAfter(name, 1, invalidError);
    return args && (parseOffset(args[0]) ?? refuse(invalidError));
  }

  get wrongArity(): ErrorReply {
    return wrongArity(this.argv[0].toLowerCase());
  }
}

const NUMBER = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][-+]?\d+)?$/;

/** The value of a sample: a finite number as JSON writes it, or NaN. Undefined for other texts. */
export function parseValue(text: Bytes): number | undefined {
  if (!NUMBER.test(text)) return /^[-+]?nan$/i.test(text) ? NaN : undefined;
  const value = Number(text);
  return Number.isFinite(value) ? value : undefined;
}

const INVALID_TIME = tsError("invalid timestamp");
const NEGATIVE_TIME = tsError("invalid timestamp, must be a nonnegative integer");
const TIME_TOO_LARGE = tsError(`invalid timestamp, must be at most ${TIME_MAX}: use a larger unit`);

/** The time of a new sample. "*" is `wallMs`. */
export function parseTime(text: Bytes, wallMs: number): number | ErrorReply {
  if (text === "*") return Math.floor(wallMs);
  const time = parseOffset(text);
  if (time === undefined) return INVALID_TIME;
  if (time < 0) return NEGATIVE_TIME;
  return time > TIME_MAX ? TIME_TOO_LARGE : time;
}

/** A time in a query, at most TIME_MAX + 1. Undefined unless it is an integer of 0 or more. */
export function parseBound(text: Bytes): number | undefined {
  const time = parseOffset(text);
  return time === undefined || time < 0 ? undefined : Math.min(time, TIME_MAX + 1);
}

/** The bounds of a range, where "-" and "+" are the least and the greatest time. */
export function parseBounds(from: Bytes, to: Bytes): [from: number, to: number] {
  return [
    from === "-" ? 0 : parseBound(from) ?? refuse("wrong fromTimestamp"),
    to === "+" ? TIME_MAX : parseBound(to) ?? refuse("wrong toTimestamp"),
  ];
}

/** The number of the policy after a keyword; undefined without it. */
export function parsePolicy(options: Options, keyword: string): number | undefined {
  const args = options.argumentsAfter(keyword, 1, "Couldn't parse DUPLICATE_POLICY");
  if (args === undefined) return undefined;
  const policy = POLICIES.indexOf(optionName(args[0]) as Policy);
  return policy > 0 ? policy : refuse("Unknown DUPLICATE_POLICY");
}

/** The settings that a request names. */
export function parseSettings(options: Options): Partial<SeriesSettings> {
  const settings: Partial<SeriesSettings> = {};
  const retentionMs = options.integer("retention", "Couldn't parse RETENTION");
  if (retentionMs !== undefined) {
    // Unlike the error for a value that is not an integer, this one has no "ERR" prefix.
    if (retentionMs < 0) refuse(new ErrorReply("TSDB: Couldn't parse RETENTION"));
    settings.retentionMs = Math.min(retentionMs, TIME_MAX);
  }
  const chunkBytes = options.integer("chunk_size", "Couldn't parse CHUNK_SIZE");
  if (chunkBytes !== undefined) {
    if (chunkBytes % 8 !== 0 || chunkBytes < CHUNK_BYTES_MIN || chunkBytes > CHUNK_BYTES_MAX) {
      refuse(
        "CHUNK_SIZE value must be a multiple of 8 in the range " +
          `[${CHUNK_BYTES_MIN} .. ${CHUNK_BYTES_MAX}]`,
      );
    }
    settings.chunkBytes = chunkBytes;
  }
  const encoding = options.argumentsAfter("encoding", 1, options.wrongArity)?.map(optionName)[0];
  if (encoding !== undefined && encoding !== "compressed" && encoding !== "uncompressed") {
    refuse("unknown ENCODING parameter");
  }
  // This finds both the value of ENCODING and the keyword UNCOMPRESSED on its own.
  if (options.has("uncompressed")) settings.isCompressed = false;
  const policy = parsePolicy(options, "duplicate_policy");
  if (policy !== undefined) settings.policy = policy;
  const ignore = options.argumentsAfter("ignore", 2, "Couldn't parse IGNORE");
  if (ignore !== undefined) {
    const ms = parseOffset(ignore[0]);
    const change = parseDouble(ignore[1]);
    if (ms === undefined || change === undefined) refuse("Couldn't parse IGNORE");
    if (ms < 0 || change < 0) refuse("IGNORE arguments cannot be negative");
    settings.ignoredMs = Math.min(ms, TIME_MAX);
    settings.ignoredChange = change;
  }
  return settings;
}

/** The pairs after LABELS; undefined without it. As in Redis, they include later options. */
export function parseLabels(options: Options): Label[] | undefined {
  const { argv } = options;
  const labels: Label[] = [];
  const start = options.indexOf("labels");
  if (start < 0) return undefined;
  for (let at = start + 1; at + 1 < argv.length; at += 2) {
    const name = argv[at];
    const value = argv[at + 1];
    if (name === "" || value === "" || /[(),]/.test(value)) refuse("Couldn't parse LABELS");
    labels.push([name, value]);
  }
  return labels;
}
