import type { Bytes } from "../../base/bytes.ts";
import { parseInt64 } from "../../base/int64.ts";
import { err, ErrorReply, MapReply, OK, type Reply, SYNTAX_ERROR } from "../../resp/reply.ts";
import { localContainer } from "../define_local.ts";
import { SLOTS } from "../../base/slots.ts";
import { helpReply } from "../help.ts";
import type { LocalContext } from "../local_context.ts";
import { OptionParser } from "../option_parser.ts";
import { optionName } from "../parse.ts";
import type { HotKeysMetric, HotKeysOptions } from "./hot_keys_view.ts";

const IN_PROGRESS = err("hotkey tracking session already in progress");
const NOT_STOPPED = err("hotkey tracking session in progress, stop tracking first");
const NO_METRICS = err("METRICS parameter is required");
const BAD_METRIC_COUNT = err("METRICS count must be > 0 and <= 2");
const TOO_FEW_METRICS = err("METRICS count does not match number of metric types provided");
const NO_VALID_METRICS = err("METRICS no valid metrics passed. Supported: CPU|NET");
const NO_SLOTS = err("SLOTS parameter cannot be used in non-cluster mode");

/** The numeric options, with their maximum values and Redis's errors for invalid values. */
const NUMERIC_OPTIONS = new Map<string, readonly [keyof HotKeysOptions, number, ErrorReply]>([
  ["count", ["keysMax", 64, err("COUNT must be between 1 and 64")]],
  ["duration", ["durationS", 1_000_000, err("DURATION must be between 1 and 1000000")]],
  ["sample", ["ratio", 2 ** 31 - 1, err("SAMPLE ratio must be positive")]],
]);

/**
 * HOTKEYS START METRICS count [CPU] [NET] [COUNT k] [DURATION seconds] [SAMPLE ratio]: begins to
 * count on this node.
 */
function start({ node }: LocalContext, argv: readonly Bytes[]): Reply {
  if (node.hotKeys.isActive) return IN_PROGRESS;
  const options = parseOptions(argv);
  if (options instanceof ErrorReply) return options;
  node.hotKeys.start(options);
  return OK;
}

function parseOptions(argv: readonly Bytes[]): HotKeysOptions | ErrorReply {
  if (argv.length < 4 || optionName(argv[2]) !== "metrics") return NO_METRICS;
  const count = Number(parseInt64(argv[3]) ?? 0);
  if (count < 1 || count > 2) return BAD_METRIC_COUNT;
  const args = argv.slice(4, 4 + count).map(optionName);
  if (args.length < count) return TOO_FEW_METRICS;
  const metrics = args.filter((arg): arg is HotKeysMetric => arg === "cpu" || arg === "net");
  if (metrics.length === 0) return NO_VALID_METRICS;
  if (metrics.length === 2 && metrics[0] === metrics[1]) {
    return err(`METRICS ${metrics[0].toUpperCase()} defined more than once!`);
  }
  const options = { metrics, keysMax: 10, durationS: 0, ratio: 1 };
  for (const parser = new OptionParser(argv, 4 + count); !parser.isDone;) {
    if (parser.accept("slots", 1)) return NO_SLOTS;
    const numericOption = NUMERIC_OPTIONS.get(parser.takeName());
    if (numericOption === undefined || parser.isDone) return SYNTAX_ERROR;
    const [field, max, error] = numericOption;
    const value = parseInt64(parser.take());
    if (value === undefined || value < 1 || value > max) return error;
    Object.assign(options, { [field]: Number(value) });
  }
  return options;
}

/** HOTKEYS GET */
function get({ node }: LocalContext): Reply {
  const report = node.hotKeys.report();
  if (report === undefined) return null;
  const hasCpu = report.metrics.includes("cpu");
  const hasNet = report.metrics.includes("net");
  const fields: (readonly [Reply, Reply])[] = [
    ["tracking-active", report.isActive ? 1 : 0],
    ["sample-ratio", report.ratio],
    ["selected-slots", [[0, SLOTS - 1]]],
    ["all-commands-all-slots-us", Math.round(report.totalUs)],
    ["net-bytes-all-commands-all-slots", report.totalBytes],
    ["collection-start-time-unix-ms", Math.floor(report.startedAtMs)],
    ["collection-duration-ms", Math.floor(report.elapsedMs)],
  ];
  if (hasCpu) {
    fields.push(["total-cpu-time-user-ms", Math.floor(report.userMs)]);
    fields.push(["total-cpu-time-sys-ms", Math.floor(report.systemMs)]);
  }
  if (hasNet) fields.push(["total-net-bytes", report.totalBytes]);
  if (hasCpu) fields.push(["by-cpu-time-us", flatTotals(report.hottest.cpu)]);
  if (hasNet) fields.push(["by-net-bytes", flatTotals(report.hottest.net)]);
  return [new MapReply(fields)];
}

function flatTotals(keys: readonly (readonly [Bytes, number])[]): Reply {
  return keys.flatMap(([key, number]) => [key, Math.round(number)]);
}

const HELP_LINES = [
  "START <METRICS count [CPU] [NET]> [COUNT k] [DURATION duration] [SAMPLE ratio]",
  "    Start to count which keys the clients of this node use most:",
  "    * METRICS count [CPU] [NET]",
  "        By the time that their commands take, the bytes of requests and replies, or both.",
  "    * COUNT k",
  "        How many keys GET returns. Default: 10",
  "    * DURATION duration",
  "        Stop after so many seconds. Default: when STOP comes",
  "    * SAMPLE ratio",
  "        Count one command of so many. Default: 1",
  "STOP",
  "    Stop counting. GET still returns the results.",
  "GET",
  "    Return the results.",
  "RESET",
  "    Drop the results.",
];

/** The command HOTKEYS. */
export const hotKeysCommand = localContainer("hotkeys", [
  ["start", -2, start],
  ["stop", 2, ({ node }) => node.hotKeys.stop() ? OK : null],
  ["get", 2, get],
  ["reset", 2, ({ node }) => {
    if (node.hotKeys.isActive) return NOT_STOPPED;
    node.hotKeys.reset();
    return OK;
  }],
  ["help", 2, () => helpReply("HOTKEYS", HELP_LINES)],
]);
