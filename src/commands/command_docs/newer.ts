import { expiration, KEY, oneOf, token } from "./arguments.ts";
import type { Description, Descriptions } from "./describe.ts";
import type { CommandMetadata, Metadata, ReplyData, ReplyDataObject, Statuses } from "./types.ts";

const ON_OFF = [{
  name: "enabled",
  type: "oneof",
  arguments: [
    { name: "on", type: "pure-token", token: "ON" },
    { name: "off", type: "pure-token", token: "OFF" },
  ],
}];

const MAX_AGE: ReplyDataObject = {
  name: "maxage",
  type: "integer",
  token: "MAXAGE",
  since: "7.4.0",
  flags: { "~+": ["optional"] },
};
const CLAIM: ReplyDataObject = {
  name: "min-idle-time",
  type: "integer",
  token: "CLAIM",
  flags: { "~+": ["optional"] },
};
const HOW_MANY: ReplyDataObject = {
  name: "how-many",
  type: "block",
  flags: { "~+": ["optional"] },
  arguments: [
    {
      name: "selector",
      type: "oneof",
      arguments: [
        { name: "count", type: "integer", token: "COUNT" },
        { name: "exactly", type: "integer", token: "EXACTLY" },
      ],
    },
    { name: "ordering", type: "oneof", arguments: [token("OBO"), token("BULK")] },
  ],
};
const BIT_OPERATION: ReplyDataObject = {
  name: "operation",
  type: "oneof",
  arguments: ["AND", "OR", "XOR", "NOT", "DIFF", "DIFF1", "ANDOR", "ONE"].map(token),
};

/** The comparisons of SET and DELEX. */
const COMPARISONS: readonly ReplyDataObject[] = [
  { name: "ifeq-value", type: "string", token: "IFEQ" },
  { name: "ifne-value", type: "string", token: "IFNE" },
  { name: "ifdeq-digest", type: "string", token: "IFDEQ" },
  { name: "ifdne-digest", type: "string", token: "IFDNE" },
];

const LIMIT: ReplyDataObject = {
  name: "limit",
  type: "integer",
  token: "LIMIT",
  flags: { "~+": ["optional"] },
};
const APPROX: ReplyDataObject = { ...token("APPROX"), flags: { "~+": ["optional"] } };

/** What becomes of the references that groups have to deleted entries. */
const REFERENCES = oneOf("condition", ["KEEPREF", "DELREF", "ACKED"].map(token));

const IDS: ReplyDataObject = {
  name: "ids",
  type: "block",
  token: "IDS",
  arguments: [
    { name: "numids", type: "integer" },
    { name: "id", type: "string", flags: { "~+": ["multiple"] } },
  ],
};

/** What makes XADD idempotent. */
const IDEMPOTENT = oneOf("idmp", [
  { name: "pid", type: "string", token: "IDMPAUTO" },
  {
    name: "idmp",
    type: "block",
    token: "IDMP",
    arguments: [{ name: "pid", type: "string" }, { name: "iid", type: "string" }],
  },
]);

/** Bounds for all streams that XREAD or XREADGROUP reads. */
const READ_BOUNDS: readonly ReplyDataObject[] = [limit("maxcount"), limit("maxsize")];

const FIELDS: ReplyDataObject = {
  name: "fields",
  type: "block",
  token: "FIELDS",
  arguments: [
    { name: "numfields", type: "integer" },
    { name: "field", type: "string", flags: { "~+": ["multiple"] } },
  ],
};
const FIELDS_AND_VALUES: ReplyDataObject = {
  name: "fields",
  type: "block",
  token: "FIELDS",
  arguments: [
    { name: "numfields", type: "integer" },
    {
      name: "data",
      type: "block",
      flags: { "~+": ["multiple"] },
      arguments: [{ name: "field", type: "string" }, { name: "value", type: "string" }],
    },
  ],
};
const CONDITION = oneOf("condition", [token("NX"), token("XX"), token("GT"), token("LT")]);
const FIELD_CONDITION = oneOf("condition", [token("FNX"), token("FXX")]);

const ADMIN = {
  since: "8.6.0",
  complexity: "O(1)",
  group: "server",
  flags: ["admin", "noscript"],
  categories: ["@admin", "@slow", "@dangerous"],
  tips: ["request_policy:special"],
} as const;
const OF_HASH = {
  since: "8.10.0",
  group: "hash",
  complexity: "O(1)",
  categories: ["@hash", "@slow"],
} as const;
const FIELDSET: ReplyDataObject = { name: "fieldset-name", type: "string" };
const ALL_SHARDS = ["request_policy:all_shards"];

