import { block, COMPARISONS, expiration, MULTIPLE, oneOf, REFERENCES } from "./arguments.ts";
import type { Description, Descriptions } from "./describe.ts";
import type { ReplyDataObject } from "./types.ts";

const IDS = block("ids", { token: "IDS" }, "numids# id...");
const FIELDS = block("fields", { token: "FIELDS" }, "numfields# field...");
const FIELDS_AND_VALUES = block("fields", { token: "FIELDS" }, [
  "numfields#",
  block("data", MULTIPLE, "field value"),
]);

const ADMIN = {
  since: "8.6.0",
  complexity: "O(1)",
  group: "server",
  flags: ["admin", "noscript"],
  categories: ["@admin", "@slow", "@dangerous"],
  tips: ["request_policy:special"],
} as const;
const HIMPORT = {
  since: "8.10.0",
  group: "hash",
  complexity: "O(1)",
  categories: ["@hash", "@slow"],
} as const;
const ALL_SHARDS = ["request_policy:all_shards"];

/** For `NAME numkeys key …`, with `keystep` arguments for each key. */
function countedKeys(keystep: number): Description["movableKeys"] {
  return {
    begin_search: { type: "index", spec: { index: 1 } },
    find_keys: { type: "keynum", spec: { keynumidx: 0, firstkey: 1, keystep } },
  };
}

function setCount(summary: string, options: string): Description {
  return {
    summary,
    since: "8.10.0",
    group: "set",
    complexity: "O(N) where N is the number of members of all sets.",
    arguments: `numkeys# key@... ${options}`,
    movableKeys: countedKeys(1),
  };
}

function onFields(
  summary: string,
  since: string,
  afterKey: (string | ReplyDataObject)[],
): Description {
  const complexity = "O(N) where N is the number of specified fields";
  const syntax = ["key@", ...afterKey];
  return { summary, since, group: "hash", complexity, arguments: syntax, flags: ["fast"] };
}

function setExpiryCommand(summary: string, time: string | ReplyDataObject): Description {
  return {
    ...onFields(summary, "7.4.0", [time, oneOf("condition", "NX|XX|GT|LT"), FIELDS]),
    access: ["RW", "update"],
  };
}

function readExpiryCommand(summary: string): Description {
  return onFields(summary, "7.4.0", [FIELDS]);
}

