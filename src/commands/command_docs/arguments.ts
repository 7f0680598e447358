import type { Description } from "./describe.ts";
import type { ReplyDataObject } from "./types.ts";

/** The first key of a command. */
export const KEY: ReplyDataObject = { name: "key", type: "key", key_spec_index: 0 };

/** For `destination numkeys source [source ...]`. */
export const DESTINATION_AND_SOURCES: Partial<Description> = {
  sourceKeys: {
    begin_search: { type: "index", spec: { index: 2 } },
    find_keys: { type: "keynum", spec: { keynumidx: 0, firstkey: 1, keystep: 1 } },
  },
};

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

/** The comparisons of SET and DELEX. */
export const COMPARISONS: readonly ReplyDataObject[] = [
  { name: "ifeq-value", type: "string", token: "IFEQ" },
  { name: "ifne-value", type: "string", token: "IFNE" },
  { name: "ifdeq-digest", type: "string", token: "IFDEQ" },
  { name: "ifdne-digest", type: "string", token: "IFDNE" },
];

/** What happens to the references of consumer groups to deleted entries. */
export const REFERENCES = oneOf("condition", ["KEEPREF", "DELREF", "ACKED"].map(token));

/** Marks an argument as optional. */
export function optional(argument: ReplyDataObject): ReplyDataObject {
  return { ...argument, flags: { "~+": ["optional"] } };
}

/** An optional number after a keyword of the same name. */
export function limit(name: string): ReplyDataObject {
  return { name, type: "integer", token: name.toUpperCase(), flags: { "~+": ["optional"] } };
}

/** Marks an argument as optional. */
export const OPTIONAL = { flags: { "~+": ["optional"] } };
