import type { ReplyDataObject } from "./types.ts";

/** The first key of a command. */
export const KEY: ReplyDataObject = { name: "key", type: "key", key_spec_index: 0 };

/** Describes a keyword argument, as NX. */
export function token(word: string): ReplyDataObject {
  return { name: word.toLowerCase(), type: "pure-token", token: word };
}

/** Describes an optional argument with several choices. */
export function oneOf(name: string, choices: readonly ReplyDataObject[]): ReplyDataObject {
  return { name, type: "oneof", flags: { "~+": ["optional"] }, arguments: choices };
}

/** Describes the expiry options. `last` is the keyword without a time, as KEEPTTL. */
export function expiration(last: string): ReplyDataObject {
  return oneOf("expiration", [
    { name: "seconds", type: "integer", token: "EX" },
    { name: "milliseconds", type: "integer", token: "PX" },
    { name: "unix-time-seconds", type: "unix-time", token: "EXAT" },
    { name: "unix-time-milliseconds", type: "unix-time", token: "PXAT" },
    token(last),
  ]);
}
