// The JSON that nodes send each other. A peer's text is checked against a schema before its use.
import { Buffer } from "node:buffer";
import * as v from "valibot";

/** An index, an ID or a size. */
export const CountSchema = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
/** A random ID of 16 bytes, in hexadecimal. */
export const Hex32Schema = v.pipe(v.string(), v.regex(/^[0-9a-f]{32}$/));
/** HOST:PORT. */
export const AddressSchema = v.pipe(v.string(), v.maxLength(300));

export function encodeJson(value: unknown): Buffer {
  return Buffer.from(JSON.stringify(value), "utf8");
}

/** Parses a text or its UTF-8. Undefined if it is not JSON, or does not fit the schema. */
export function parseJson<Schema extends v.GenericSchema>(
  schema: Schema,
  json: string | Buffer,
): v.InferOutput<Schema> | undefined {
  try {
    return v.parse(schema, JSON.parse(json.toString()));
  } catch {
    return undefined;
  }
}
