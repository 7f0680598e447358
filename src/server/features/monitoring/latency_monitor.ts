import type { Bytes } from "../../../base/bytes.ts";
import { loadedCatalog } from "../../../commands/acl/catalog.ts";
import type { RunnableCommand } from "../../../commands/command.ts";
import type {
  LatencyEvent,
  LatencyMonitorView,
  LatencySample,
} from "../../../commands/local_context.ts";

/** Samples that are kept of one event (Redis's LATENCY_TS_LEN). */
const SAMPLES_MAX = 160;

/** Slow events on this node, for LATENCY: the worst one of each second, by event. */
export class LatencyMonitor implements LatencyMonitorView {
  readonly #events = new Map<string, LatencyEvent & { samples: LatencySample[]; maxMs: number }>();

  get events(): ReadonlyMap<string, LatencyEvent> {
    return this.#events;
  }

  /** Notes an event that took `durationMs`, cut to whole milliseconds; `nowMs`: Unix time. */
  add(name: string, durationMs: number, nowMs: number): void {
    const sample = { atSeconds: Math.floor(nowMs / 1000), durationMs: Math.floor(durationMs) };
    const event = this.#events.get(name);
    if (event === undefined) {
      this.#events.set(name, { samples: [sample], maxMs: sample.durationMs });
      return;
    }
    event.maxMs = Math.max(event.maxMs, sample.durationMs);
    const { samples } = event;
    const last = samples[samples.length - 1];
    if (last.atSeconds !== sample.atSeconds) {
      samples.push(sample);
      if (samples.length > SAMPLES_MAX) samples.shift();
    } else if (sample.durationMs > last.durationMs) {
      samples[samples.length - 1] = sample;
    }
  }

  reset(name?: Bytes): number {
    const wanted = name?.toLowerCase();
    if (wanted !== undefined) return Number(this.#events.delete(wanted));
    const count = this.#events.size;
    this.#events.clear();
    return count;
  }
}

/** The name of the event when this command is slow. */
export function latencyEventOf({ name }: RunnableCommand): "command" | "fast-command" {
  return loadedCatalog()?.get(name)?.categories.has("fast") ? "fast-command" : "command";
}
