import type { Bytes } from "../../../src/base/bytes.ts";
import type { JsonChange } from "../../../src/storage/json/change.ts";
import type { JsonOperations } from "../../../src/storage/json/document.ts";
import { parseJson } from "../../../src/storage/json/parse.ts";
import {
  copyValue,
  heldBytesOf,
  JsonObject,
  type JsonValue,
} from "../../../src/storage/json/value.ts";
import { writeJson } from "../../../src/storage/json/write.ts";
import { ModelCollection } from "./collection.ts";

/** A document as its text. Each change makes a new document with the changed part. */
export class ModelJson extends ModelCollection implements JsonOperations {
  readonly type = "ReJSON-RL";
  #text: Bytes | undefined;

  get count(): number {
    return this.#text === undefined ? 0 : 1;
  }

  get root(): JsonValue | undefined {
    return this.#text === undefined ? undefined : parseJson(this.#text);
  }

  get heldBytes(): number {
    return heldBytesOf(this.root ?? null);
  }

  assign(root: JsonValue): void {
    this.#text = writeJson(root);
    this.changed();
  }

  change(change: JsonChange): void {
    this.assign(changed(this.root as JsonValue, change.location, change));
  }

  clone(): ModelJson {
    const clone = new ModelJson();
    clone.#text = this.#text;
    return clone;
  }
}

/** The value with a change at a place below it. */
function changed(
  value: JsonValue,
  [step, ...rest]: readonly (Bytes | number)[],
  change: JsonChange,
): JsonValue {
  if (step === undefined) return changedItself(value, change);
  const isHere = rest.length === 0;
  if (value instanceof JsonObject) {
    const entries = value.names.map((name, at) => [name, value.values[at]] as const);
    const at = value.names.indexOf(step as Bytes);
    if (isHere && change.kind === "remove") {
      const last = entries.pop()!;
      if (at < entries.length) entries[at] = last;
    } else if (at < 0) {
      entries.push([step as Bytes, changedItself(null, change)]);
    } else {
      entries[at] = [step as Bytes, changed(value.values[at], rest, change)];
    }
    const made = new JsonObject();
    for (const [name, item] of entries) made.set(name, item);
    return made;
  }
  const items = value as JsonValue[];
  if (isHere && change.kind === "remove") return items.filter((_, at) => at !== step);
  return items.map((item, at) => at === step ? changed(item, rest, change) : item);
}

function changedItself(value: JsonValue, change: JsonChange): JsonValue {
  if (change.kind === "set") return copyValue(change.value);
  if (change.kind === "append") return value as Bytes + change.text;
  if (change.kind !== "splice") throw new Error("the root cannot be removed");
  const items = value as JsonValue[];
  return [...items.slice(0, change.at), ...change.values, ...items.slice(change.at + change.count)];
}
