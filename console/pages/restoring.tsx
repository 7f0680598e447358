import type { ExistingKeyPolicy, RestoreState } from "../../src/listeners/console/restore_state.ts";
import { useEffect, useState } from "preact/hooks";
import { type Bytes, encode } from "../bytes.ts";
import { askUser } from "../dialogs.tsx";
import { count, duration } from "../format.ts";
import { messageOf, usePolled } from "../hooks.ts";
import { moduleType } from "../keys/key_types.ts";
import { askJson, postForm } from "../server.ts";

/** The page's restore request. Times and indexes have the format of `balsa restore`. */
export interface Choice {
  readonly key: Bytes;
  readonly db: number | undefined;
  readonly at: string;
  readonly cluster: string | undefined;
  readonly chain: number | undefined;
}

const PATH = "/backups/restore";
const IF_CHANGED: Readonly<Record<string, ExistingKeyPolicy>> = {
  "Keep it, and report the conflict": "unchanged",
  "Replace it anyway": "replace",
};
const ACTIVE = ["reading", "found", "writing"];

/**
 * Finds keys in the backup, shows them, and writes them when the user confirms. The node keeps the
 * state of the restore, so a page that is opened later shows the same state.
 */
export function Restoring({ choice }: { readonly choice: Choice | undefined }) {
  const [isActive, setActive] = useState(true);
  const { value, error, again } = usePolled(
    (signal) => askJson<RestoreState>(PATH, signal),
    isActive ? 500 : 5000,
  );
  const [problem, setProblem] = useState("");
  const isOfNow = value !== undefined && ACTIVE.includes(value.phase);
  useEffect(() => setActive(isOfNow), [isOfNow]);
  const post = async (path: string, values: Readonly<Record<string, Bytes | undefined>>) => {
    try {
      setProblem("");
      await postForm(path, values);
    } catch (failure) {
      setProblem(messageOf(failure));
    }
    again();
  };
  const find = () => {
    const { key, db, at, cluster, chain } = choice!;
    void post(PATH, { key, at, cluster, chain: chain?.toString(), db: db?.toString() });
  };
  if (value === undefined) return error === "" ? null : <p class="error" role="alert">{error}</p>;
  return (
    <>
      {!isOfNow && (
        <p class="row">
          <button type="button" disabled={choice === undefined} onClick={find}>Find keys</button>
          <span class="dim">This shows a preview, and changes nothing.</span>
        </p>
      )}
      {problem !== "" && <p class="error" role="alert">{problem}</p>}
      {value.phase !== "none" && (
        <section class="restoring" aria-label="This restore" aria-live="polite">
          <Progress
            state={value}
            write={(existing) =>
              void post(`${PATH}/write`, { id: value.id, existing })}
            cancel={() =>
              void post(`${PATH}/cancel`, { id: value.id })}
          />
        </section>
      )}
    </>
  );
}

interface ProgressProps {
  readonly state: RestoreState;
  readonly write: (existing: ExistingKeyPolicy) => void;
  readonly cancel: () => void;
}

function Progress({ state, write, cancel }: ProgressProps) {
  const { phase, share = 0, found, written, problems = [], error } = state;
  return (
    <>
      <h3>
        <Headline state={state} />
      </h3>
      <p class="dim">
        Keys that match <code>{state.key}</code>
        {state.db !== undefined && ` in database ${state.db}`}, as they were{" "}
        {momentOf(state)}. Begun {duration(Math.max(0, Date.now() - Date.parse(state.begun!)))} ago.
      </p>
      {phase === "reading" && (
        <p class="row progress">
          <progress value={share} aria-label="Read" />
          <span>{Math.floor(share * 100)} %</span>
        </p>
      )}
      {phase === "writing" && (
        <p class="row progress">
          <progress value={sumOf(written)} max={found?.keys} aria-label="Written" />
          <span>{count(sumOf(written))} of {count(found?.keys ?? 0)}</span>
        </p>
      )}
      {error !== undefined && <p class={phase === "failed" ? "error" : ""}>{error}</p>}
      {problems.length > 0 && (
        <ul class="error">
          {problems.map((each) => <li key={each}>{each}</li>)}
        </ul>
      )}
      {phase === "found" && <Decision state={state} write={write} cancel={cancel} />}
      {found !== undefined && phase !== "reading" && <Found state={state} />}
      {(phase === "reading" || phase === "writing") && (
        <p>
          <button type="button" class="quiet" onClick={cancel}>Stop</button>
        </p>
      )}
    </>
  );
}

