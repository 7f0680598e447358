import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import process from "node:process";
import { stackOf } from "../../src/base/errors.ts";
import { selfCommand } from "../../src/runtime/self_command.ts";
import type { OtherHost, ServeConfig } from "../../src/server/config.ts";
import { describeUnknown, unknownVariables } from "../environment.ts";
import { groupedFlagHelp, parseCommandLine } from "../flags.ts";
import { allAddresses } from "./all_addresses.ts";
import { recordVolume } from "./image_volume.ts";
import { boundAddresses } from "./bind.ts";
import { renamedCommands } from "./renamed_commands.ts";
import { serveConfig, unusedTlsFiles } from "./config.ts";
import { SERVE_FLAG_GROUPS, SERVE_FLAGS } from "./flags.ts";
import { rewriteConfigFile } from "./rewrite_file.ts";
import {
  CHANGEABLE,
  DESCRIBED_PARAMETERS,
  givenParameters,
  PARAMETER_FLAGS,
} from "./parameter_flags.ts";
import { settingsWithoutEffect } from "./without_effect.ts";
import { ACCEPTED_PARAMETERS } from "../../src/commands/config/accepted.ts";
import { noEffectWarning } from "../../src/commands/config/types.ts";
import { stopRequested } from "./stop_signals.ts";
import { recordMembership } from "./removal.ts";
import { isLoopback } from "../peer_address.ts";
import { redisArguments } from "./redis_arguments.ts";
import { dumpPlace, reportUnloaded } from "./redis_files.ts";
import { examineVolume, type Volume } from "./volume.ts";
import { REDIS_VERSION } from "../../src/constants.ts";
import {
  allowsEmptyPassword,
  bitnamiWarnings,
  disabledCommands,
  redisPassword,
} from "../redis_environment.ts";
import { versionText } from "../version.ts";
import { UsageError } from "../usage_error.ts";
import { messageOf } from "../../src/base/errors.ts";

const HELP_WIDTH = 92;

/**
 * `balsa serve`: runs a node until it is stopped. Returns the exit code. `isRedisServer`: the
 * program was called by that name, and takes its defaults. `isVolume`: the data directory may
 * have unrelated files.
 */
export async function serve(
  args: readonly string[],
  isRedisServer = false,
  isVolume = isRedisServer,
): Promise<number> {
  if (isRedisServer && /^(-v|--version)$/.test(args[0] ?? "")) {
    console.log(`Redis server v=${REDIS_VERSION} ${versionText()}`);
    return 0;
  }
  // A node outlives its terminal: neither the signal nor failing output ends it.
  process.on("SIGHUP", () => {});
  for (const output of [process.stdout, process.stderr]) output.on("error", () => {});
  const unknown = unknownVariables(process.env).map(describeUnknown);
  try {
    return await serveWith(args, unknown, isRedisServer, isVolume);
  } catch (error) {
    // A misspelt variable may be the reason for the error.
    if (error instanceof UsageError) {
      for (const line of unknown) console.error(`balsa: ${line}`);
    }
    throw error;
  }
}

/** A redis-server uses its working directory, and takes no port that an application may need. */
const REDIS_SERVER_DEFAULTS = { BALSA_DATA: ".", BALSA_HTTP_PORT: "0" };

