import { fieldsOf, type Reply } from "../reply.ts";

/** A command's counters on one node, since the node's start. */
interface Counters {
  /** The processor time of all calls. */
  readonly usec: number;
  /** The number of calls by the upper bound of their latency, in microseconds. */
  readonly buckets: ReadonlyMap<number, number>;
}

/** The counters of a node, by command. */
export type Sample = ReadonlyMap<string, Counters>;

/** What a command did on all nodes between two samples. Times are in milliseconds. */
export interface CommandLatency {
  readonly name: string;
  readonly calls: number;
  readonly cpuMs: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** The node with the highest p99. */
  readonly slowestNode: number;
}

/** Parses the replies of LATENCY HISTOGRAM and INFO commandstats. */
export function sampleOf(histograms: Reply, info: string): Sample {
  const stats = info.matchAll(/^cmdstat_(.+?):calls=\d+,usec=(\d+)/gm);
  const usec = new Map([...stats].map(([, name, total]) => [name, Number(total)]));
  return new Map([...fieldsOf(histograms)].map(([name, fields]) => {
    const upTo = [...fieldsOf(fieldsOf(fields).get("histogram_usec"))];
    const buckets = new Map(
      upTo.map((
        [bound, calls],
        i,
      ) => [Number(bound), Number(calls) - Number(upTo[i - 1]?.[1] ?? 0)]),
    );
    return [name, { usec: usec.get(name) ?? 0, buckets }];
  }));
}

/** The commands that ran between each node's two samples, the slowest first. */
export function latenciesBetween(
  nodes: ReadonlyMap<number, readonly [earlier: Sample, later: Sample]>,
): CommandLatency[] {
  const byName = new Map<string, (readonly [node: number, added: Counters])[]>();
  for (const [node, [earlier, later]] of nodes) {
    for (const [name, counters] of later) {
      const added = difference(earlier.get(name), counters);
      if (callsOf([added]) > 0) byName.set(name, [...byName.get(name) ?? [], [node, added]]);
    }
  }
  return [...byName].map(([name, parts]) => {
    const all = parts.map(([, added]) => added);
    const [[slowestNode]] = parts.sort(([, a], [, b]) => percentile([b], 99) - percentile([a], 99));
    return {
      name: name.replace("|", " ").toUpperCase(),
      calls: callsOf(all),
      cpuMs: all.reduce((sum, { usec }) => sum + usec, 0) / 1000,
      p50Ms: percentile(all, 50),
      p99Ms: percentile(all, 99),
      slowestNode,
    };
  }).sort((a, b) => b.p99Ms - a.p99Ms || b.cpuMs - a.cpuMs);
}

function difference(earlier: Counters | undefined, later: Counters): Counters {
  // A restart or CONFIG RESETSTAT resets the counters.
  const isReset = earlier === undefined ||
    [...earlier.buckets].some(([bound, calls]) => calls > (later.buckets.get(bound) ?? 0));
  if (isReset) return later;
  return {
    usec: Math.max(0, later.usec - earlier.usec),
    buckets: new Map(
      [...later.buckets].map((
        [bound, calls],
      ) => [bound, calls - (earlier.buckets.get(bound) ?? 0)]),
    ),
  };
}

function callsOf(all: readonly Counters[]): number {
  return all.flatMap(({ buckets }) => [...buckets.values()]).reduce((sum, calls) => sum + calls, 0);
}

/** The upper bound of the bucket at a percentile, in milliseconds. */
function percentile(all: readonly Counters[], percent: number): number {
  const buckets = all.flatMap(({ buckets }) => [...buckets]).sort(([a], [b]) => a - b);
  let left = Math.ceil(callsOf(all) * percent / 100);
  return (buckets.find(([, calls]) => (left -= calls) <= 0)?.[0] ?? 0) / 1000;
}