function Headline({ state }: { readonly state: RestoreState }) {
  const { phase, found, written, existing } = state;
  const back = `${keys(written?.keys ?? 0)} brought back`;
  const { kept = 0, refused = 0 } = written ?? {};
  const others = [
    kept === 0
      ? ""
      : existing === "unchanged"
      ? `; ${count(kept)} in conflict and not written`
      : kept === 1
      ? "; 1 exists and was kept"
      : `; ${count(kept)} exist and were kept`,
    refused === 0 ? "" : `; ${count(refused)} refused`,
  ].join("");
  switch (phase) {
    case "reading":
      return <>Reading the backup …</>;
    case "found":
      return <>{keys(found?.keys ?? 0)} found</>;
    case "writing":
      return <>Bringing keys back …</>;
    case "done":
      return written === undefined
        ? <>No key found{found?.expired ? `: ${keys(found.expired)} expired since` : ""}</>
        : <span role="status">{back + others}</span>;
    case "cancelled":
      return <>Stopped{written === undefined ? ": nothing was changed" : `: ${back}`}</>;
    default:
      return <>Failed{written === undefined ? "" : `: ${back}`}</>;
  }
}

/** The first keys that were found. Once they are restored, they can be opened. */
function Found({ state: { phase, found } }: { readonly state: RestoreState }) {
  const { first = [], keys: total = 0 } = found ?? {};
  if (first.length === 0) return null;
  const isWritten = phase === "done";
  const isInSeveral = first.some(({ db }) => db !== first[0].db);
  return (
    <div class="scroll">
      <table>
        <thead>
          <tr>
            <th>Key</th>
            <th>Type</th>
            {isInSeveral && <th class="number">Database</th>}
            {!isWritten && <th>In the cluster</th>}
          </tr>
        </thead>
        <tbody>
          {first.map(({ db, key, type, exists }) => (
            <tr key={`${db} ${key}`}>
              <td class="bytes">
                {isWritten
                  ? <a href={`#/data/${db}/${encodeURIComponent(encode(key))}`}>{key}</a>
                  : key}
              </td>
              <td>{moduleType(type)?.label ?? type}</td>
              {isInSeveral && <td class="number">{db}</td>}
              {!isWritten && <td>{exists ? "exists" : <span class="dim">missing</span>}</td>}
            </tr>
          ))}
        </tbody>
      </table>
      {total > first.length && <p class="dim">… and {count(total - first.length)} more</p>}
    </div>
  );
}

/** Asks how to restore. Existing keys are kept unless the user chooses to replace them. */
function Decision({ state: { found }, write, cancel }: ProgressProps) {
  const { keys: total = 0, existing = 0, forbidden = 0 } = found ?? {};
  const missing = total - existing - forbidden;
  const replace = async () => {
    const answer = await askUser({
      title: `Replace ${keys(existing)}?`,
      text: "The values of the backup replace the present ones. This cannot be undone.",
      fields: [{
        name: "changed",
        label: "If a client has changed a key since this preview",
        options: Object.keys(IF_CHANGED),
      }],
      confirm: "Replace",
      isDangerous: true,
    });
    if (answer !== undefined) write(IF_CHANGED[answer.changed]);
  };
  return (
    <>
      {forbidden > 0 && <p>{keys(forbidden)} may not be written by this user.</p>}
      <p class="row">
        {missing > 0 && (
          <button type="button" class="writes" onClick={() => write("keep")}>
            Bring back {existing > 0 ? `the ${count(missing)} missing` : keys(missing)}
          </button>
        )}
        {existing > 0 && (
          <button type="button" class="danger writes" onClick={() => void replace()}>
            {missing > 0 ? "Also replace" : "Replace"} {keys(existing)} …
          </button>
        )}
        <button type="button" class="quiet" onClick={cancel}>Cancel</button>
      </p>
    </>
  );
}

function sumOf({ keys = 0, kept = 0, refused = 0 }: Partial<RestoreState["written"]> = {}): number {
  return keys + kept + refused;
}

function keys(total: number): string {
  return total === 1 ? "1 key" : `${count(total)} keys`;
}

/** The requested point in time, or else the time of the last write in the restored data. */
function momentOf({ at = "", moment }: RestoreState): string {
  if (/^\d+$/.test(at)) return `at index ${at}`;
  const asked = Date.parse(at);
  const time = Number.isNaN(asked) && moment !== undefined ? Date.parse(moment.time) : asked;
  if (Number.isNaN(time)) return "at the moment that was chosen";
  return `on ${new Date(time).toLocaleString([], { dateStyle: "medium", timeStyle: "medium" })}`;
}