async function serveWith(
  args: readonly string[],
  unknown: readonly string[],
  isRedisServer: boolean,
  isVolume: boolean,
): Promise<number> {
  const line = redisArguments(args, isRedisServer);
  const { settings, positionals, help, differences } = parseCommandLine(
    { ...SERVE_FLAGS, ...PARAMETER_FLAGS },
    {
      args: line.args,
      environment: { ...(isRedisServer && REDIS_SERVER_DEFAULTS), ...process.env },
      readFile: (path) => readFileSync(path === "-" && line.file === "-" ? 0 : path),
      prefersFile: line.file !== undefined,
    },
  );
  if (help) {
    console.log(serveHelp());
    return 0;
  }
  if (positionals.length > 0) throw new UsageError(`serve takes flags only: ${positionals[0]}`);
  // Otherwise the first script in the log would end the node.
  if (typeof WebAssembly === "undefined") {
    throw new UsageError(
      "WebAssembly is turned off in this runtime, and scripts and vector search need it: " +
        "start without --jitless and BUN_JSC_useWasm=0",
    );
  }
  const file = line.file === "-" ? undefined : settings.config;
  const all: Readonly<Record<string, unknown>> = settings;
  if (isRedisServer && all.daemonize === "yes" && line.file !== "-") {
    return await (await import("./daemonize.ts")).daemonize(args);
  }
  const parameters = givenParameters(settings);
  // In Redis, this admits remote clients without a password.
  const insecure = settings.insecure || parameters["protected-mode"] === "no" ||
    allowsEmptyPassword(process.env);
  const inherited = settings.password === undefined ? redisPassword(process.env) : undefined;
  const password = settings.password ?? inherited?.password;
  const volume = examineVolume(settings.data, settings, isVolume || line.file !== undefined);
  const isSocketOnly = isRedisServer && settings.port === 0 && !settings["tls-port"] &&
    Boolean(parameters.unixsocket);
  const hasPorts = !isSocketOnly || settings["http-port"];
  const { main, others } = boundAddresses(hasPorts ? settings.host : SERVE_FLAGS.host.default);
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
  const warnings = bitnamiWarnings(process.env);
  // As Redis's protected mode, which accepts only local clients without a password.
  const isProtected = insecure ||
    (declared.password && (settings.token !== "" || settings["http-port"] === 0));
  const otherHosts = others.filter((each) => isProtected || !isRemote(each));
  for (const { host } of others.filter((each) => !otherHosts.includes(each))) {
    warnings.push(`bind ${host} has no effect without a password or protected-mode no`);
  }
  const renames = [
    ...settings["rename-command"]?.split("\n") ?? [],
    ...disabledCommands(process.env),
  ];
  const config: ServeConfig = {
    ...serveConfig({
      ...settings,
      ...(isRedisServer || line.file !== undefined) && unusedTlsFiles(settings, warnings),
      host,
      insecure,
      password: declared.password,
      data: volume.dataDirectory,
    }),
    ...(isSocketOnly && { port: "off" }),
    otherHosts,
    renamedCommands: renamedCommands(renames, (warning) => warnings.push(warning)),
    dumpPlace: dumpPlace(volume),
    declaredUsers: declared,
    onMembership: (isMember) => recordMembership(volume.dataDirectory, isMember),
    program: selfCommand(),
    parameters,
    withoutEffect,
    ...(file === undefined ? {} : { configFile: resolve(file) }),
    rewriteFile: file === undefined ? undefined : rewriteConfigFile.bind(undefined, file),
  };
  return await run(config, {
    command: [isRedisServer ? "redis-server" : "serve", ...args],
    volume,
    passwordVariable: inherited?.variable,
    warnings: [
      ...unknown,
      ...line.differences,
      ...differences,
      ...warnings,
      ...declared.warnings,
      ...withoutEffect.map(noEffectWarning),
      ...config.backup?.url.startsWith("s3://") ? await awsWarnings() : [],
    ],
  });
}

async function awsWarnings(): Promise<readonly string[]> {
  const { unsupportedAwsSettings } = await import("../../src/node/backups/aws_unsupported.ts");
  try {
    return unsupportedAwsSettings(process.env);
  } catch (error) {
    throw new UsageError(messageOf(error));
  }
}

