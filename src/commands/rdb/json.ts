import type { Bytes } from "../../base/bytes.ts";
import { JsonSyntaxError, parsedBytes, parseJson } from "../../storage/json/parse.ts";
import type { JsonValue } from "../../storage/json/value.ts";
import { writeJson } from "../../storage/json/write.ts";
import { BadDump, type Reader } from "./reader.ts";
import { MODULE_END, MODULE_STRING, moduleTypeId, readModuleType } from "./skip.ts";
import { writeLength, writeString } from "./writer.ts";

/** The type of documents in dumps of RedisJSON. Its value is the text; version 2 has more behind. */
export const JSON_MODULE = { name: "ReJSON-RL", version: 3 };
const TEXT_VERSIONS: readonly number[] = [2, 3];

/** Reads a document after the type of the value. Throws BadDump. */
export function readJsonModule(reader: Reader): JsonValue {
  const { name, version } = readModuleType(reader);
  if (name !== JSON_MODULE.name || !TEXT_VERSIONS.includes(version)) throw new BadDump();
  if (reader.length() !== MODULE_STRING) throw new BadDump();
  try {
    const text = reader.string();
    reader.need(parsedBytes(text));
    return parseJson(text);
  } catch (error) {
    throw error instanceof JsonSyntaxError ? new BadDump() : error;
  }
}

export function writeJsonModule(root: JsonValue): Bytes {
  const text = writeString(writeJson(root));
  return writeLength(moduleTypeId(JSON_MODULE)) + writeLength(MODULE_STRING) + text +
    writeLength(MODULE_END);
}