function optional(argument: ReplyDataObject): ReplyDataObject {
  return { ...argument, flags: { "~+": ["optional"] } };
}

/** An optional number after a keyword of the same name. */
function limit(name: string): ReplyDataObject {
  return { name, type: "integer", token: name.toUpperCase(), flags: { "~+": ["optional"] } };
}

/** A command of Redis 7.0 that has got another argument since. */
function withArgument(
  { info, docs }: CommandMetadata,
  since: string,
  note: string,
  argument: ReplyDataObject,
): CommandMetadata {
  const [arity, ...places] = info;
  const { history, arguments: before, ...rest } = docs;
  const changes = (history as { "~"?: readonly ReplyData[] } | undefined)?.["~"] ?? [];
  const added = { ...argument, flags: { "~+": ["optional"] } };
  return {
    info: [-Math.abs(arity), ...places],
    docs: {
      ...rest,
      history: { "~": [...changes, [since, note]] },
      arguments: [...before as readonly ReplyData[], added],
    },
  };
}

/** A command of Redis 7.0 whose arguments `change` makes those of a later version. */
function changed(
  { info, docs }: CommandMetadata,
  since: string,
  note: string,
  change: (argument: ReplyDataObject) => readonly ReplyDataObject[],
): CommandMetadata {
  const { history, arguments: before, ...rest } = docs;
  const changes = (history as { "~"?: readonly ReplyData[] } | undefined)?.["~"] ?? [];
  return {
    info,
    docs: {
      ...rest,
      history: { "~": [...changes, [since, note]] },
      arguments: (before as readonly ReplyDataObject[]).flatMap(change),
    },
  };
}

/** XREAD or XREADGROUP with the bounds that they have had since 8.10. */
function withBounds(command: CommandMetadata): CommandMetadata {
  return changed(
    command,
    "8.10.0",
    "Added the `MAXCOUNT` and `MAXSIZE` options.",
    (argument) => argument.name === "count" ? [argument, ...READ_BOUNDS] : [argument],
  );
}

/** LMOVEM or BLMOVEM, by the command that moves one element. */
function movingMany({ info, docs }: CommandMetadata, summary: string): CommandMetadata {
  return {
    // Scripts may call both: there they do not block.
    info: [
      -Math.abs(info[0]),
      withoutFlag(info[1], "noscript"),
      ...info.slice(2),
    ] as unknown as CommandMetadata["info"],
    docs: {
      summary,
      since: "8.10.0",
      group: "list",
      complexity: "O(N) where N is the number of elements moved.",
      arguments: [...docs.arguments as readonly ReplyDataObject[], HOW_MANY],
    },
  };
}

function withoutFlag(flags: Statuses, unwanted: string): Statuses {
  return { "~+": (flags["~+"] ?? []).filter((flag) => flag !== unwanted) };
}

/** The argument with more choices. */
function withChoices(
  argument: ReplyDataObject,
  choices: readonly ReplyDataObject[],
): ReplyDataObject {
  return { ...argument, arguments: [...argument.arguments as readonly ReplyData[], ...choices] };
}

const ON_ALL_NODES = ["request_policy:all_nodes", "response_policy:all_succeeded"];
/** The tips for cluster clients that commands of 7.0 have had since 7.2. */
const TIPS_IN_72: Readonly<Record<string, readonly string[]>> = {
  scan: ["nondeterministic_output", "request_policy:special", "response_policy:special"],
  randomkey: ["nondeterministic_output", "request_policy:all_shards", "response_policy:special"],
  msetnx: [],
  "latency|reset": ["request_policy:all_nodes", "response_policy:agg_sum"],
  "client|setname": ON_ALL_NODES,
  "acl|deluser": ON_ALL_NODES,
  "acl|setuser": ON_ALL_NODES,
  "acl|save": ON_ALL_NODES,
  "config|rewrite": ON_ALL_NODES,
  "config|resetstat": ON_ALL_NODES,
};

