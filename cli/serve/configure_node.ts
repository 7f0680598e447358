import { resolve } from "node:path";
import { utf8Encode } from "../../src/base/bytes.ts";
import { noEffectWarning } from "../../src/commands/config/types.ts";
import type { RenamedCommands } from "../../src/commands/renamed.ts";
import { findCommand } from "../../src/commands/table.ts";
import type { PasswordAlias } from "../../src/server/features/access_control/access_control.ts";
import type { GivenSettings, OtherHost, ServeConfig } from "../../src/server/config.ts";
import type { Environment, FlagTable } from "../flags.ts";
import { hostOf, isLoopback } from "../peer_address.ts";
import {
  allowsEmptyPassword,
  checkUnsupportedVariables,
  disabledCommands,
  redisPassword,
} from "../redis_environment.ts";
import { UsageError } from "../usage_error.ts";
import { allAddresses, boundAddresses } from "./bind.ts";
import { serveConfig, unusedTlsFiles } from "./config.ts";
import { SERVE_FLAGS, type ServeSettings } from "./flags.ts";
import { recordMembership } from "./marker_files.ts";
import { givenParameters } from "./parameter_flags.ts";
import { dumpPlace } from "./redis_files.ts";
import { whyNoSourceTls } from "./restrictions.ts";
import { rewriteConfigFile } from "./rewrite_file.ts";
import { examineVolume, requireRailwayVolume, type Volume } from "./volume.ts";
import { settingsWithoutEffect } from "./without_effect.ts";

