import { OPTIONAL } from "./arguments.ts";
import type { Description, Descriptions } from "./describe.ts";
import { valkeyCommands } from "./valkey.ts";

const ADMIN = ["@admin", "@slow", "@dangerous"];

/** By default, a command of Balsa's own administers the cluster. */
function own(description: Partial<Description> & Pick<Description, "summary">): Description {
  return {
    since: "7.2.0",
    group: "cluster",
    complexity: "O(1)",
    flags: ["admin", "noscript", "loading", "stale"],
    categories: ADMIN,
    ...description,
  };
}

const ID = { name: "id", type: "integer" };
const ADDRESS = { name: "address", type: "string" };
const MASTER = { name: "master-name", type: "string" };
const FORCE = { name: "force", type: "pure-token", token: "FORCE", ...OPTIONAL };
const TENANT = { name: "name", type: "string" };
const PARAMETERS = {
  name: "data",
  type: "block",
  flags: { "~+": ["multiple"] },
  arguments: [{ name: "parameter", type: "string" }, { name: "value", type: "string" }],
};
const READONLY = { name: "readonly", type: "pure-token", token: "READONLY" };
const CONTAINER = { flags: [], categories: ["@slow"] };
const HELP = {
  flags: ["loading", "stale"],
  categories: ["@slow"],
  summary: "Show helpful text about the different subcommands",
};

