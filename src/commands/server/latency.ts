import { maxOf, minOf } from "../../base/arrays.ts";
import type { Bytes } from "../../base/bytes.ts";
import { MapReply, type Reply, VerbatimReply } from "../../resp/reply.ts";
import { localContainer } from "../define_local.ts";
import { errQuoting, helpReply, quoted } from "../help.ts";
import type { LatencyEvent, LocalContext, NodeView } from "../local_context.ts";

/** LATENCY HISTORY event */
function history({ node }: LocalContext, argv: readonly Bytes[]): Reply {
  const samples = node.latencyMonitor.events.get(argv[2])?.samples ?? [];
  return samples.map(({ atSeconds, durationMs }) => [atSeconds, durationMs]);
}

/** LATENCY LATEST */
function latest({ node }: LocalContext): Reply {
  return [...node.latencyMonitor.events].map(([name, { samples, maxMs }]) => {
    const { atSeconds, durationMs } = samples[samples.length - 1];
    return [name, atSeconds, durationMs, maxMs];
  });
}

/** LATENCY RESET [event …] */
function reset({ node }: LocalContext, argv: readonly Bytes[]): Reply {
  const { latencyMonitor } = node;
  if (argv.length === 2) return latencyMonitor.reset();
  return argv.slice(2).reduce((count, name) => count + latencyMonitor.reset(name), 0);
}

/** LATENCY GRAPH event */
function graph({ node }: LocalContext, argv: readonly Bytes[]): Reply {
  const event = node.latencyMonitor.events.get(argv[2]);
  if (event === undefined) {
    return errQuoting(`No samples available for event '${quoted(argv[2])}'`);
  }
  return new VerbatimReply("txt", latencyGraph(argv[2], event, nowSeconds(node)));
}

/** LATENCY DOCTOR */
function doctor({ node }: LocalContext): Reply {
  const { events } = node.latencyMonitor;
  const [thresholdMs, slowLogUs] = ["latency-monitor-threshold", "slowlog-log-slower-than"]
    .map((name) => Number(node.configGet(name)[0][1]));
  const sources = { events, thresholdMs, slowLogUs, nowSeconds: nowSeconds(node) };
  return new VerbatimReply("txt", latencyReport(sources));
}

function nowSeconds(node: NodeView): number {
  return Math.floor(node.nowUs() / 1_000_000);
}

/** LATENCY HISTOGRAM [command …] */
function histogram({ node }: LocalContext, argv: readonly Bytes[]): Reply {
  const latencies = node.latencies();
  const requested = argv.slice(2).map((name) => name.toLowerCase());
  const expand = (name: string) =>
    latencies.has(name) ? [name] : [...latencies.keys()].filter((n) => n.startsWith(`${name}|`));
  const names = requested.length === 0 ? [...latencies.keys()] : requested.flatMap(expand);
  return new MapReply(names.map((name) => {
    const { calls, upToUs } = latencies.get(name)!;
    return [
      name,
      new MapReply([["calls", calls], ["histogram_usec", new MapReply([...upToUs])]]),
    ];
  }));
}

const HELP_LINES = [
  "DOCTOR",
  "    Return a human readable latency analysis report.",
  "GRAPH <event>",
  "    Return an ASCII latency graph for the <event> class.",
  "HISTORY <event>",
  "    Return time-latency samples for the <event> class.",
  "LATEST",
  "    Return the latest latency samples for all events.",
  "RESET [<event> ...]",
  "    Reset latency data of one or more <event> classes.",
  "    (default: reset all data for all event classes)",
  "HISTOGRAM [COMMAND ...]",
  "    Return a cumulative distribution of latencies in the format of a histogram for the " +
  "specified command names.",
  "    If no commands are specified then all histograms are replied.",
];

/** The command LATENCY. */
export const latencyCommand = localContainer("latency", [
  ["doctor", 2, doctor],
  ["graph", 3, graph],
  ["help", 2, () => helpReply("LATENCY", HELP_LINES)],
  ["histogram", -2, histogram],
  ["history", 3, history],
  ["latest", 2, latest],
  ["reset", -2, reset],
]);