/** How a node was started. */
export interface StartContext {
  readonly environment: Environment;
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
  settings: ServeSettings,
  {
    environment,
    given = new Map(),
    isRedisServer = false,
    isLibrary = false,
    isVolume = false,
    redisFile,
  }: StartContext,
): Promise<ConfiguredNode> {
  const file = redisFile === "-" ? undefined : settings.config;
  const parameters = givenParameters(settings);
  // In Redis, `protected-mode no` admits remote clients without a password.
  const insecure = settings.insecure || parameters["protected-mode"] === "no" ||
    allowsEmptyPassword(environment);
  const { password, ...passwordOrigin } = givenPassword(settings, environment, insecure);
  const volume = examineVolume(settings.data, settings, isVolume || redisFile !== undefined);
  if (!isLibrary && !settings.replica) requireRailwayVolume(volume, environment);
  const isSocketOnly = isRedisServer && settings.port === 0 && !settings["tls-port"] &&
    Boolean(parameters.unixsocket);
  // If the user has asked for no TCP port, ignore `bind`, and keep the node on loopback.
  const hasPorts = !isSocketOnly || settings["http-port"] || settings["https-port"];
  const { main, others, isIpv6Only } = boundAddresses(
    hasPorts ? settings.host : SERVE_FLAGS.host.default,
  );
  const host = main === "*" ? await allAddresses() : main;
  const isRemote = (each: OtherHost) => !isLoopback(each.host);
  const declaredUsers = settings.user || parameters["aclfile"]
    ? await (await import("./users.ts")).configuredUsers({
      lines: settings.user,
      parameters,
      directory: volume.path,
      password,
      // Without a password, the node does not listen on remote `others`: see `otherHosts` below.
      needsPassword: !insecure &&
        (!isLoopback(host) || (Boolean(password) && others.some(isRemote))),
    })
    : { users: new Map(), password, warnings: [] };
  const withoutEffect = settingsWithoutEffect(settings);
  const warnings: string[] = [];
  // As Redis's protected mode, which accepts only local clients without a password.
  const mayServeRemoteClients = insecure ||
    (declaredUsers.password && (settings.token !== "" || settings["http-port"] === 0));
  const otherHosts = others.filter((each) => mayServeRemoteClients || !isRemote(each));
  for (const { host } of others.filter((each) => !otherHosts.includes(each))) {
    warnings.push(`bind ${host} has no effect without a password or protected-mode no`);
  }
  // With "::" among the other hosts, the node may advertise an address that is not `host`. The peer
  // port must then listen on all addresses.
  const advertisesOtherHost = settings["cluster-secret"] && settings.advertise &&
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
        password: declaredUsers.password,
        data: volume.dataDirectory,
      },
      isLibrary,
    ),
    passwordAlias: passwordOrigin.alias,
    otherHosts,
    isIpv6Only,
    ...advertisesOtherHost && { peerHost: await allAddresses() },
    renamedCommands: renamedCommands(renames, (warning) => warnings.push(warning)),
    dumpPlace: dumpPlace(volume),
    declaredUsers,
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
    passwordVariable: passwordOrigin.variable,
    warnings: [
      ...passwordOrigin.warnings,
      ...checkUnsupportedVariables(environment, config),
      ...warnings,
      ...hostWarnings(config),
      ...declaredUsers.warnings,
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

/**
 * A node's password. Stray characters, such as spaces or a byte order mark, are kept, because
 * applications that read the same file may send them.
 */
interface GivenPassword {
  readonly password: string | undefined;
  /** The password without stray characters, if it has some. Both are accepted. */
  readonly alias?: PasswordAlias;
  /** The Redis image variable that the password came from. */
  readonly variable?: string;
  readonly warnings: readonly string[];
}

/** The password of the settings, or else of a Redis image's variables. Throws UsageError. */
export function givenPassword(
  settings: ServeSettings,
  environment: Environment,
  mayBeEmpty: boolean,
): GivenPassword {
  const { password, config } = settings;
  const hasDirectives = config !== undefined && !config.endsWith(".json");
  const warnings = hasDirectives ? equalsSignWarnings(settings) : [];
  const imagePassword = password === undefined ? redisPassword(environment) : undefined;
  if (imagePassword === undefined) {
    // The line `password = x` sets the password "= x". Accept "x" too.
    const alias = hasDirectives && password
      ? aliasOf(password, password.replace(/^= /, ""))
      : undefined;
    return { password, alias, warnings };
  }
  const { secret, verbatim, variable, problem } = imagePassword;
  if (secret === "" && !mayBeEmpty) {
    throw new UsageError(`${problem}. For no password, set ALLOW_EMPTY_PASSWORD=yes`);
  }
  if (problem !== undefined) warnings.push(problem);
  return { password: verbatim, alias: aliasOf(verbatim, secret), variable, warnings };
}

function aliasOf(password: string, cleanPassword: string): PasswordAlias | undefined {
  if (cleanPassword === password || cleanPassword === "") return undefined;
  return { alias: utf8Encode(cleanPassword), password: utf8Encode(password) };
}

function equalsSignWarnings(settings: Readonly<Record<string, unknown>>): string[] {
  return Object.entries(SERVE_FLAGS as FlagTable)
    .filter(([name, flag]) => flag.secret && String(settings[name]).startsWith("="))
    .map(([name]) => `the ${name} begins with "=": in ${settings.config}, write ${name} VALUE`);
}

/**
 * Commands that a redis.conf would not mention, each with the commands that it can replace. Such a
 * command is disabled too if all of those are renamed or disabled.
 */
const EQUIVALENT_COMMANDS: Readonly<Record<string, readonly string[]>> = {
  sflush: ["flushall", "flushdb"],
  scannames: ["keys", "scan"],
  clusterscan: ["scan"],
  restorepart: ["restore"],
};

/**
 * Applies lines of the form "NAME NEW", or "NAME" to disable a command, in order. Undefined if they
 * change nothing. Throws UsageError.
 */
function renamedCommands(
  lines: readonly string[],
  warn: (warning: string) => void,
): RenamedCommands | undefined {
  // For each changed name, the command that it runs now, or "" for none.
  const originalByName = new Map<string, string>();
  const originalOf = (name: string) => originalByName.get(name) ?? findCommand(name)?.name ?? "";
  for (const line of lines.map((each) => each.trim()).filter((each) => each !== "")) {
    const [, name, newName] = /^(\S+)\s*(.*)$/s.exec(utf8Encode(line).toLowerCase())!;
    const original = originalOf(name);
    if (name.includes("|")) {
      throw new UsageError(`rename-command ${name}: for a subcommand, use the ACL rule -${name}`);
    }
    if (original === "") {
      warn(`rename-command ${name} has no effect: there is no such command`);
      continue;
    }
    originalByName.set(name, "");
    if (newName === "") continue;
    if (originalOf(newName) !== "") {
      throw new UsageError(`rename-command ${name}: another command has the new name`);
    }
    originalByName.set(newName, original);
  }
  for (const [name, others] of Object.entries(EQUIVALENT_COMMANDS)) {
    const areAllRenamed = others.every((other) => originalOf(other) !== other);
    if (areAllRenamed && !originalByName.has(name)) originalByName.set(name, "");
  }
  return originalByName.size > 0 ? originalByName : undefined;
}