/** Commands that Redis does not have. */
export const ownCommands: Descriptions = {
  ...valkeyCommands,
  "acl|resttoken": own({
    group: "server",
    flags: ["noscript", "loading", "stale"],
    categories: ADMIN,
    summary: "Return a token by which HTTP requests run as a user",
    arguments: [{ name: "username", type: "string" }, { name: "password", type: "string" }],
  }),
  "client|durability": own({
    group: "connection",
    flags: ["noscript", "loading", "stale"],
    categories: ["@slow", "@connection"],
    summary: "Show or set the durability level of the connection",
    arguments: [{
      name: "level",
      type: "oneof",
      ...OPTIONAL,
      arguments: [
        { name: "disk", type: "pure-token", token: "DISK" },
        { name: "memory", type: "pure-token", token: "MEMORY" },
      ],
    }],
  }),
  "client|consistency": own({
    group: "connection",
    flags: ["noscript", "loading", "stale"],
    categories: ["@slow", "@connection"],
    summary: "Show or set the consistency level of the connection",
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
  "idempotent": own({
    group: "generic",
    flags: ["denyoom", "noscript", "movablekeys"],
    categories: ["@write", "@slow"],
    summary: "Run a write once for a key: repeated, it answers the reply of the first time",
    arguments: [
      { name: "key", type: "string" },
      { name: "ttl-ms", type: "integer" },
      { name: "command", type: "string" },
      { name: "arg", type: "string", flags: { "~+": ["optional", "multiple"] } },
    ],
  }),
  "restorepart": own({
    group: "generic",
    complexity: "O(N) where N is the size of the part",
    flags: [],
    categories: ["@keyspace", "@write", "@slow", "@dangerous"],
    summary: "Add a part to a value that is too large for RESTORE. Used by imports and restores",
    arguments: [{ name: "key", type: "key", key_spec_index: 0 }, { name: "data", type: "string" }],
  }),
  "tenant": own({ ...CONTAINER, summary: "A container for commands on tenants" }),
  "tenant|add": own({
    summary: "Create a tenant, and return its password",
    arguments: [TENANT, { ...PARAMETERS, flags: { "~+": ["optional", "multiple"] } }],
  }),
  "tenant|list": own({
    summary: "Get the limits and the usage of tenants",
    complexity: "O(N) where N is the number of tenants",
    arguments: [{ ...TENANT, ...OPTIONAL }],
  }),
  "tenant|set": own({ summary: "Set the limits of a tenant", arguments: [TENANT, PARAMETERS] }),
  "tenant|rotate": own({
    summary: "Give a tenant a new password",
    arguments: [
      TENANT,
      { ...READONLY, ...OPTIONAL },
      { name: "keep", type: "pure-token", token: "KEEP", ...OPTIONAL },
    ],
  }),
  "tenant|revoke": own({
    summary: "Revoke the old or the read-only passwords of a tenant",
    arguments: [TENANT, {
      name: "which",
      type: "oneof",
      arguments: [{ name: "old", type: "pure-token", token: "OLD" }, READONLY],
    }],
  }),
  "tenant|remove": own({ summary: "Delete a tenant with its data", arguments: [TENANT] }),
  "tenant|replace": own({
    summary: "Replace the data of a tenant by those of another, which is removed",
    arguments: [TENANT, { name: "source", type: "string" }],
  }),
  "tenant|use": own({ summary: "Make the connection one of a tenant", arguments: [TENANT] }),
  "tenant|help": own(HELP),
  "raft.cluster": own({
    ...CONTAINER,
    summary: "A container for commands on the cluster as a whole",
  }),
  "raft.cluster|init": own({
    summary: "Get the id of the cluster that this node has founded",
    arguments: [{ name: "cluster-id", type: "string", ...OPTIONAL }],
  }),
  "raft.cluster|join": own({
    summary: "Answers how a node joins a cluster: when it starts",
    arguments: [{ ...ADDRESS, flags: { "~+": ["multiple"] } }],
  }),
  "raft.cluster|status": own({
    summary: "Get what this node knows of the cluster",
  }),
  "raft.cluster|verify": own({ summary: "Begin to compare the data of all members" }),
  "raft.cluster|clear": own({ summary: "Clear the reports of lost writes" }),
  "raft.cluster|resume": own({ summary: "Serve again after a stop as a second cluster" }),
  "raft.cluster|help": own(HELP),
  "raft.node": own({
    ...CONTAINER,
    summary: "A container for commands on the members of the cluster",
  }),
  "raft.node|add": own({
    summary: "Admit a node as a learner",
    arguments: [ID, ADDRESS],
  }),
  "raft.node|list": own({ summary: "Get the members of the cluster" }),
  "raft.node|promote": own({
    summary: "Make a learner a voter",
    arguments: [ID, FORCE],
  }),
  "raft.node|remove": own({ summary: "Remove a member", arguments: [ID, FORCE] }),
  "raft.node|help": own(HELP),
  "raft.shard": own({ ...CONTAINER, summary: "A container for commands on shards" }),
  "raft.shard|add": own({ summary: "Add an empty cluster as a shard", arguments: [ADDRESS] }),
  "raft.shard|fix": own({ summary: "Give this shard the slots that have no owner" }),
  "raft.shard|remove": own({
    summary: "Remove a shard that has no slots",
    arguments: [{ name: "shard-id", type: "string" }],
  }),
  "raft.shard|sizes": own({
    summary: "Get the number and size of keys by slot",
    arguments: [{ name: "cursor", type: "string" }],
  }),
  "raft.shard|status": own({ summary: "Get the status of all shards" }),
  "raft.shard|sync": own({
    summary: "Give all shards the users, functions and settings of this one",
  }),
  "raft.shard|help": own(HELP),
  "raft.transfer_leader": own({
    summary: "Hand leadership to another voter",
    arguments: [{ ...ID, ...OPTIONAL }],
  }),
  "raft.snapshot": own({ summary: "Take a snapshot on this node" }),
  "raft.backup": own({
    summary: "Copy the data of this node, and read the copy in pieces",
    arguments: [{ ...ID, ...OPTIONAL }, { name: "offset", type: "integer", ...OPTIONAL }],
  }),
  "scannames": own({
    group: "generic",
    flags: ["noscript"],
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
  "sentinel": own({
    ...CONTAINER,
    group: "sentinel",
    summary: "A container for the questions that clients ask of Redis Sentinel",
  }),
  "sentinel|get-master-addr-by-name": own({
    group: "sentinel",
    summary: "Get the address of the leader",
    arguments: [MASTER],
  }),
  "sentinel|masters": own({
    group: "sentinel",
    summary: "Get the state of the leader under each known name",
  }),
  "sentinel|master": own({
    group: "sentinel",
    summary: "Get the state of the leader",
    arguments: [MASTER],
  }),
  "sentinel|replicas": own({
    group: "sentinel",
    summary: "Get the other nodes",
    arguments: [MASTER],
  }),
  "sentinel|slaves": own({
    group: "sentinel",
    summary: "Get the other nodes",
    arguments: [MASTER],
  }),
  "sentinel|sentinels": own({
    group: "sentinel",
    summary: "Get the other nodes as Sentinels",
    arguments: [MASTER],
  }),
  "sentinel|ckquorum": own({
    group: "sentinel",
    summary: "Check whether a leader can be elected",
    arguments: [MASTER],
  }),
  "sentinel|failover": own({
    group: "sentinel",
    summary: "Hand leadership to another voter",
    arguments: [MASTER],
  }),
  "sentinel|myid": own({
    group: "sentinel",
    summary: "Get the id of this node",
  }),
  "sentinel|reset": own({
    group: "sentinel",
    summary: "Count the names that match a pattern",
    arguments: [{ name: "pattern", type: "pattern" }],
  }),
  "sentinel|pending-scripts": own({
    group: "sentinel",
    summary: "Get no scripts: there are none",
  }),
  "sentinel|flushconfig": own({
    group: "sentinel",
    summary: "Do nothing: there is no configuration file",
  }),
  "sentinel|monitor": own({
    group: "sentinel",
    summary: "Refused: the cluster manages its members",
  }),
  "sentinel|remove": own({
    group: "sentinel",
    summary: "Refused: the cluster manages its members",
  }),
  "sentinel|set": own({
    group: "sentinel",
    summary: "Refused: the cluster manages its members",
  }),
  "sentinel|help": own(HELP),
};