const SECONDS_A_MINUTE = 60;
const SECONDS_AN_HOUR = 3600;
const SECONDS_A_DAY = 86_400;
const DASHES = "-".repeat(80);

/** The graph of an event for LATENCY GRAPH, as Redis draws it. */
function latencyGraph(name: string, event: LatencyEvent, nowSeconds: number): string {
  const durations = event.samples.map(({ durationMs }) => durationMs);
  const high = maxOf(durations);
  const low = minOf(durations);
  const points = event.samples.map(({ atSeconds, durationMs }) => ({
    value: durationMs,
    label: formatAge(nowSeconds - atSeconds),
  }));
  return `${name} - high ${high} ms, low ${low} ms (all time high ${event.maxMs} ms)\n${DASHES}\n` +
    sparkline(points);
}

function formatAge(seconds: number): string {
  if (seconds < SECONDS_A_MINUTE) return `${seconds}s`;
  if (seconds < SECONDS_AN_HOUR) return `${Math.trunc(seconds / SECONDS_A_MINUTE)}m`;
  if (seconds < SECONDS_A_DAY) return `${Math.trunc(seconds / SECONDS_AN_HOUR)}h`;
  return `${Math.trunc(seconds / SECONDS_A_DAY)}d`;
}

/** The data for the report. */
interface ReportSources {
  readonly events: ReadonlyMap<string, LatencyEvent>;
  /** The value of latency-monitor-threshold in milliseconds; 0: off. */
  readonly thresholdMs: number;
  /** The value of slowlog-log-slower-than in microseconds; negative: off. */
  readonly slowLogUs: number;
  /** Unix time. */
  readonly nowSeconds: number;
}

/** Redis's text. */
const MONITOR_DISABLED =
  "I'm sorry, Dave, I can't do that. Latency monitoring is disabled in this Redis " +
  'instance. You may use "CONFIG SET latency-monitor-threshold <milliseconds>." in order to ' +
  "enable it. If we weren't in a deep space mission I'd suggest to take a look at " +
  "https://redis.io/docs/latest/operate/oss_and_stack/management/optimization/latency-monitor.\n";
const REPORT_INTRO =
  "Dave, I have observed latency spikes in this Redis instance. You don't mind " +
  "talking about it, do you Dave?\n\n";

const SEE_ALSO = "Slow commands are in SLOWLOG GET; times of fsync and of log entries are in " +
  "INFO raft and INFO persistence.";

/** The report of LATENCY DOCTOR: how often each event occurred, and what may help. */
function latencyReport(sources: ReportSources): string {
  const { events, thresholdMs, nowSeconds } = sources;
  if (events.size === 0) {
    if (thresholdMs === 0) return MONITOR_DISABLED;
    return `Dave, no latency spike was observed: nothing took ${thresholdMs} ms. ${SEE_ALSO}\n`;
  }
  const lines = [...events].map(([name, event], at) =>
    `${at + 1}. ${name}: ${summary(event, nowSeconds)}\n`
  );
  const advice = [...events.keys()].flatMap((name) => ADVICE[name]?.(sources) ?? []);
  const adviceLines = [...advice, SEE_ALSO].map((each) => `- ${each}\n`).join("");
  return `${REPORT_INTRO}${lines.join("")}\nI have a few advices for you:\n\n${adviceLines}`;
}

function summary({ samples, maxMs }: LatencyEvent, nowSeconds: number): string {
  const durations = samples.map(({ durationMs }) => durationMs);
  const averageMs = truncatedMean(durations);
  const deviationMs = truncatedMean(durations.map((each) => Math.abs(averageMs - each)));
  const oldest = minOf(samples.map(({ atSeconds }) => atSeconds));
  const period = ((nowSeconds - oldest || 1) / samples.length).toFixed(2);
  return `${samples.length} latency spikes (average ${averageMs}ms, mean deviation ` +
    `${deviationMs}ms, period ${period} sec). Worst all time event ${maxMs}ms.`;
}

function truncatedMean(values: readonly number[]): number {
  return Math.trunc(values.reduce((sum, value) => sum + value, 0) / values.length);
}

