import { existsSync, readFileSync } from "node:fs";
import process from "node:process";
import { stackOf } from "../../src/base/errors.ts";
import { selfCommand } from "../../src/runtime/self_command.ts";
import type { ServeConfig } from "../../src/server/config.ts";
import { describeUnknown, unknownVariables } from "../environment.ts";
import { groupedFlagHelp, parseCommandLine } from "../flags.ts";
import { SERVE_FLAG_GROUPS } from "./flags.ts";
import { recordVolume } from "./marker_files.ts";
import { CHANGEABLE_PARAMETERS, DESCRIBED_PARAMETERS, NODE_FLAGS } from "./parameter_flags.ts";
import { ACCEPTED_PARAMETERS } from "../../src/commands/config/accepted.ts";
import { stopRequested } from "./stop_signals.ts";
import { type ConfiguredNode, configureNode } from "./configure_node.ts";
import { redisArguments } from "./redis_arguments.ts";
import { reportUnloaded } from "./redis_files.ts";
import { REDIS_VERSION } from "../../src/constants.ts";
import { versionText } from "../version.ts";
import { keepOwner } from "../keep_owner.ts";
import { UsageError } from "../usage_error.ts";
import { messageOf } from "../../src/base/errors.ts";
import { hideSecrets } from "../process_list.ts";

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
  // A node must outlive its terminal, so ignore SIGHUP and output errors.
  process.on("SIGHUP", () => {});
  for (const output of [process.stdout, process.stderr]) output.on("error", () => {});
  const variableWarnings = unknownVariables(process.env).map(describeUnknown);
  try {
    return await serveWith(args, variableWarnings, isRedisServer, isVolume);
  } catch (error) {
    // A misspelt variable may be the reason for the error.
    if (error instanceof UsageError) {
      for (const line of variableWarnings) console.error(`balsa: ${line}`);
    }
    throw error;
  }
}

/** Like redis-server, use the working directory, and open no HTTP port that an app may need. */
const REDIS_SERVER_DEFAULTS = { BALSA_DATA: ".", BALSA_HTTP_PORT: "0" };

async function serveWith(
  args: readonly string[],
  variableWarnings: readonly string[],
  isRedisServer: boolean,
  isVolume: boolean,
): Promise<number> {
  const secretWarnings = hideSecrets(NODE_FLAGS, args);
  // The same arguments in the form of `balsa serve`.
  const converted = redisArguments(args, isRedisServer);
  const flagWarnings: string[] = [];
  const { settings, positionals, help, differences, given } = parseCommandLine(NODE_FLAGS, {
    args: converted.args,
    environment: { ...(isRedisServer && REDIS_SERVER_DEFAULTS), ...process.env },
    readFile: (path) => readFileSync(path === "-" && converted.file === "-" ? 0 : path),
    prefersFile: converted.file !== undefined,
    warn: (text) => flagWarnings.push(text),
  });
  if (help) {
    console.log(serveHelp());
    return 0;
  }
  if (positionals.length > 0) throw new UsageError(`serve takes flags only: ${positionals[0]}`);
  // Fail now, because the first script in the log would otherwise crash the node.
  if (typeof WebAssembly === "undefined") {
    throw new UsageError(
      "WebAssembly is turned off in this runtime, and scripts and vector search need it: " +
        "start without --jitless and BUN_JSC_useWasm=0",
    );
  }
  const untypedSettings: Readonly<Record<string, unknown>> = settings;
  if (isRedisServer && untypedSettings.daemonize === "yes" && converted.file !== "-") {
    return await (await import("./daemonize.ts")).daemonize(args);
  }
  const { config: nodeConfig, ...start } = await configureNode(settings, {
    environment: process.env,
    given,
    isRedisServer,
    isVolume,
    redisFile: converted.file,
  });
  const config = { ...nodeConfig, program: selfCommand() };
  return await run(config, {
    command: [isRedisServer ? "redis-server" : "serve", ...args],
    ...start,
    warnings: [
      ...variableWarnings,
      ...secretWarnings,
      ...converted.differences,
      ...differences,
      ...flagWarnings,
      ...start.warnings,
      ...config.backup?.url.startsWith("s3://") ? await awsWarnings() : [],
    ],
  });
}

async function awsWarnings(): Promise<readonly string[]> {
  const { unsupportedAwsSettings } = await import("../../src/node/backups/aws_profile.ts");
  try {
    return await unsupportedAwsSettings(process.env);
  } catch (error) {
    throw new UsageError(messageOf(error));
  }
}

/** The text of `balsa serve --help`. */
export function serveHelp(): string {
  const { General, ...groups } = SERVE_FLAG_GROUPS;
  const described = Object.keys(DESCRIBED_PARAMETERS);
  const listed = CHANGEABLE_PARAMETERS.filter((name) => !described.includes(name));
  return [
    "Usage: balsa [serve] [FLAGS]",
    "       redis-server [FILE] [FLAGS]",
    "",
    "Runs a node. Defaults are in parentheses. -h or --help shows this help.",
    "",
    groupedFlagHelp(NODE_FLAGS, {
      General,
      "Guarantees (CONFIG SET changes them for the cluster)": described,
      ...groups,
    }),
    "",
    "Redis's parameters are flags too, with values as CONFIG SET takes them:",
    ...wrapWords(listed.map((name) => `--${name}`)),
    "",
    "These are accepted, but have no effect. A warning at startup gives the reason:",
    ...wrapWords(ACCEPTED_PARAMETERS.map(({ name }) => `--${name}`)),
    "",
    "Each flag but --user and --rename-command is also an environment variable (--http-port:",
    "BALSA_HTTP_PORT). Any flag can be a key in the --config file (a redis.conf, or JSON such as",
    '{"http-port": 8080}). Flags override the environment, which overrides the file. A FILE as the',
    "first argument overrides the environment. A secret can also come from a file, as with",
    "BALSA_PASSWORD_FILE.",
  ].join("\n");
}

/** Wraps words to the width of the help text. */
function wrapWords(words: readonly string[]): string[] {
  const lines = [" "];
  for (const word of words) {
    if (lines.at(-1)!.length + word.length >= HELP_WIDTH) lines.push(" ");
    lines[lines.length - 1] += ` ${word}`;
  }
  return lines;
}

/** What a start needs besides the node's configuration. */
interface StartOptions extends Omit<ConfiguredNode, "config"> {
  /** The arguments that repeat this start on another runtime. */
  readonly command: readonly string[];
}

async function run(config: ServeConfig, start: StartOptions): Promise<number> {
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
    if (supervisor.handleIfDamage(error)) return;
    logger.error("stopped by an uncaught error", { error: stackOf(error) });
    process.exit(1);
  };
  process.on("uncaughtException", crash);
  process.on("unhandledRejection", crash);

  if (existsSync(volume.path)) keepOwner(volume.path);
  recordVolume(volume.path);
  const stopSignal = stopRequested();
  try {
    if (toImport !== undefined) {
      logger.info("importing the data of a redis-server", {
        from: toImport.log ?? toImport.dump,
        to: config.dataDirectory,
      });
      await (await import("./first_import.ts")).importAtFirstStart(config, toImport, volume.files);
    } else reportUnloaded(volume, logger);
    await supervisor.run(stopSignal);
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
        return await serveElsewhere(runtime, command, stopSignal);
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
