import { Buffer } from "node:buffer";
import { readFileSync, writeSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { type Bytes, fromUint8Array } from "../../src/base/bytes.ts";
import { SYSTEM_CLOCK, within } from "../../src/base/clock.ts";
import { errnoOf } from "../../src/base/errors.ts";
import { bigKeys, evalCommand, scanKeys } from "./bulk.ts";
import { CLI_FLAGS } from "./flags.ts";
import { flagHelp, type Settings } from "../flags.ts";
import { REDIS_VERSION } from "../../src/constants.ts";
import { isLoopback } from "../peer_address.ts";
import { versionText } from "../version.ts";
import { latency, stat } from "./monitoring.ts";
import { PipeInputError, pipeRequests } from "./pipe.ts";
import { rawArguments, rawValue } from "./raw_arguments.ts";
import { ConnectionError } from "./resp_client.ts";
import { runLine } from "./run_line.ts";
import { serverAddress } from "./server_address.ts";
import { UsageError } from "../usage_error.ts";
import { CliSession, type OutputFormat, type SessionOptions } from "./session.ts";
import { streamAsUtf8 } from "../../src/base/decode_text.ts";
import { splitInline } from "../../src/resp/inline.ts";
import { parseClientCommandLine } from "../client_command_line.ts";

const FULL_PIPE_WAIT_MS = 5;
const STDIN = 0;
const STDOUT = 1;
const STDERR = 2;

/** redis-cli exits with 0 after an error reply, unless it is given -e, and redirects only with -c. */
const REDIS_CLI_FLAGS = {
  ...CLI_FLAGS,
  "exit-code": { ...CLI_FLAGS["exit-code"], default: false },
  "follow-redirects": { ...CLI_FLAGS["follow-redirects"], default: false },
};

/**
 * `balsa cli [FLAGS] [COMMAND…]`. Returns the exit code: 1 after an error reply. `isRedisCli`: the
 * program was called as redis-cli, and behaves as existing scripts expect.
 */
export async function cli(args: readonly string[], isRedisCli = false): Promise<number> {
  const { settings, positionals, help } = await parseClientCommandLine(
    isRedisCli ? REDIS_CLI_FLAGS : CLI_FLAGS,
    { args, takesAnyValue: isRedisCli },
  );
  if (help || settings.version) {
    const name = isRedisCli ? `redis-cli ${REDIS_VERSION} ` : "";
    console.log(help ? cliHelp() : name + versionText());
    return 0;
  }
  const options = sessionOptions(settings);
  const session = new CliSession(isRedisCli ? asRedisCli(options) : options);
  try {
    if (settings["connect-timeout"] > 0) await connectWithin(session, settings["connect-timeout"]);
    const succeeded = await runRequested(session, settings, positionals);
    return succeeded || !settings["exit-code"] ? 0 : 1;
  } catch (error) {
    if (!(error instanceof ConnectionError || error instanceof PipeInputError)) throw error;
    console.error(error.message);
    return 1;
  } finally {
    session.close();
  }
}

function asRedisCli(options: SessionOptions): SessionOptions {
  const { host, tls } = options;
  // redis-cli does not verify host names, so existing health checks connect to 127.0.0.1 whatever
  // name the certificate has.
  const isLocal = tls?.verifies === "name" && isLoopback(host);
  return {
    ...options,
    coversShards: false,
    ...(isLocal && { tls: { ...tls, verifies: "authority" } }),
    warn: (bytes) => void writeSync(STDERR, Buffer.from(bytes, "latin1")),
  };
}

async function connectWithin(session: CliSession, timeoutMs: number): Promise<void> {
  await within(SYSTEM_CLOCK, timeoutMs, session.connect(), () => {
    throw new ConnectionError("Could not connect to Balsa: no answer in time");
  });
}

type CliSettings = Settings<typeof CLI_FLAGS>;

/** Runs what the command line requests. Returns whether there was no error reply. */
async function runRequested(
  session: CliSession,
  settings: CliSettings,
  positionals: readonly string[],
): Promise<boolean> {
  const { count, interval, memkeys } = settings;
  const pattern = () => rawValue("pattern", settings.pattern);
  if (settings.scan) return await scanKeys(session, pattern(), count);
  if (settings.bigkeys || memkeys) {
    return await bigKeys(session, { pattern: pattern(), count, isByMemory: memkeys });
  }
  if (settings.stat) {
    await session.prepareForShards("--stat", "node");
    return await stat(session, interval);
  }
  if (settings.latency) return await latency(session, outputFormat(settings), interval);
  if (settings.pipe) return await pipeRequests(session, streamAsUtf8(process.stdin));
  const raw = rawArguments(positionals);
  const args = settings["quoted-input"] ? raw.map(unquoted) : raw;
  if (settings.stdin && positionals.length > 0) args.push(readFileSync(STDIN).toString("latin1"));
  const command = settings.eval === undefined ? args : evalCommand(settings.eval, args);
  if (command.length > 0) {
    return await session.repeat(command, settings.repeat < 0 ? Infinity : settings.repeat);
  }
  if (!process.stdin.isTTY || !process.stdout.isTTY) {
    return await runLines(session, streamAsUtf8(process.stdin));
  }
  const { prompt } = await import("./prompt.ts");
  await prompt(session, settings.history ?? join(homedir(), ".balsa_history"));
  return true;
}

function cliHelp(): string {
  return `Usage: balsa cli [FLAGS] [COMMAND [ARGUMENT…]]

Sends one command and exits (code 1 after an error reply), runs the lines of standard input
if it is not a terminal, or opens a prompt.
With several shards, changes of users, --scan, --bigkeys and --memkeys cover all of them.

${flagHelp(CLI_FLAGS)}

BALSA_HOST, BALSA_PORT and BALSA_PASSWORD (or REDISCLI_AUTH) are read from the environment,
and REDIS_PASSWORD for a server on this machine.`;
}

function sessionOptions(settings: CliSettings): SessionOptions {
  const address = serverAddress(settings);
  return {
    ...address,
    ...(address.tls && settings.sni && { tls: { ...address.tls, servername: settings.sni } }),
    followsRedirects: settings["follow-redirects"],
    coversShards: true,
    tenant: settings.tenant,
    db: address.db ?? settings.db,
    resp3: !settings.resp2 && (settings.resp3 || settings.json),
    format: outputFormat(settings),
    intervalMs: settings.interval,
    write: writeStdout,
  };
}

function outputFormat(settings: CliSettings): OutputFormat {
  if (settings.json) return "json";
  if (settings.csv) return "csv";
  const prefersFormatted = process.stdout.isTTY || settings["no-raw"];
  return settings.raw || !prefersFormatted ? "raw" : "formatted";
}

function unquoted(arg: Bytes): Bytes {
  if (!/^["']/.test(arg)) return arg;
  const args = splitInline(arg);
  if (args?.length !== 1) throw new UsageError("--quoted-input: the quotes do not match");
  return args[0];
}

/** Runs each line when it arrives, as the writer may wait for a reply before the next line. */
async function runLines(session: CliSession, input: AsyncIterable<Uint8Array>): Promise<boolean> {
  let succeeded = true;
  for await (const line of linesOf(input)) {
    const outcome = await runLine(session, line);
    if (outcome === "quit") break;
    if (outcome === "failed") succeeded = false;
  }
  return succeeded;
}

async function* linesOf(input: AsyncIterable<Uint8Array>): AsyncGenerator<Bytes> {
  let rest = "";
  for await (const chunk of input) {
    const lines = (rest + fromUint8Array(chunk)).split("\n");
    rest = lines.pop()!;
    yield* lines;
  }
  if (rest !== "") yield rest;
}

/** Writes all bytes synchronously, so that no output is lost if the process exits next. */
function writeStdout(bytes: Bytes): void {
  const buffer = Buffer.from(bytes, "latin1");
  for (let at = 0; at < buffer.length;) {
    try {
      at += writeSync(STDOUT, buffer, at);
    } catch (error) {
      const code = errnoOf(error);
      if (code === "EPIPE") process.exit(0);
      // The terminal or pipe is in non-blocking mode and full: wait for its reader.
      if (code !== "EAGAIN") throw error;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, FULL_PIPE_WAIT_MS);
    }
  }
}
