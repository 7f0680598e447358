import { resolve } from "node:path";
import type { GivenSettings, OtherHost, ServeConfig } from "../../src/server/config.ts";
import type { Settings } from "../flags.ts";
import { allAddresses } from "./all_addresses.ts";
import { boundAddresses } from "./bind.ts";
import { givenPassword } from "./password.ts";
import { renamedCommands } from "./renamed_commands.ts";
import { serveConfig, unusedTlsFiles } from "./config.ts";
import { SERVE_FLAGS } from "./flags.ts";
import { rewriteConfigFile } from "./rewrite_file.ts";
import { givenParameters } from "./parameter_flags.ts";
import { settingsWithoutEffect } from "./without_effect.ts";
import { noEffectWarning } from "../../src/commands/config/types.ts";
import { recordMembership } from "./removal.ts";
import { hostOf, isLoopback } from "../peer_address.ts";
import { whyNoSourceTls } from "./restrictions.ts";
import { dumpPlace } from "./redis_files.ts";
import { examineVolume, requireRailwayVolume, type Volume } from "./volume.ts";
import { allowsEmptyPassword, disabledCommands, unreadVariables } from "../redis_environment.ts";

/** How a node was started. */
export interface Caller {
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly given?: GivenSettings;
  readonly isRedisServer?: boolean;
  /** Whether `startBalsa` runs the node in a thread of another program. */
  readonly isLibrary?: boolean;
  /** Whether the data directory may have unrelated files. */
  readonly isVolume?: boolean;
  /** The configuration file of the first argument; "-" is standard input. */
  readonly redisFile?: string;
}

export interface ConfiguredNode {
  readonly config: ServeConfig;
  readonly volume: Volume;
  /** The variable of a Redis image that gave the password. */
  readonly passwordVariable: string | undefined;
  readonly warnings: readonly string[];
}

/** Completes a node's configuration with its parameters, users and files. Throws UsageError. */
export async function configureNode(
  settings: Settings<typeof SERVE_FLAGS>,
  {
    environment,
    given = new Map(),
    isRedisServer = false,
    isLibrary = false,
    isVolume = false,
    redisFile,
  }: Caller,
): Promise<ConfiguredNode> {
  const file = redisFile === "-" ? undefined : settings.config;
  const parameters = givenParameters(settings);
  // In Redis, `protected-mode no` admits remote clients without a password.
  const insecure = settings.insecure || parameters["protected-mode"] === "no" ||
    allowsEmptyPassword(environment);
  const { password, ...origin } = givenPassword(settings, environment, insecure);
  const volume = examineVolume(settings.data, settings, isVolume || redisFile !== undefined);
  if (!isLibrary && !settings.replica) requireRailwayVolume(volume, environment);
  const isSocketOnly = isRedisServer && settings.port === 0 && !settings["tls-port"] &&
    Boolean(parameters.unixsocket);
  const hasPorts = !isSocketOnly || settings["http-port"] || settings["https-port"];
  const { main, others, isIpv6Only } = boundAddresses(
    hasPorts ? settings.host : SERVE_FLAGS.host.default,
  );
  const host = main === "*" ? await allAddresses() : main;
  const isRemote = (each: OtherHost) => !isLoopback(each.host);
  const declared = settings.user || parameters["aclfile"]
    ? await (await import("./users.ts")).configuredUsers({
      lines: settings.user,
      parameters,
      directory: volume.path,
      password,
      needsPassword: !insecure &&
        (!isLoopback(host) || (Boolean(password) && others.some(isRemote))),
    })
    : { users: new Map(), password, warnings: [] };
  const withoutEffect = settingsWithoutEffect(settings);
  const warnings: string[] = [];
  // As Redis's protected mode, which accepts only local clients without a password.
  const isProtected = insecure ||
    (declared.password && (settings.token !== "" || settings["http-port"] === 0));
  const otherHosts = others.filter((each) => isProtected || !isRemote(each));
  for (const { host } of others.filter((each) => !otherHosts.includes(each))) {
    warnings.push(`bind ${host} has no effect without a password or protected-mode no`);
  }
  // If "::" is among the later addresses, the advertised address may differ from the first.
  const isPeerElsewhere = settings["cluster-secret"] && settings.advertise &&
    otherHosts.some((each) => each.host === "::") && hostOf(settings.advertise) !== host;
  const renames = [
    ...settings["rename-command"]?.split("\n") ?? [],
    ...disabledCommands(environment),
  ];
  const config: ServeConfig = {
    ...serveConfig(
      {
        ...settings,
        ...(isRedisServer || redisFile !== undefined) && unusedTlsFiles(settings, warnings),
        host,
        insecure,
        password: declared.password,
        data: volume.dataDirectory,
      },
      isLibrary,
    ),
    passwordAlias: origin.alias,
    otherHosts,
    isIpv6Only,
    ...isPeerElsewhere && { peerHost: await allAddresses() },
    renamedCommands: renamedCommands(renames, (warning) => warnings.push(warning)),
    dumpPlace: dumpPlace(volume),
    declaredUsers: declared,
    onMembership: (isMember) => recordMembership(volume.dataDirectory, isMember),
    parameters,
    given,
    whyNoSourceTls: whyNoSourceTls(settings),
    withoutEffect,
    ...(file === undefined ? {} : { configFile: resolve(file) }),
    rewriteFile: file === undefined ? undefined : rewriteConfigFile.bind(undefined, file),
  };
  return {
    config,
    volume,
    passwordVariable: origin.variable,
    warnings: [
      ...origin.warnings,
      ...unreadVariables(environment, config),
      ...warnings,
      ...hostWarnings(config),
      ...declared.warnings,
      ...withoutEffect.map(noEffectWarning),
    ],
  };
}

/** Warns if a loopback-only node has remote peer addresses. A tunnel or a name may still work. */
function hostWarnings({ host, advertise, join }: ServeConfig): readonly string[] {
  const remote = [advertise, ...join].find((each) => each !== "" && !isLoopback(hostOf(each)));
  if (remote === undefined || !isLoopback(host)) return [];
  return [
    `${remote === advertise ? "--advertise" : "--join"} has ${remote}, but this node listens on ` +
    `${host} only: for other machines to reach it, set --host 0.0.0.0 and --advertise ADDRESS`,
  ];
}
