import process from "node:process";
import { TIME_BOUNDS_MS } from "../../base/histogram.ts";
import type { KeyMetrics } from "../metrics/key_metrics.ts";
import type { NodeStorage } from "../node_storage.ts";
import type { Server } from "../server.ts";
import type { HistorySource } from "./history.ts";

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