/** Commands that Redis added after 7.0. */
export const addedCommands: Descriptions = {
  "cluster|slot-stats": {
    summary: "Returns the number of keys in slots of this shard.",
    since: "8.2.0",
    group: "cluster",
    complexity: "O(N) where N is the number of keys",
    flags: ["loading", "stale"],
    categories: ["@slow"],
    tips: ["nondeterministic_output", "request_policy:all_shards"],
    arguments: [{
      name: "filter",
      type: "oneof",
      arguments: [
        block("slotsrange", { token: "SLOTSRANGE" }, "start-slot# end-slot#"),
        block("orderby", { token: "ORDERBY" }, "metric [LIMIT limit#] order:[ASC|DESC]"),
      ],
    }],
  },
  delex: {
    summary: "Deletes a key, on the condition that its value or digest is a given one or not.",
    since: "8.4.0",
    group: "string",
    complexity: "O(1), with IFDEQ and IFDNE O(N) where N is the length of the value.",
    arguments: ["key@", oneOf("condition", COMPARISONS)],
    flags: ["fast"],
    access: ["RW", "delete", "variable_flags"],
  },
  digest: {
    summary: "Returns the XXH3 digest of a string.",
    since: "8.4.0",
    group: "string",
    complexity: "O(N) where N is the length of the value.",
    arguments: "key@",
    flags: ["fast"],
  },
  increx: {
    summary: "Increments a number within bounds, and sets the key's expiry.",
    since: "8.8.0",
    group: "string",
    complexity: "O(1)",
    arguments: [
      "key@",
      oneOf("increment", "BYFLOAT float%|BYINT integer#"),
      "[SATURATE] [LBOUND lowerbound] [UBOUND upperbound]",
      expiration("PERSIST"),
      "[ENX]",
    ],
    flags: ["fast"],
  },
  msetex: {
    summary: "Sets several strings at once, with one condition and one expiry for all.",
    since: "8.4.0",
    group: "string",
    complexity: "O(N) where N is the number of keys.",
    arguments: [
      "numkeys#",
      block("data", MULTIPLE, "key@ value"),
      oneOf("condition", "NX|XX"),
      expiration("KEEPTTL"),
    ],
    access: ["OW", "update"],
    tips: ["request_policy:multi_shard", "response_policy:all_succeeded"],
    movableKeys: countedKeys(2),
  },
  sunioncard: setCount("Counts the members of the union of sets.", "[APPROX] [LIMIT limit#]"),
  sdiffcard: setCount("Counts the members of the first set that no other has.", "[LIMIT limit#]"),
  xdelex: {
    summary: "Deletes entries of a stream, with regard to its consumer groups.",
    since: "8.2.0",
    group: "stream",
    complexity: "O(1) for each entry.",
    arguments: ["key@", REFERENCES, IDS],
    flags: ["fast"],
    access: ["RW", "delete"],
  },
  xackdel: {
    summary: "Acknowledges entries for a consumer group, and deletes them from the stream.",
    since: "8.2.0",
    group: "stream",
    complexity: "O(1) for each entry.",
    arguments: ["key@ group", REFERENCES, IDS],
    flags: ["fast"],
    access: ["RW", "update", "delete"],
  },
  xnack: {
    summary: "Returns pending entries to their consumer group, for any consumer to claim.",
    since: "8.8.0",
    group: "stream",
    complexity: "O(1) for each entry.",
    arguments: ["key@ group mode:<SILENT|FAIL|FATAL>", IDS, "[RETRYCOUNT count#] [FORCE]"],
    flags: ["fast"],
    access: ["RW", "update"],
  },
  xcfgset: {
    summary: "Sets how many ids of producers a stream remembers, and for how long.",
    since: "8.6.0",
    group: "stream",
    complexity: "O(1)",
    arguments: "key@ [IDMP-DURATION idmp-duration#] [IDMP-MAXSIZE idmp-maxsize#]",
    flags: ["fast"],
    access: ["RW", "update"],
  },
  xidmprecord: {
    summary: "Associates a stream entry with a producer's idempotent ID.",
    since: "8.6.2",
    group: "stream",
    complexity: "O(1)",
    arguments: "key@ pid iid stream-id",
    flags: ["fast"],
    access: ["RW", "update"],
  },
  hexpire: setExpiryCommand(
    "Set expiry for hash field using relative time to expire (seconds)",
    "seconds#",
  ),
  hpexpire: setExpiryCommand(
    "Set expiry for hash field using relative time to expire (milliseconds)",
    "milliseconds#",
  ),
  hexpireat: setExpiryCommand(
    "Set expiry for hash field using an absolute Unix timestamp (seconds)",
    { name: "unix-time-seconds", type: "unix-time" },
  ),
  hpexpireat: setExpiryCommand(
    "Set expiry for hash field using an absolute Unix timestamp (milliseconds)",
    { name: "unix-time-milliseconds", type: "unix-time" },
  ),
  hpersist: {
    ...onFields("Removes the expiration time for each specified field", "7.4.0", [FIELDS]),
    access: ["RW", "update"],
  },
  httl: readExpiryCommand("Returns the TTL in seconds of a hash field."),
  hpttl: readExpiryCommand("Returns the TTL in milliseconds of a hash field."),
  hexpiretime: readExpiryCommand(
    "Returns the expiration time of a hash field as a Unix timestamp, in seconds.",
  ),
  hpexpiretime: readExpiryCommand(
    "Returns the expiration time of a hash field as a Unix timestamp, in msec.",
  ),
  hgetdel: {
    ...onFields("Returns the value of a field and deletes it from the hash.", "8.0.0", [FIELDS]),
    access: ["RW", "access", "delete"],
  },
  hgetex: onFields(
    "Get the value of one or more fields of a given hash key, and optionally set their expiration.",
    "8.0.0",
    [expiration("PERSIST"), FIELDS],
  ),
  hsetex: {
    ...onFields(
      "Set the value of one or more fields of a given hash key, and optionally set their expiration.",
      "8.0.0",
      [oneOf("condition", "FNX|FXX"), expiration("KEEPTTL"), FIELDS_AND_VALUES],
    ),
    access: ["RW", "update"],
  },
  hotkeys: {
    summary: "A container for commands on the keys that are used most.",
    since: "8.6.0",
    group: "server",
    categories: ["@slow"],
    complexity: "Depends on subcommand.",
  },
  "hotkeys|start": {
    ...ADMIN,
    summary: "Begins to count which keys are used most.",
    arguments: [
      block("metrics", { token: "METRICS" }, "count# [CPU] [NET]"),
      "[COUNT k#] [DURATION seconds#] [SAMPLE ratio#]",
    ],
  },
  "hotkeys|stop": { ...ADMIN, summary: "Stops counting." },
  "hotkeys|reset": { ...ADMIN, summary: "Drops what was counted." },
  "hotkeys|get": {
    ...ADMIN,
    summary: "Returns the keys that were used most.",
    complexity: "O(K) where K is the number of keys returned.",
    tips: ["nondeterministic_output", "request_policy:special", "response_policy:special"],
  },
  "hotkeys|help": {
    summary: "Returns helpful text about the different subcommands.",
    since: "8.6.1",
    group: "server",
    flags: ["loading", "stale"],
    categories: ["@slow"],
    complexity: "O(1)",
  },
  himport: {
    ...HIMPORT,
    summary: "A container for commands that create hashes with the same fields.",
    complexity: "Depends on subcommand.",
  },
  "himport|prepare": {
    ...HIMPORT,
    summary: "Gives a name to a list of fields, for this connection.",
    tips: ALL_SHARDS,
    complexity: "O(N) where N is the number of fields.",
    arguments: "fieldset-name field...",
  },
  "himport|set": {
    ...HIMPORT,
    summary: "Creates a hash with prepared fields and the given values.",
    categories: ["@write", "@hash", "@slow"],
    access: ["OW", "update"],
    complexity: "O(N) where N is the number of fields.",
    arguments: "key@ fieldset-name value...",
  },
  "himport|discard": {
    ...HIMPORT,
    summary: "Forgets a list of fields.",
    tips: ALL_SHARDS,
    arguments: "fieldset-name",
  },
  "himport|discardall": {
    ...HIMPORT,
    summary: "Forgets all lists of fields.",
    tips: ALL_SHARDS,
  },
  sflush: {
    summary: "Deletes the keys of ranges of slots.",
    since: "8.0.0",
    group: "server",
    categories: ["@keyspace", "@write", "@slow", "@dangerous"],
    complexity: "O(N) where N is the number of keys.",
    arguments: [
      block("data", MULTIPLE, "slot-start# slot-last#"),
      oneOf("flush-type", "ASYNC|SYNC"),
    ],
  },
  waitaof: {
    summary: "Blocks until all of the preceding write commands sent by the connection are " +
      "written to the append-only file of the master and/or replicas.",
    since: "7.2.0",
    group: "generic",
    complexity: "O(1)",
    arguments: "numlocal# numreplicas# timeout#",
    flags: ["blocking"],
    categories: ["@slow", "@blocking", "@connection"],
    tips: ["request_policy:all_shards", "response_policy:agg_min"],
  },
  "cluster|myshardid": {
    summary: "Returns the shard ID of a node.",
    since: "7.2.0",
    group: "cluster",
    complexity: "O(1)",
    flags: ["stale"],
    categories: ["@slow"],
  },
  "client|no-touch": {
    summary: "Controls whether commands sent by the client affect the LRU/LFU of accessed keys.",
    since: "7.2.0",
    group: "connection",
    complexity: "O(1)",
    arguments: "enabled:<ON|OFF>",
    flags: ["noscript", "loading", "stale"],
    categories: ["@slow", "@connection"],
  },
  "client|setinfo": {
    summary: "Sets information specific to the client or connection.",
    since: "7.2.0",
    group: "connection",
    complexity: "O(1)",
    arguments: "attr:<LIB-NAME libname|LIB-VER libver>",
    flags: ["noscript", "loading", "stale"],
    categories: ["@slow", "@connection"],
    tips: ["request_policy:all_nodes", "response_policy:all_succeeded"],
  },
};
