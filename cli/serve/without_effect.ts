import { type Bytes, utf8Decode } from "../../src/base/bytes.ts";
import { CONFIG_PARAMETERS } from "../../src/commands/config/parameters.ts";
import type { IneffectiveSetting } from "../../src/commands/config/types.ts";
import type { FlagTable, Settings } from "../flags.ts";
import { SERVE_FLAGS } from "./flags.ts";
import { NODE_FLAGS } from "./parameter_flags.ts";

type ServeSettings = Settings<typeof SERVE_FLAGS> & Readonly<Record<string, unknown>>;

/** Settings that have an effect only together with another one. The first matching row counts. */
const DEPENDENCIES: readonly {
  readonly names: RegExp;
  readonly isMet: (settings: ServeSettings) => boolean;
  readonly reason: string;
}[] = [
  {
    names: /^backup-/,
    isMet: (settings) => settings["backup-to"] !== undefined,
    reason: "there is no --backup-to",
  },
  {
    names: /^backup-(endpoint|region|url-style)$/,
    isMet: (settings) => /^s3:/i.test(settings["backup-to"] ?? ""),
    reason: "--backup-to is not an S3 bucket",
  },
  {
    names: /^dns-server$/,
    isMet: ({ join = [] }) => join.some((target) => target.startsWith("dns:")),
    reason: "--join has no DNS name to look up",
  },
  {
    names: /^(token|readonly-token|metrics-token|trusted-proxies|cors-origin|http-host-names)$/,
    isMet: (settings) => settings["http-port"] !== 0 || Boolean(settings["https-port"]),
    reason: "HTTP is off",
  },
  {
    names: /^plain-http$/,
    isMet: (settings) => settings["http-port"] !== 0,
    reason: "the HTTP port is off",
  },
  {
    names: /^tls-auth-clients$/,
    isMet: (settings) =>
      Boolean(settings["tls-port"] || settings["https-port"]) ||
      settings["tls-auth-clients"] === "no",
    reason: "there is no --tls-port or --https-port",
  },
  {
    names: /^sentinel-announce-port$/,
    isMet: (settings) => Boolean(settings["sentinel-port"]),
    reason: "there is no --sentinel-port",
  },
  {
    names: /^unixsocketperm$/,
    isMet: (settings) => Boolean(settings.unixsocket) || settings.unixsocketperm === "0",
    reason: "there is no --unixsocket",
  },
];

/** The settings of a start that have no effect, whether from flags, environment or file. */
export function settingsWithoutEffect(settings: ServeSettings): readonly IneffectiveSetting[] {
  const parameters = CONFIG_PARAMETERS.flatMap(({ name, whyNoEffect }) => {
    const value = settings[name] as Bytes | undefined;
    const reason = value === undefined ? undefined : whyNoEffect?.(value, value);
    if (reason === undefined) return [];
    // The value of tls-key-file-pass is a secret.
    return [{ name, reason, ...(name.endsWith("-pass") ? {} : { value: utf8Decode(value!) }) }];
  });
  const table: FlagTable = NODE_FLAGS;
  const flags = Object.keys(table).flatMap((name) => {
    if (settings[name] === table[name].default) return [];
    const unmet = DEPENDENCIES.find(({ names, isMet }) => names.test(name) && !isMet(settings));
    return unmet === undefined ? [] : [{ name, reason: unmet.reason }];
  });
  return [...parameters, ...flags];
}
