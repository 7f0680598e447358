import { useEffect, useState } from "preact/hooks";
import { type Bytes, encode, shown } from "../bytes.ts";
import { DatabaseField } from "../database_field.tsx";
import { sizeText } from "../../src/base/size_text.ts";
import { dateAndTime, duration } from "../format.ts";
import { usePolled, useRoute } from "../hooks.ts";
import {
  type Backup,
  type BackupList,
  patternOf,
  restoreCommand,
  type RestoreTarget,
} from "../restore_command.ts";
import { Copyable } from "../parts.tsx";
import type { Reply } from "../reply.ts";
import { Restoring } from "./restoring.tsx";
import { askJson, pipeline } from "../server.ts";

const AGO_MS = 15 * 60_000;

/** Shows what can be restored, and the command that restores the chosen keys and point in time. */
export function Restore({ clusterId }: { readonly clusterId: string }) {
  const { value: list, error } = usePolled(() => askJson<BackupList>("/backups"), 30_000);
  const [chosen, setChosen] = useState("");
  const backups = list?.backups ?? [];
  const idOf = ({ cluster, chain }: Backup) => `${cluster}-${chain}`;
  // Another cluster's backup is never the default.
  const backup = backups.find((each) => idOf(each) === chosen) ??
    backups.findLast(({ cluster }) => cluster === clusterId);
  return (
    <section class="card">
      <div class="row apart">
        <h2>Restore keys</h2>
        {backups.some((each) => each !== backup) && (
          <label class="inline">
            Backup{" "}
            <select
              value={backup === undefined ? "" : idOf(backup)}
              onChange={({ currentTarget }) => setChosen(currentTarget.value)}
            >
              {backup === undefined && <option value="">Choose one</option>}
              {backups.map((each) => (
                <option key={idOf(each)} value={idOf(each)}>
                  {each.cluster === clusterId
                    ? "This cluster"
                    : `Cluster ${each.cluster.slice(0, 8)}`}
                  , until {textOfTime(each.to.time)}
                </option>
              ))}
            </select>
          </label>
        )}
      </div>
      {error !== "" && <p class="error" role="alert">{error}</p>}
      {list === undefined && error === "" && <p class="dim">Reading the backup location …</p>}
      {list !== undefined && backup === undefined && (
        <p class="dim">This cluster has no snapshot in the backup yet.</p>
      )}
      {list !== undefined && backup !== undefined && (
        <OneBackup key={idOf(backup)} list={list} backup={backup} />
      )}
    </section>
  );
}

