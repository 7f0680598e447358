import { useEffect, useState } from "preact/hooks";
import { followArrows } from "../arrow_keys.ts";
import { type Bytes, encode } from "../bytes.ts";
import { DatabaseField } from "../database_field.tsx";
import { askUser } from "../dialogs.tsx";
import { count } from "../format.ts";
import { useRoute } from "../hooks.ts";
import { commit, keysVersion } from "../keys/commit.tsx";
import { creation, NEW_TYPES } from "../keys/key_edits.ts";
import { keyTypes, moduleType } from "../keys/key_types.ts";
import { KeyView } from "../keys/key_view.tsx";
import {
  type Contents,
  contentsOf,
  explained,
  type Search,
  useSearch,
  wantedBy,
  WHOLE_MAX,
} from "../keys/search.ts";
import { KnownLevel, StoredLevel } from "../keys/tree.tsx";
import { databases } from "../session.ts";
import { useShared } from "../shared.ts";

/** The contents shown to a user who has no permission to read them. */
const UNKNOWN: Contents = { total: undefined, sample: [], databases: new Map() };

/** The keys of a database as a tree, and the key that the URL selects. */
export function Data() {
  const [path, find = ""] = useRoute().split("?find=");
  const [, , db = databases()[0], ...rest] = path.split("/");
  const chosen = rest.length === 0 ? undefined : decodeKey(rest.join("/"));
  const number = Number(db) || 0;
  const version = useShared(keysVersion);
  const [contents, setContents] = useState<Contents>();
  useEffect(() => {
    let isOver = false;
    // If this fails, the tree still shows the keys that it finds.
    const show = (next: Contents) => isOver || setContents(next);
    contentsOf(number).then(show, () => show(UNKNOWN));
    return () => {
      isOver = true;
    };
  }, [number, version]);
  const choose = (key: Bytes | undefined, inDb = number) => {
    location.hash = key === undefined
      ? `/data/${inDb}`
      : `/data/${inDb}/${encodeURIComponent(key)}`;
  };
  const create = (
    <button
      type="button"
      class="writes"
      onClick={() => void createKey(number, choose)}
    >
      New key
    </button>
  );
  return (
    <>
      <header>
        <h1>Data</h1>
        <div class="row">
          <label class="inline">
            Database{" "}
            <DatabaseField
              value={`${number}`}
              onChange={(db) => choose(undefined, Number(db))}
              nameOf={(db) => nameOf(db, contents)}
            />
          </label>
          {create}
        </div>
      </header>
      <div class={`browser ${chosen === undefined ? "" : "has-key"}`}>
        <Keys
          key={number}
          db={number}
          version={version}
          contents={contents}
          find={decodeKey(find)}
          chosen={chosen}
          choose={choose}
        />
        <section class="key-place" aria-label="Key">
          {chosen !== undefined
            ? (
              <KeyView
                key={`${number}/${chosen}`}
                name={chosen}
                db={number}
                choose={choose}
              />
            )
            : contents?.total === 0
            ? <Empty db={number} contents={contents} />
            : <p class="dim empty">Choose a key to see what is in it.</p>}
        </section>
      </div>
    </>
  );
}

/** Tells the user what to do with an empty database. */
function Empty({ db, contents }: { readonly db: number; readonly contents: Contents }) {
  const [other] = contents.databases.keys();
  return (
    <div class="empty">
      <p>
        <b>Database {db} is empty.</b>
      </p>
      <p class="dim writes">
        Create a key with the button above, or from a shell:
        <br />
        <code>balsa cli set hello world</code>
      </p>
      {other !== undefined && (
        <p>
          <a href={`#/data/${other}`}>Database {other} has keys</a>
        </p>
      )}
    </div>
  );
}

