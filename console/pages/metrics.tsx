import { useState } from "preact/hooks";
import { BYTE_STEPS, Chart, type ChartProps, WHOLE_STEPS } from "../chart.tsx";
import { sizeText } from "../../src/base/size_text.ts";
import { count, duration, percent } from "../format.ts";
import { type History, latest, type Row, useHistory } from "../history.ts";
import { Choice, Pending, PendingPage } from "../parts.tsx";
import { MemoryAccounts } from "./memory_accounts.tsx";
import { ShardNote } from "./shards.tsx";

const SPANS = [["5 min", 5], ["15 min", 15], ["1 h", 60]] as const;
const STEP_MS = 2000;
const ALL = 0;

type Measure = (row: Row) => number | null;

interface Metric extends Pick<ChartProps, "title" | "format" | "top" | "steps"> {
  /** The line of each node when all are shown. */
  readonly total: Measure;
  /** The lines of a single node; by default, the total. */
  readonly parts?: readonly (readonly [label: string, measure: Measure])[];
}

const COUNTS = { format: count, steps: WHOLE_STEPS };
const SIZES = { format: sizeText, steps: BYTE_STEPS };
const METRICS: readonly Metric[] = [
  {
    title: "Commands / s",
    ...COUNTS,
    total: ({ reads, writes, others }) => reads + writes + others,
    parts: [
      ["reads", (row) => row.reads],
      ["writes", (row) => row.writes],
      ["others", (row) => row.others],
    ],
  },
  { title: "Latency p50", format: duration, total: (row) => row.p50 },
  { title: "Latency p99", format: duration, total: (row) => row.p99 },
  {
    title: "Hit rate",
    format: percent,
    top: 1,
    total: ({ hits, misses }) => hits + misses === 0 ? null : hits / (hits + misses),
  },
  { title: "Event loop delay", format: duration, total: (row) => row.loopLateMs },
  { title: "Fsync time", format: duration, total: (row) => row.fsyncMs },
  { title: "Clients", ...COUNTS, total: (row) => row.clients },
  {
    title: "Network / s",
    ...SIZES,
    total: ({ bytesIn, bytesOut }) => bytesIn + bytesOut,
    parts: [["in", (row) => row.bytesIn], ["out", (row) => row.bytesOut]],
  },
  { title: "Errors / s", ...COUNTS, total: (row) => row.errors },
  { title: "Expired keys / s", ...COUNTS, total: (row) => row.expired },
  { title: "Memory (RSS)", ...SIZES, total: (row) => row.memoryBytes },
  { title: "Data size", ...SIZES, total: (row) => row.dataBytes },
];

/** What the nodes did during the last hour. */
export function Metrics() {
  const { value: history, error } = useHistory();
  const [minutes, setMinutes] = useState<number>(5);
  const [chosen, setChosen] = useState(ALL);
  if (history === undefined || history.size === 0) {
    return <PendingPage title="Metrics" error={error} />;
  }
  const ids = [...history.keys()];
  const node = history.has(chosen) ? chosen : ids.length === 1 ? ids[0] : ALL;
  return (
    <>
      <header>
        <h1>Metrics</h1>
        <div class="row">
          {ids.length > 1 && (
            <Choice
              label="Node"
              options={[["All nodes", ALL], ...ids.map((id) => [`Node ${id}`, id] as const)]}
              value={node}
              onChange={setChosen}
            />
          )}
          <Choice label="Time" options={SPANS} value={minutes} onChange={setMinutes} />
        </div>
      </header>
      <ShardNote>
        These charts show the nodes of this shard. The Cluster page links to the others.
      </ShardNote>
      {error !== "" && <Pending error={error} />}
      <Charts history={history} node={node} minutes={minutes} />
      <MemoryAccounts />
    </>
  );
}

/** The charts, on a time grid that all nodes share. A node that was down has a gap. */
function Charts(
  { history, node, minutes }: {
    readonly history: History;
    readonly node: number;
    readonly minutes: number;
  },
) {
  const newest = Math.max(...[...history.values()].map(({ rows }) => rows.at(-1)?.time ?? 0));
  const length = minutes * 60_000 / STEP_MS;
  const steps = Array.from({ length }, (_, i) => Math.floor(newest / STEP_MS) - length + 1 + i);
  const times = steps.map((step) => step * STEP_MS);
  const aligned = new Map([...history].map(([id, { rows }]) => {
    const byStep = new Map(rows.map((row) => [Math.floor(row.time / STEP_MS), row]));
    // Fall back to the previous step, because timer jitter may leave a step without a row.
    return [id, steps.map((step) => byStep.get(step) ?? byStep.get(step - 1))];
  }));
  const line = (id: number, label: string, measure: Measure) => {
    const row = latest(history, id);
    const values = aligned.get(id)!.map((each) => each === undefined ? null : measure(each));
    return { label, values, current: row && measure(row) };
  };
  return (
    <div class="charts">
      {METRICS.map(({ total, parts, ...chart }) => (
        <Chart
          key={chart.title}
          {...chart}
          times={times}
          series={node === ALL
            ? [...history.keys()].map((id) => line(id, `node ${id}`, total))
            : (parts ?? [[`node ${node}`, total]]).map(([label, each]) => line(node, label, each))}
        />
      ))}
    </div>
  );
}
