import { block, MULTIPLE } from "./arguments.ts";
import type { Description, Descriptions } from "./describe.ts";

const LOG_TYPE = "type:<SLOW|LARGE-REQUEST|LARGE-REPLY>";

function ofCommandLog(summary: string, more: Partial<Description>): Description {
  return {
    summary,
    since: "8.1.0",
    group: "server",
    complexity: "O(N) where N is the number of entries",
    flags: ["admin", "loading", "stale"],
    categories: ["@admin", "@slow", "@dangerous"],
    ...more,
  };
}

function ofMigration(summary: string, more: Partial<Description> = {}): Description {
  const complexity = "O(N) where N is the number of migrations";
  return ofCommandLog(summary, {
    since: "9.0.0",
    group: "cluster",
    complexity,
    flags: ["admin", "stale"],
    ...more,
  });
}

const SLOT_RANGES = block("range", MULTIPLE, "start-slot# end-slot#");

/** Commands that Valkey has and Redis does not. `since` is a version of Valkey. */
export const valkeyCommands: Descriptions = {
  "cluster|migrateslots": ofMigration("Moves slots from this shard to others.", {
    arguments: [block("migration", MULTIPLE, ["SLOTSRANGE", SLOT_RANGES, "NODE node-id"])],
  }),
  "cluster|getslotmigrations": ofMigration("Returns the running and recent moves of slots."),
  "cluster|cancelslotmigrations": ofMigration("Cancels the moves of slots from this shard."),
  delifeq: {
    summary: "Deletes a key if its value equals a string.",
    since: "9.0.0",
    group: "string",
    complexity: "O(1)",
    arguments: "key@ value",
    flags: ["fast"],
    access: ["RW", "access", "delete"],
  },
  "script|show": {
    summary: "Returns the text of a cached script.",
    since: "8.0.0",
    group: "scripting",
    complexity: "O(1)",
    arguments: "sha1",
    flags: ["noscript"],
    categories: ["@slow", "@scripting"],
  },
  "client|capa": {
    summary: "Declares what the client can handle.",
    since: "8.0.0",
    group: "connection",
    complexity: "O(1)",
    arguments: "capability...",
    flags: ["noscript", "loading", "stale"],
    categories: ["@slow", "@connection"],
  },
  commandlog: ofCommandLog("A container for the logs of slow and large commands.", {
    flags: [],
    categories: ["@slow"],
  }),
  "commandlog|get": ofCommandLog("Returns the latest entries of a log.", {
    arguments: `count# ${LOG_TYPE}`,
  }),
  "commandlog|len": ofCommandLog("Returns the length of a log.", { arguments: LOG_TYPE }),
  "commandlog|reset": ofCommandLog("Removes all entries of a log.", { arguments: LOG_TYPE }),
  "commandlog|help": ofCommandLog("Returns help on the subcommands.", {
    flags: ["loading", "stale"],
    categories: ["@slow"],
  }),
};
