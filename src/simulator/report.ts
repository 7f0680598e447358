import type { SimulationOptions } from "./options.ts";
import type { SimulationResult } from "./simulation.ts";

const VOID_SHARE_MAX = 0.01;

/** The totals of many seeds. */
export interface Totals {
  seeds: number;
  ticks: number;
  /** One line for each void run. */
  readonly voidRuns: string[];
  readonly counts: Record<string, number>;
  readonly coverage: Record<string, number>;
}

export function noTotals(): Totals {
  return { seeds: 0, ticks: 0, voidRuns: [], counts: {}, coverage: {} };
}

export function addResult(totals: Totals, result: SimulationResult): void {
  totals.seeds++;
  totals.ticks += result.ticks;
  const { seed, violation } = result;
  if (violation?.isPremise) {
    totals.voidRuns.push(`seed ${seed} is void: ${violation.invariant}: ${violation.detail}`);
  }
  addCounts(totals.counts, Object.entries(result.counts));
  addCounts(totals.coverage, result.coverage);
}

export function addTotals(totals: Totals, more: Totals): void {
  totals.seeds += more.seeds;
  totals.ticks += more.ticks;
  totals.voidRuns.push(...more.voidRuns);
  addCounts(totals.counts, Object.entries(more.counts));
  addCounts(totals.coverage, Object.entries(more.coverage));
}

/** Whether void runs leave too little of a result: all runs are void, or more than one and 1 %. */
export function hasTooManyVoidRuns({ seeds, voidRuns: { length } }: Totals): boolean {
  return length === seeds || length > Math.max(1, seeds * VOID_SHARE_MAX);
}

/** The summary in lines: seeds, ticks, what happened, and how often each fault came. */
export function summary({ seeds, ticks, voidRuns, counts, coverage }: Totals): string {
  const countOf = (name: string) => (counts[name] ?? 0).toLocaleString("en");
  const timesOf = (...names: string[]) =>
    names.reduce((sum, name) => sum + (coverage[name] ?? 0), 0).toLocaleString("en");
  const kinds = Object.entries(coverage).sort((a, b) => b[1] - a[1])
    .map(([name, count]) => `${name} ${count.toLocaleString("en")}`);
  const groupLines = [
    `elections ${countOf("elections")}, crashes ${
      timesOf("kill", "power loss", "power loss of all", "crash amid a write", "I/O error")
    }, partitions ${timesOf("partition", "one-way partition", "isolation")}, ` +
    `membership entries ${countOf("changes")}`,
    `operations ${countOf("operations")}: writes acknowledged ${countOf("acknowledged")}, ` +
    `of them without anything to do ${countOf("noops")}, ` +
    `reads checked ${countOf("reads")}, stale reads ${countOf("stale")}, ` +
    `unknown ${countOf("unknown")}, refused ${countOf("refused")}`,
    `entries committed ${countOf("commits")}, purges ${countOf("purges")}, ` +
    `snapshots installed ${countOf("snapshots")}, frames ${countOf("frames")}`,
  ];
  return [
    `seeds ${seeds.toLocaleString("en")}, ticks ${
      ticks.toLocaleString("en")
    }, void runs ${voidRuns.length}`,
    // A run with shards has only coverage.
    ..."operations" in counts ? groupLines : [],
    "coverage:",
    ...wrapped(kinds, 98),
    ...voidRuns,
  ].join("\n");
}

/** The report of a violation: how to see it again, what it is, and what came before. */
export function failureReport(
  result: SimulationResult,
  { ticks, nodes, shards }: Pick<SimulationOptions, "ticks" | "nodes" | "shards">,
): string {
  const { seed, violation, trace } = result;
  const extraFlags = (nodes === undefined ? "" : ` --nodes ${nodes}`) +
    (shards === undefined ? "" : ` --shards ${shards}`);
  return [
    ...trace.tail(80).map((line) => line.slice(0, 300)),
    "",
    `seed ${seed}: ${violation?.invariant}`,
    `  ${violation?.detail}`,
    `again: balsa sim --seed ${seed} --ticks ${ticks}${extraFlags}`,
  ].join("\n");
}

function addCounts(sums: Record<string, number>, more: Iterable<readonly [string, number]>): void {
  for (const [name, count] of more) sums[name] = (sums[name] ?? 0) + count;
}

function wrapped(items: readonly string[], width: number): string[] {
  const lines: string[] = [];
  for (const item of items) {
    const last = lines.length - 1;
    if (last < 0 || lines[last].length + item.length + 2 > width) lines.push(`  ${item}`);
    else lines[last] += `, ${item}`;
  }
  return lines;
}
