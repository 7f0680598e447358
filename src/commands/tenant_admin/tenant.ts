import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply, MapReply, type Reply, SYNTAX_ERROR } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import type { TenantDefinition } from "../../storage/metadata/tenants.ts";
import { hashPassword } from "../../storage/metadata/users.ts";
import type { ContainerCommand } from "../command.ts";
import { localContainer, type LocalRun, type LocalTraits } from "../define_local.ts";
import { helpReply } from "../help.ts";
import type { LocalContext, NodeView } from "../local_context.ts";
import { optionName } from "../parse.ts";
import { shortShardId } from "../../base/placement.ts";
import { DEFAULT_LIMITS } from "../tenants/limits.ts";
import { newTenantPassword } from "../tenants/passwords.ts";
import { noSuchTenant } from "./change.ts";
import { levelsOf, parseTenantParameters, settingOf } from "./parameters.ts";

const VALID_NAME = /^[A-Za-z0-9][\w.-]{0,63}$/;
const INVALID_NAME = err(
  "A tenant's name has 1 to 64 letters, digits, '.', '-' and '_', begins with a letter or digit, " +
    "and is not 'default'",
);

/** TENANT ADD name [parameter value …] */
function add({ node }: LocalContext, [, , name, ...args]: readonly Bytes[]): ReturnType<LocalRun> {
  const pairs = parseTenantParameters(args);
  if (pairs instanceof ErrorReply) return pairs;
  // The log entry includes the default limits, so that a later release can change the defaults.
  const defaults = Object.entries(DEFAULT_LIMITS).flat().map(String);
  return withNewPassword(node, "add", name, [...defaults, ...pairs]);
}

/** TENANT SET name parameter value [parameter value …] */
function set({ node }: LocalContext, [, , name, ...args]: readonly Bytes[]): ReturnType<LocalRun> {
  const pairs = parseTenantParameters(args);
  return pairs instanceof ErrorReply ? pairs : node.tenants.change(["set", name, ...pairs]);
}

/** TENANT ROTATE name [READONLY] [KEEP] */
function rotate({ node }: LocalContext, argv: readonly Bytes[]): ReturnType<LocalRun> {
  const options = argv.slice(3).map(optionName);
  if (options.some((option) => option !== "readonly" && option !== "keep")) return SYNTAX_ERROR;
  return withNewPassword(node, "rotate", argv[2], options);
}

/** TENANT REVOKE name OLD|READONLY */
function revoke({ node }: LocalContext, argv: readonly Bytes[]): ReturnType<LocalRun> {
  const which = optionName(argv[3]);
  if (which !== "old" && which !== "readonly") return SYNTAX_ERROR;
  return node.tenants.change(["revoke", argv[2], which]);
}

/** Runs a step with the hash of a new password. Only the reply has the password itself. */
async function withNewPassword(
  node: NodeView,
  step: Bytes,
  name: Bytes,
  args: readonly Bytes[],
): Promise<Reply> {
  const password = newTenantPassword(node.acl.randomHex);
  const reply = await node.tenants.change([step, name, hashPassword(password), ...args]);
  if (reply instanceof ErrorReply) return reply;
  return new MapReply([["name", name], ["password", password], ["token", password]]);
}

/** TENANT LIST [name] */
async function list({ node, client }: LocalContext, argv: readonly Bytes[]): Promise<Reply> {
  if (argv.length > 3) return SYNTAX_ERROR;
  const all = await node.tenants.list(client);
  if (all instanceof ErrorReply) return all;
  const listed = all.filter(({ name }) => argv.length === 2 || name === argv[2]);
  if (argv.length === 3 && listed.length === 0) return noSuchTenant(argv[2]);
  return listed.sort((a, b) => a.name < b.name ? -1 : 1).map((each) => describeTenant(node, each));
}

/** A tenant's entry in TENANT LIST. */
export function describeTenant(
  node: Pick<NodeView, "tenants" | "shards">,
  tenant: TenantDefinition,
): MapReply {
  const { keys, usedBytes, indexes, connections, commands, rejected } = node.tenants.usage(tenant);
  const { table } = node.shards;
  const readOnlyCount = tenant.credentials.filter(({ isReadOnly }) => isReadOnly).length;
  return new MapReply(Object.entries({
    name: tenant.name,
    id: tenant.id,
    ...table.isSharded && { shard: shortShardId(table.homeOf(tenant.id) ?? "spread") },
    keys,
    "used-memory": usedBytes,
    indexes,
    connections,
    commands,
    rejected,
    passwords: tenant.credentials.length - readOnlyCount,
    "readonly-passwords": readOnlyCount,
    ...tenant.limits,
    "maxmemory-policy": settingOf(tenant, "maxmemory-policy"),
    "notify-keyspace-events": settingOf(tenant, "notify-keyspace-events"),
    ...levelsOf(tenant),
  }));
}

/** Checks the name in a subcommand's first argument. */
function withValidName(run: LocalRun): LocalRun {
  return (context, argv) =>
    VALID_NAME.test(argv[2]) && argv[2] !== "default" ? run(context, argv) : INVALID_NAME;
}

/** A subcommand whose arguments are those of its step. */
function step(name: Bytes): LocalRun {
  return withValidName(({ node }, argv) => node.tenants.change([name, ...argv.slice(2)]));
}

const HELP_LINES = [
  "ADD <name> [<parameter> <value> ...]",
  "    Create a tenant, and return its password, which is also its HTTP token.",
  "LIST [<name>]",
  "    Return the limits and the usage of all tenants, or of one.",
  "SET <name> <parameter> <value> [<parameter> <value> ...]",
  "    Set maxmemory, maxmemory-policy, maxclients, max-rate, max-indexes, max-work,",
  "    durability, consistency, pop-delivery, notify-keyspace-events,",
  "    slowlog-log-slower-than or slowlog-max-len.",
  "ROTATE <name> [READONLY] [KEEP]",
  "    Return a new password, or a new read-only one. With KEEP the earlier ones stay valid.",
  "REVOKE <name> (OLD|READONLY)",
  "    Revoke the passwords that KEEP has kept, or all read-only ones.",
  "REMOVE <name>",
  "    Delete a tenant with all its data, and close its connections.",
  "REPLACE <name> <source>",
  "    Replace all data of a tenant by those of <source>, which is removed.",
  "USE <name>",
  "    Continue this connection as one of the tenant, until AUTH or RESET.",
];

const TRAITS: LocalTraits = { inMulti: "refused", needsAllKeys: () => true };
const use: LocalRun = ({ node, client }, argv) => node.tenants.use(client, argv[2]);

/** The command TENANT. Redis does not have it. */
export const tenantCommand: ContainerCommand = {
  ...localContainer("tenant", [
    ["add", -3, withValidName(add), TRAITS],
    ["list", -2, list, TRAITS],
    ["set", -5, withValidName(set), TRAITS],
    ["rotate", -3, withValidName(rotate), TRAITS],
    ["revoke", 4, withValidName(revoke), TRAITS],
    ["remove", 3, step("remove"), TRAITS],
    ["replace", 4, step("replace"), TRAITS],
    ["use", 3, withValidName(use), { ...TRAITS, noHttp: true }],
    ["help", 2, () => helpReply("TENANT", HELP_LINES)],
  ]),
  since: SINCE.tenants,
};
