import type { CommandMetadata, Metadata, ReplyDataObject } from "./types.ts";

const NONE = { "~": [] };
const ADMIN = ["@admin", "@slow", "@dangerous"];

interface OwnCommand {
  readonly arity: number;
  readonly summary: string;
  readonly arguments?: readonly ReplyDataObject[];
  readonly group?: string;
  readonly flags?: readonly string[];
  readonly categories?: readonly string[];
}

function describe(command: OwnCommand): CommandMetadata {
  const flags = command.flags ?? ["admin", "noscript", "loading", "stale"];
  return {
    info: [
      command.arity,
      flags.length === 0 ? NONE : { "~+": flags },
      0,
      0,
      0,
      { "~+": command.categories ?? ADMIN },
      NONE,
      NONE,
    ],
    docs: {
      summary: command.summary,
      since: "7.2.0",
      group: command.group ?? "cluster",
      complexity: "O(1)",
      ...(command.arguments === undefined ? {} : { arguments: command.arguments }),
    },
  };
}

const ID = { name: "id", type: "integer" };
const ADDRESS = { name: "address", type: "string" };
const MASTER = { name: "master-name", type: "string" };
const OPTIONAL = { flags: { "~+": ["optional"] } };
const FORCE = { name: "force", type: "pure-token", token: "FORCE", ...OPTIONAL };
const CONTAINER = { arity: -2, flags: [], categories: ["@slow"] };
const HELP = {
  arity: 2,
  flags: ["loading", "stale"],
  categories: ["@slow"],
  summary: "Show helpful text about the different subcommands",
};

