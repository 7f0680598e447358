import type { ComponentType } from "preact";
import { useState } from "preact/hooks";
import { type Bytes, shown } from "../bytes.ts";
import { askUser } from "../dialogs.tsx";
import { sizeText } from "../../src/base/size_text.ts";
import { duration, secondsOf } from "../format.ts";
import { useRead } from "../hooks.ts";
import { Pending } from "../parts.tsx";
import { ReplyError, Status } from "../reply.ts";
import { pipeline, versionsOf } from "../server.ts";
import { isTenant, refusalsOf, writesTo } from "../session.ts";
import { useShared } from "../shared.ts";
import { HashView, SetView, SortedSetView } from "./collections.tsx";
import { commit, keysVersion, readAgain, unchanged } from "./commit.tsx";
import { EarlierValues } from "./earlier_values.tsx";
import { JsonView } from "./json_view.tsx";
import { deletion, expiring, renaming, type Seen } from "./key_edits.ts";
import { JSON_TYPE, moduleType } from "./key_types.ts";
import { ListView } from "./list_view.tsx";
import { SeriesView } from "./series_view.tsx";
import { StreamView } from "./stream_view.tsx";
import { StringView } from "./string_view.tsx";
import { SummaryView } from "./summary_view.tsx";
import { Type } from "./tree.tsx";
import { VectorSetView } from "./vector_set_view.tsx";

/** The props that the views of all types share. */
export interface ViewProps {
  readonly name: Bytes;
  readonly db: number;
  readonly type: string;
  /** Incremented with each change, so that a view reloads. */
  readonly version: number;
  readonly isWritable: boolean;
  /** Called after each read. */
  readonly onRead: () => void;
}

interface Facts {
  readonly version: number;
  /** The version of the key, read before anything else. */
  readonly keyVersion: number;
  readonly type: string;
  /** These are undefined if the user lacks the permission to read them. */
  readonly ttlMs: number | undefined;
  readonly expireAtMs: number | undefined;
  readonly bytes: number | undefined;
  readonly encoding: string;
  readonly isWritable: boolean;
}

const VIEWS: Readonly<Record<string, ComponentType<ViewProps> | undefined>> = {
  string: StringView,
  list: ListView,
  hash: HashView,
  set: SetView,
  zset: SortedSetView,
  stream: StreamView,
  vectorset: VectorSetView,
  "TSDB-TYPE": SeriesView,
  [JSON_TYPE]: JsonView,
};

interface KeyViewProps {
  readonly name: Bytes;
  readonly db: number;
  readonly choose: (key: Bytes | undefined) => void;
}

/** Shows a key: its metadata, its value, and the available actions. */
export function KeyView({ name, db, choose }: KeyViewProps) {
  const version = useShared(keysVersion);
  const { value: facts, error } = useRead(() => factsOf(name, db, version), [version]);
  const [shownVersion, setShownVersion] = useState(-1);
  const [showsEarlier, setShowsEarlier] = useState(false);
  const View = facts && (VIEWS[facts.type] ?? (moduleType(facts.type) && SummaryView));
  const isBusy = error === "" &&
    (View === undefined ? facts?.version : shownVersion) !== version;
  const seen = facts === undefined || isBusy || error !== "" ? undefined : seenOf(name, facts);
  const action = (label: string, act: (seen: Seen) => Promise<void>, kind = "quiet") => (
    <button
      type="button"
      class={`${kind} writes`}
      aria-disabled={seen === undefined}
      onClick={() => seen && void act(seen)}
    >
      {label}
    </button>
  );
  const exists = facts !== undefined && facts.type !== "none";
  return (
    <div class={`card key-view ${facts?.isWritable ? "" : "reads-only"}`} aria-busy={isBusy}>
      <div class="row">
        <button type="button" class="quiet back" onClick={() => choose(undefined)}>← Keys</button>
        <h2 class="name">{shown(name)}</h2>
      </div>
      {exists && <Summary facts={facts} />}
      {facts?.type === "none" && <p class="dim">This key does not exist.</p>}
      {(facts === undefined || error !== "") && <Pending error={error} />}
      {(facts !== undefined || error !== "") && (
        <div class="row">
          <button type="button" class="quiet" onClick={readAgain}>Refresh</button>
          {facts !== undefined && !isTenant() && (
            <button
              type="button"
              class="quiet"
              aria-expanded={showsEarlier}
              onClick={() => setShowsEarlier(!showsEarlier)}
            >
              Earlier values
            </button>
          )}
          {exists && action("Rename", (key) => rename(key, db, choose))}
          {exists && action("Set TTL", (key) => expire(key, db, facts.ttlMs))}
          {exists && action("Delete", (key) => remove(key, db, choose), "danger")}
        </div>
      )}
      {exists && !facts.isWritable && (
        <p class="dim">This user may read this key, but not change it.</p>
      )}
      {showsEarlier && <EarlierValues name={name} db={db} seen={seen} />}
      {facts !== undefined && View !== undefined && (
        <View
          name={name}
          db={db}
          type={facts.type}
          version={facts.version}
          isWritable={facts.isWritable}
          onRead={() => setShownVersion(facts.version)}
        />
      )}
    </div>
  );
}

