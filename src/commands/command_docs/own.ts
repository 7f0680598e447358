import { block, MULTIPLE, oneOf, OPTIONAL, type Syntax } from "./arguments.ts";
import type { Description, Descriptions } from "./describe.ts";
import { valkeyCommands } from "./valkey.ts";

/** By default, a command of Balsa's own administers the cluster. */
function own(description: Partial<Description> & Pick<Description, "summary">): Description {
  return {
    since: "7.2.0",
    group: "cluster",
    complexity: "O(1)",
    flags: ["admin", "noscript", "loading", "stale"],
    categories: ["@admin", "@slow", "@dangerous"],
    ...description,
  };
}

/** A subcommand of SENTINEL. */
function sentinel(summary: string, syntax?: Syntax): Description {
  return own({ group: "sentinel", summary, arguments: syntax });
}

const PARAMETERS = block("data", MULTIPLE, "parameter value");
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
    summary: "Return a token by which HTTP requests run as a user",
    arguments: "username password",
  }),
  "client|durability": own({
    group: "connection",
    flags: ["noscript", "loading", "stale"],
    categories: ["@slow", "@connection"],
    summary: "Show or set the durability level of the connection",
    arguments: [oneOf("level", "DISK|MEMORY")],
  }),
  "client|consistency": own({
    group: "connection",
    flags: ["noscript", "loading", "stale"],
    categories: ["@slow", "@connection"],
    summary: "Show or set the consistency level of the connection",
    arguments: [oneOf("level", "LINEARIZABLE|LEASE|STALE"), "[age]"],
  }),
  "client|maint_notifications": own({
    group: "connection",
    flags: ["noscript", "loading", "stale"],
    categories: ["@slow", "@connection"],
    summary: "Control whether the connection is told of failovers that delay its replies",
    arguments: "enabled:<ON|OFF> [MOVING-ENDPOINT-TYPE endpoint-type]",
  }),
  "idempotent": own({
    group: "generic",
    flags: ["denyoom", "noscript", "movablekeys"],
    categories: ["@write", "@slow"],
    summary: "Run a write once for a key: repeated, it answers the reply of the first time",
    arguments: "key ttl-ms# command [arg]...",
  }),
  "restorepart": own({
    group: "generic",
    complexity: "O(N) where N is the size of the part",
    flags: [],
    categories: ["@keyspace", "@write", "@slow", "@dangerous"],
    summary: "Add a part to a value that is too large for RESTORE. Used by imports and restores",
    arguments: "key@ data",
  }),
  "tenant": own({ ...CONTAINER, summary: "A container for commands on tenants" }),
  "tenant|add": own({
    summary: "Create a tenant, and return its password",
    arguments: ["name", { ...PARAMETERS, flags: { "~+": ["optional", "multiple"] } }],
  }),
  "tenant|list": own({
    summary: "Get the limits and the usage of tenants",
    complexity: "O(N) where N is the number of tenants",
    arguments: "[name]",
  }),
  "tenant|set": own({ summary: "Set the limits of a tenant", arguments: ["name", PARAMETERS] }),
  "tenant|rotate": own({
    summary: "Give a tenant a new password",
    arguments: "name [READONLY] [KEEP]",
  }),
  "tenant|revoke": own({
    summary: "Revoke the old or the read-only passwords of a tenant",
    arguments: "name which:<OLD|READONLY>",
  }),
  "tenant|remove": own({ summary: "Delete a tenant with its data", arguments: "name" }),
  "tenant|replace": own({
    summary: "Replace the data of a tenant by those of another, which is removed",
    arguments: "name source",
  }),
  "tenant|use": own({ summary: "Make the connection one of a tenant", arguments: "name" }),
  "tenant|help": own(HELP),
  "raft.cluster": own({
    ...CONTAINER,
    summary: "A container for commands on the cluster as a whole",
  }),
  "raft.cluster|init": own({
    summary: "Get the id of the cluster that this node has founded",
    arguments: "[cluster-id]",
  }),
  "raft.cluster|join": own({
    summary: "Answers how a node joins a cluster: when it starts",
    arguments: "address...",
  }),
  "raft.cluster|status": own({ summary: "Get what this node knows of the cluster" }),
  "raft.cluster|verify": own({ summary: "Begin to compare the data of all members" }),
  "raft.cluster|clear": own({ summary: "Clear the reports of lost writes" }),
  "raft.cluster|resume": own({ summary: "Serve again after a stop as a second cluster" }),
  "raft.cluster|help": own(HELP),
  "raft.node": own({
    ...CONTAINER,
    summary: "A container for commands on the members of the cluster",
  }),
  "raft.node|add": own({ summary: "Admit a node as a learner", arguments: "id# address" }),
  "raft.node|list": own({ summary: "Get the members of the cluster" }),
  "raft.node|promote": own({ summary: "Make a learner a voter", arguments: "id# [FORCE]" }),
  "raft.node|remove": own({ summary: "Remove a member", arguments: "id# [FORCE]" }),
  "raft.node|help": own(HELP),
  "raft.shard": own({ ...CONTAINER, summary: "A container for commands on shards" }),
  "raft.shard|add": own({ summary: "Add an empty cluster as a shard", arguments: "address" }),
  "raft.shard|dependents": own({
    summary: "Get what spreading a tenant would end on this node",
    arguments: "tenant",
  }),
  "raft.shard|keepwhole": own({ summary: "Have rebalances leave the default tenant on one shard" }),
  "raft.shard|move": own({
    summary: "Move slots of any tenants to another shard",
    arguments: "shard-id first last",
  }),
  "raft.shard|moves": own({ summary: "Get the running and recent moves of this shard" }),
  "raft.shard|spread": own({ summary: "Make a tenant a Redis Cluster", arguments: "tenant" }),
  "raft.shard|fix": own({ summary: "Give this shard the slots that have no owner" }),
  "raft.shard|remove": own({ summary: "Remove a shard that has no slots", arguments: "shard-id" }),
  "raft.shard|sizes": own({
    summary: "Get the number and size of keys by slot",
    arguments: "cursor",
  }),
  "raft.shard|status": own({ summary: "Get the status of all shards" }),
  "raft.shard|sync": own({
    summary: "Give all shards the users, functions and settings of this one",
  }),
  "raft.shard|help": own(HELP),
  "raft.transfer_leader": own({ summary: "Hand leadership to another voter", arguments: "[id#]" }),
  "raft.snapshot": own({ summary: "Take a snapshot on this node" }),
  "raft.backup": own({
    summary: "Copy the data of this node, and read the copy in pieces",
    arguments: "[id#] [offset#]",
  }),
  "scannames": own({
    group: "generic",
    flags: ["noscript"],
    categories: ["@keyspace", "@read", "@slow"],
    summary: "Iterate over the key names in their order, or over one level of their tree",
    arguments: [
      "cursor",
      { name: "pattern", type: "pattern", token: "MATCH", ...OPTIONAL },
      "[COUNT count#] [TYPE type] [DELIMITER delimiter]",
    ],
  }),
  "sentinel": own({
    ...CONTAINER,
    group: "sentinel",
    summary: "A container for the questions that clients ask of Redis Sentinel",
  }),
  "sentinel|get-master-addr-by-name": sentinel("Get the address of the leader", "master-name"),
  "sentinel|masters": sentinel("Get the state of the leader under each known name"),
  "sentinel|master": sentinel("Get the state of the leader", "master-name"),
  "sentinel|get-primary-addr-by-name": sentinel("Get the address of the leader", "primary-name"),
  "sentinel|primaries": sentinel("Get the state of the leader under each known name"),
  "sentinel|primary": sentinel("Get the state of the leader", "primary-name"),
  "sentinel|replicas": sentinel("Get the other nodes", "master-name"),
  "sentinel|slaves": sentinel("Get the other nodes", "master-name"),
  "sentinel|sentinels": sentinel("Get the other nodes as Sentinels", "master-name"),
  "sentinel|ckquorum": sentinel("Check whether a leader can be elected", "master-name"),
  "sentinel|failover": sentinel("Hand leadership to another voter", "master-name"),
  "sentinel|myid": sentinel("Get the id of this node"),
  "sentinel|reset": sentinel("Count the names that match a pattern", [{
    name: "pattern",
    type: "pattern",
  }]),
  "sentinel|pending-scripts": sentinel("Get no scripts: there are none"),
  "sentinel|flushconfig": sentinel("Do nothing: there is no configuration file"),
  "sentinel|monitor": sentinel("Refused: the cluster manages its members"),
  "sentinel|remove": sentinel("Refused: the cluster manages its members"),
  "sentinel|set": sentinel("Refused: the cluster manages its members"),
  "sentinel|help": own(HELP),
};
