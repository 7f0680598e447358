import process from "node:process";
import type { Clock } from "../../../base/clock.ts";
import { Histogram, TIME_BOUNDS_MS } from "../../../base/histogram.ts";
import type { NodeId } from "../../../raft/types.ts";
import type { KeyMetrics } from "../../metrics/key_metrics.ts";
import type { NodeStorage } from "../../node_storage.ts";
import type { Server } from "../../server.ts";

/** A row is taken this often. */
const HISTORY_STEP_MS = 2000;
/** An hour. */
const ROWS_MAX = 1800;
/** The most nodes whose rows are kept, because a cluster may have dozens of replicas. */
const NODES_MAX = 16;

/** The metrics of a row. Rates are per second, times milliseconds, sizes bytes. */
export const METRIC_NAMES = [
  "reads",
  "writes",
  "others",
  "p50",
  "p99",
  "fsyncs",
  "fsyncMs",
  "hits",
  "misses",
  "bytesIn",
  "bytesOut",
  "expired",
  "errors",
  "clients",
  "keys",
  "dataBytes",
  "memoryBytes",
  "loopLateMs",
  "freeBytes",
] as const;

/** Instantaneous values. */
export type Gauges = Readonly<
  Record<"clients" | "keys" | "dataBytes" | "memoryBytes" | "loopLateMs" | "freeBytes", number>
>;

/** All other metrics, except for the percentiles. They only grow, until they are reset. */
export type Counters = Readonly<
  Record<Exclude<typeof METRIC_NAMES[number], keyof Gauges | "p50" | "p99">, number>
>;

/** What is sampled. */
interface HistorySource {
  readonly counters: Counters;
  readonly gauges: Gauges;
  /** The times of all requests so far, by bucket of TIME_BOUNDS_MS. */
  readonly latencies: Float64Array;
}

/** Rows of one node, the oldest of which are overwritten. */
class Rows {
  readonly #times = new Float64Array(ROWS_MAX);
  readonly #values = new Float32Array(ROWS_MAX * METRIC_NAMES.length);
  #count = 0;
  /** When the last row came, on the monotonic clock. */
  receivedMs = 0;

  add(time: number, row: readonly number[]): void {
    const at = this.#count++ % ROWS_MAX;
    this.#times[at] = time;
    this.#values.set(row, at * METRIC_NAMES.length);
  }

