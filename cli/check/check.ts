import { setTimeout as sleep } from "node:timers/promises";
import { pushAll } from "../../src/base/arrays.ts";
import { explain, type Verdict } from "../../src/checker/check.ts";
import type { Recorder } from "../../src/checker/recorder.ts";
import { ErrorReply } from "../../src/resp/reply.ts";
import { AnswerError, isNodeError, nodeAddress, reportFailure } from "../admin/cluster_client.ts";
import { CLI_FLAGS } from "../client/flags.ts";
import { ConnectionError } from "../client/resp_client.ts";
import { TLS_FLAGS } from "../client/tls_flags.ts";
import { parseClientCommandLine } from "../client_command_line.ts";
import { SERVER_FLAGS } from "../data/flags.ts";
import { type FlagTable, type Settings, switchFlag } from "../flags.ts";
import { parseAddress } from "../peer_address.ts";
import { stopRequested } from "../serve/stop_signals.ts";
import { UsageError } from "../usage_error.ts";
import * as kinds from "../value_kinds.ts";
import { CheckClients } from "./clients.ts";
import { callWithin, Connections, Endpoint } from "./endpoint.ts";

/** The flags of `balsa check`. */
const CHECK_FLAGS = {
  addr: {
    kind: kinds.addresses("HOST:PORT[,…]", 6379),
    default: ["127.0.0.1:6379"],
    help: "RESP addresses of the store, ideally of every node",
    notInEnvironment: true,
  },
  seconds: {
    kind: kinds.integer("N", 1, 86_400),
    default: 10,
    help: "duration of the check",
    notInEnvironment: true,
  },
  clients: {
    kind: kinds.integer("N", 1, 1000),
    default: 12,
    help: "number of concurrent clients",
    notInEnvironment: true,
  },
  timeout: {
    kind: kinds.duration(10),
    default: 3000,
    defaultText: "3s",
    help: "reply timeout, after which the outcome is unknown",
    notInEnvironment: true,
  },
  seed: {
    kind: kinds.integer("N", 0, 2 ** 32 - 1),
    defaultText: "random",
    help: "seed for the generated commands",
    notInEnvironment: true,
  },
  durability: {
    kind: kinds.choice("disk", "memory"),
    defaultText: "that of the store",
    help: "durability level of the writes (Balsa only)",
    notInEnvironment: true,
  },
  socket: { ...CLI_FLAGS.socket, help: "Unix socket, instead of --addr" },
  uri: SERVER_FLAGS.uri,
  password: CLI_FLAGS.password,
  user: CLI_FLAGS.user,
  config: CLI_FLAGS.config,
  ...TLS_FLAGS,
  json: switchFlag("print JSON"),
} as const satisfies FlagTable;

const PROGRESS_MS = 1000;
/** The error for unauthenticated clients. */
const NOAUTH_ERROR = /^NOAUTH /;
/** The interval for checking whether a violation was found. */
const POLL_MS = 50;

const HELP = `Usage: balsa check --addr HOST:PORT[,…] --seconds N

Checks whether a store is linearizable: sends commands to all its addresses from many
clients at once, and looks for one order of them that explains all replies. Kill, stop and
partition nodes during the run. The store may be any RESP server. A node that
refuses writes is only read. Keys begin with balsa-check: and are removed at the end.
In a sharded cluster it follows MOVED, so one address reaches all shards.

Exit code 0: linearizable. Exit code 1: not linearizable, with the smallest part of the
history that shows it; or undecided, because nothing was written or read, some keys could
not be read at the end, or the store gave errors that no store should give.`;

/**
 * `balsa check`: runs commands on a live store and checks its replies. Returns the exit code: 0 if
 * all replies are linearizable; 1 if not, if the check could not decide, or without any reply.
 */
