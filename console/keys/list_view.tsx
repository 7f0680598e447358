import { type Bytes, randomName } from "../bytes.ts";
import type { Values } from "../dialogs.tsx";
import { run } from "../server.ts";
import { type Edit, is, isNot } from "./edit.ts";
import { Elements, type Form, type Item, valueField, type Wanted } from "./elements.tsx";
import type { ViewProps } from "./key_view.tsx";
import { type Batches, byIteration, byPosition } from "./pages.ts";

/** How many elements before an edited one must also be unchanged, since lists allow duplicates. */
const NEIGHBORS = 10;
/** The number of elements that one request of a search reads. */
const SEARCHED = 500;

/** A list, by index. The page searches it, because Redis finds only whole values. */
export function ListView(props: ViewProps) {
  const { name: key, db } = props;
  const range = async (first: number, last: number): Promise<Item[]> => {
    const from = Math.max(0, first - NEIGHBORS);
    const values = await run(["LRANGE", key, `${from}`, `${last}`], db) as Bytes[];
    return values.slice(first - from).map((_, i) => {
      const end = first - from + i + 1;
      return listItem(key, first + i, values.slice(Math.max(0, end - 1 - NEIGHBORS), end));
    });
  };
  async function* matches(search: Bytes): Batches<Item> {
    for (let first = 0;; first += SEARCHED) {
      const items = await range(first, first + SEARCHED - 1);
      const batch = items.filter(({ cells: [, value] }) => value.includes(search));
      if (items.length < SEARCHED) return batch;
      yield batch;
    }
  }
  const pages = ({ search, signal }: Wanted) =>
    search === ""
      ? byPosition(async () => Number(await run(["LLEN", key], db)), range)
      : byIteration(matches(search), (items) => Promise.resolve(items), signal);
  const add: Form = {
    fields: [valueField(), { name: "end", label: "Position", options: ["tail", "head"] }],
    edit: ({ value, end }) => {
      const [push, pop, index] = end === "head" ? ["LPUSH", "LPOP", "0"] : ["RPUSH", "RPOP", "-1"];
      return {
        key,
        done: "Added to",
        conditions: [is(["TYPE", key], "list")],
        writes: [[push, key, value]],
        draft: value,
        undo: {
          guards: [["LLEN", key], ["LRANGE", key, index, index]],
          writes: () => [[pop, key]],
        },
      };
    },
  };
  return (
    <Elements
      {...props}
      columns={[["Index", "number"], ["Value", "value"]]}
      length={["LLEN", key]}
      pages={pages}
      position="index"
      searchLabel="Find a value"
      add={add}
    />
  );
}

/** `values`: the element at this index, after its neighbors. */
function listItem(key: Bytes, at: number, values: readonly Bytes[]): Item {
  const old = values.at(-1)!;
  const range = ["LRANGE", key, `${at + 1 - values.length}`, `${at}`];
  const common = () => ({
    key,
    conditions: [is(range, values)],
    conflict: "A client has changed the list, so this index may hold another element now.",
  });
  const remove = (): Edit => {
    // Redis removes and inserts only by value, so the element temporarily gets a unique value.
    const mark = randomName();
    const insert = [
      ["LSET", key, `${at - 1}`, mark],
      ["LINSERT", key, "AFTER", mark, old],
      ["LSET", key, `${at - 1}`, values.at(-2)!],
    ];
    return {
      ...common(),
      done: "Removed from",
      writes: at === 0 ? [["LPOP", key]] : [["LSET", key, `${at}`, mark], ["LREM", key, "1", mark]],
      undo: {
        guards: [range],
        writes: ({ lostExpiry }) => at === 0 ? [["LPUSH", key, old], ...lostExpiry] : insert,
      },
      fallback: {
        label: "Remove by value",
        text: "You can remove the first element that has this value. That cannot be undone.",
        edit: {
          key,
          done: "Removed from",
          conditions: [isNot(["LPOS", key, old], null)],
          conflict: "The list no longer has this value.",
          writes: [["LREM", key, "1", old]],
        },
      },
    };
  };
  const edit = ({ value }: Values): Edit | undefined =>
    value === old ? undefined : {
      ...common(),
      done: "Changed",
      writes: [["LSET", key, `${at}`, value]],
      draft: value,
      undo: { guards: [range], writes: () => [["LSET", key, `${at}`, old]] },
    };
  return {
    id: `${at}`,
    cells: [`${at}`, old],
    change: () => ({ fields: [valueField(old)], edit }),
    remove,
  };
}
