import { readFileSync } from "node:fs";
import { type Bytes, utf8Decode, utf8Encode } from "../../src/base/bytes.ts";
import { UsageError } from "../usage_error.ts";

/** The character by which runtimes replace bytes that are not UTF-8. */
const REPLACEMENT = "\ufffd";

/**
 * Returns the bytes of `args`, the last arguments of this process. Runtimes decode arguments as
 * UTF-8 and lose other bytes, but Linux provides the original. Throws UsageError on other systems.
 */
export function rawArguments(args: readonly string[]): Bytes[] {
  if (!args.some((arg) => arg.includes(REPLACEMENT))) return args.map(utf8Encode);
  const raw = commandLine().slice(-args.length);
  if (raw.length === args.length && raw.every((bytes, at) => utf8Decode(bytes) === args[at])) {
    return raw;
  }
  throw new UsageError(
    "an argument is not UTF-8, and this system does not provide its raw bytes: " +
      "give it on standard input with -x, or in quotes with --quoted-input: '\"caf\\xe9\"'",
  );
}

/** Returns the bytes of the value of `--flag`. Throws UsageError where they are not known. */
export function rawValue(flag: string, value: string): Bytes {
  if (!value.includes(REPLACEMENT)) return utf8Encode(value);
  const args = commandLine();
  const prefix = `--${flag}=`;
  for (const [at, arg] of args.entries()) {
    const isJoined = arg.startsWith(prefix);
    if (!isJoined && arg !== `--${flag}`) continue;
    const raw = isJoined ? arg.slice(prefix.length) : args[at + 1] ?? "";
    if (utf8Decode(raw) === value) return raw;
  }
  throw new UsageError(
    `--${flag}: it is not UTF-8, and this system does not provide its raw bytes`,
  );
}

/**
 * Returns the command line of this process as bytes; empty where the system does not provide it.
 */
function commandLine(): Bytes[] {
  try {
    return readFileSync("/proc/self/cmdline").toString("latin1").split("\0").slice(0, -1);
  } catch {
    return [];
  }
}
