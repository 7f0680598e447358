import type { Bytes } from "./bytes.ts";

/** An error of the server. */
export class ReplyError extends Error {}

/** A simple string reply such as OK, as opposed to a value. */
export class Status {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

/** An integer is a bigint only if a number could not hold it exactly. */
export type Reply = null | number | bigint | Bytes | Status | ReplyError | readonly Reply[];

/** The names and values of a map, which RESP2 sends as a flat array. */
export function fieldsOf(reply: Reply | undefined): ReadonlyMap<Bytes, Reply> {
  const fields = new Map<Bytes, Reply>();
  if (!Array.isArray(reply)) return fields;
  for (let at = 0; at + 1 < reply.length; at += 2) {
    const name = reply[at];
    fields.set(name instanceof Status ? name.text : String(name), reply[at + 1]);
  }
  return fields;
}

/** Parses replies in RESP2, one after the other. */
export function parseReplies(data: Bytes): Reply[] {
  const replies: Reply[] = [];
  let at = 0;
  const line = () => {
    const end = data.indexOf("\r\n", at);
    if (end < 0) throw new Error("The reply is cut off");
    const text = data.slice(at, end);
    at = end + 2;
    return text;
  };
  const next = (): Reply => {
    const head = line();
    const rest = head.slice(1);
    switch (head[0]) {
      case "+":
        return new Status(rest);
      case "-":
        return new ReplyError(rest);
      case ":":
        return Number.isSafeInteger(Number(rest)) ? Number(rest) : BigInt(rest);
      case "$": {
        const length = Number(rest);
        if (length < 0) return null;
        const value = data.slice(at, at + length);
        at += length + 2;
        return value;
      }
      case "*":
        return Number(rest) < 0 ? null : Array.from({ length: Number(rest) }, next);
      default:
        throw new Error("The reply is not in RESP");
    }
  };
  while (at < data.length) replies.push(next());
  return replies;
}