/** The text of `balsa serve --help`. */
export function serveHelp(): string {
  const { General, ...groups } = SERVE_FLAG_GROUPS;
  const described = Object.keys(DESCRIBED_PARAMETERS);
  const listed = CHANGEABLE.filter((name) => !described.includes(name));
  return [
    "Usage: balsa [serve] [FLAGS]",
    "       redis-server [FILE] [FLAGS]",
    "",
    "Runs a node. Defaults are in parentheses. -h or --help shows this help.",
    "",
    groupedFlagHelp({ ...SERVE_FLAGS, ...PARAMETER_FLAGS }, {
      General,
      "Guarantees (CONFIG SET changes them for the cluster)": described,
      ...groups,
    }),
    "",
    "Redis's parameters are flags too, with values as CONFIG SET takes them:",
    ...wrapped(listed.map((name) => `--${name}`)),
    "",
    "These are accepted, but have no effect. A warning at startup gives the reason:",
    ...wrapped(ACCEPTED_PARAMETERS.map(({ name }) => `--${name}`)),
    "",
    "Each flag but --user and --rename-command is also an environment variable (--http-port:",
    "BALSA_HTTP_PORT). Any flag can be a key in the --config file (a redis.conf, or JSON such as",
    '{"http-port": 8080}). Flags override the environment, which overrides the file. A FILE as the',
    "first argument overrides the environment.",
  ].join("\n");
}

/** Wraps words to the width of the help text. */
function wrapped(words: readonly string[]): string[] {
  const lines = [" "];
  for (const word of words) {
    if (lines.at(-1)!.length + word.length >= HELP_WIDTH) lines.push(" ");
    lines[lines.length - 1] += ` ${word}`;
  }
  return lines;
}

/** What a start needs besides the node's configuration. */
interface Start {
  /** The arguments that repeat this start on another runtime. */
  readonly command: readonly string[];
  readonly volume: Volume;
  /** The variable of a Redis image that gave the password. */
  readonly passwordVariable: string | undefined;
  readonly warnings: readonly string[];
}

async function run(config: ServeConfig, start: Start): Promise<number> {
  const { command, volume, passwordVariable, warnings } = start;
  const { toImport } = volume;
  const [{ createLogger }, { Supervisor }] = await Promise.all([
    import("../../src/server/log.ts"),
    import("./supervisor.ts"),
  ]);
  const logger = createLogger({ level: config.logLevel, format: config.logFormat });
  for (const line of warnings) logger.warn(line);
  if (passwordVariable) logger.info(`using the password from ${passwordVariable}`);
  const supervisor = new Supervisor(config, logger);
  const crash = (error: unknown) => {
    if (supervisor.takes(error)) return;
    logger.error("stopped by an uncaught error", { error: stackOf(error) });
    process.exit(1);
  };
  process.on("uncaughtException", crash);
  process.on("unhandledRejection", crash);

  recordVolume(volume.path);
  const signalled = stopRequested();
  try {
    if (toImport !== undefined) {
      logger.info("importing the data of a redis-server", {
        from: toImport.log ?? toImport.dump,
        to: config.dataDirectory,
      });
      await (await import("./first_import.ts")).importAtFirstStart(config, toImport, volume.files);
    } else reportUnloaded(volume, logger);
    await supervisor.run(signalled);
    logger.info("stopped");
    return 0;
  } catch (error) {
    if (config.sqliteDriver === "auto" && (error as Error).name === "SqliteTooOldError") {
      const { findOtherRuntime, serveElsewhere } = await import("./other_runtime.ts");
      const runtime = findOtherRuntime(process.argv[1]);
      if (runtime !== undefined) {
        logger.info("SQLite of this runtime is too old: continuing on another runtime", {
          on: runtime[0],
        });
        return await serveElsewhere(runtime, command, signalled);
      }
    }
    logger.error(describeStartError(error), errorFields(error));
    return 1;
  }
}

function describeStartError(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const inUse = "code" in error && error.code === "EADDRINUSE";
  const hint = "--port, --http-port and --peer-port choose others";
  return inUse ? `${error.message} (${hint})` : error.message;
}

function errorFields(error: unknown) {
  return error instanceof Error && "code" in error ? { code: String(error.code) } : undefined;
}
