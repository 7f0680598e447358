import * as v from "valibot";
import { hostPort } from "../src/runtime/addresses.ts";
import type { KeepRule } from "../src/server/config.ts";
import type { Flag } from "./flags.ts";
import { parseAddress, PORT_MAX } from "./peer_address.ts";
import { UsageError } from "./usage_error.ts";

/**
 * The type of a flag's value. `fromText` converts text from the command line or the environment.
 * `schema` checks the result, and also the JSON values of a configuration file.
 */
export interface ValueKind<T> {
  /** The placeholder in the help, as "PORT"; "" for a switch without a value. */
  readonly placeholder: string;
  /** For a list: what joins the values of a flag that is given several times. */
  readonly separator?: string;
  readonly fromText: (text: string) => unknown;
  readonly schema: v.GenericSchema<unknown, T>;
}

/** Any text. */
export function text(placeholder: string): ValueKind<string> {
  return { placeholder, fromText: (value) => value, schema: v.string("must be text") };
}

/** Text that must not be empty. */
export function name(placeholder: string): ValueKind<string> {
  return {
    placeholder,
    fromText: (value) => value,
    schema: v.pipe(v.string("must be text"), v.nonEmpty("must not be empty")),
  };
}

/** One of a few words. */
export function choice<const W extends readonly string[]>(...words: W): ValueKind<W[number]> {
  const message = `must be one of ${words.join(", ")}`;
  return {
    placeholder: words.join("|"),
    fromText: (value) => value.trim().toLowerCase(),
    schema: v.picklist(words, message) as v.GenericSchema<unknown, W[number]>,
  };
}

/** The same kind, with additional names for some values. */
export function withValueAliases<T>(
  kind: ValueKind<T>,
  names: Readonly<Record<string, NoInfer<T>>>,
): ValueKind<T> {
  const byName = new Map<unknown, unknown>(Object.entries(names));
  return {
    ...kind,
    schema: v.pipe(v.unknown(), v.transform((value) => byName.get(value) ?? value), kind.schema),
  };
}

/** A whole number from `min` to `max`. */
export function integer(placeholder: string, min: number, max: number): ValueKind<number> {
  const message = `must be a whole number from ${min} to ${max}`;
  return {
    placeholder,
    fromText: numberFromText,
    schema: v.pipe(
      v.number(message),
      v.integer(message),
      v.minValue(min, message),
      v.maxValue(max, message),
    ),
  };
}

/** A whole number, or one word. */
export function integerOr<const W extends string>(word: W): ValueKind<number | W> {
  const message = `must be a whole number, or ${word}`;
  const number = v.pipe(v.number(message), v.safeInteger(message), v.minValue(0, message));
  return {
    placeholder: `N|${word}`,
    fromText: numberFromText,
    schema: v.union([v.literal(word), number], message),
  };
}

/** A TCP port, 0 to 65535. */
export function port(): ValueKind<number> {
  return integer("PORT", 0, PORT_MAX);
}

/** A TCP port, or the word `auto`. */
export function portOrAuto(): ValueKind<number | "auto"> {
  const message = "must be a port from 0 to 65535, or auto";
  return {
    placeholder: "PORT",
    fromText: numberFromText,
    schema: v.union([v.literal("auto"), port().schema], message),
  };
}

/**
 * Peer addresses as "HOST:PORT", or names as "dns:NAME[:PORT]", separated by commas. A file may
 * also have an array.
 */
export function joinTargets(): ValueKind<readonly string[]> {
  const message = "must be HOST:PORT or dns:NAME, or several separated by commas, such as " +
    "10.0.0.1:16379";
  const normalize = (item: string) =>
    nameInDns(item) ?? normalAddress(item, /* isPortOptional */ false);
  return {
    placeholder: "HOST:PEERPORT[,…]|dns:NAME",
    separator: ",",
    fromText: (value) => value,
    schema: v.pipe(
      v.union([v.string(), v.array(v.string())], message),
      v.transform((value) => typeof value === "string" ? value.split(",") : value),
      v.transform((list) => list.map((item) => normalize(item.trim()))),
      v.array(v.string(message), message),
      v.minLength(1, message),
    ),
  };
}

