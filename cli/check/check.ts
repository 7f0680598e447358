import process from "node:process";
import { ErrorReply } from "../../src/resp/reply.ts";
import { type CheckResult, checkSummary } from "./report.ts";
import { CheckClients } from "./clients.ts";
import { callWithin, Connections, Endpoint } from "./endpoint.ts";
import { CHECK_FLAGS } from "./flags.ts";
import { AnswerError, nodeAddress } from "../admin/cluster_client.ts";
import { flagHelp, type Settings } from "../flags.ts";
import { parseAddress } from "../peer_address.ts";
import { ConnectionError } from "../client/resp_client.ts";
import { CLI_FLAGS } from "../client/flags.ts";
import { parseClientCommandLine } from "../client_command_line.ts";
import { stopRequested } from "../serve/stop_signals.ts";
import { UsageError } from "../usage_error.ts";

const PROGRESS_MS = 1000;
/** The error for unauthenticated clients. */
const DENIED = /^NOAUTH /;
/** The interval for checking whether a violation was found. */
const POLL_MS = 50;

/**
 * `balsa check`: runs commands on a live store and checks its replies. Returns the exit code: 0 if
 * all replies are linearizable; 1 if not, if the check could not decide, or without any reply.
 */
export async function check(args: readonly string[]): Promise<number> {
  const { settings, positionals, help } = await parseClientCommandLine(CHECK_FLAGS, {
    args,
    environment: process.env,
  });
  if (help) {
    console.log(checkHelp());
    return 0;
  }
  if (positionals.length > 0) throw new UsageError(`check takes flags only: ${positionals[0]}`);
  const endpoints = endpointsOf(settings);
  const stop = stopRequested(["SIGHUP"]);
  let lists: boolean;
  try {
    lists = await Promise.race([hasLists(endpoints, settings.timeout), stop.then(neverBegun)]);
  } catch (error) {
    if (!(error instanceof ConnectionError || error instanceof AnswerError)) throw error;
    if (settings.json) console.log(JSON.stringify({ ok: false, error: error.message }));
    else console.error(error.message);
    return 1;
  }
  const result = await run(settings, endpoints, { lists, stop });
  const { text, isGood } = checkSummary(result, settings.json);
  console.log(text);
  return isGood ? 0 : 1;
}

/** The text of `balsa check --help`. */
export function checkHelp(): string {
  return [
    "Usage: balsa check --addr HOST:PORT[,…] --seconds N",
    "",
    "Checks whether a store is linearizable: sends commands to all its addresses from many",
    "clients at once, and looks for one order of them that explains all replies. Kill, stop and",
    "partition nodes during the run. The store may be any RESP server. A node that",
    "refuses writes is only read. Keys begin with balsa-check: and are removed at the end.",
    "In a sharded cluster it follows MOVED, so one address reaches all shards.",
    "",
    "Exit code 0: linearizable. Exit code 1: not linearizable, with the smallest part of the",
    "history that shows it; or undecided, because nothing was written or read, some keys could",
    "not be read at the end, or the store gave errors that no store should give.",
    "",
    flagHelp(CHECK_FLAGS),
  ].join("\n");
}

function endpointsOf(settings: Settings<typeof CHECK_FLAGS>): Endpoint[] {
  const { addr, socket, uri, durability } = settings;
  const addresses = addr.length > 0 && (socket ?? uri) === undefined
    ? addr.map((text) => parseAddress(text)!)
    : [{ host: CLI_FLAGS.host.default, port: 0 }];
  return addresses.map((each) =>
    new Endpoint({ ...nodeAddress({ ...settings, ...each }), durability })
  );
}

function neverBegun(): never {
  throw new AnswerError("interrupted before any address answered");
}

/**
 * Asks the first endpoint that answers whether it has list commands. Throws the last endpoint's
 * error if none answers.
 */
async function hasLists(endpoints: readonly Endpoint[], timeoutMs: number): Promise<boolean> {
  const connections = new Connections();
  try {
    for (const [i, endpoint] of endpoints.entries()) {
      try {
        const client = await connections.to(endpoint);
        const reply = await callWithin(client, ["COMMAND", "INFO", "RPUSH"], timeoutMs);
        if (reply === undefined) throw new ConnectionError(`No answer from ${endpoint.name}`);
        if (reply instanceof ErrorReply && DENIED.test(reply.text)) {
          throw new AnswerError(reply.text);
        }
        return Array.isArray(reply) && Array.isArray(reply[0]) && reply[0].length > 0;
      } catch (error) {
        if (i === endpoints.length - 1) throw error;
      }
    }
    return false;
  } finally {
    connections.close();
  }
}

async function run(
  settings: Settings<typeof CHECK_FLAGS>,
  endpoints: readonly Endpoint[],
  { lists, stop }: { readonly lists: boolean; readonly stop: Promise<unknown> },
): Promise<CheckResult> {
  const seed = settings.seed ?? crypto.getRandomValues(new Uint32Array(1))[0];
  const clients = new CheckClients({
    endpoints: () => endpoints,
    clients: settings.clients,
    depth: 1,
    seed,
    prefix: `balsa-check:${crypto.randomUUID().slice(0, 8)}:`,
    lists,
    timeoutMs: settings.timeout,
  });
  const { recorder } = clients;
  const startMs = performance.now();
  const seconds = (): number => (performance.now() - startMs) / 1000;
  const progress = setInterval(() => {
    const { reads, writes, unknown } = recorder.counts;
    console.error(
      `${seconds().toFixed(0).padStart(4)} s  ${reads + writes} operations, ${unknown} unknown`,
    );
  }, PROGRESS_MS);
  let isStopped = false;
  void stop.then(() => isStopped = true);
  clients.start();
  while (!isStopped && seconds() < settings.seconds && recorder.verdict.kind !== "violation") {
    await new Promise((wake) => setTimeout(wake, POLL_MS));
  }
  clearInterval(progress);
  await clients.stop();
  const unread = recorder.verdict.kind === "violation" ? 0 : await clients.readAll();
  const verdict = recorder.check();
  await clients.close();
  const { complaints } = clients;
  const keys = recorder.requests.length;
  const { counts, refusals } = recorder;
  return { seed, seconds: seconds(), counts, refusals, keys, unread, verdict, complaints };
}
