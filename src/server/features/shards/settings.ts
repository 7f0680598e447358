// The settings in which shards must not differ.
import type { Bytes } from "../../../base/bytes.ts";
import type { ClusterStatus } from "../../../commands/server/cluster_view.ts";
import type { ServeConfig } from "../../config.ts";
import type { ShardOptions } from "./options.ts";
import { unavailableNames } from "../../../commands/renamed.ts";

/** Parameters of CONFIG SET that change what a client gets for its keys. */
const PARAMETERS = [
  "maxmemory-policy",
  "maxmemory",
  "notify-keyspace-events",
  "durability",
  "consistency",
  "pop-delivery",
];

/** The flags of a node that concern shards. */
export type ShardFlags = Pick<ServeConfig, "backup" | "tls" | "futureShard" | "renamedCommands">;

export interface ComparedSettings {
  /** By name. `balsa shard sync` copies them. */
  readonly parameters: Readonly<Record<string, Bytes>>;
  /** The location of the backups; "" without one. */
  readonly backup: string;
  /** Values by the name of a flag. Only a restart changes them. */
  readonly flags: Readonly<Record<string, string>>;
  /** The version of its data. A shard of the previous release does not report it. */
  readonly stateVersion?: number;
}

export function comparedSettings(
  { config, flags: { backup, tls, renamedCommands } }: ShardOptions,
  status: ClusterStatus,
): ComparedSettings {
  const onOrOff = (port: number | "off" = "off") => port === "off" ? "off" : "on";
  return {
    parameters: Object.fromEntries(PARAMETERS.flatMap((name) => config.get(name))),
    stateVersion: status.version,
    backup: status.backup?.place.replace(/\/+$/, "") ?? "",
    flags: {
      "--tls-port": onOrOff(tls?.port),
      "--rename-command": unavailableNames(renamedCommands).join(" "),
      "--enable-debug-command": config.get("enable-debug-command")[0][1],
      "--tls-peers": tls?.peers ?? "off",
      ...onOrOff(tls?.port) === "on" && { "--tls-auth-clients": tls!.authClients },
      ...backup && { "--backup-key-file": backup.keys?.length ? "on" : "off" },
    },
  };
}

/** The names that both records have, with different values. */
export function differingNames(
  a: Readonly<Record<string, string>>,
  b: Readonly<Record<string, string>>,
): string[] {
  return Object.keys(a).filter((name) =>
    // Machines may differ in size, so `maxmemory` differs only if just one shard has a limit.
    name in b &&
    (name === "maxmemory" ? (a[name] === "0") !== (b[name] === "0") : a[name] !== b[name])
  );
}
