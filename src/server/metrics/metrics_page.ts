import type { Metric } from "prom-client";
import type { Histogram } from "../../base/histogram.ts";
import { FAMILIES, type MetricSources, type Sample } from "./metric_families.ts";
import { nextTurn } from "../../runtime/next_turn.ts";

/** The lines formatted in one iteration of the event loop. A page has several hundred. */
const LINES_PER_TURN = 32;

/** The text of GET /metrics, in the form that Prometheus scrapes. */
export class MetricsPage {
  readonly #sources: () => MetricSources | undefined;

  /** `sources` returns undefined while this node is in no cluster. */
  constructor(sources: () => MetricSources | undefined) {
    this.#sources = sources;
  }

  /** Reads all values at the same instant, then formats them. The first call loads prom-client. */
  async render(): Promise<{ readonly text: string; readonly contentType: string }> {
    const registry = new (await import("prom-client")).default.Registry();
    const sources = this.#sources();
    const families = FAMILIES.map(({ name, help, type, read, withoutCluster = [] }) => {
      const samples = sources === undefined ? withoutCluster : read(sources);
      return { name, help, type, values: samples.flatMap(valuesOf(name)) };
    });
    const texts: string[] = [];
    let lines = LINES_PER_TURN;
    for (const family of families) {
      if (lines >= LINES_PER_TURN) {
        await new Promise<void>((resolve) => nextTurn(resolve));
        lines = 0;
      }
      // The server counts the metrics itself, so the registry only formats them.
      registry.registerMetric({ ...family, get: () => family } as unknown as Metric);
      texts.push(await registry.getSingleMetricAsString(family.name));
      lines += family.values.length;
    }
    return { text: `${texts.join("\n\n")}\n`, contentType: registry.contentType };
  }
}

interface Value {
  readonly metricName: string;
  readonly labels: Readonly<Record<string, string | number>>;
  readonly value: number;
}

function valuesOf(name: string): (sample: Sample) => Value[] {
  return ({ labels = {}, value }) =>
    typeof value === "number"
      ? [{ metricName: name, labels, value }]
      : histogramValues(name, labels, value);
}

/** Prometheus wants cumulative counts, and times in seconds. */
function histogramValues(name: string, labels: Value["labels"], histogram: Histogram): Value[] {
  const { bounds, counts, sum, count } = histogram;
  const values: Value[] = [];
  let total = 0;
  for (const [i, bound] of bounds.entries()) {
    total += counts[i];
    const le = bound / 1000;
    values.push({ metricName: `${name}_bucket`, labels: { ...labels, le }, value: total });
  }
  values.push({ metricName: `${name}_bucket`, labels: { ...labels, le: "+Inf" }, value: count });
  values.push({ metricName: `${name}_sum`, labels, value: sum / 1000 });
  values.push({ metricName: `${name}_count`, labels, value: count });
  return values;
}
