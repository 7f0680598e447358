import { useRef, useState } from "preact/hooks";
import { type Bytes, shown } from "../bytes.ts";
import { count, dateAndTime, duration, timeOfDay } from "../format.ts";
import { usePolled } from "../hooks.ts";
import { Choice, Pending } from "../parts.tsx";
import { type NodeReplies, run, runOnAllNodes } from "../server.ts";
import { isTenant } from "../session.ts";
import { latenciesBetween, type Sample, sampleOf } from "./latencies.ts";
import { MissingNodes } from "./missing_nodes.tsx";

type Entry = readonly [
  id: number,
  seconds: number,
  microseconds: number,
  argv: readonly Bytes[],
  client: Bytes,
  clientName: Bytes,
];

/** Commands that the console itself sends, and that applications rarely do. */
const OF_THE_CONSOLE =
  /^(RANDOMKEY|SCANNAMES|SLOWLOG|COMMAND DOCS|MEMORY USAGE|LATENCY|INFO|HOTKEYS)\b/i;
const EVERY_MS = 2500;
const WINDOW_MS = 60_000;
const COMMANDS_SHOWN = 12;
const ENTRIES = 128;
const THRESHOLD = "slowlog-log-slower-than";
const SPANS = [["5 min", 300], ["1 h", 3600], ["All", Infinity]] as const;

/** Which commands are slow now, and the slow logs of all nodes. */
export function SlowLog() {
  return (
    <>
      {!isTenant() && <Latencies />}
      <Entries />
    </>
  );
}

function Latencies() {
  const samples = useRef(new Map<number, { readonly atMs: number; readonly sample: Sample }[]>());
  const { value, error } = usePolled(async () => {
    const [histograms, infos] = await Promise.all([
      runOnAllNodes(["LATENCY", "HISTOGRAM"]),
      runOnAllNodes(["INFO", "commandstats"]),
    ]);
    const atMs = Date.now();
    const pairs = new Map<number, readonly [Sample, Sample]>();
    let windowMs = 0;
    for (const [node, reply] of histograms) {
      const info = infos.get(node);
      if (!Array.isArray(reply) || typeof info !== "string") continue;
      const earlier = (samples.current.get(node) ?? []).filter((each) =>
        each.atMs > atMs - WINDOW_MS
      );
      const sample = sampleOf(reply, info);
      samples.current.set(node, [...earlier, { atMs, sample }]);
      if (earlier.length === 0) continue;
      pairs.set(node, [earlier[0].sample, sample]);
      windowMs = Math.max(windowMs, atMs - earlier[0].atMs);
    }
    const commands = latenciesBetween(pairs).filter(({ name }) => !OF_THE_CONSOLE.test(name));
    return { histograms, windowMs, commands: commands.slice(0, COMMANDS_SHOWN) };
  }, EVERY_MS);
  const { windowMs = 0, commands = [] } = value ?? {};
  const seconds = windowMs / 1000;
  return (
    <section class="card scroll" aria-label="Slowest commands">
      <h2>Slowest commands now</h2>
      {(value === undefined || error !== "") && <Pending error={error} />}
      {value !== undefined && (
        <>
          <MissingNodes replies={value.histograms} />
          <p class="dim">
            {windowMs === 0 ? "Measuring …" : `All nodes, last ${Math.round(seconds)} s. ` +
              (commands.length === 0
                ? "No command was measured."
                : "Latency is the time from a command's arrival to its reply.")}
          </p>
        </>
      )}
      {commands.length > 0 && (
        <table class="stack">
          <thead>
            <tr>
              <th>Command</th>
              <th class="number">Calls / s</th>
              <th class="number">p50</th>
              <th class="number">p99</th>
              <th class="number">CPU time / s</th>
              <th class="number">Slowest on</th>
            </tr>
          </thead>
          <tbody>
            {commands.map(({ name, calls, p50Ms, p99Ms, cpuMs, slowestNode }) => (
              <tr key={name}>
                <td>
                  <b>{name}</b>
                </td>
                <td class="number" data-label="Calls / s">
                  {calls < 10 * seconds ? (calls / seconds).toFixed(1) : count(calls / seconds)}
                </td>
                <td class="number" data-label="p50">≤ {duration(p50Ms)}</td>
                <td class="number" data-label="p99">≤ {duration(p99Ms)}</td>
                <td class="number" data-label="CPU time / s">{duration(cpuMs / seconds)}</td>
                <td class="number" data-label="Slowest on">node {slowestNode}</td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </section>
  );
}

/** Reads the slow logs of all nodes. A tenant can read only this node's. */
async function readEntries(): Promise<NodeReplies> {
  const command = ["SLOWLOG", "GET", `${ENTRIES}`];
  return isTenant() ? new Map([[0, await run(command)]]) : await runOnAllNodes(command);
}

function Entries() {
  const [span, setSpan] = useState<number>(SPANS[0][1]);
  const { value, error } = usePolled(readEntries, 5000);
  const all = [...value ?? []]
    .flatMap(([node, reply]) =>
      Array.isArray(reply) ? (reply as Entry[]).map((entry) => ({ node, entry })) : []
    )
    .sort((a, b) => b.entry[1] - a.entry[1]);
  const rows = all.filter(({ entry }) => entry[1] > Date.now() / 1000 - span);
  return (
    <section class="card scroll" aria-label="Slow log">
      <div class="row apart">
        <h2>Slow log of {isTenant() ? "this node" : "all nodes"}</h2>
        <Choice label="Time" options={SPANS} value={span} onChange={setSpan} />
      </div>
      {(value === undefined || error !== "") && <Pending error={error} />}
      {value !== undefined && <MissingNodes replies={value} />}
      {value !== undefined && rows.length === 0 && (
        <p class="dim">
          No command ran longer than {isTenant() ? THRESHOLD : <a href="#/settings">{THRESHOLD}</a>}
          {" "}
          in this time.
          {all.length > 0 && ` Older entries: ${all.length}.`}
        </p>
      )}
      {rows.length > 0 && (
        <table class="stack">
          <thead>
            <tr>
              <th>Time</th>
              {!isTenant() && <th class="number">Node</th>}
              <th class="number">Duration</th>
              <th>Command</th>
              <th>Client</th>
            </tr>
          </thead>
          <tbody>
            {rows.map(({ node, entry: [id, seconds, microseconds, argv, client, name] }) => (
              <tr key={`${node} ${id}`}>
                <td data-label="Time">
                  {(span === Infinity ? dateAndTime : timeOfDay)(seconds * 1000)}
                </td>
                {!isTenant() && <td class="number" data-label="Node">{node}</td>}
                <td class="number" data-label="Duration">{duration(microseconds / 1000)}</td>
                <td class="bytes">{argv.map(shown).join(" ")}</td>
                <td data-label="Client">{shown(`${client} ${name}`.trim()) || "HTTP"}</td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </section>
  );
}