/**
 * The address of another server: "HOST PORT", as for REPLICAOF, or "HOST:PORT". The host is "" for
 * none.
 */
export function hostAndPort(): ValueKind<readonly [host: string, port: number]> {
  const message = 'must be the host and port of a server, such as "10.0.0.1 6379"';
  return {
    placeholder: "HOST PORT",
    fromText: (value) => value,
    schema: v.pipe(
      v.string(message),
      v.transform(parseHostAndPort),
      v.custom<readonly [string, number]>((parsed) => parsed !== undefined, message),
    ),
  };
}

function parseHostAndPort(text: string): readonly [host: string, port: number] | undefined {
  if (/^(no one)?$/i.test(text)) return ["", 0];
  const match = /^\s*(\S+)\s+(\d+)\s*$/.exec(text);
  if (match === null) {
    const address = parseAddress(text.trim(), /* isPortOptional */ false);
    return address && [address.host, address.port];
  }
  const [, host, portText] = match;
  const port = Number(portText);
  return port >= 1 && port <= PORT_MAX ? [host, port] : undefined;
}

/**
 * Addresses separated by commas, as "HOST:PORT", or "HOST" for the default `port`. Each may begin
 * with `prefix`.
 */
export function addresses(
  placeholder: string,
  port: number,
  prefix = "",
): ValueKind<readonly string[]> {
  const message = "must be HOST:PORT, or several separated by commas, such as 127.0.0.1:6379";
  const withPort = (text: string): string | undefined => {
    const start = text.startsWith(prefix) ? prefix : "";
    const address = parseAddress(text.slice(start.length), /* isPortOptional */ true);
    return address && start + hostPort(address.host, address.port === 0 ? port : address.port);
  };
  return {
    placeholder,
    separator: ",",
    fromText: (value) => value,
    schema: v.pipe(
      v.string(message),
      v.transform((value) => value.split(",").map((item) => withPort(item.trim()))),
      v.array(v.string(message), message),
      v.minLength(1, message),
    ),
  };
}

/** The address at which other nodes reach this one, as "HOST" or "HOST:PORT". */
export function advertisedAddress(): ValueKind<string> {
  const message =
    "must be HOST or HOST:PORT; an IPv6 address with a port is written [ADDRESS]:PORT";
  return {
    placeholder: "HOST[:PORT]",
    fromText: (value) => value,
    schema: v.pipe(
      v.string(message),
      v.check(
        (value) => !/^\[?::\]?$/.test(value),
        "is not an address that other nodes can connect to",
      ),
      v.transform((value) => normalAddress(value, /* isPortOptional */ true)),
      v.string(message),
    ),
  };
}

/** "dns:NAME[:PORT]" in lower case; SRV records, whose names begin with "_", have ports. */
function nameInDns(text: string): string | undefined {
  const match = /^dns:([a-z0-9_][a-z0-9._-]*)(?::(\d{1,5}))?$/i.exec(text);
  if (match === null) return undefined;
  const [, name, port] = match;
  if (port !== undefined && (name.startsWith("_") || Number(port) > PORT_MAX)) return undefined;
  return text.toLowerCase();
}

function normalAddress(text: string, isPortOptional: boolean): string | undefined {
  const address = parseAddress(text, isPortOptional);
  if (address === undefined) return undefined;
  if (address.port !== 0) return hostPort(address.host, address.port);
  return address.host.includes(":") ? `[${address.host}]` : address.host;
}

/**
 * A duration in milliseconds: "500ms", "10s", "5m", "1h". A number without a unit means seconds.
 */
export function duration(minMs = 0): ValueKind<number> {
  const message = "must be a length of time, such as 500ms, 10s or 5m (a bare number is seconds)";
  const maxMs = 2 ** 31 - 1; // the longest timer
  return {
    placeholder: "TIME",
    fromText: (value) => /^\d{1,9}\.\d{1,9}$/.test(value) ? Number(value) : numberFromText(value),
    schema: v.pipe(
      v.union([v.number(), v.string()], message),
      v.transform((value) => typeof value === "number" ? value * 1000 : durationMs(value)),
      v.number(message),
      v.minValue(minMs, minMs === 0 ? message : `must be ${minMs}ms or longer`),
      v.maxValue(maxMs, "must be shorter than 24 days"),
      v.transform(Math.round),
    ),
  };
}

