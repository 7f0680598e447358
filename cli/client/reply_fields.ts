import { MapReply, type Reply } from "../../src/resp/reply.ts";

export type Fields = ReadonlyMap<string, Reply>;

/** The fields of a map, from RESP2 or RESP3. */
export function fieldsOf(reply: Reply): Fields {
  if (reply instanceof MapReply) {
    return new Map(reply.entries.map(([name, value]) => [String(name), value]));
  }
  const fields = new Map<string, Reply>();
  if (!Array.isArray(reply)) return fields;
  for (let i = 0; i + 1 < reply.length; i += 2) fields.set(String(reply[i]), reply[i + 1]);
  return fields;
}
