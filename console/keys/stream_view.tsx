import { useState } from "preact/hooks";
import { type Bytes, shortened } from "../bytes.ts";
import { askUser } from "../dialogs.tsx";
import { count, dateAndTime } from "../format.ts";
import { ActionsHeading, Pending, ShowMore } from "../parts.tsx";
import { runAll } from "../server.ts";
import { commit } from "./commit.tsx";
import { is } from "./edit.ts";
import type { ViewProps } from "./key_view.tsx";
import { Groups } from "./stream_groups.tsx";
import { useContent } from "./use_content.ts";

const PAGE = 50;

type Entry = readonly [id: Bytes, fields: readonly Bytes[]];

/** A stream: its consumer groups, and its entries, newest first. */
export function StreamView(props: ViewProps) {
  const { name: key, db } = props;
  const [limit, setLimit] = useState(PAGE);
  const { value, error } = useContent(props, async () => {
    const reads = [["XLEN", key], ["XREVRANGE", key, "+", "-", "COUNT", `${limit}`]];
    const [total, entries] = await runAll(reads, db) as [number, Entry[]];
    return { total, entries };
  }, [limit]);
  if (value === undefined || error !== "") return <Pending error={error} />;
  const { total, entries } = value;
  return (
    <>
      <Groups {...props} />
      <div class="row">
        <h3>Entries</h3>
        <span class="dim">{`${count(entries.length)} of ${count(total)}, newest first`}</span>
        <button type="button" class="quiet writes" onClick={() => void add(key, db)}>Add</button>
      </div>
      <div class="scroll">
        <table class="stack">
          <thead>
            <tr>
              <th>Entry</th>
              <th>Fields</th>
              <ActionsHeading />
            </tr>
          </thead>
          <tbody>
            {entries.map(([id, fields]) => (
              <tr key={id}>
                <td data-label="Entry">
                  <span>
                    {id}
                    <br />
                    <span class="dim note">{timeOf(id)}</span>
                  </span>
                </td>
                <td class="bytes" data-label="Fields">{pairsOf(fields)}</td>
                <td class="row end">
                  <button
                    type="button"
                    class="quiet writes"
                    onClick={() => void remove(key, db, [id, fields])}
                  >
                    Remove
                  </button>
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {entries.length < total && <ShowMore onClick={() => setLimit(2 * limit)} />}
    </>
  );
}

async function add(key: Bytes, db: number): Promise<void> {
  const linesOf = (text: Bytes) => text.split("\n").filter((line) => line !== "");
  const answer = await askUser({
    title: "Add an entry",
    confirm: "Add",
    fields: [{ name: "text", label: "One field=value on each line", isLong: true, isBytes: true }],
    check: ({ text }) =>
      linesOf(text).every((line) => line.includes("=")) ? undefined : "A line has no =.",
  });
  if (answer === undefined) return;
  const pairs = linesOf(answer.text).flatMap((line) => {
    const at = line.indexOf("=");
    return [line.slice(0, at), line.slice(at + 1)];
  });
  await commit({
    key,
    done: "Added to",
    conditions: [is(["TYPE", key], "stream")],
    writes: [["XADD", key, "*", ...pairs]],
    draft: answer.text,
    undo: {
      guards: [["XREVRANGE", key, "+", "-", "COUNT", "1"]],
      writes: ({ results: [id] }) => [["XDEL", key, String(id)]],
    },
  }, db);
}

async function remove(key: Bytes, db: number, entry: Entry): Promise<void> {
  const [id] = entry;
  const answer = await askUser({
    title: `Remove entry ${id}?`,
    text: "This cannot be undone: a stream takes new entries at its end only.",
    confirm: "Remove",
    isDangerous: true,
  });
  if (answer === undefined) return;
  const conditions = [is(["XRANGE", key, id, id], [entry])];
  await commit({ key, done: "Removed from", conditions, writes: [["XDEL", key, id]] }, db);
}

function pairsOf(fields: readonly Bytes[]): string {
  const pairs: string[] = [];
  for (let at = 0; at < fields.length; at += 2) {
    pairs.push(`${shortened(fields[at])}: ${shortened(fields[at + 1])}`);
  }
  return pairs.join("\n");
}

/** The time in an ID that the server has chosen. */
function timeOf(id: Bytes): string {
  const unixMs = Number(id.split("-")[0]);
  return unixMs > 1e12 && unixMs < 1e13 ? dateAndTime(unixMs) : "";
}