  /** The rows after a time, each with its time first. */
  after(time: number): number[][] {
    const rows: number[][] = [];
    for (let i = Math.max(0, this.#count - ROWS_MAX); i < this.#count; i++) {
      const at = i % ROWS_MAX;
      if (this.#times[at] <= time) continue;
      const start = at * METRIC_NAMES.length;
      const values = this.#values.subarray(start, start + METRIC_NAMES.length);
      rows.push([this.#times[at], ...Array.from(values, rounded)]);
    }
    return rows;
  }
}

/** The metrics of the last hour, of this node and of the nodes that send it their rows. */
export class History {
  readonly #nodes = new Map<NodeId, Rows>();
  readonly #clock: Pick<Clock, "monotonicMs">;
  #lastSample: { readonly atMs: number; readonly source: HistorySource } | undefined;

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** Samples a row if one is due, and returns it for the other nodes. Times are in milliseconds. */
  tick(
    self: NodeId,
    nowMs: number,
    wallMs: number,
    read: () => HistorySource,
  ): readonly number[] | undefined {
    const previous = this.#lastSample;
    if (previous !== undefined && nowMs - previous.atMs < HISTORY_STEP_MS) return undefined;
    const source = read();
    this.#lastSample = { atMs: nowMs, source };
    if (previous === undefined) return undefined;
    const row = [wallMs, ...rowOf(previous.source, source, (nowMs - previous.atMs) / 1000)];
    this.addRow(self, row);
    return row;
  }

  /** A row of a node, with its time first. Other releases may have fewer metrics, or more. */
  addRow(node: NodeId, [time, ...values]: readonly number[]): void {
    if (![time, ...values].every(Number.isFinite)) return;
    const row = METRIC_NAMES.map((_, i) => values[i] ?? 0);
    let rows = this.#nodes.get(node);
    if (rows === undefined) {
      if (this.#nodes.size === NODES_MAX) return;
      rows = new Rows();
      this.#nodes.set(node, rows);
    }
    rows.add(time, row);
    rows.receivedMs = this.#clock.monotonicMs();
  }

  /** The rows after a time, and the age of each node's last row, as JSON. */
  json(time: number): string {
    const nodes = Object.fromEntries([...this.#nodes].map(([id, rows]) => [id, rows.after(time)]));
    const nowMs = this.#clock.monotonicMs();
    const agesMs = Object.fromEntries(
      [...this.#nodes].map(([id, { receivedMs }]) => [id, Math.round(nowMs - receivedMs)]),
    );
    return JSON.stringify({
      stepMs: HISTORY_STEP_MS,
      figures: ["time", ...METRIC_NAMES],
      nodes,
      agesMs,
    });
  }
}

function rowOf(previous: HistorySource, current: HistorySource, seconds: number): number[] {
  const latencies = new Histogram(TIME_BOUNDS_MS);
  for (let i = 0; i < latencies.counts.length; i++) {
    latencies.counts[i] = Math.max(0, current.latencies[i] - previous.latencies[i]);
    latencies.count += latencies.counts[i];
  }
  // CONFIG RESETSTAT resets some counters.
  const delta = (name: keyof Counters) => {
    const difference = current.counters[name] - previous.counters[name];
    return difference < 0 ? current.counters[name] : difference;
  };
  return METRIC_NAMES.map((name) => {
    if (name === "p50" || name === "p99") {
      return latencies.count === 0 ? 0 : latencies.percentile(name === "p50" ? 50 : 99);
    }
    if (name === "fsyncMs") return delta("fsyncs") === 0 ? 0 : delta("fsyncMs") / delta("fsyncs");
    return name in current.gauges
      ? current.gauges[name as keyof Gauges]
      : delta(name as keyof Counters) / seconds;
  });
}

function rounded(value: number): number {
  return Math.round(value * 100) / 100;
}

/** Reads what a row of the history is made of. */
export function readHistorySource(
  { server, keyMetrics, storage, loopLateMs, freeBytes }: {
    readonly server: Pick<Server, "metrics" | "sessions">;
    readonly keyMetrics: KeyMetrics;
    readonly storage: Pick<NodeStorage, "log" | "ops">;
    readonly loopLateMs: number;
    /** The free space on the disk of the data directory. */
    readonly freeBytes: number;
  },
): HistorySource {
  const { metrics } = server;
  const calls = { read: 0, write: 0, other: 0 };
  const latencies = new Float64Array(TIME_BOUNDS_MS.length + 1);
  for (const counts of metrics.commands.values()) {
    calls[counts.kind] += counts.calls;
    for (let i = 0; i < latencies.length; i++) latencies[i] += counts.latencyMs.counts[i];
  }
  return {
    counters: {
      reads: calls.read,
      writes: calls.write,
      others: calls.other,
      fsyncs: storage.log.metrics.fsyncs,
      fsyncMs: storage.log.metrics.fsyncMsTotal,
      hits: keyMetrics.hits,
      misses: keyMetrics.misses,
      bytesIn: metrics.bytesIn,
      bytesOut: metrics.bytesOut,
      expired: keyMetrics.expiredKeys,
      errors: metrics.errorReplies,
    },
    gauges: {
      clients: server.sessions.size,
      keys: storage.ops.usage.totalKeys,
      dataBytes: storage.ops.usage.totalBytes,
      memoryBytes: process.memoryUsage.rss(),
      loopLateMs,
      freeBytes,
    },
    latencies,
  };
}
