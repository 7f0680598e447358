import { assert } from "../../../src/base/assert.ts";
import type { Bytes } from "../../../src/base/bytes.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { JsonOperations } from "../../../src/storage/json/document.ts";
import { parseJson } from "../../../src/storage/json/parse.ts";
import { JsonObject, type JsonValue } from "../../../src/storage/json/value.ts";
import { writeJson } from "../../../src/storage/json/write.ts";
import type { CollectionFuzz, FuzzValues } from "./collections.ts";

interface Step {
  readonly call: "assign" | "set" | "remove" | "splice" | "append";
  /** Numbers in [0, 1) that choose a location in the document as it is then. */
  readonly way: readonly number[];
  readonly name: Bytes;
  readonly value: Bytes;
  /** Whether a new document is so long that its changes get rows of their own. */
  readonly isLong: boolean;
}

const SCALARS = ["null", "true", "0", "-7", "1.0", "2.5", "1e300", "12345678901234567890", '""'];
const LONG = `,"${"x".repeat(5000)}"`;

/** A random value as text. */
export function randomJson(prng: Prng, name: () => Bytes, depth = 3): Bytes {
  const dice = prng.next();
  const many = () => Array.from({ length: prng.below(4) }, () => randomJson(prng, name, depth - 1));
  if (depth > 0 && dice < 0.25) return `[${many().join(",")}]`;
  if (depth > 0 && dice < 0.5) return `{${many().map((item) => `"${name()}":${item}`).join(",")}}`;
  return dice < 0.6 ? `"${name()}\\n\\u00e9"` : SCALARS[prng.below(SCALARS.length)];
}

/** The array, object or string at the end of a way, and the steps that lead there. */
function find(root: JsonValue, way: readonly number[]): [(Bytes | number)[], JsonValue] {
  const location: (Bytes | number)[] = [];
  let value = root;
  for (const part of way) {
    const inner = value instanceof JsonObject ? value.values : Array.isArray(value) ? value : [];
    if (inner.length === 0) break;
    const at = Math.floor(part * inner.length);
    location.push(value instanceof JsonObject ? value.names[at] : at);
    value = inner[at];
  }
  return [location, value];
}

export const JSON_FUZZ: CollectionFuzz<JsonOperations, Step> = {
  make({ prng, name }: FuzzValues) {
    const calls = ["assign", "set", "set", "set", "remove", "splice", "splice", "append"] as const;
    return {
      call: calls[prng.below(calls.length)],
      way: Array.from({ length: prng.below(4) }, () => prng.next()),
      name: name(),
      value: randomJson(prng, name),
      isLong: prng.next() < 0.3,
    };
  },

  run(json, { call, way, name, value, isLong }) {
    const { root } = json;
    if (root === undefined || call === "assign") {
      const text = `[${value}, ${value}${isLong ? LONG : ""}]`;
      return json.assign(parseJson(text), isLong ? text : undefined);
    }
    const [location, found] = find(root, way);
    if (call === "set") {
      const target = found instanceof JsonObject ? [...location, name] : location;
      if (target.length > 0) {
        json.change({ kind: "set", location: target, value: parseJson(value) });
      }
    } else if (call === "remove") {
      if (location.length > 0) json.change({ kind: "remove", location });
    } else if (call === "append" && typeof found === "string") {
      if (location.length > 0) json.change({ kind: "append", location, text: name });
    } else if (call === "splice" && Array.isArray(found)) {
      const at = Math.floor(found.length * (way[0] ?? 0));
      const count = Math.min(found.length - at, way.length);
      json.change({ kind: "splice", location, at, count, values: [parseJson(value), null] });
    }
  },

  dump(json) {
    return [writeJson(json.root as JsonValue), json.heldBytes];
  },

  probe(json) {
    const text = writeJson(json.root as JsonValue);
    assert(writeJson(parseJson(text)) === text, "a document's text is the same when it is read");
  },
};
