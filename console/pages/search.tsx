import { shown } from "../bytes.ts";
import { DatabaseField } from "../database_field.tsx";
import { count, counted } from "../format.ts";
import { usePolled, useRoute } from "../hooks.ts";
import { Copyable, Pending } from "../parts.tsx";
import { linkTo, parseAddress, type SearchAddress } from "../search/address.ts";
import { type Index, readIndexes } from "../search/indexes.ts";
import { Query } from "../search/results.tsx";
import { databases } from "../session.ts";

const POLL_MS = 2000;
const EXAMPLE = "FT.CREATE books ON HASH PREFIX 1 book: SCHEMA title TEXT genre TAG year NUMERIC";

/** The search indexes of a database, and queries of one of them. */
export function Search() {
  const address = parseAddress(useRoute(), databases()[0]);
  return (
    <>
      <header>
        <h1>Search</h1>
        <label class="inline">
          Database{" "}
          <DatabaseField
            value={`${address.db}`}
            onChange={(db) => location.hash = linkTo({ db: Number(db) })}
          />
        </label>
      </header>
      <Indexes key={address.db} address={address} />
    </>
  );
}

function Indexes({ address }: { readonly address: SearchAddress }) {
  const { db } = address;
  const { value: indexes, error } = usePolled(() => readIndexes(db), POLL_MS);
  if (indexes === undefined) return <Pending error={error} />;
  const chosen = address.index === ""
    ? indexes.at(0)
    : indexes.find(({ name }) => name === address.index);
  return (
    <>
      {error !== "" && <Pending error={error} />}
      {indexes.length === 0 ? <Empty db={db} /> : (
        <div class="card">
          <table class="stack indexes" aria-label="Indexes">
            <thead>
              <tr>
                <th>Index</th>
                <th>Keys</th>
                <th>Fields</th>
                <th class="number">Documents</th>
                <th>State</th>
              </tr>
            </thead>
            <tbody>
              {indexes.map((index) => (
                <IndexRow key={index.name} index={index} db={db} isChosen={index === chosen} />
              ))}
            </tbody>
          </table>
        </div>
      )}
      {chosen !== undefined && <Failures index={chosen} db={db} />}
      {chosen !== undefined
        ? <Query key={chosen.name} index={chosen} address={address} />
        : indexes.length > 0 && <p>Database {db} has no index named {shown(address.index)}.</p>}
    </>
  );
}

function IndexRow(
  { index, db, isChosen }: {
    readonly index: Index;
    readonly db: number;
    readonly isChosen: boolean;
  },
) {
  const { name, keyType, prefixes, fields, documents, scan, share, failures } = index;
  return (
    <tr>
      <td class="bytes name-cell">
        <span>
          <a href={linkTo({ db, index: name })} aria-current={isChosen || undefined}>
            {shown(name)}
          </a>
        </span>
      </td>
      <td data-label="Keys">
        <span class="row">
          {prefixes.map((prefix) => <code key={prefix}>{shown(prefix)}*</code>)}
          <span class="dim note">{keyType}</span>
        </span>
      </td>
      <td data-label="Fields">
        <span class="row">
          {fields.map((field) => (
            <span key={field.name}>
              <code>{shown(field.name)}</code> <span class="dim note">{field.type}</span>
            </span>
          ))}
        </span>
      </td>
      <td data-label="Documents" class="number">{count(documents)}</td>
      <td data-label="State">
        <span class="row">
          {scan === "complete" && <span class="pill good">ready</span>}
          {scan === "running" && <span class="pill">scanning: {Math.floor(share * 100)} %</span>}
          {scan === "stopped" && <span class="pill bad">stopped</span>}
          {failures > 0 && <span class="pill warn">{counted(failures, "failure")}</span>}
        </span>
      </td>
    </tr>
  );
}

function Failures({ index, db }: { readonly index: Index; readonly db: number }) {
  if (index.failures === 0 || index.lastFailure === undefined) return null;
  const { key, error } = index.lastFailure;
  return (
    <p class="banner warn failure">
      The last key that could not be indexed is{" "}
      <a href={`#/data/${db}/${encodeURIComponent(key)}`}>{shown(key)}</a>: {shown(error)}
    </p>
  );
}

function Empty({ db }: { readonly db: number }) {
  return (
    <div class="card">
      <h2>Database {db} has no search index</h2>
      <p class="dim">
        An index finds hashes or JSON documents by their fields. To create one, run a command like
        this at the <a href="#/prompt">prompt</a>
        {db !== 0 && (
          <>
            , after <code>SELECT {db}</code>
          </>
        )}:
      </p>
      <Copyable label="An index of the hashes book:*" text={EXAMPLE} />
    </div>
  );
}
