import { useEffect, useState } from "preact/hooks";
import { shown } from "../bytes.ts";
import { sizeText } from "../../src/base/size_text.ts";
import { count, counted, percent } from "../format.ts";
import { latest, useHistory } from "../history.ts";
import { useCluster } from "../cluster_status.ts";
import { messageOf, useRead } from "../hooks.ts";
import { typeClass, typeName } from "../keys/key_types.ts";
import { Type } from "../keys/tree.tsx";
import { Fact, Pending, PendingPage } from "../parts.tsx";
import { pipeline, run } from "../server.ts";
import { databases as allowedDatabases, isTenant } from "../session.ts";
import { measure, type Measured } from "../storage/measure.ts";
import { type Group, partsOf, searchTextOf, type SizedKey } from "../storage/usage.ts";
import { ShardNote } from "./shards.tsx";

const ROWS = 15;
const SHOW_MS = 250;
const ALL = -1;

/** What fills the disk: sizes by prefix and type, and the largest keys. */
export function Storage() {
  const [{ db, isFull, turn }, setRequest] = useState({ db: ALL, isFull: false, turn: 0 });
  const { value: files, error } = useRead(readFiles, [turn]);
  if (files === undefined) return <PendingPage title="Storage" error={error} />;
  const databases = new Map([...files.databases].filter(([each]) => db === ALL || each === db));
  const again = (next: { db?: number; isFull?: boolean }) =>
    setRequest({ db, isFull: false, ...next, turn: turn + 1 });
  return (
    <>
      <header>
        <h1>Storage</h1>
        {files.databases.size > 1 && (
          <label class="inline">
            Database{" "}
            <select
              value={db}
              onChange={({ currentTarget }) => again({ db: Number(currentTarget.value) })}
            >
              <option value={ALL}>all</option>
              {[...files.databases.keys()].map((each) => <option key={each}>{each}</option>)}
            </select>
          </label>
        )}
      </header>
      <ShardNote>
        Keys are those of all shards. The sizes of files are those of this node.
      </ShardNote>
      {!isTenant() && <Disk files={files} />}
      <Sizes
        key={turn}
        databases={databases}
        isFull={isFull}
        again={(isFull) => again({ isFull })}
      />
    </>
  );
}

interface Files {
  /** The number of keys of each database that has any. */
  readonly databases: ReadonlyMap<number, number>;
  /** Undefined if the user may not run INFO. */
  readonly stateBytes?: number;
  readonly logBytes?: number;
}

async function readFiles(): Promise<Files> {
  const [info] = await pipeline([["INFO", "keyspace", "persistence"]]);
  const allowed = allowedDatabases();
  if (typeof info !== "string") {
    return { databases: new Map([[allowed[0], Number(await run(["DBSIZE"], allowed[0]))]]) };
  }
  const lines = [...info.matchAll(/^db(\d+):keys=(\d+)/gm)]
    .filter(([, db]) => allowed.includes(Number(db)));
  return {
    databases: new Map(lines.map(([, db, keys]) => [Number(db), Number(keys)])),
    stateBytes: Number(/^state_bytes:(\d+)/m.exec(info)?.[1]),
    logBytes: Number(/^log_bytes:(\d+)/m.exec(info)?.[1]),
  };
}

function Disk({ files: { stateBytes, logBytes } }: { readonly files: Files }) {
  const row = latest(useHistory().value, useCluster().value?.nodeId ?? 0);
  if (stateBytes === undefined || logBytes === undefined) {
    const [db] = allowedDatabases();
    return <p class="dim">This user may not run INFO, so only database {db} is shown.</p>;
  }
  return (
    <section class="card" aria-label="This node's disk">
      <dl class="facts">
        <Fact name="Data">{row === undefined ? "–" : sizeText(row.dataBytes)}</Fact>
        <Fact name="state.db on this node">{sizeText(stateBytes)}</Fact>
        <Fact name="Raft log on this node">{sizeText(logBytes)}</Fact>
        <Fact name="Free disk space">{row === undefined ? "–" : sizeText(row.freeBytes)}</Fact>
      </dl>
    </section>
  );
}

function Sizes(
  { databases, isFull, again }: {
    readonly databases: ReadonlyMap<number, number>;
    readonly isFull: boolean;
    readonly again: (isFull: boolean) => void;
  },
) {
  const [measured, setMeasured] = useState<Measured>();
  const [error, setError] = useState("");
  const [isStopped, setStopped] = useState(false);
  useEffect(() => {
    let isOver = isStopped;
    const follow = async () => {
      let shownMs = 0;
      for await (const next of measure(databases, isFull)) {
        if (isOver) return;
        if (!next.isFinished && Date.now() - shownMs < SHOW_MS) continue;
        shownMs = Date.now();
        setMeasured(next);
      }
    };
    if (!isStopped) follow().catch((failure) => setError(messageOf(failure)));
    return () => {
      isOver = true;
    };
  }, [isStopped]);
  if (measured === undefined) return <Pending error={error} />;
  const { usage, done, planned, forbidden, isSample, isFinished } = measured;
  const isRunning = !isFinished && !isStopped && error === "";
  const scope = [
    isSample ? "Estimated from a sample, which can miss a few large keys." : "",
    !isFinished
      ? `Measured so far: ${count(done)} of ${count(planned)} keys.`
      : isSample
      ? ""
      : forbidden > 0
      ? `${count(done - forbidden)} of ${counted(done, "key")} measured.`
      : `All ${counted(done, "key")} measured.`,
  ].join(" ");
  return (
    <>
      <section class="card">
        <div class="row apart">
          <h2>Size by prefix and type</h2>
          {isRunning
            ? <button type="button" class="quiet" onClick={() => setStopped(true)}>Stop</button>
            : (
              <button type="button" class="quiet" onClick={() => again(isSample || isFull)}>
                {isSample ? "Scan all keys" : "Scan again"}
              </button>
            )}
        </div>
        <p class="row dim" role="status">
          {scope}
          {forbidden > 0 && ` This user may not read ${count(forbidden)} of them.`}
          {isRunning && <progress max={planned} value={done} aria-label="Keys measured" />}
        </p>
        {error !== "" && <Pending error={error} />}
        {usage.root.keys > 0 && <Breakdown root={usage.root} mark={isSample ? "≈ " : ""} />}
      </section>
      {usage.largest.length > 0 && (
        <Largest
          keys={usage.largest}
          isWhole={isFinished && !isSample && forbidden === 0}
          showsDb={databases.size > 1}
        />
      )}
    </>
  );
}

