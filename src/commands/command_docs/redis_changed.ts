import {
  argumentsOf,
  block,
  COMPARISONS,
  oneOf,
  OPTIONAL,
  REFERENCES,
  type Syntax,
} from "./arguments.ts";
import type { CommandMetadata, Metadata, ReplyData, ReplyDataObject, Statuses } from "./types.ts";

const MAX_AGE: ReplyDataObject = {
  name: "maxage",
  type: "integer",
  token: "MAXAGE",
  since: "7.4.0",
  ...OPTIONAL,
};

const HOW_MANY = block(
  "how-many",
  OPTIONAL,
  "selector:<COUNT count#|EXACTLY exactly#> ordering:<OBO|BULK>",
);
const BIT_OPERATION = "operation:<AND|OR|XOR|NOT|DIFF|DIFF1|ANDOR|ONE>";

/** What makes XADD idempotent. */
const IDEMPOTENT = oneOf("idmp", ["IDMPAUTO pid", block("idmp", { token: "IDMP" }, "pid iid")]);

/** A command of Redis 7.0 with its arguments updated by `change`. */
function changed(
  { info, docs }: CommandMetadata,
  since: string,
  note: string,
  change: (argument: ReplyDataObject) => readonly ReplyDataObject[],
): CommandMetadata {
  const { history, arguments: oldArguments, ...rest } = docs;
  const changes = (history as { "~"?: readonly ReplyData[] } | undefined)?.["~"] ?? [];
  return {
    info,
    docs: {
      ...rest,
      history: { "~": [...changes, [since, note]] },
      arguments: (oldArguments as readonly ReplyDataObject[]).flatMap(change),
    },
  };
}

/** A `change` that inserts arguments after the argument with this name. */
function insertAfter(name: string, added: Syntax): (arg: ReplyDataObject) => ReplyDataObject[] {
  return (argument) => argument.name === name ? [argument, ...argumentsOf(added)] : [argument];
}

/** ZRANK or ZREVRANK with the argument that they have had since 7.2. */
function withScore({ info: [arity, ...otherInfo], docs }: CommandMetadata): CommandMetadata {
  const command: CommandMetadata = { info: [-Math.abs(arity), ...otherInfo], docs };
  const note = "Added the optional `WITHSCORE` argument.";
  return changed(command, "7.2.0", note, insertAfter("member", "[WITHSCORE]"));
}

/** XREAD or XREADGROUP with the bounds for all streams, which they have had since 8.10. */
function withBounds(command: CommandMetadata): CommandMetadata {
  const note = "Added the `MAXCOUNT` and `MAXSIZE` options.";
  return changed(
    command,
    "8.10.0",
    note,
    insertAfter("count", "[MAXCOUNT maxcount#] [MAXSIZE maxsize#]"),
  );
}

/** Derives the metadata of LMOVEM or BLMOVEM from that of the command that moves one element. */
function movingMany({ info, docs }: CommandMetadata, summary: string): CommandMetadata {
  const [arity, flags, ...otherInfo] = info;
  return {
    // Scripts may call both commands, which do not block in a script.
    info: [-Math.abs(arity), withoutFlag(flags, "noscript"), ...otherInfo],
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
function changedIn72(redis70: Metadata): Metadata {
  const updates: Record<string, CommandMetadata> = {};
  // Scripts may call these commands, which do not block in a script.
  for (const name of ["blmove", "blpop", "brpop", "brpoplpush", "bzpopmax", "bzpopmin", "wait"]) {
    const { info: [arity, flags, ...rest], docs } = redis70[name];
    updates[name] = { info: [arity, withoutFlag(flags, "noscript"), ...rest], docs };
  }
  for (const [name, tips] of Object.entries(TIPS_IN_72)) {
    const { info: [arity, flags, first, last, step, categories, , keys], docs } = redis70[name];
    const info = [arity, flags, first, last, step, categories, { "~": tips }, keys] as const;
    updates[name] = { info, docs };
  }
  // SINTERSTORE overwrites its destination, as SUNIONSTORE does.
  const { sinterstore, sunionstore } = redis70;
  updates.sinterstore = { ...sinterstore, info: sunionstore.info };
  for (const name of ["command|getkeys", "command|getkeysandflags"]) {
    const { info: [, ...rest], docs } = redis70[name];
    updates[name] = { info: [-3, ...rest], docs };
  }
  return updates;
}

/** The updated metadata of the Redis 7.0 commands that later versions have changed. */
export function changedCommands(redis70: Metadata): Metadata {
  const { zrank, zrevrank, set, bitop, xadd, xtrim, xread, xreadgroup, lmove, blmove } = redis70;
  const referencesNote = "Added the `KEEPREF`, `DELREF` and `ACKED` options.";
  const comparisons = argumentsOf(COMPARISONS.split("|")).map((each) => ({
    ...each,
    since: "8.4.0",
  }));
  return {
    ...changedIn72(redis70),
    zrank: withScore(zrank),
    zrevrank: withScore(zrevrank),
    xadd: changed(
      changed(xadd, "8.2.0", referencesNote, insertAfter("nomkstream", [REFERENCES])),
      "8.6.0",
      "Added the `IDMP` and `IDMPAUTO` options.",
      insertAfter("condition", [IDEMPOTENT]),
    ),
    xread: withBounds(xread),
    xtrim: changed(
      xtrim,
      "8.2.0",
      referencesNote,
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
      insertAfter("milliseconds", "[CLAIM min-idle-time#]"),
    )),
    "client|kill": changed(
      redis70["client|kill"],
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
      (argument) => argument.name === "operation" ? argumentsOf(BIT_OPERATION) : [argument],
    ),
    set: changed(
      set,
      "8.4.0",
      "Added the `IFEQ`, `IFNE`, `IFDEQ` and `IFDNE` options.",
      (argument) => [argument.name === "condition" ? withChoices(argument, comparisons) : argument],
    ),
  };
}
