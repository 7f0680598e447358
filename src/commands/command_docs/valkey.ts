import { block, MULTIPLE, OPTIONAL } from "./arguments.ts";
import type { Description, Descriptions } from "./describe.ts";

const LOG_TYPE = "type:<SLOW|LARGE-REQUEST|LARGE-REPLY>";

function commandLogCommand(summary: string, overrides: Partial<Description>): Description {
  return {
    summary,
    since: "8.1.0",
    group: "server",
    complexity: "O(N) where N is the number of entries",
    flags: ["admin", "loading", "stale"],
    categories: ["@admin", "@slow", "@dangerous"],
    ...overrides,
  };
}

function migrationCommand(summary: string, overrides: Partial<Description> = {}): Description {
  const complexity = "O(N) where N is the number of migrations";
  return commandLogCommand(summary, {
    since: "9.0.0",
    group: "cluster",
    complexity,
    flags: ["admin", "stale"],
    ...overrides,
  });
}

const SLOT_RANGES = block("range", MULTIPLE, "start-slot# end-slot#");

/** Commands that Valkey has and Redis does not. `since` is a version of Valkey. */
export const valkeyCommands: Descriptions = {
  "cluster|migrateslots": migrationCommand("Moves slots from this shard to others.", {
    arguments: [block("migration", MULTIPLE, ["SLOTSRANGE", SLOT_RANGES, "NODE node-id"])],
  }),
  "cluster|getslotmigrations": migrationCommand("Returns the running and recent moves of slots."),
  "cluster|cancelslotmigrations": migrationCommand("Cancels the moves of slots from this shard."),
  clusterscan: {
    summary: "Iterates over the keys of all shards.",
    since: "9.1.0",
    group: "cluster",
    complexity: "O(1) for every call. O(N) for each range of slots of a shard with N keys.",
    arguments: [
      "cursor@",
      { name: "pattern", type: "pattern", token: "MATCH", ...OPTIONAL },
      "[COUNT count#] [TYPE type] [SLOT slot#]",
    ],
    categories: ["@keyspace", "@read", "@slow"],
    tips: ["nondeterministic_output", "request_policy:special", "response_policy:special"],
    access: ["not_key"],
  },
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
  commandlog: commandLogCommand("A container for the logs of slow and large commands.", {
    flags: [],
    categories: ["@slow"],
  }),
  "commandlog|get": commandLogCommand("Returns the latest entries of a log.", {
    arguments: `count# ${LOG_TYPE}`,
  }),
  "commandlog|len": commandLogCommand("Returns the length of a log.", { arguments: LOG_TYPE }),
  "commandlog|reset": commandLogCommand("Removes all entries of a log.", { arguments: LOG_TYPE }),
  "commandlog|help": commandLogCommand("Returns help on the subcommands.", {
    flags: ["loading", "stale"],
    categories: ["@slow"],
  }),
};
