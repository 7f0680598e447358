import { useState } from "preact/hooks";
import { type Bytes, shown } from "../bytes.ts";
import { sizeText } from "../../src/base/size_text.ts";
import { duration, percent, timeOfDay } from "../format.ts";
import { useRead } from "../hooks.ts";
import { Pending } from "../parts.tsx";
import { fieldsOf } from "../reply.ts";
import { type NodeReplies, runOnAllNodes } from "../server.ts";
import { MissingNodes } from "./missing_nodes.tsx";

const SECONDS = 3;
const SHOWN = 20;

/** The keys that take the most processor time and network traffic, on all nodes together. */
export function HotKeys() {
  const [turn, setTurn] = useState(0);
  const { value, error, isReading } = useRead(track, [turn]);
  if (error !== "" && value === undefined) return <Pending error={error} />;
  return (
    <>
      <p class="row">
        <button type="button" disabled={isReading} onClick={() => setTurn(turn + 1)}>
          Measure again
        </button>
        <span class="dim" role="status">
          {isReading || value === undefined
            ? `Measuring on all nodes for ${SECONDS} seconds …`
            : `Measured by HOTKEYS on all nodes at ${timeOfDay(value.atMs)}.`}
        </span>
      </p>
      {error !== "" && <Pending error={error} />}
      {value !== undefined && (
        <>
          <MissingNodes replies={value.replies} />
          <div class="split">
            <Hottest
              title="By CPU time"
              rates={ratesOf(value.replies, "by-cpu-time-us", "all-commands-all-slots-us")}
              format={(us) => duration(us / 1000)}
            />
            <Hottest
              title="By network traffic"
              rates={ratesOf(value.replies, "by-net-bytes", "total-net-bytes")}
              format={sizeText}
            />
          </div>
          <p class="dim note">HOTKEYS does not distinguish databases. Links lead to database 0.</p>
        </>
      )}
    </>
  );
}

async function track(): Promise<{ readonly replies: NodeReplies; readonly atMs: number }> {
  // If a node is already tracking for another user, START fails and GET reports that session.
  const metrics = ["METRICS", "2", "CPU", "NET"];
  await runOnAllNodes(["HOTKEYS", "START", ...metrics, "COUNT", "64", "DURATION", `${SECONDS}`]);
  await new Promise((resolve) => setTimeout(resolve, SECONDS * 1000));
  return { replies: await runOnAllNodes(["HOTKEYS", "GET"]), atMs: Date.now() };
}

/** Amounts per second. */
interface Rates {
  readonly total: number;
  readonly keys: readonly (readonly [name: Bytes, rate: number])[];
}

function ratesOf(replies: NodeReplies, keysField: string, totalField: string): Rates {
  const sums = new Map<Bytes, number>();
  let total = 0;
  for (const reply of replies.values()) {
    if (!Array.isArray(reply)) continue;
    const report = fieldsOf(reply[0]);
    const seconds = Math.max(1, Number(report.get("collection-duration-ms"))) / 1000;
    total += Number(report.get(totalField) ?? 0) / seconds;
    for (const [name, amount] of fieldsOf(report.get(keysField))) {
      sums.set(name, (sums.get(name) ?? 0) + Number(amount) / seconds);
    }
  }
  return { total, keys: [...sums].sort(([, a], [, b]) => b - a).slice(0, SHOWN) };
}

function Hottest(
  { title, rates: { total, keys }, format }: {
    readonly title: string;
    readonly rates: Rates;
    readonly format: (rate: number) => string;
  },
) {
  return (
    <section class="card" aria-label={title}>
      <h2>{title}</h2>
      {keys.length === 0 ? <p class="dim">No command used a key.</p> : (
        <table>
          <thead>
            <tr>
              <th>Key</th>
              <th class="number">Per second</th>
              <th class="number">Share</th>
            </tr>
          </thead>
          <tbody>
            {keys.map(([name, rate]) => (
              <tr key={name}>
                <td class="bytes">
                  <a href={`#/data/0/${encodeURIComponent(name)}`}>{shown(name)}</a>
                </td>
                <td class="number">{format(rate)}</td>
                <td class="number">{percent(total === 0 ? 0 : Math.min(1, rate / total))}</td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </section>
  );
}