/** A bar for each prefix, divided by type. A prefix opens to show what is in it. */
function Breakdown(
  { root, mark }: { readonly root: Group; readonly mark: string },
) {
  const [chosen, setPath] = useState<readonly Group[]>([]);
  // Look up the path by pattern, because a scan replaces the group objects of a sample.
  const path: Group[] = [];
  for (const { pattern } of chosen) {
    const next = [...(path.at(-1) ?? root).prefixes.values()].find((each) =>
      each.pattern === pattern
    );
    if (next !== undefined) path.push(next);
  }
  const group = path.at(-1) ?? root;
  const parts = partsOf(group, ROWS);
  const longest = Math.max(...parts.map(({ bytes }) => bytes));
  const nameOf = ({ pattern }: Group) => shown(pattern) + (pattern.endsWith(":") ? "*" : "");
  return (
    <>
      <nav class="row crumbs" aria-label="Prefix">
        {[root, ...path].map((each, i) =>
          each === group
            ? <b key={i}>{i === 0 ? "All keys" : nameOf(each)}: {mark + sizeText(each.bytes)}</b>
            : (
              <button key={i} type="button" class="link" onClick={() => setPath(path.slice(0, i))}>
                {i === 0 ? "All keys" : nameOf(each)} ›
              </button>
            )
        )}
      </nav>
      <Bar group={group} full={group.bytes} />
      <ul class="legend" aria-label="Types">
        {bySize(group).map(([type, bytes]) => (
          <li key={type} class={`key ${typeClass(type)}`}>
            {typeName(type)} <b>{mark + sizeText(bytes)}</b>
          </li>
        ))}
      </ul>
      <ul class="usage" aria-label="Prefixes">
        {parts.map((part) => (
          <li key={part.pattern}>
            <span class="bytes">
              {part.pattern === ""
                ? <span class="dim">other keys</span>
                : part.prefixes.size + part.names.size > 0
                ? (
                  <button type="button" class="link" onClick={() => setPath([...path, part])}>
                    {nameOf(part)}
                  </button>
                )
                : (
                  <a href={`#/data/${part.db}?find=${encodeURIComponent(searchTextOf(part))}`}>
                    {nameOf(part)}
                  </a>
                )}
            </span>
            <Bar group={part} full={longest} />
            <b class="number">{mark + sizeText(part.bytes)}</b>
            <span class="dim number">
              {percent(part.bytes / group.bytes)} · {mark + counted(part.keys, "key")}
            </span>
          </li>
        ))}
      </ul>
      <p class="dim note">
        Sizes are those of MEMORY USAGE. Numbers and IDs in names are shown as *.
      </p>
    </>
  );
}

function bySize({ bytesByType }: Group): (readonly [string, number])[] {
  return [...bytesByType].filter(([, bytes]) => bytes >= 1).sort(([, a], [, b]) => b - a);
}

function Bar({ group, full }: { readonly group: Group; readonly full: number }) {
  const text = ([type, bytes]: readonly [string, number]) => `${typeName(type)} ${sizeText(bytes)}`;
  return (
    <div class="bar" role="img" aria-label={bySize(group).map(text).join(", ")}>
      {bySize(group).map((each) => (
        <span
          key={each[0]}
          class={typeClass(each[0])}
          title={text(each)}
          style={{ width: `${100 * each[1] / full}%` }}
        />
      ))}
    </div>
  );
}

function Largest(
  { keys, isWhole, showsDb }: {
    readonly keys: readonly SizedKey[];
    readonly isWhole: boolean;
    readonly showsDb: boolean;
  },
) {
  return (
    <section class="card scroll">
      <h2>{isWhole ? "Largest keys" : "Largest of the measured keys"}</h2>
      <table>
        <thead>
          <tr>
            <th>Key</th>
            {showsDb && <th class="number">DB</th>}
            <th>Type</th>
            <th class="number">Size</th>
          </tr>
        </thead>
        <tbody>
          {keys.map(({ db, name, type, bytes }) => (
            <tr key={`${db} ${name}`}>
              <td class="bytes">
                <a href={`#/data/${db}/${encodeURIComponent(name)}`}>{shown(name)}</a>
              </td>
              {showsDb && <td class="number">{db}</td>}
              <td>
                <Type type={type} />
              </td>
              <td class="number">{sizeText(bytes)}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  );
}
