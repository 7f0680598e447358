import { DEFAULT_LIMITS } from "../../src/commands/tenants/limits.ts";
import { ADMIN_FLAGS } from "../admin/flags.ts";
import { SERVER_FLAGS } from "../data/flags.ts";
import type { Flag, FlagTable } from "../flags.ts";
import * as kinds from "../value_kinds.ts";

/**
 * A limit's flag. The server validates the value. It is not read from the environment, because
 * BALSA_MAXMEMORY and the like are settings of a node.
 */
function limit(placeholder: string, help: string, initial: string | number): Flag<string> {
  return {
    kind: kinds.name(placeholder),
    help: `${help} (initially ${initial})`,
    notInEnvironment: true,
  };
}

/** The flags of all subcommands of `balsa tenant`. */
export const TENANT_FLAGS = {
  ...SERVER_FLAGS,
  json: ADMIN_FLAGS.json,
} as const satisfies FlagTable;

/** The parameters of TENANT ADD and TENANT SET. */
export const LIMIT_FLAGS: FlagTable = {
  maxmemory: limit("SIZE", "size of its data, as 500mb; 0 = no limit", DEFAULT_LIMITS.maxmemory),
  "maxmemory-policy": limit("POLICY", "eviction policy at that size", "noeviction"),
  maxclients: limit("N", "connections to each node; 0 = no limit", DEFAULT_LIMITS.maxclients),
  "max-rate": limit("N", "commands a second per node; 0 = no limit", DEFAULT_LIMITS["max-rate"]),
  "max-indexes": limit("N", "search indexes", DEFAULT_LIMITS["max-indexes"]),
  "max-work": limit("MS", "work of a command, script or transaction", DEFAULT_LIMITS["max-work"]),
  durability: limit("LEVEL", "disk, memory, or default to follow the cluster", "default"),
  consistency: limit("LEVEL", "linearizable, lease, or default to follow the cluster", "default"),
  "pop-delivery": limit("MODE", "at-most-once, at-least-once, or default", "default"),
};
