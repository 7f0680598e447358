import { useEffect, useRef, useState } from "preact/hooks";
import { type Bytes, encode, shown } from "../bytes.ts";
import { count, size } from "../format.ts";
import { attempt, messageOf } from "../hooks.ts";
import { follow, pipeline, run } from "../server.ts";

/** So many keys are looked at without being asked: the newest ones. */
const SAMPLE = 2000;
const PAGE = "500";
const SHOWN = 20;

interface Notable {
  readonly name: Bytes;
  readonly value: string;
}

/** The largest keys, and those that commands name most often within some seconds. */
export function NotableKeys() {
  return (
    <div class="split">
      <Largest />
      <Hottest />
    </div>
  );
}

function Largest() {
  const [{ largest, looked, isWhole }, setFound] = useState(NOTHING);
  const [total, setTotal] = useState(0);
  const [isLooking, setLooking] = useState(false);
  const [message, setMessage] = useState("");
  const latest = useRef({ found: NOTHING, end: 0 });
  const look = async (end: number) => {
    const state = latest.current;
    state.end = end;
    setLooking(true);
    try {
      setTotal(Number(await attempt(() => run(["DBSIZE"]))) || 0);
      while (!state.found.isWhole && state.found.looked < state.end) {
        state.found = await lookFurther(state.found);
        setFound(state.found);
      }
      setMessage("");
    } catch (error) {
      setMessage(messageOf(error));
    }
    setLooking(false);
  };
  const stop = () => {
    latest.current.end = 0;
  };
  useEffect(() => {
    void look(SAMPLE);
    return stop;
  }, []);
  const keys = isWhole ? `all ${count(looked)} keys` : `the ${count(looked)} newest keys`;
  return (
    <section class="card">
      <div class="row apart">
        <h2>{looked === 0 ? "Largest keys" : `Largest of ${keys}`}</h2>
        {isLooking
          ? <button type="button" class="quiet" onClick={stop}>Stop</button>
          : !isWhole && looked > 0 && (
            <button
              type="button"
              class="quiet"
              onClick={() => void look(Infinity)}
            >
              Look at all {count(total)}
            </button>
          )}
      </div>
      {isLooking && total > SAMPLE && (
        <p class="row progress">
          <progress max={total} value={Math.min(looked, total)} aria-label="Keys looked at" />
        </p>
      )}
      {message !== "" && <p class="error" role="alert">{message}</p>}
      <NotableTable keys={largest} none={isWhole ? "Database 0 is empty." : ""} />
    </section>
  );
}

function Hottest() {
  const [hot, setHot] = useState<readonly Notable[]>();
  const [message, setMessage] = useState("");
  const look = async () => {
    setMessage("Listening for three seconds …");
    try {
      setHot(await hottest());
      setMessage("");
    } catch (error) {
      setMessage(messageOf(error));
    }
  };
  useEffect(() => void look(), []);
  return (
    <section class="card">
      <div class="row apart">
        <h2>Most used keys</h2>
        <button type="button" class="quiet" onClick={() => void look()}>Listen again</button>
      </div>
      {message !== "" && <p class="dim" role="status">{message}</p>}
      <NotableTable keys={hot ?? []} none={hot === undefined ? "" : "No command named a key."} />
    </section>
  );
}

function NotableTable(
  { keys, none }: { readonly keys: readonly Notable[]; readonly none: string },
) {
  if (keys.length === 0) return <p class="dim">{none}</p>;
  return (
    <table>
      <tbody>
        {keys.map(({ name, value }) => (
          <tr key={name}>
            <td class="bytes">
              <a href={`#/data/0/${encodeURIComponent(name)}`}>{shown(name)}</a>
            </td>
            <td class="number">{value}</td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

interface Found {
  readonly largest: readonly (Notable & { readonly bytes: number })[];
  readonly looked: number;
  readonly cursor: Bytes;
  readonly isWhole: boolean;
}

const NOTHING: Found = { largest: [], looked: 0, cursor: "0", isWhole: false };

/** Looks at one more page of keys, and keeps the largest. */
async function lookFurther({ largest, looked, cursor }: Found): Promise<Found> {
  const page = await attempt(() => run(["SCAN", cursor, "COUNT", PAGE]));
  const [next, keys] = page as [Bytes, Bytes[]];
  const sizes = await attempt(() => pipeline(keys.map((key) => ["MEMORY", "USAGE", key])));
  const known = new Set(largest.map(({ name }) => name));
  const more = keys.map((name, i) => ({ name, bytes: Number(sizes[i]) || 0 }))
    .filter(({ name }) => !known.has(name))
    .map((key) => ({ ...key, value: size(key.bytes) }));
  return {
    largest: [...largest, ...more].sort((a, b) => b.bytes - a.bytes).slice(0, SHOWN),
    looked: looked + keys.length,
    cursor: next,
    isWhole: next === "0",
  };
}

async function hottest(): Promise<Notable[]> {
  const uses = new Map<Bytes, number>();
  const end = new AbortController();
  const timer = setTimeout(() => end.abort(), 3000);
  try {
    await follow("/monitor", end.signal, (line) => {
      // 1700000000.123456 [0 127.0.0.1:5000] "GET" "key"
      const key = /^\S+ \[0 [^\]]*\] "[^"]*" "((?:[^"\\]|\\.)*)"/.exec(line.replace(/^"|"$/g, ""));
      if (key !== null) uses.set(key[1], (uses.get(key[1]) ?? 0) + 1);
    });
  } catch (error) {
    if (!end.signal.aborted) throw error;
  } finally {
    clearTimeout(timer);
  }
  return [...uses].sort(([, a], [, b]) => b - a).slice(0, SHOWN)
    .map(([name, times]) => ({ name: encode(name), value: `${count(times / 3)} / s` }));
}