function Summary({ facts: { type, encoding, bytes, ttlMs } }: { readonly facts: Facts }) {
  const parts = [
    encoding === type || moduleType(type) !== undefined ? "" : encoding,
    bytes === undefined ? "" : sizeText(bytes),
    ttlMs === undefined ? "" : ttlMs < 0 ? "no TTL" : `expires in ${duration(ttlMs)}`,
  ];
  return (
    <p class="dim">
      <Type type={type} /> {parts.filter(Boolean).join(" · ")}
    </p>
  );
}

function seenOf(key: Bytes, { keyVersion, type, expireAtMs = -1 }: Facts): Seen {
  return { key, type, version: keyVersion, expireAtMs };
}

async function rename(seen: Seen, db: number, choose: KeyViewProps["choose"]): Promise<void> {
  const answer = await askUser({
    title: "Rename",
    confirm: "Rename",
    fields: [{ name: "key", label: "New name", value: seen.key, isBytes: true }],
  });
  if (answer === undefined) return;
  if (answer.key === seen.key) return unchanged(seen.key);
  const [exists] = await pipeline([["EXISTS", answer.key]], db).catch(() => []);
  if (exists === 1) {
    const text = `A key named ${shown(answer.key)} exists.`;
    return void await askUser({ title: "Nothing was written", text });
  }
  if (await commit(renaming(seen, answer.key, () => choose(seen.key)), db)) choose(answer.key);
}

async function expire(seen: Seen, db: number, ttlMs = -1): Promise<void> {
  const value = ttlMs > 0 ? `${Math.ceil(ttlMs / 1000)}` : "";
  const answer = await askUser({
    title: "Set TTL",
    text: "The key is deleted after this time. Leave the field empty to remove the TTL.",
    confirm: "Set",
    fields: [{
      name: "time",
      label: "Seconds from now, or a time such as 15m, 2h, 7d",
      value,
      placeholder: "no TTL",
      isOptional: true,
    }],
    check: ({ time }) =>
      time.trim() === "" || secondsOf(time) ? undefined : "Enter a time of at least one second.",
  });
  if (answer === undefined) return;
  if (answer.time.trim() === value) return unchanged(seen.key);
  await commit(expiring(seen, secondsOf(answer.time)), db);
}

async function remove(seen: Seen, db: number, choose: KeyViewProps["choose"]): Promise<void> {
  if (!await commit(deletion(seen), db)) return;
  choose(undefined);
  document.getElementById("main")?.focus();
}

async function factsOf(name: Bytes, db: number, version: number): Promise<Facts> {
  const [keyVersion] = await versionsOf({ kind: "key", names: [name] }, db);
  const [[type, ttl, expireAt, bytes, encoding], writes] = await Promise.all([
    pipeline([
      ["TYPE", name],
      ["PTTL", name],
      ["PEXPIRETIME", name],
      ["MEMORY", "USAGE", name],
      ["OBJECT", "ENCODING", name],
    ], db),
    refusalsOf(writesTo(name), db),
  ]);
  if (type instanceof ReplyError) throw type;
  const [ttlMs, expireAtMs, usedBytes] = [ttl, expireAt, bytes].map((reply) =>
    reply === null || reply instanceof ReplyError ? undefined : Number(reply)
  );
  return {
    version,
    keyVersion,
    type: type instanceof Status ? type.text : String(type),
    ttlMs,
    expireAtMs,
    bytes: usedBytes,
    encoding: typeof encoding === "string" ? encoding : "",
    isWritable: writes.includes(null),
  };
}
