import { assert } from "../../base/assert.ts";
import { SINCE } from "../../state_versions.ts";
import type { JsonValue } from "../../storage/json/value.ts";
import { writeJson } from "../../storage/json/write.ts";
import type { ModuleType } from "../module_type.ts";
import { stringField } from "../rdb/module.ts";
import { jsonArrayCommands } from "./arrays.ts";
import { jsonDescriptions } from "./descriptions.ts";
import { JSON_TYPE } from "./documents.ts";
import { readRdb, VERSION } from "./formats.ts";
import { jsonGetCommands } from "./get.ts";
import { jsonInspectCommands } from "./inspect.ts";
import { jsonRemoveCommands } from "./remove.ts";
import { jsonScalarCommands } from "./scalars.ts";
import { jsonSetCommands } from "./set.ts";
import { since } from "../since.ts";

/** JSON documents, as RedisJSON has them. */
export const jsonType: ModuleType<typeof JSON_TYPE, JsonValue> = {
  name: JSON_TYPE,
  label: "JSON",
  since: SINCE.json,
  module: { name: "ReJSON", version: 20800 },
  aclCategory: "json",
  commands: [
    ...jsonGetCommands,
    ...jsonSetCommands,
    ...jsonRemoveCommands,
    ...jsonArrayCommands,
    ...jsonScalarCommands,
    ...jsonInspectCommands,
  ].map((command) => command.path === "write" ? since(SINCE.json, command) : command),
  descriptions: jsonDescriptions,
  summaryCommand: "JSON.GET",
  isCopiedByRedis: true,
  exported: {
    loadedBy: ["Redis", "Valkey"],
    plural: "JSON documents",
    note: "Only Balsa, Redis 8 or newer, and servers with RedisJSON load such a file",
  },
  rdbVersion: VERSION.text,
  dump({ root }) {
    assert(root !== undefined, "a JSON key has a document");
    return root;
  },
  fill: (document, root) => document.assign(root),
  read: readRdb,
  write: (root) => [stringField(writeJson(root))],
  rebuild: (key, root) => [{ command: ["JSON.SET", key, "$", writeJson(root)] }],
  memoryBytes: (document) => document.heldBytes,
};