const PERIODS_MS: Readonly<Record<string, number>> = {
  h: 3_600_000,
  d: 86_400_000,
  w: 7 * 86_400_000,
  m: 30 * 86_400_000,
  y: 365 * 86_400_000,
};

/** How long backups are kept: "7d,4w". */
export function keepRules(): ValueKind<readonly KeepRule[]> {
  return {
    placeholder: "TIMES",
    fromText: (value) => value.trim().toLowerCase(),
    schema: v.pipe(
      v.string("must be text"),
      v.regex(/^[1-9]\d{0,3}[hdwmy](,[1-9]\d{0,3}[hdwmy])*$/, "must be times, such as 7d or 7d,4w"),
      v.transform((text) =>
        text.split(",").map((rule) => ({
          count: Number(rule.slice(0, -1)),
          periodMs: PERIODS_MS[rule.slice(-1)],
        }))
      ),
    ),
  };
}

/** Where backups are: "file:///DIR" or "s3://BUCKET/PREFIX". */
export function backupUrl(): ValueKind<string> {
  return {
    placeholder: "URL",
    fromText: (value) => value.trim(),
    schema: v.pipe(
      v.string("must be text"),
      v.regex(/^(file:\/\/\/.|s3:\/\/[^/?#]+(\/|$))/, "must be file:///DIR or s3://BUCKET/PREFIX"),
    ),
  };
}

/** The URL of a web server. */
export function httpUrl(): ValueKind<string> {
  return {
    placeholder: "URL",
    fromText: (value) => value.trim(),
    schema: v.pipe(
      v.string("must be text"),
      v.url("must be a URL, such as https://s3.example.com"),
      v.regex(/^https?:\/\//i, "must begin with http:// or https://"),
    ),
  };
}

/** On or off. On the command line, the flag alone means on. */
export function toggle(): ValueKind<boolean> {
  return {
    placeholder: "",
    fromText: (value) => TOGGLE_WORDS.get(value.trim().toLowerCase()) ?? value,
    schema: v.boolean("must be true or false"),
  };
}

const TOGGLE_WORDS = new Map([
  ["1", true],
  ["true", true],
  ["yes", true],
  ["on", true],
  ["0", false],
  ["false", false],
  ["no", false],
  ["off", false],
]);

function numberFromText(value: string): unknown {
  return /^\s*-?\d{1,15}\s*$/.test(value) ? Number(value) : value;
}

const UNIT_MS: Record<string, number> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000 };

function durationMs(value: string): number {
  const match = /^(\d+(?:\.\d+)?)(ms|s|m|h)$/.exec(value);
  return match === null ? NaN : Number(match[1]) * UNIT_MS[match[2]];
}

/**
 * Checks a value from the command line, the environment or a file, and returns the setting. Numbers
 * and switches may be given as text. Throws a UsageError that names `where` and the problem, but
 * not the value of a secret.
 */
export function checkedValue(flag: Flag<unknown>, value: unknown, where: string): unknown {
  const { schema, fromText } = flag.kind;
  const result = v.safeParse(schema, typeof value === "string" ? fromText(value) : value);
  if (result.success) return result.output;
  const isUnquoted = typeof value === "number" || typeof value === "boolean";
  const isValidAsText = isUnquoted && v.is(schema, String(value));
  let hint = "";
  if (isValidAsText) hint = ": put it in quotes";
  else if (value === null) hint = ": or leave it out";
  throw new UsageError(`${where}: ${valueForError(flag, value)}${result.issues[0].message}${hint}`);
}

const SHOWN_LENGTH_MAX = 60;

function valueForError(flag: Flag<unknown>, value: unknown): string {
  if (flag.secret) return "";
  const json = JSON.stringify(value);
  return (json.length > SHOWN_LENGTH_MAX ? json.slice(0, SHOWN_LENGTH_MAX) + "…" : json) + " ";
}