export async function check(args: readonly string[]): Promise<number> {
  const { settings, positionals } = await parseClientCommandLine(CHECK_FLAGS, {
    args,
    helpText: HELP,
  });
  if (positionals.length > 0) throw new UsageError(`check takes flags only: ${positionals[0]}`);
  const endpoints = endpointsOf(settings);
  const stop = stopRequested(["SIGHUP"]);
  let lists: boolean;
  try {
    const probe = hasLists(endpoints, settings.timeout);
    lists = await Promise.race([probe, stop.then(throwInterrupted)]);
  } catch (error) {
    if (!isNodeError(error)) throw error;
    return reportFailure(error.message, settings);
  }
  const result = await run(settings, endpoints, { lists, stop });
  const { text, isGood } = checkSummary(result, settings.json);
  console.log(text);
  return isGood ? 0 : 1;
}

function endpointsOf(settings: Settings<typeof CHECK_FLAGS>): Endpoint[] {
  const { addr, socket, uri, durability } = settings;
  // With --socket or --uri, `nodeAddress` overrides this placeholder. Otherwise it refuses port 0.
  const placeholder = { host: CLI_FLAGS.host.default, port: 0 };
  const addresses = addr.length > 0 && (socket ?? uri) === undefined
    ? addr.map((text) => parseAddress(text)!)
    : [placeholder];
  return addresses.map((each) =>
    new Endpoint({ ...nodeAddress({ ...settings, ...each }), durability })
  );
}

function throwInterrupted(): never {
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
        if (reply instanceof ErrorReply && NOAUTH_ERROR.test(reply.text)) {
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
    await sleep(POLL_MS);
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

interface CheckResult {
  readonly seed: number;
  readonly seconds: number;
  readonly counts: Recorder["counts"];
  /** The number of refused commands by error. A refused command had no effect. */
  readonly refusals: ReadonlyMap<string, number>;
  readonly keys: number;
  /** Keys that could not be read at the end. */
  readonly unread: number;
  readonly verdict: Verdict;
  /** Errors that a correct store does not return. */
  readonly complaints: readonly string[];
}

const PASSING_VERDICT = "linearizable";
const REFUSALS_SHOWN = 3;

/** Returns the summary of `balsa check`, and whether the check passed. */
function checkSummary(
  result: CheckResult,
  isJson: boolean,
): { readonly text: string; readonly isGood: boolean } {
  const { seed, seconds, counts, refusals, keys, unread, verdict, complaints } = result;
  const operations = counts.reads + counts.writes;
  const conclusion = verdictText(result);
  const isGood = conclusion === PASSING_VERDICT;
  const explanation = explain(verdict);
  if (isJson) {
    const refused = Object.fromEntries(refusals);
    const details = { keys, unread, seconds, seed, complaints, refusals: refused };
    const fields = { verdict: conclusion, operations, ...counts, ...details };
    const violation = verdict.kind === "violation"
      ? [verdict.before ?? [], verdict.operations].flat()
      : undefined;
    return { text: JSON.stringify({ ok: isGood, ...fields, violation }), isGood };
  }
  const lines = [
    `operations        ${operations} (${counts.writes} writes, ${counts.reads} reads) ` +
    `on ${keys} keys in ${seconds.toFixed(1)} s, seed ${seed}`,
    `outcomes unknown  ${counts.unknown}`,
    `refused           ${counts.notDone}`,
    ...mostFrequent(refusals).map(([text, count]) => `  ${count} times ${text}`),
    `verdict           ${conclusion}`,
  ];
  if (explanation !== undefined) lines.push("", explanation);
  if (complaints.length > 0) pushAll(lines, ["", "unexpected errors:", ...complaints]);
  return { text: lines.join("\n"), isGood };
}

/** The verdict in words; `PASSING_VERDICT` if the check passed. */
function verdictText({ counts, verdict, unread, complaints }: CheckResult): string {
  if (verdict.kind === "violation") return "NOT linearizable";
  if (counts.writes === 0) return "none: nothing could be written";
  if (counts.reads === 0) return "none: nothing could be read";
  if (verdict.kind === "undecided") return verdict.kind;
  if (unread > 0) return `undecided: ${unread} keys could not be read in the end`;
  return complaints.length > 0 ? "undecided: there were unexpected errors" : PASSING_VERDICT;
}

function mostFrequent(refusals: ReadonlyMap<string, number>): [string, number][] {
  return [...refusals].sort((a, b) => b[1] - a[1]).slice(0, REFUSALS_SHOWN);
}