/** Commands that Redis does not have. */
export const ownCommands: Metadata = {
  "acl|resttoken": describe({
    arity: 4,
    group: "server",
    flags: ["noscript", "loading", "stale"],
    categories: ADMIN,
    summary: "Return a token by which HTTP requests run as a user",
    arguments: [{ name: "username", type: "string" }, { name: "password", type: "string" }],
  }),
  "client|consistency": describe({
    arity: -2,
    group: "connection",
    flags: ["noscript", "loading", "stale"],
    categories: ["@slow", "@connection"],
    summary: "Show or set the read level of the connection",
    arguments: [{
      name: "level",
      type: "oneof",
      ...OPTIONAL,
      arguments: [
        { name: "linearizable", type: "pure-token", token: "LINEARIZABLE" },
        { name: "lease", type: "pure-token", token: "LEASE" },
        { name: "stale", type: "pure-token", token: "STALE" },
      ],
    }, { name: "age", type: "string", ...OPTIONAL }],
  }),
  "idempotent": describe({
    arity: -4,
    group: "generic",
    flags: ["write", "denyoom", "noscript", "movablekeys"],
    categories: ["@write", "@slow"],
    summary: "Run a write once for a key: repeated, it answers the reply of the first time",
    arguments: [
      { name: "key", type: "string" },
      { name: "ttl-ms", type: "integer" },
      { name: "command", type: "string" },
      { name: "arg", type: "string", flags: { "~+": ["optional", "multiple"] } },
    ],
  }),
  "raft.cluster": describe({
    ...CONTAINER,
    summary: "A container for commands on the cluster as a whole",
  }),
  "raft.cluster|init": describe({
    arity: -2,
    summary: "Get the id of the cluster that this node has founded",
    arguments: [{ name: "cluster-id", type: "string", ...OPTIONAL }],
  }),
  "raft.cluster|join": describe({
    arity: -3,
    summary: "Answers how a node joins a cluster: when it starts",
    arguments: [{ ...ADDRESS, flags: { "~+": ["multiple"] } }],
  }),
  "raft.cluster|status": describe({
    arity: 2,
    summary: "Get what this node knows of the cluster",
  }),
  "raft.cluster|help": describe(HELP),
  "raft.node": describe({
    ...CONTAINER,
    summary: "A container for commands on the members of the cluster",
  }),
  "raft.node|add": describe({
    arity: 4,
    summary: "Admit a node as a learner",
    arguments: [ID, ADDRESS],
  }),
  "raft.node|list": describe({ arity: 2, summary: "Get the members of the cluster" }),
  "raft.node|promote": describe({
    arity: -3,
    summary: "Make a learner a voter",
    arguments: [ID, FORCE],
  }),
  "raft.node|remove": describe({ arity: -3, summary: "Remove a member", arguments: [ID, FORCE] }),
  "raft.node|help": describe(HELP),
  "raft.transfer_leader": describe({
    arity: -1,
    summary: "Hand leadership to another voter",
    arguments: [{ ...ID, ...OPTIONAL }],
  }),
  "raft.snapshot": describe({ arity: 1, summary: "Take a snapshot on this node" }),
  "raft.backup": describe({
    arity: -1,
    summary: "Copy the data of this node, and read the copy in pieces",
    arguments: [{ ...ID, ...OPTIONAL }, { name: "offset", type: "integer", ...OPTIONAL }],
  }),
  "scannames": describe({
    arity: -2,
    group: "generic",
    flags: ["readonly", "noscript"],
    categories: ["@keyspace", "@read", "@slow"],
    summary: "Iterate over the key names in their order, or over one level of their tree",
    arguments: [
      { name: "cursor", type: "string" },
      { name: "pattern", type: "pattern", token: "MATCH", ...OPTIONAL },
      { name: "count", type: "integer", token: "COUNT", ...OPTIONAL },
      { name: "type", type: "string", token: "TYPE", ...OPTIONAL },
      { name: "delimiter", type: "string", token: "DELIMITER", ...OPTIONAL },
    ],
  }),
  "sentinel": describe({
    ...CONTAINER,
    group: "sentinel",
    summary: "A container for the questions that clients ask of Redis Sentinel",
  }),
  "sentinel|get-master-addr-by-name": describe({
    arity: 3,
    group: "sentinel",
    summary: "Get the address of the leader",
    arguments: [MASTER],
  }),
  "sentinel|masters": describe({
    arity: 2,
    group: "sentinel",
    summary: "Get the state of the leader under each known name",
  }),
  "sentinel|master": describe({
    arity: 3,
    group: "sentinel",
    summary: "Get the state of the leader",
    arguments: [MASTER],
  }),
  "sentinel|replicas": describe({
    arity: 3,
    group: "sentinel",
    summary: "Get the other nodes",
    arguments: [MASTER],
  }),
  "sentinel|slaves": describe({
    arity: 3,
    group: "sentinel",
    summary: "Get the other nodes",
    arguments: [MASTER],
  }),
  "sentinel|sentinels": describe({
    arity: 3,
    group: "sentinel",
    summary: "Get the other nodes as Sentinels",
    arguments: [MASTER],
  }),
  "sentinel|ckquorum": describe({
    arity: 3,
    group: "sentinel",
    summary: "Check whether a leader can be elected",
    arguments: [MASTER],
  }),
  "sentinel|failover": describe({
    arity: 3,
    group: "sentinel",
    summary: "Hand leadership to another voter",
    arguments: [MASTER],
  }),
  "sentinel|myid": describe({
    arity: 2,
    group: "sentinel",
    summary: "Get the id of this node",
  }),
  "sentinel|reset": describe({
    arity: 3,
    group: "sentinel",
    summary: "Count the names that match a pattern",
    arguments: [{ name: "pattern", type: "pattern" }],
  }),
  "sentinel|pending-scripts": describe({
    arity: 2,
    group: "sentinel",
    summary: "Get no scripts: there are none",
  }),
  "sentinel|flushconfig": describe({
    arity: 2,
    group: "sentinel",
    summary: "Do nothing: there is no configuration file",
  }),
  "sentinel|monitor": describe({
    arity: -2,
    group: "sentinel",
    summary: "Refused: the cluster manages its members",
  }),
  "sentinel|remove": describe({
    arity: -2,
    group: "sentinel",
    summary: "Refused: the cluster manages its members",
  }),
  "sentinel|set": describe({
    arity: -2,
    group: "sentinel",
    summary: "Refused: the cluster manages its members",
  }),
  "sentinel|help": describe(HELP),
};
