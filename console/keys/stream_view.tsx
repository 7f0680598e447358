import { useState } from "preact/hooks";
import { type Bytes, shortened } from "../bytes.ts";
import { askUser } from "../dialogs.tsx";
import { count, dateAndTime } from "../format.ts";
import { ActionsHeading, Pending } from "../parts.tsx";
import { run, runAll } from "../server.ts";
import { commit } from "./commit.tsx";
import { is } from "./edit.ts";
import type { ViewProps } from "./key_view.tsx";
import { Pager } from "./pager.tsx";
import { Groups } from "./stream_groups.tsx";
import { useContent } from "./use_content.ts";

const PAGE = 50;

type Entry = readonly [id: Bytes, fields: readonly Bytes[]];

/** A page has the entries from an ID on, towards the older or the newer ones. */
interface Start {
  readonly id: Bytes;
  readonly towards: "older" | "newer";
}

const NEWEST: Start = { id: "+", towards: "older" };
const OLDEST: Start = { id: "-", towards: "newer" };

/** Reads a page, newest first. Past an end of the stream, it reads the page at that end. */
async function readPage(key: Bytes, db: number, { id, towards }: Start): Promise<Entry[]> {
  const [command, end] = towards === "older" ? ["XREVRANGE", "-"] : ["XRANGE", "+"];
  const entries = await run([command, key, id, end, "COUNT", `${PAGE}`], db) as Entry[];
  if (towards === "older") {
    return entries.length > 0 ? entries : readPage(key, db, OLDEST);
  }
  return entries.length === PAGE || id === "-" ? entries.reverse() : readPage(key, db, NEWEST);
}

/** A stream: its consumer groups, and its entries, newest first. */
export function StreamView(props: ViewProps) {
  const { name: key, db } = props;
  const [start, setStart] = useState(NEWEST);
  const { value, error } = useContent(props, async () => {
    const entries = await readPage(key, db, start);
    const [total, newest, oldest] = await runAll([
      ["XLEN", key],
      ["XREVRANGE", key, "+", "-", "COUNT", "1"],
      ["XRANGE", key, "-", "+", "COUNT", "1"],
    ], db) as [number, Entry[], Entry[]];
    const hasNewer = entries.length > 0 && entries[0][0] !== newest[0]?.[0];
    const hasOlder = entries.length > 0 && entries.at(-1)![0] !== oldest[0]?.[0];
    return { total, entries, hasNewer, hasOlder };
  }, [start]);
  if (value === undefined) return <Pending error={error} />;
  const { total, entries, hasNewer, hasOlder } = value;
  const to = (next: Start, isPossible: boolean) => isPossible ? () => setStart(next) : undefined;
  const jump = (text: string) => {
    const id = /^\d{1,19}(-\d{1,19})?$/.test(text) ? text : Date.parse(text);
    if (Number.isNaN(id)) return "Enter an ID, or a time such as 2027-01-31 14:00.";
    setStart({ id: `${id}`, towards: "older" });
  };
  return (
    <>
      <Groups {...props} />
      <div class="row">
        <h3>Entries</h3>
        <span class="dim">{`${count(entries.length)} of ${count(total)}, newest first`}</span>
        <button type="button" class="quiet writes" onClick={() => void add(key, db)}>Add</button>
      </div>
      {error !== "" && <Pending error={error} />}
      <Pager
        toFirst={to(NEWEST, hasNewer)}
        toPrevious={to({ id: `(${entries[0]?.[0]}`, towards: "newer" }, hasNewer)}
        toNext={to({ id: `(${entries.at(-1)?.[0]}`, towards: "older" }, hasOlder)}
        toLast={to(OLDEST, hasOlder)}
        label="Go to ID or time"
        jump={jump}
      />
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