/** Commands that have had another arity, fewer flags or other tips since 7.2. */
function changedIn72(before: Metadata): Metadata {
  const changed: Record<string, CommandMetadata> = {};
  // Scripts may call these: there they do not block.
  for (const name of ["blmove", "blpop", "brpop", "brpoplpush", "bzpopmax", "bzpopmin", "wait"]) {
    const { info: [arity, flags, ...rest], docs } = before[name];
    changed[name] = { info: [arity, withoutFlag(flags, "noscript"), ...rest], docs };
  }
  for (const [name, tips] of Object.entries(TIPS_IN_72)) {
    const { info: [arity, flags, first, last, step, categories, , keys], docs } = before[name];
    const info = [arity, flags, first, last, step, categories, { "~": tips }, keys] as const;
    changed[name] = { info, docs };
  }
  for (const name of ["command|getkeys", "command|getkeysandflags"]) {
    const { info: [, ...rest], docs } = before[name];
    changed[name] = { info: [-3, ...rest], docs };
  }
  return changed;
}

/** Commands of Redis 7.0 that later versions have changed, as those describe them. */
export function changedCommands(before: Metadata): Metadata {
  const { zrank, zrevrank, set, bitop, xadd, xtrim, xread, xreadgroup, lmove, blmove } = before;
  const references = "Added the `KEEPREF`, `DELREF` and `ACKED` options.";
  const note = "Added the optional `WITHSCORE` argument.";
  const withScore = { name: "withscore", type: "pure-token", token: "WITHSCORE" };
  return {
    ...changedIn72(before),
    zrank: withArgument(zrank, "7.2.0", note, withScore),
    zrevrank: withArgument(zrevrank, "7.2.0", note, withScore),
    xadd: changed(
      changed(
        xadd,
        "8.2.0",
        references,
        (argument) => argument.name === "nomkstream" ? [argument, REFERENCES] : [argument],
      ),
      "8.6.0",
      "Added the `IDMP` and `IDMPAUTO` options.",
      (argument) => argument === REFERENCES ? [argument, IDEMPOTENT] : [argument],
    ),
    xread: withBounds(xread),
    xtrim: changed(
      xtrim,
      "8.2.0",
      references,
      (argument) => [argument.name === "trim" ? withChoices(argument, [REFERENCES]) : argument],
    ),
    lmovem: movingMany(lmove, "Moves several elements from one list to another, and returns them."),
    blmovem: movingMany(
      blmove,
      "Moves several elements from one list to another, and returns them. Blocks until they are there.",
    ),
    xreadgroup: withBounds(changed(
      xreadgroup,
      "8.4.0",
      "Added the `CLAIM` option.",
      (argument) => argument.name === "milliseconds" ? [argument, CLAIM] : [argument],
    )),
    "client|kill": changed(
      before["client|kill"],
      "7.4.0",
      "`MAXAGE` option.",
      (filter) => [{
        ...filter,
        arguments: (filter.arguments as readonly ReplyDataObject[]).map((form) =>
          form.name === "new-format" ? withChoices(form, [MAX_AGE]) : form
        ),
      }],
    ),
    bitop: changed(
      bitop,
      "8.2.0",
      "Added the `DIFF`, `DIFF1`, `ANDOR` and `ONE` operations.",
      (argument) => [argument.name === "operation" ? BIT_OPERATION : argument],
    ),
    set: changed(
      set,
      "8.4.0",
      "Added the `IFEQ`, `IFNE`, `IFDEQ` and `IFDNE` options.",
      (argument) =>
        argument.name === "condition"
          ? [withChoices(argument, COMPARISONS.map((choice) => ({ ...choice, since: "8.4.0" })))]
          : [argument],
    ),
  };
}

/** For `NAME numkeys key …`, with `keystep` arguments for each key. */
function countedKeys(keystep: number): Description["movableKeys"] {
  return {
    begin_search: { type: "index", spec: { index: 1 } },
    find_keys: { type: "keynum", spec: { keynumidx: 0, firstkey: 1, keystep } },
  };
}

function countsSet(summary: string, options: readonly ReplyDataObject[]): Description {
  const keys = { ...KEY, flags: { "~+": ["multiple"] } };
  return {
    summary,
    since: "8.10.0",
    group: "set",
    complexity: "O(N) where N is the number of members of all sets.",
    arguments: [{ name: "numkeys", type: "integer" }, keys, ...options],
    movableKeys: countedKeys(1),
  };
}

function onFields(summary: string, since: string, args: readonly ReplyDataObject[]): Description {
  const complexity = "O(N) where N is the number of specified fields";
  return { summary, since, group: "hash", complexity, arguments: [KEY, ...args], flags: ["fast"] };
}

function setsExpiry(summary: string, time: ReplyDataObject): Description {
  return {
    ...onFields(summary, "7.4.0", [time, CONDITION, FIELDS]),
    access: ["RW", "update"],
  };
}

