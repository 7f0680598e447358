import type { Bytes } from "../base/bytes.ts";

/** What the slow log and MONITOR show in place of a password. */
export const REDACTED: Bytes = "(redacted)";

/** Replaces the arguments at the indexes `from` to `to`, inclusive. */
export function redactRange(
  argv: readonly Bytes[],
  from: number,
  to: number = Infinity,
): readonly Bytes[] {
  return argv.map((each, i) => i >= from && i <= to ? REDACTED : each);
}