const ADVICE: Readonly<Record<string, (sources: ReportSources) => readonly string[]>> = {
  "command": (sources) => [
    ...slowLogAdvice(sources),
    "Each command runs on the one loop of its node, and each write on the loops of all nodes: " +
    "prefer many commands on parts (SCAN, HSCAN, ranges) to one on all of a large value, and " +
    "short scripts to long ones.",
  ],
  "fast-command": () => [
    "Fast commands took long, so the process did not get the processor or waited for the disk. " +
    "Lower the load of the machine; if values in use are read from disk again and again, give " +
    "them more memory with --cache-mb.",
  ],
  "expire-cycle": () => [
    "Many keys, or large ones, expire at once: spread their times to live, and split large values.",
  ],
  "eviction-cycle": () => ["Choosing keys to evict took long: lower maxmemory-samples."],
  "log-io": () => [
    "The loop waited for the files of the log. Use a faster disk, or --log-writer worker.",
  ],
  "disk-read": () => [
    "The loop waited for keys that were not in memory: use a faster disk, or a larger --cache-mb.",
  ],
  "snapshot": () => [
    "The node installed a snapshot, because it had fallen too far behind the leader.",
  ],
  "paused": () => [
    "The process hardly ran: it was stopped, swapped out, or at its CPU limit, or its machine was.",
  ],
  "flush": () => [
    "Changes come faster than state.db takes them: use a faster disk, or a larger --cache-mb.",
  ],
  "requests": () => ["Many commands ran at once: send shorter pipelines."],
  "garbage-collection": () => [
    "The runtime collected garbage. That takes longer with many clients, large requests and " +
    "replies, JSON documents and Lua scripts.",
  ],
  "other": () => [
    "The loop was late without measured work. Usually the process did not get the processor: " +
    "check the load and steal time of the machine, CPU limits, and swapping.",
  ],
};

/** Advises how to configure the slow log so that it shows the slow commands. */
function slowLogAdvice({ thresholdMs, slowLogUs }: ReportSources): readonly string[] {
  if (thresholdMs === 0) return [];
  const setting = `CONFIG SET slowlog-log-slower-than ${thresholdMs * 1000}`;
  if (slowLogUs < 0) return [`The slow log is off. Turn it on with '${setting}'.`];
  if (slowLogUs / 1000 <= thresholdMs) return [];
  return [`The slow log keeps less than this monitor sees. Use '${setting}'.`];
}

/** A value in a graph, with its label, which is written downwards below it. */
interface GraphPoint {
  readonly value: number;
  readonly label: string;
}

/** The columns of a graph. More points continue in another graph below. */
const COLUMNS = 80;
const ROWS = 4;
/** The characters for the top of a column, from low to high. Bars fill the column below. */
const TOPS = "_o#";
const STEPS = ROWS * TOPS.length;

/** Draws the points as Redis does. Each line has a line end. */
export function sparkline(points: readonly GraphPoint[]): string {
  const values = points.map(({ value }) => value);
  const min = minOf(values);
  const range = maxOf(values) - min || 1;
  const stepOf = ({ value }: GraphPoint) =>
    Math.min(STEPS - 1, Math.trunc((value - min) * STEPS / range));
  const graphs: string[] = [];
  for (let from = 0; from < points.length; from += COLUMNS) {
    graphs.push(graphOf(points.slice(from, from + COLUMNS), stepOf));
  }
  return graphs.join("\n");
}

function graphOf(points: readonly GraphPoint[], stepOf: (point: GraphPoint) => number): string {
  const lines: string[] = [];
  for (let row = ROWS - 1; row >= 0; row--) {
    lines.push(points.map((point) => cell(stepOf(point) - row * TOPS.length)).join(""));
  }
  lines.push(" ".repeat(points.length));
  const labelLength = maxOf(points.map(({ label }) => label.length));
  for (let at = 0; at < labelLength; at++) {
    lines.push(points.map(({ label }) => label[at] ?? " ").join(""));
  }
  return lines.map((line) => `${line}\n`).join("");
}

/**
 * The character of a column in one row. `height`: how far the column reaches into the row, in
 * steps.
 */
function cell(height: number): string {
  if (height < 0) return " ";
  return TOPS[height] ?? "|";
}