function readsExpiry(summary: string): Description {
  return onFields(summary, "7.4.0", [FIELDS]);
}

/** Commands that Redis added after 7.0. */
export const newerCommands: Descriptions = {
  delex: {
    summary: "Deletes a key, on the condition that its value or digest is a given one or not.",
    since: "8.4.0",
    group: "string",
    complexity: "O(1), with IFDEQ and IFDNE O(N) where N is the length of the value.",
    arguments: [KEY, oneOf("condition", COMPARISONS)],
    flags: ["fast"],
    access: ["RW", "delete", "variable_flags"],
  },
  digest: {
    summary: "Returns the XXH3 digest of a string.",
    since: "8.4.0",
    group: "string",
    complexity: "O(N) where N is the length of the value.",
    arguments: [KEY],
    flags: ["fast"],
  },
  increx: {
    summary: "Increments a number within bounds, and sets the key's expiry.",
    since: "8.8.0",
    group: "string",
    complexity: "O(1)",
    arguments: [
      KEY,
      oneOf("increment", [
        { name: "float", type: "double", token: "BYFLOAT" },
        { name: "integer", type: "integer", token: "BYINT" },
      ]),
      { ...token("SATURATE"), flags: { "~+": ["optional"] } },
      { name: "lowerbound", type: "string", token: "LBOUND", flags: { "~+": ["optional"] } },
      { name: "upperbound", type: "string", token: "UBOUND", flags: { "~+": ["optional"] } },
      expiration("PERSIST"),
      { ...token("ENX"), flags: { "~+": ["optional"] } },
    ],
    flags: ["fast"],
  },
  msetex: {
    summary: "Sets several strings at once, with one condition and one expiry for all.",
    since: "8.4.0",
    group: "string",
    complexity: "O(N) where N is the number of keys.",
    arguments: [
      { name: "numkeys", type: "integer" },
      {
        name: "data",
        type: "block",
        flags: { "~+": ["multiple"] },
        arguments: [KEY, { name: "value", type: "string" }],
      },
      oneOf("condition", [token("NX"), token("XX")]),
      expiration("KEEPTTL"),
    ],
    access: ["OW", "update"],
    tips: ["request_policy:multi_shard", "response_policy:all_succeeded"],
    movableKeys: countedKeys(2),
  },
  sunioncard: countsSet("Counts the members of the union of sets.", [APPROX, LIMIT]),
  sdiffcard: countsSet("Counts the members of the first set that no other has.", [LIMIT]),
  xdelex: {
    summary: "Deletes entries of a stream, with regard to its consumer groups.",
    since: "8.2.0",
    group: "stream",
    complexity: "O(1) for each entry.",
    arguments: [KEY, REFERENCES, IDS],
    flags: ["fast"],
    access: ["RW", "delete"],
  },
  xackdel: {
    summary: "Acknowledges entries for a consumer group, and deletes them from the stream.",
    since: "8.2.0",
    group: "stream",
    complexity: "O(1) for each entry.",
    arguments: [KEY, { name: "group", type: "string" }, REFERENCES, IDS],
    flags: ["fast"],
    access: ["RW", "update", "delete"],
  },
  xnack: {
    summary: "Gives pending entries back to their consumer group, for any consumer to claim.",
    since: "8.8.0",
    group: "stream",
    complexity: "O(1) for each entry.",
    arguments: [
      KEY,
      { name: "group", type: "string" },
      { name: "mode", type: "oneof", arguments: ["SILENT", "FAIL", "FATAL"].map(token) },
      IDS,
      { name: "count", type: "integer", token: "RETRYCOUNT", flags: { "~+": ["optional"] } },
      { ...token("FORCE"), flags: { "~+": ["optional"] } },
    ],
    flags: ["fast"],
    access: ["RW", "update"],
  },
  xcfgset: {
    summary: "Sets how many ids of producers a stream remembers, and for how long.",
    since: "8.6.0",
    group: "stream",
    complexity: "O(1)",
    arguments: [
      KEY,
      limit("idmp-duration"),
      limit("idmp-maxsize"),
    ],
    flags: ["fast"],
    access: ["RW", "update"],
  },
  xidmprecord: {
    summary: "Makes an entry of a stream that of a producer's id.",
    since: "8.6.2",
    group: "stream",
    complexity: "O(1)",
    arguments: [
      KEY,
      { name: "pid", type: "string" },
      { name: "iid", type: "string" },
      { name: "stream-id", type: "string" },
    ],
    flags: ["fast"],
    access: ["RW", "update"],
  },
  hexpire: setsExpiry("Set expiry for hash field using relative time to expire (seconds)", {
    name: "seconds",
    type: "integer",
  }),
  hpexpire: setsExpiry("Set expiry for hash field using relative time to expire (milliseconds)", {
    name: "milliseconds",
    type: "integer",
  }),
  hexpireat: setsExpiry("Set expiry for hash field using an absolute Unix timestamp (seconds)", {
    name: "unix-time-seconds",
    type: "unix-time",
  }),
  hpexpireat: setsExpiry(
    "Set expiry for hash field using an absolute Unix timestamp (milliseconds)",
    {
      name: "unix-time-milliseconds",
      type: "unix-time",
    },
  ),
  hpersist: {
    ...onFields("Removes the expiration time for each specified field", "7.4.0", [FIELDS]),
    access: ["RW", "update"],
  },
  httl: readsExpiry("Returns the TTL in seconds of a hash field."),
  hpttl: readsExpiry("Returns the TTL in milliseconds of a hash field."),
  hexpiretime: readsExpiry(
    "Returns the expiration time of a hash field as a Unix timestamp, in seconds.",
  ),
  hpexpiretime: readsExpiry(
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
      [FIELD_CONDITION, expiration("KEEPTTL"), FIELDS_AND_VALUES],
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
      {
        name: "metrics",
        type: "block",
        token: "METRICS",
        arguments: [
          { name: "count", type: "integer" },
          optional(token("CPU")),
          optional(token("NET")),
        ],
      },
      optional({ name: "k", type: "integer", token: "COUNT" }),
      optional({ name: "seconds", type: "integer", token: "DURATION" }),
      optional({ name: "ratio", type: "integer", token: "SAMPLE" }),
    ],
  },
  "hotkeys|stop": {
    ...ADMIN,
    summary: "Stops counting.",
  },
  "hotkeys|reset": {
    ...ADMIN,
    summary: "Drops what was counted.",
  },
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
    ...OF_HASH,
    summary: "A container for commands that create hashes with the same fields.",
    complexity: "Depends on subcommand.",
  },
  "himport|prepare": {
    ...OF_HASH,
    summary: "Gives a name to a list of fields, for this connection.",
    tips: ALL_SHARDS,
    complexity: "O(N) where N is the number of fields.",
    arguments: [FIELDSET, { name: "field", type: "string", flags: { "~+": ["multiple"] } }],
  },
  "himport|set": {
    ...OF_HASH,
    summary: "Creates a hash with prepared fields and the given values.",
    categories: ["@write", "@hash", "@slow"],
    access: ["OW", "update"],
    complexity: "O(N) where N is the number of fields.",
    arguments: [KEY, FIELDSET, { name: "value", type: "string", flags: { "~+": ["multiple"] } }],
  },
  "himport|discard": {
    ...OF_HASH,
    summary: "Forgets a list of fields.",
    tips: ALL_SHARDS,
    arguments: [FIELDSET],
  },
  "himport|discardall": {
    ...OF_HASH,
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
      {
        name: "data",
        type: "block",
        flags: { "~+": ["multiple"] },
        arguments: [
          { name: "slot-start", type: "integer" },
          { name: "slot-last", type: "integer" },
        ],
      },
      {
        ...optional({ name: "flush-type", type: "oneof" }),
        arguments: ["ASYNC", "SYNC"].map(token),
      },
    ],
  },
  waitaof: {
    summary: "Blocks until all of the preceding write commands sent by the connection are " +
      "written to the append-only file of the master and/or replicas.",
    since: "7.2.0",
    group: "generic",
    complexity: "O(1)",
    arguments: [
      { name: "numlocal", type: "integer" },
      { name: "numreplicas", type: "integer" },
      { name: "timeout", type: "integer" },
    ],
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
    arguments: ON_OFF,
    flags: ["noscript", "loading", "stale"],
    categories: ["@slow", "@connection"],
  },
  "client|setinfo": {
    summary: "Sets information specific to the client or connection.",
    since: "7.2.0",
    group: "connection",
    complexity: "O(1)",
    arguments: [{
      name: "attr",
      type: "oneof",
      arguments: [
        { name: "libname", type: "string", token: "LIB-NAME" },
        { name: "libver", type: "string", token: "LIB-VER" },
      ],
    }],
    flags: ["noscript", "loading", "stale"],
    categories: ["@slow", "@connection"],
    tips: ["request_policy:all_nodes", "response_policy:all_succeeded"],
  },
};
