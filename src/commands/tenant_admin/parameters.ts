import type { Bytes } from "../../base/bytes.ts";
import { COMMAND_UNITS_MAX, DATABASE_COUNT } from "../../constants.ts";
import type { ErrorReply } from "../../resp/reply.ts";
import type { TenantDefinition, TenantLimits } from "../../storage/metadata/tenants.ts";
import { ACCEPTED_PARAMETERS } from "../config/accepted.ts";
import { CONFIG_PARAMETERS } from "../config/parameters.ts";
import { type ConfigParameter, type ConfigType, integer, memory } from "../config/types.ts";
import { errQuoting, quotedStart } from "../help.ts";
import { UNITS_PER_MS } from "../tenants/work.ts";

const LIMIT_TYPES: Readonly<Record<keyof TenantLimits, ConfigType>> = {
  maxmemory: memory(0n, BigInt(Number.MAX_SAFE_INTEGER)),
  maxclients: integer(0n, 2n ** 31n - 1n),
  "max-rate": integer(0n, 2n ** 31n - 1n),
  "max-indexes": integer(0n, 256n),
  "max-work": integer(1n, BigInt(COMMAND_UNITS_MAX / UNITS_PER_MS)),
};

/** The parameters that have an effect, and a value for each tenant. */
const SETTINGS = [
  "maxmemory-policy",
  "notify-keyspace-events",
  "slowlog-log-slower-than",
  "slowlog-max-len",
] as const;
/**
 * The parameters that this file calls levels. A tenant without its own value for a level inherits
 * the cluster's value.
 */
const LEVELS: readonly string[] = ["durability", "consistency", "pop-delivery"];
/** The parameters of a tenant's REPLICAOF. Only an administrator may read or set them. */
const SOURCE_SETTINGS = [
  "masterauth",
  "masteruser",
  "tls-replication",
  "replica-serve-stale-data",
] as const;
export type SourceSetting = typeof SOURCE_SETTINGS[number];
/** The value of a level that means "inherit the cluster's value". */
const INHERITED_LEVEL = "default";
/** The maximum length of a value that a tenant gives a parameter by CONFIG SET. */
const VALUE_BYTES_MAX = 256;
/** The cap on a tenant's `slowlog-max-len`. */
const SLOW_LOG_MAX = 128;

/** The cluster's parameters that a tenant may read. None is a secret or a path. */
const READABLE = new RegExp(
  "^(timeout|tcp-keepalive|port|tls-port|proto-max-bulk-len|client-.*-limit|maxmemory-samples|" +
    "command-memory-limit|lfu-.*|(hash|list|set|zset|hll|stream|search)-.*|latency-.*|" +
    "slowlog-.*|cluster-(enabled|preferred-endpoint-type)|availability-zone|min-replicas-.*)$",
);

const PARAMETERS_BY_NAME: ReadonlyMap<string | undefined, ConfigParameter> = new Map(
  CONFIG_PARAMETERS.flatMap((each) => [[each.name, each], [each.alias, each]]),
);

/** Whether each tenant has its own value. This includes those without effect for a tenant. */
function isPerTenant(parameter: ConfigParameter): boolean {
  return SETTINGS.some((name) => name === parameter.name) || LEVELS.includes(parameter.name) ||
    ["save", "shutdown-on-sigterm"].includes(parameter.name) ||
    (ACCEPTED_PARAMETERS.includes(parameter) && !parameter.immutable);
}

/** A tenant's value of a parameter. It never depends on the default tenant's. */
export function settingOf(
  { settings }: Pick<TenantDefinition, "settings">,
  name: typeof SETTINGS[number] | SourceSetting,
): Bytes {
  return settings[name] ?? PARAMETERS_BY_NAME.get(name)!.value;
}

/** The parameter of a tenant's REPLICAOF with this name or alias; undefined for other names. */
export function sourceSettingNamed(name: Bytes): SourceSetting | undefined {
  const parameter = PARAMETERS_BY_NAME.get(name.toLowerCase());
  return SOURCE_SETTINGS.find((each) => each === parameter?.name);
}

/** A tenant's own levels by name, or "default" where it inherits the cluster's level. */
export function levelsOf({ settings }: TenantDefinition): Record<string, Bytes> {
  return Object.fromEntries(LEVELS.map((name) => [name, settings[name] ?? INHERITED_LEVEL]));
}

/** Whether a value makes a tenant follow the cluster's level again. */
export function resetsLevel(name: Bytes, value: Bytes | undefined): boolean {
  return LEVELS.includes(name) && value?.toLowerCase() === INHERITED_LEVEL;
}

/** The number of entries that a tenant's slow log keeps. */
export function slowLogLength(tenant: TenantDefinition): number {
  return Math.min(SLOW_LOG_MAX, Number(settingOf(tenant, "slowlog-max-len")));
}

/** What CONFIG GET shows a tenant in place of the cluster's `value`; undefined: nothing. */
export function shownValue(
  tenant: TenantDefinition,
  requestedName: Bytes,
  value: Bytes,
): Bytes | undefined {
  const parameter = PARAMETERS_BY_NAME.get(requestedName.toLowerCase())!;
  const { name } = parameter;
  if (name === "databases") return String(DATABASE_COUNT);
  if (name === "maxmemory") return String(tenant.limits.maxmemory);
  if (name === "maxclients") return String(tenant.limits.maxclients || value);
  if (name === "slowlog-max-len") return String(slowLogLength(tenant));
  if (LEVELS.includes(name)) return tenant.settings[name] ?? value;
  if (!isPerTenant(parameter)) return READABLE.test(name) ? value : undefined;
  return tenant.settings[name] ?? (parameter.type.parse(parameter.value) as { value: Bytes }).value;
}

/** Whether a tenant may give a parameter this value by CONFIG SET. */
export function maySet(parameter: ConfigParameter, value: Bytes): boolean {
  return isPerTenant(parameter) && value.length <= VALUE_BYTES_MAX;
}

/** Parses an administrator's `parameter value …` for a tenant. Returns the canonical forms. */
export function parseTenantParameters(args: readonly Bytes[]): Bytes[] | ErrorReply {
  const types = new Map([
    ...Object.entries(LIMIT_TYPES),
    ...[...SETTINGS, ...LEVELS].map((name) => [name, PARAMETERS_BY_NAME.get(name)!.type] as const),
  ]);
  const pairs: Bytes[] = [];
  for (let at = 0; at < args.length; at += 2) {
    const name = args[at].toLowerCase();
    const type = types.get(name);
    if (type === undefined) {
      const knownNames = [...types.keys()].join(", ");
      return errQuoting(`A tenant has no parameter '${quotedStart(args[at])}': use ${knownNames}`);
    }
    if (resetsLevel(name, args[at + 1])) {
      pairs.push(name, INHERITED_LEVEL);
      continue;
    }
    const parsed = at + 1 < args.length ? type.parse(args[at + 1]) : { error: "it has no value" };
    if ("error" in parsed) return errQuoting(`Invalid ${name}: ${parsed.error}`);
    pairs.push(name, parsed.value);
  }
  return pairs;
}
