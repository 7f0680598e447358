import type { ComponentChildren } from "preact";
import { useEffect, useLayoutEffect, useMemo, useState } from "preact/hooks";
import { type Bytes, encode, shortened } from "../bytes.ts";
import { askUser, type Field, type Question, type Values } from "../dialogs.tsx";
import { withPlainNumbers } from "../format.ts";
import { ActionsHeading, Pending } from "../parts.tsx";
import { type Argv, run } from "../server.ts";
import { commit, unchanged } from "./commit.tsx";
import type { Edit } from "./edit.ts";
import type { ViewProps } from "./key_view.tsx";
import { Pager } from "./pager.tsx";
import { PAGE, type Page, type PageReader } from "./pages.ts";
import { useContent } from "./use_content.ts";

const TYPING_MS = 250;

/** A dialog. `edit` returns the edit for its values, or undefined if they change nothing. */
export interface Form extends Pick<Question, "check"> {
  readonly fields: readonly Field[];
  readonly edit: (values: Values) => Edit | undefined;
}

/** The field of a `Form` for an element's value. */
export function valueField(value: Bytes = ""): Field {
  return { name: "value", label: "Value", value, isBytes: true, isLong: true, isOptional: true };
}

/** An element as it was read. */
export interface Item {
  readonly id: string;
  readonly cells: readonly Bytes[];
  /** A remark beside the last cell. */
  readonly note?: string;
  readonly change?: () => Form;
  readonly remove?: () => Edit;
}

/** What a view asks for. An iteration ends early once `signal` is aborted. */
export interface Wanted {
  /** A part of an element's name or value; "": all elements. */
  readonly search: Bytes;
  readonly signal: AbortSignal;
}

interface ElementsProps extends ViewProps {
  /** Each heading with the class of its cells. */
  readonly columns: readonly (readonly [heading: string, kind: "number" | "name" | "value"])[];
  readonly length: Argv;
  readonly pages: (wanted: Wanted) => PageReader<Item>;
  /** Changes when `pages` would return other items. */
  readonly order?: string;
  /** The column that shows positions, which count from 0. Without one, they count from 1. */
  readonly position?: "index" | "rank";
  readonly searchLabel: string;
  readonly add?: Form;
  readonly controls?: ComponentChildren;
  readonly children?: ComponentChildren;
}

/** One page of the elements of a collection, or of those that a search finds. */
export function Elements(props: ElementsProps) {
  const { name, db, version, columns, length, pages, order, searchLabel, add } = props;
  const { controls, children } = props;
  const [start, setStart] = useState(0);
  const [typed, setTyped] = useState("");
  const [search, setSearch] = useState("");
  useEffect(() => {
    const timer = setTimeout(() => setSearch(encode(typed)), TYPING_MS);
    return () => clearTimeout(timer);
  }, [typed]);
  useLayoutEffect(() => setStart(0), [search, order]);
  const { read, end } = useMemo(() => {
    const end = new AbortController();
    return { read: pages({ search, signal: end.signal }), end };
  }, [search, order, version]);
  useEffect(() => () => end.abort(), [end]);
  const { value, error, isReading } = useContent(props, async () => {
    const [total, page] = await Promise.all([run(length, db), read(start)]);
    return { page, total: Number(total), isSearch: search !== "" };
  }, [read, start]);
  const fillIn = async (title: string, confirm: string, { fields, check, edit }: Form) => {
    const answer = await askUser({ title, confirm, fields, check });
    if (answer === undefined) return;
    const change = edit(answer);
    if (change === undefined) unchanged(name);
    else await commit(change, db);
  };
  if (value === undefined) return <Pending error={error} />;
  const { page, total, isSearch } = value;
  const position = isSearch ? undefined : props.position;
  return (
    <>
      <div class="row">
        <input
          type="search"
          aria-label={searchLabel}
          placeholder={searchLabel}
          spellcheck={false}
          value={typed}
          onInput={({ currentTarget }) => setTyped(currentTarget.value)}
        />
        {controls}
        {add !== undefined && (
          <button
            type="button"
            class="quiet writes"
            onClick={() => void fillIn("Add", "Add", add)}
          >
            Add
          </button>
        )}
        <span class="dim" role="status">
          {isReading ? "Reading …" : statusOf(page, total, isSearch, position)}
        </span>
      </div>
      {error !== "" && <Pending error={error} />}
      {children}
      <PagerByPosition page={page} position={position} setStart={setStart} />
      <div class="scroll">
        <table class="elements">
          <thead>
            <tr>
              {columns.map(([heading, kind]) => (
                <th key={heading} class={kind === "number" ? kind : ""}>{heading}</th>
              ))}
              <ActionsHeading />
            </tr>
          </thead>
          <tbody>
            {page.rows.map(({ id, cells, note, change, remove }) => (
              <tr key={id}>
                {cells.map((cell, i) => (
                  <td key={i} class={`bytes ${columns[i][1]}-cell`}>
                    <span>{shortened(cell)}</span>
                    {i === cells.length - 1 && note && <div class="dim note">{note}</div>}
                  </td>
                ))}
                <td class="row end">
                  {change !== undefined && (
                    <button
                      type="button"
                      class="quiet writes"
                      onClick={() => void fillIn("Edit", "Save", change())}
                    >
                      Edit
                    </button>
                  )}
                  {remove !== undefined && (
                    <button
                      type="button"
                      class="quiet writes"
                      // Ignore the second click of a double click, which would hit the row that has
                      // moved up.
                      onClick={({ detail }) => detail < 2 && void commit(remove(), db)}
                    >
                      Remove
                    </button>
                  )}
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
    </>
  );
}

function statusOf(
  { rows, first, count, isCounted }: Page<Item>,
  total: number,
  isSearch: boolean,
  position: ElementsProps["position"],
): string {
  const exact = (number: number) => number.toLocaleString("en");
  const found = `${isCounted ? "" : "at least "}${exact(count)} found`;
  if (isCounted && rows.length === count) return `${isSearch ? found : count} of ${exact(total)}`;
  const from = position === undefined ? first + 1 : first;
  const range = `${exact(from)}–${exact(from + rows.length - 1)}`;
  return `${position ?? ""} ${range} of ${isSearch ? found : exact(total)}`.trim();
}

interface PagerByPositionProps {
  readonly page: Page<Item>;
  readonly position: ElementsProps["position"];
  readonly setStart: (start: number) => void;
}

function PagerByPosition({ page, position, setStart }: PagerByPositionProps) {
  const { first, count, isCounted } = page;
  const hasNext = !isCounted || first + PAGE < count;
  const to = (start: number, isPossible: boolean) => isPossible ? () => setStart(start) : undefined;
  const jump = (text: string) => {
    const digits = withPlainNumbers(text);
    if (!(isCounted ? /^-?\d+$/ : /^\d+$/).test(digits)) return "Enter a whole number.";
    // As in LRANGE, a negative position counts from the end.
    const number = Number(digits);
    setStart(Math.max(0, number < 0 ? count + number : number - Number(position === undefined)));
  };
  return (
    <Pager
      toFirst={to(0, first > 0)}
      toPrevious={to(Math.max(0, first - PAGE), first > 0)}
      toNext={to(first + PAGE, hasNext)}
      toLast={to(Infinity, hasNext)}
      label={`Go to ${position ?? "position"}`}
      jump={jump}
    />
  );
}