function OneBackup({ list, backup }: { readonly list: BackupList; readonly backup: Backup }) {
  const { from, to, ranges, storedBytes, snapshots, cluster } = backup;
  const [, , routeDb, routeKey = "", routeIndex] = useRoute().split("/");
  const wanted = patternOf(decoded(routeKey));
  const [time, setTime] = useState(localTime(
    Math.max(Date.parse(from.time), Math.min(Date.parse(to.time), Date.now() - AGO_MS)),
  ));
  const [index, setIndex] = useState(routeIndex ? Number(routeIndex) : undefined);
  const [pattern, setPattern] = useState(wanted || "user:*");
  const [db, setDb] = useState(routeDb ?? "");
  const server = useServer();
  const timeMs = Date.parse(time);
  // The field has whole seconds, and a range may begin or end within one.
  const range = ranges.find(({ from, to }) =>
    timeMs + 1000 > Date.parse(from.time) && timeMs - 1000 < Date.parse(to.time)
  );
  const at = index?.toString() ?? (range && timeWithin(timeMs, range));
  const named = list.backups.some((each) => each.cluster !== cluster) ? cluster : undefined;
  const hasChains = list.backups.some((each) => each.cluster === cluster && each !== backup);
  const chain = hasChains ? backup.chain : undefined;
  const chosenDb = db === "" ? undefined : Number(db);
  const isChosen = pattern !== "" && at !== undefined;
  return (
    <>
      <p>
        {ranges.map(({ from, to }) => (
          <span key={from.index}>
            Any moment from <b>{textOfTime(from.time)}</b> to <b>{textOfTime(to.time)}</b>.{" "}
          </span>
        ))}
        <span class="dim">{sizeText(storedBytes)} stored.</span>
      </p>
      <div class="fields">
        <label>
          Keys that match
          <input
            value={shown(pattern)}
            spellcheck={false}
            onInput={({ currentTarget }) => setPattern(encode(currentTarget.value))}
          />
        </label>
        <label>
          Database
          <DatabaseField value={db} onChange={setDb} offersAll />
        </label>
        <label>
          As they were at
          <input
            type="datetime-local"
            step="1"
            value={time}
            onInput={({ currentTarget }) => {
              setTime(currentTarget.value);
              setIndex(undefined);
            }}
          />
        </label>
      </div>
      {index !== undefined && <p class="dim">Log index {index} is chosen, in place of the time.</p>}
      {at === undefined && (
        <p class="error" role="alert">
          The backup does not have this moment. Choose another one, or a snapshot.
        </p>
      )}
      <Restoring
        choice={isChosen ? { key: pattern, db: chosenDb, at, cluster: named, chain } : undefined}
      />
      {isChosen && server !== undefined && (
        <Command
          text={restoreCommand({ list, cluster: named, chain, at, pattern, db: chosenDb, server })}
        />
      )}
      <div class="scroll">
        <table class="stack">
          <thead>
            <tr>
              <th>Snapshot</th>
              <th class="number">Age</th>
              <th class="number">Index</th>
              <th class="number">Data</th>
              <th>
                <span class="hidden">Actions</span>
              </th>
            </tr>
          </thead>
          <tbody>
            {[...snapshots].reverse().map((snapshot) => (
              <tr key={snapshot.index}>
                <td data-label="Snapshot">{textOfTime(snapshot.time)}</td>
                <td class="number" data-label="Age">
                  {duration(Math.max(0, Date.now() - Date.parse(snapshot.time)))}
                </td>
                <td class="number" data-label="Index">{snapshot.index}</td>
                <td class="number" data-label="Data">{sizeText(snapshot.bytes)}</td>
                <td class="end">
                  <button
                    type="button"
                    class="quiet"
                    aria-pressed={index === snapshot.index}
                    onClick={() => {
                      setIndex(snapshot.index);
                      setTime(localTime(Date.parse(snapshot.time)));
                    }}
                  >
                    Choose
                  </button>
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
    </>
  );
}

/** A command to copy. It runs on any machine that reaches the backup location and this node. */
function Command({ text }: { readonly text: string }) {
  return (
    <details>
      <summary>Restore from the command line instead</summary>
      <p class="dim">
        It spares this node the work. The machine must reach the location of the backup and have
        space for all data. To overwrite the keys that exist, add <code>--yes</code>.
      </p>
      <Copyable text={text} />
    </details>
  );
}

/** How `balsa restore` reaches this node. */
function useServer(): RestoreTarget | undefined {
  const [server, setServer] = useState<RestoreTarget>();
  useEffect(() => {
    const ask = async () => {
      const [info, tls, secret] = await pipeline([
        ["INFO", "server"],
        ["CONFIG", "GET", "tls-port"],
        [
          "CONFIG",
          "GET",
          "requirepass",
        ],
      ]);
      const valueOf = (reply: Reply) => Array.isArray(reply) ? String(reply[1] ?? "") : "";
      const port = Number(/tcp_port:(\d+)/.exec(String(info))?.[1]) || 0;
      setServer({
        host: location.hostname.replace(/^\[|\]$/g, ""),
        port: port || Number(valueOf(tls)) || 6379,
        isSecure: port === 0,
        hasPassword: valueOf(secret) !== "",
      });
    };
    ask().catch(() => {});
  }, []);
  return server;
}

/** The time in a range that is nearest to `unixMs`, formatted for `--at`. */
function timeWithin(unixMs: number, { from, to }: Backup["ranges"][number]): string {
  const nearestMs = Math.max(Date.parse(from.time), Math.min(Date.parse(to.time), unixMs));
  return new Date(nearestMs).toISOString().replace(".000Z", "Z");
}

function textOfTime(time: string): string {
  return dateAndTime(Date.parse(time));
}

/** Formats a time for a date input: in local time, rounded up to seconds. */
function localTime(unixMs: number): string {
  const local = Math.ceil(unixMs / 1000) * 1000 - new Date(unixMs).getTimezoneOffset() * 60_000;
  return new Date(local).toISOString().slice(0, 19);
}

function decoded(text: string): Bytes {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}