/** The list of keys: all as a tree, or those that match a pattern. */
function Keys(
  { db, version, contents, find, chosen, choose }: {
    /** The initial text of the search field. */
    readonly find: string;
    readonly db: number;
    readonly version: number;
    readonly contents: Contents | undefined;
    readonly chosen: Bytes | undefined;
    readonly choose: (key: Bytes) => void;
  },
) {
  const [pattern, setPattern] = useState(find);
  const [type, setType] = useState("");
  const words = encode(pattern.trim());
  const isAll = words === "" && type === "";
  const total = contents?.total;
  const isStored = isAll && total !== undefined && total > WHOLE_MAX;
  const search = useSearch(
    contents === undefined || isStored ? undefined : { db, ...wantedBy(pattern), type, version },
    isAll ? 0 : 250,
  );
  return (
    <section class="card keys" aria-label="Keys">
      <div class="row">
        <input
          type="search"
          placeholder="Find keys: user:42"
          title="A part of the name, or a pattern as KEYS takes it: user:*:mail"
          aria-label="Find keys"
          spellcheck={false}
          value={pattern}
          onInput={({ currentTarget }) => setPattern(currentTarget.value)}
        />
        <select
          aria-label="Type"
          value={type}
          onChange={({ currentTarget }) => setType(currentTarget.value)}
        >
          <option value="">all types</option>
          {keyTypes().map((each) => (
            <option key={each} value={each}>{moduleType(each)?.label ?? each}</option>
          ))}
        </select>
      </div>
      {isStored
        ? <p class="dim" role="status">{count(total)} keys</p>
        : <Progress search={search} total={total} isAll={isAll} />}
      {search.error !== "" && <p class="error" role="alert">{explained(search.error)}</p>}
      {search.isWhole && search.keys.length === 0 && words !== "" && !words.includes("*") && (
        <p>
          Was a key of this name deleted?{" "}
          <button type="button" class="link" onClick={() => choose(words)}>
            Open it to see its earlier values
          </button>
        </p>
      )}
      <div onKeyDown={followArrows}>
        {isStored
          ? (
            <StoredLevel
              db={db}
              prefix=""
              version={version}
              contents={contents}
              chosen={chosen}
              choose={choose}
            />
          )
          : (
            <KnownLevel
              key={`${words}/${type}`}
              db={db}
              version={version}
              keys={search.keys}
              prefix=""
              chosen={chosen}
              choose={choose}
            />
          )}
      </div>
      {search.more !== undefined && search.error === "" && (
        <button type="button" class="quiet" onClick={search.more}>Look for more</button>
      )}
    </section>
  );
}

/** The progress of a search, with a button that stops it. */
function Progress(
  { search, total, isAll }: {
    readonly search: Search;
    readonly total: number | undefined;
    readonly isAll: boolean;
  },
) {
  const { keys, isLooking, isWhole, looked, stop } = search;
  const found = keys.length === 1 ? "1 key" : `${count(keys.length)} keys`;
  if (search.error !== "") return null;
  if (!isLooking) {
    const text = isWhole || isAll ? found : `${found} so far`;
    return (
      <p class="dim" role="status">{keys.length === 0 && !isAll ? "No key matches." : text}</p>
    );
  }
  if (total === undefined || looked === 0) return <p class="dim" role="status">Looking …</p>;
  return (
    <div class="row progress">
      <progress max={total} value={Math.min(looked, total)} aria-label="Names looked at" />
      <span class="dim">{found}</span>
      <button type="button" class="quiet" onClick={stop}>Stop</button>
    </div>
  );
}

function nameOf(db: number, contents: Contents | undefined): string {
  const keys = contents?.databases.get(db);
  return keys === undefined ? `${db}` : `${db} · ${count(keys)} keys`;
}

function decodeKey(text: string): Bytes {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

async function createKey(db: number, choose: (key: Bytes) => void): Promise<void> {
  const answer = await askUser({
    title: "New key",
    text: "Write the first value of a hash or a stream as field=value.",
    confirm: "Create",
    fields: [
      { name: "key", label: "Name", isBytes: true },
      { name: "type", label: "Type", options: NEW_TYPES },
      { name: "value", label: "First value", isBytes: true, isLong: true, isOptional: true },
    ],
  });
  if (answer === undefined) return;
  if (await commit(creation(answer.key, answer.type, answer.value), db)) choose(answer.key);
}
