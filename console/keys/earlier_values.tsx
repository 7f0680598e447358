import { useEffect, useState } from "preact/hooks";
import type { EarlierValuesState, KeyVersion } from "../../src/listeners/console/api_types.ts";
import { type Bytes, randomName, shortened, shown } from "../bytes.ts";
import { askUser } from "../dialogs.tsx";
import { sizeText } from "../../src/base/size_text.ts";
import { count, counted, dateAndTime, duration } from "../format.ts";
import { messageOf } from "../hooks.ts";
import { Choice, Pending } from "../parts.tsx";
import { callForJson } from "../server.ts";
import { commit } from "./commit.tsx";
import { reverting, type Seen } from "./key_edits.ts";
import { JSON_TYPE, moduleType } from "./key_types.ts";
import { Type } from "./tree.tsx";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const SPANS = [["1 h", HOUR_MS], ["6 h", 6 * HOUR_MS], ["1 d", DAY_MS], [
  "7 d",
  7 * DAY_MS,
]] as const;
const POLL_MS = 300;
/** Leaves time to look at a restored key, and to set another TTL. */
const RENEWED_TTL_MS_MIN = 60_000;
const CLIENT = randomName();

interface EarlierValuesProps {
  readonly name: Bytes;
  readonly db: number;
  /** Undefined while the key's present value is being read. */
  readonly seen: Seen | undefined;
}

/** The values that a key had, from the continuous backup. */
export function EarlierValues(props: EarlierValuesProps) {
  const { name, db } = props;
  const [spanMs, setSpanMs] = useState<number>(HOUR_MS);
  const [state, setState] = useState<EarlierValuesState>({ phase: "reading", share: 0 });
  const [sinceMs, setSinceMs] = useState(0);
  useEffect(() => {
    let isOver = false;
    const request = { client: CLIENT, search: randomName(), key: name, spanMs };
    const ask = async () => {
      const next = await callForJson<EarlierValuesState>("earlier-values", request, db)
        .catch((error) => ({ phase: "failed", error: messageOf(error) } as const));
      if (isOver) return;
      setState(next);
      if (next.phase === "reading") setTimeout(() => isOver || void ask(), POLL_MS);
    };
    setState({ phase: "reading", share: 0 });
    setSinceMs(Date.now() - spanMs);
    void ask();
    return () => {
      isOver = true;
    };
  }, [spanMs]);
  return (
    <section class="panel" aria-label="Earlier values">
      <div class="row apart">
        <h3>Earlier values</h3>
        <Choice label="Time" options={SPANS} value={spanMs} onChange={setSpanMs} />
      </div>
      {state.phase === "reading" && (
        <p class="row progress">
          <span class="dim">Reading the backup …</span>
          <progress value={state.share} aria-label="Read" />
        </p>
      )}
      {state.phase === "failed" &&
        (state.error.includes("keeps no backups")
          ? (
            <p>
              Earlier values come from the continuous backup, and this node has none.{" "}
              <a href="#/backups">Set up backups</a>
            </p>
          )
          : <Pending error={state.error} />)}
      {state.phase === "done" && (
        <>
          <ol class="versions">
            {state.versions.map((version, i) => (
              <Version
                key={version.index}
                {...props}
                version={version}
                atMs={i === 0 ? Math.max(sinceMs, version.timeMs) : undefined}
              />
            )).reverse()}
          </ol>
          <p class="dim note">
            {state.versions[0].timeMs > sinceMs &&
              `The backup reaches back to ${dateAndTime(state.versions[0].timeMs)}. `}
            The latest seconds may not be in the backup yet.{" "}
            <a href={`#/backups/${db}/${encodeURIComponent(name)}`}>Restore keys by pattern</a>
          </p>
        </>
      )}
    </section>
  );
}

/** When a restored key expires, and how the question says so. A missing key gets its old TTL. */
function restoredExpiry(
  seen: Seen,
  { expireAtMs, timeMs }: KeyVersion,
): { readonly text: string; readonly atMs: () => number } {
  if (seen.type !== "none") {
    const ttl = seen.expireAtMs > 0 ? "keeps its present TTL" : "has no TTL now, and gets none";
    const text = `It replaces the whole present value. The key ${ttl}.`;
    return { text, atMs: () => seen.expireAtMs };
  }
  if (expireAtMs < 0) return { text: "The key had no TTL, and gets none.", atMs: () => -1 };
  if (expireAtMs > Date.now()) {
    const text = `The key expires at ${dateAndTime(expireAtMs)}, as it would have.`;
    return { text, atMs: () => expireAtMs };
  }
  const ttlMs = Math.max(RENEWED_TTL_MS_MIN, Math.round(expireAtMs - timeMs));
  const text = `Its TTL ran out at ${dateAndTime(expireAtMs)}, so the key gets a new one of ${
    duration(ttlMs)
  }.`;
  return { text, atMs: () => Date.now() + ttlMs };
}

interface VersionProps extends EarlierValuesProps {
  readonly version: KeyVersion;
  /** For the oldest version: the start of the list. */
  readonly atMs: number | undefined;
}

function Version({ name, db, seen, version, atMs }: VersionProps) {
  const { index, type, length, preview, payload, changes, expireAtMs } = version;
  const timeMs = atMs ?? version.timeMs;
  const isText = type === "string" || moduleType(type) !== undefined;
  const isCut = isText ? preview[0][0].length < length : preview.length < length;
  const text = isText
    ? shown(preview[0][0])
    : preview.map((cells) => cells.map((cell) => shortened(cell)).join("  ")).join("\n");
  const confirm = async () => {
    if (seen === undefined) return;
    const expiry = restoredExpiry(seen, version);
    const answer = await askUser({
      title: `Restore the value of ${dateAndTime(timeMs)}?`,
      text: expiry.text,
      confirm: "Restore",
      isDangerous: true,
    });
    if (answer === undefined) return;
    await commit(reverting(seen, { payload: payload!, expireAtMs: expiry.atMs() }), db);
  };
  const facts = [
    type === "string" || type === JSON_TYPE
      ? sizeText(length)
      : isText
      ? ""
      : counted(length, "element"),
    expireAtMs > 0 ? `TTL until ${dateAndTime(expireAtMs)}` : "",
    atMs === undefined && changes > 1 ? `the last of ${count(changes)} changes` : "",
  ];
  return (
    <li>
      <div class="row apart">
        <span>
          <b>{atMs === undefined ? "From" : "At"} {dateAndTime(timeMs)}</b>{" "}
          <span class="dim whole">{duration(Math.max(0, Date.now() - timeMs))} ago</span>
        </span>
        {payload !== undefined
          ? (
            <button
              type="button"
              class="quiet writes"
              aria-disabled={seen === undefined}
              onClick={() => void confirm()}
            >
              Restore
            </button>
          )
          : type !== "none" && (
            <a class="writes" href={`#/backups/${db}/${encodeURIComponent(name)}/${index}`}>
              Restore …
            </a>
          )}
      </div>
      {type === "none" ? <p class="dim">The key did not exist.</p> : (
        <>
          <pre class="value">{text}{isCut && "\n…"}</pre>
          <p class="dim note">
            <Type type={type} /> {facts.filter(Boolean).join(" · ")}
          </p>
        </>
      )}
    </li>
  );
}
