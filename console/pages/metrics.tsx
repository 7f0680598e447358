import { useState } from "preact/hooks";
import { BYTE_STEPS, Chart, type ChartProps, WHOLE_STEPS } from "../chart.tsx";
import { count, duration, size } from "../format.ts";
import { type History, type Row, useHistory } from "../history.ts";
import { Loading } from "./cluster.tsx";

const SPANS: readonly (readonly [label: string, minutes: number])[] = [
  ["5 min", 5],
  ["15 min", 15],
  ["1 h", 60],
];
const WHOLE = { steps: WHOLE_STEPS };
const BYTES = { steps: BYTE_STEPS };
const percent = (share: number) => `${Math.round(share * 100)} %`;

/** What the nodes did during the last hour. */
export function Now() {
  const history = useHistory();
  const [minutes, setMinutes] = useState(5);
  const [node, setNode] = useState(0);
  if (history === undefined || history.size === 0) {
    return <Loading title="Now" error="" />;
  }
  const [only] = history.size === 1 ? history.keys() : [0];
  const shownNode = history.has(node) ? node : only;
  return (
    <>
      <header>
        <h1>Now</h1>
        <div class="row">
          {history.size > 1 && (
            <Choice
              label="Node"
              options={[
                ["All nodes", 0],
                ...[...history.keys()].map((id) => [`Node ${id}`, id] as const),
              ]}
              value={shownNode}
              onChange={setNode}
            />
          )}
          <Choice label="Time" options={SPANS} value={minutes} onChange={setMinutes} />
        </div>
      </header>
      {shownNode === 0
        ? <AllNodes history={history} minutes={minutes} />
        : <OneNode rows={recent(history.get(shownNode) ?? [], minutes)} />}
    </>
  );
}

function Choice(
  { label, options, value, onChange }: {
    readonly label: string;
    readonly options: readonly (readonly [string, number])[];
    readonly value: number;
    readonly onChange: (value: number) => void;
  },
) {
  return (
    <div class="choice" role="group" aria-label={label}>
      {options.map(([name, each]) => (
        <button
          type="button"
          key={each}
          aria-pressed={each === value}
          onClick={() => onChange(each)}
        >
          {name}
        </button>
      ))}
    </div>
  );
}

function recent(rows: readonly Row[], minutes: number): readonly Row[] {
  const newest = rows.at(-1)?.time ?? 0;
  return rows.filter(({ time }) => time > newest - minutes * 60_000);
}

function hitRate({ hits, misses }: Row): number | null {
  return hits + misses === 0 ? null : hits / (hits + misses);
}

const STEP_MS = 2000;

/** A line for each node, in steps that all have in common. */
function AllNodes({ history, minutes }: { readonly history: History; readonly minutes: number }) {
  const newest = Math.max(...[...history.values()].map((rows) => rows.at(-1)?.time ?? 0));
  const steps = minutes * 60_000 / STEP_MS;
  const last = Math.floor(newest / STEP_MS);
  const times = Array.from({ length: steps }, (_, i) => (last - steps + 1 + i) * STEP_MS);
  const nodes = [...history].map(([id, rows]) => {
    const byStep = new Map(rows.map((row) => [Math.floor(row.time / STEP_MS), row]));
    return { label: `node ${id}`, row: (time: number) => byStep.get(time / STEP_MS) };
  });
  const lines = (value: (row: Row) => number | null) =>
    nodes.map(({ label, row }) => ({
      label,
      // A row may fall just beside its step.
      values: times.map((time) => {
        const found = row(time) ?? row(time - STEP_MS);
        return found === undefined ? null : value(found);
      }),
    }));
  const charts: readonly (readonly [
    title: string,
    value: (row: Row) => number | null,
    format: (value: number) => string,
    more?: Pick<ChartProps, "top" | "steps">,
  ])[] = [
    ["Commands / s", ({ reads, writes, others }) => reads + writes + others, count, WHOLE],
    ["Time of the slowest 1 %", ({ p99 }) => p99, duration],
    ["Fsync", ({ fsyncMs }) => fsyncMs, duration],
    ["Clients", ({ clients }) => clients, count, WHOLE],
    ["Found keys", hitRate, percent, { top: 1 }],
    ["Network / s", ({ bytesIn, bytesOut }) => bytesIn + bytesOut, size, BYTES],
    ["Expired keys / s", ({ expired }) => expired, count, WHOLE],
    ["Memory", ({ memoryBytes }) => memoryBytes, size, BYTES],
    ["Longest pause of the loop", ({ loopLateMs }) => loopLateMs, duration],
  ];
  return (
    <div class="charts">
      {charts.map(([title, value, format, more]) => (
        <Chart
          key={title}
          title={title}
          times={times}
          series={lines(value)}
          format={format}
          {...more}
        />
      ))}
    </div>
  );
}

function OneNode({ rows }: { readonly rows: readonly Row[] }) {
  const times = rows.map(({ time }) => time);
  const line = (label: string, value: (row: Row) => number | null) => ({
    label,
    values: rows.map(value),
  });
  return (
    <div class="charts">
      <Chart
        title="Commands / s"
        times={times}
        steps={WHOLE_STEPS}
        format={count}
        series={[
          line("reads", ({ reads }) => reads),
          line("writes", ({ writes }) => writes),
          line("others", ({ others }) => others),
        ]}
      />
      <Chart
        title="Time of a command"
        times={times}
        format={duration}
        series={[line("half", ({ p50 }) => p50), line("99 %", ({ p99 }) => p99)]}
      />
      <Chart
        title="Fsync"
        times={times}
        format={duration}
        series={[line("mean", ({ fsyncMs }) => fsyncMs)]}
      />
      <Chart
        title="Found keys"
        times={times}
        top={1}
        format={percent}
        series={[line("hit rate", hitRate)]}
      />
      <Chart
        title="Network / s"
        times={times}
        steps={BYTE_STEPS}
        format={size}
        series={[line("in", ({ bytesIn }) => bytesIn), line("out", ({ bytesOut }) => bytesOut)]}
      />
      <Chart
        title="Expired keys and errors / s"
        times={times}
        steps={WHOLE_STEPS}
        format={count}
        series={[line("expired", ({ expired }) => expired), line("errors", ({ errors }) => errors)]}
      />
      <Chart
        title="Clients"
        times={times}
        steps={WHOLE_STEPS}
        format={count}
        series={[line("clients", ({ clients }) => clients)]}
      />
      <Chart
        title="Memory and data"
        times={times}
        steps={BYTE_STEPS}
        format={size}
        series={[
          line("memory", ({ memoryBytes }) => memoryBytes),
          line("data", ({ dataBytes }) => dataBytes),
        ]}
      />
    </div>
  );
}
