import { useState } from "preact/hooks";
import type { Bytes } from "../bytes.ts";
import type { Field, Values } from "../dialogs.tsx";
import { dateAndTime } from "../format.ts";
import { Choice } from "../parts.tsx";
import { patternOf } from "../restore_command.ts";
import { type Argv, pipeline, run, runAll } from "../server.ts";
import { type Edit, is } from "./edit.ts";
import { Elements, type Form, type Item, valueField, type Wanted } from "./elements.tsx";
import type { ViewProps } from "./key_view.tsx";
import { type Batches, byIteration, byPosition } from "./pages.ts";
import { Positions } from "./positions.tsx";

/** The number of elements that one request scans, without and with a search text. */
const LISTED = 1000;
const SEARCHED = 5000;

function nameField(label: string, value?: Bytes): Field {
  const isReadOnly = value !== undefined;
  return { name: "name", label, value, isBytes: true, isOptional: true, isReadOnly };
}

const inOrder = new Intl.Collator(undefined, { numeric: true });

/** The commands that scan a hash, a set or a sorted set, and that look up one name. */
type Commands = readonly [scan: "HSCAN" | "SSCAN" | "ZSCAN", lookup: string];

/** Yields the names that contain the search text: an exact match first, and each batch sorted. */
async function* scanNames(
  { name: key, db }: ViewProps,
  [command, lookup]: Commands,
  search: Bytes,
): Batches<Bytes> {
  const exact = search === "" ? null : await run([lookup, key, search], db);
  const seen = new Set(exact === null || exact === 0 ? [] : [search]);
  yield [...seen];
  const options = search === ""
    ? ["COUNT", `${LISTED}`]
    : ["MATCH", `*${patternOf(search)}*`, "COUNT", `${SEARCHED}`];
  if (command !== "SSCAN") options.push(command === "HSCAN" ? "NOVALUES" : "NOSCORES");
  for (let cursor = "0";;) {
    const [next, names] = await run([command, key, cursor, ...options], db) as [Bytes, Bytes[]];
    const batch = names.filter((name) => !seen.has(name) && seen.add(name)).sort(inOrder.compare);
    if (next === "0") return batch;
    yield batch;
    cursor = next;
  }
}

/** An edit that adds a new element. It applies only if `lookup` still returns `missing`. */
function addition(
  type: string,
  [lookup, missing]: readonly [Argv, null | 0],
  write: Argv,
  inverse: Argv,
): Edit {
  const key = write[1];
  return {
    key,
    done: "Added to",
    conditions: [is(["TYPE", key], type), is(lookup, missing)],
    conflict: "The key has an element of this name, or a client has deleted the key.",
    writes: [write],
    undo: { guards: [lookup], writes: () => [inverse] },
  };
}

export function HashView(props: ViewProps) {
  const { name: key, db } = props;
  const load = async (fields: readonly Bytes[]): Promise<Item[]> => {
    const [values, [times]] = await Promise.all([
      runAll(fields.map((field) => ["HGET", key, field]), db),
      pipeline(fields.length === 0 ? [] : [expiryRead(key, fields)], db),
    ]);
    return fields.flatMap((field, i) => {
      const value = values[i] as Bytes | null;
      const expireAtMs = Array.isArray(times) ? times[i] : undefined;
      return value === null ? [] : [hashItem(key, field, value, expireAtMs)];
    });
  };
  const pages = ({ search, signal }: Wanted) =>
    byIteration(scanNames(props, ["HSCAN", "HGET"], search), load, signal);
  const add: Form = {
    fields: [nameField("Field"), valueField()],
    edit: ({ name, value }) => ({
      ...addition("hash", [["HGET", key, name], null], ["HSET", key, name, value], [
        "HDEL",
        key,
        name,
      ]),
      draft: value,
    }),
  };
  return (
    <Elements
      {...props}
      columns={[["Field", "name"], ["Value", "value"]]}
      length={["HLEN", key]}
      pages={pages}
      searchLabel="Find a field"
      add={add}
    />
  );
}

function expiryRead(key: Bytes, fields: readonly Bytes[]): Argv {
  return ["HPEXPIRETIME", key, "FIELDS", `${fields.length}`, ...fields];
}

/** `expireAtMs` is -1 for a field without a TTL, and undefined if the user may not read TTLs. */
function hashItem(key: Bytes, field: Bytes, old: Bytes, expireAtMs: number | undefined): Item {
  const get = ["HGET", key, field];
  const expiry = expiryRead(key, [field]);
  const seen = is(get, old);
  // HSET removes the TTL of a field.
  const hasNoTtl = expireAtMs === -1;
  const set = (value: Bytes) =>
    hasNoTtl
      ? ["HSET", key, field, value]
      : ["HSETEX", key, "KEEPTTL", "FIELDS", "1", field, value];
  const edit = ({ value }: Values): Edit | undefined =>
    value === old ? undefined : {
      key,
      done: "Changed",
      conditions: hasNoTtl ? [seen, is(expiry, [-1])] : [seen],
      writes: [set(value)],
      draft: value,
      undo: { guards: hasNoTtl ? [get, expiry] : [get], writes: () => [set(old)] },
    };
  const remove = (): Edit => ({
    key,
    done: "Removed from",
    conditions: [seen],
    writes: [["HDEL", key, field]],
    undo: {
      saves: [expiry],
      survival: ["HEXISTS", key, field],
      guards: [get],
      writes: ({ saved, lostExpiry }) => {
        const [atMs] = saved[0] as number[];
        const ttl = atMs > 0 ? [["HPEXPIREAT", key, `${atMs}`, "FIELDS", "1", field]] : [];
        return [["HSET", key, field, old], ...ttl, ...lostExpiry];
      },
    },
  });
  return {
    id: field,
    cells: [field, old],
    note: expireAtMs !== undefined && expireAtMs > 0 ? `expires ${dateAndTime(expireAtMs)}` : "",
    change: () => ({ fields: [nameField("Field", field), valueField(old)], edit }),
    remove,
  };
}

export function SetView(props: ViewProps) {
  const { name: key } = props;
  const item = (member: Bytes): Item => {
    const seen = is(["SISMEMBER", key, member], 1);
    const remove = (): Edit => ({
      key,
      done: "Removed from",
      conditions: [seen],
      writes: [["SREM", key, member]],
      undo: {
        guards: [seen.read],
        writes: ({ lostExpiry }) => [["SADD", key, member], ...lostExpiry],
      },
    });
    return { id: member, cells: [member], remove };
  };
  const load = (members: readonly Bytes[]) => Promise.resolve(members.map(item));
  const pages = ({ search, signal }: Wanted) =>
    byIteration(scanNames(props, ["SSCAN", "SISMEMBER"], search), load, signal);
  const add: Form = {
    fields: [nameField("Member")],
    edit: ({ name }) =>
      addition("set", [["SISMEMBER", key, name], 0], ["SADD", key, name], ["SREM", key, name]),
  };
  return (
    <Elements
      {...props}
      columns={[["Member", "value"]]}
      length={["SCARD", key]}
      pages={pages}
      searchLabel="Find a member"
      add={add}
    />
  );
}

function checkScore({ score }: Values): string | undefined {
  const isNumber = /^[+-]?(inf|(\d+\.?\d*|\.\d+)(e[+-]?\d+)?)$/i.test(score.trim());
  return isNumber ? undefined : "The score must be a number, inf or -inf.";
}

export function SortedSetView(props: ViewProps) {
  const { name: key, db } = props;
  const [onMap, setOnMap] = useState(false);
  const [order, setOrder] = useState<"highest" | "lowest">("highest");
  const [range, rank] = order === "highest" ? ["ZREVRANGE", "ZREVRANK"] : ["ZRANGE", "ZRANK"];
  const load = async (members: readonly Bytes[]): Promise<Item[]> => {
    const reads = members.flatMap((member) => [["ZSCORE", key, member], [rank, key, member]]);
    const replies = await runAll(reads, db);
    return members.flatMap((member, i) => {
      const [score, place] = [replies[2 * i] as Bytes | null, replies[2 * i + 1]];
      return score === null || place === null
        ? []
        : [scoredItem(key, member, score, Number(place))];
    });
  };
  const ranked = async (first: number, last: number): Promise<Item[]> => {
    const flat = await run([range, key, `${first}`, `${last}`, "WITHSCORES"], db) as Bytes[];
    const length = flat.length / 2;
    return Array.from(
      { length },
      (_, i) => scoredItem(key, flat[2 * i], flat[2 * i + 1], first + i),
    );
  };
  const pages = ({ search, signal }: Wanted) =>
    search === ""
      ? byPosition(async () => Number(await run(["ZCARD", key], db)), ranked)
      : byIteration(scanNames(props, ["ZSCAN", "ZSCORE"], search), load, signal);
  const add: Form = {
    fields: [nameField("Member"), { name: "score", label: "Score", value: "0" }],
    check: checkScore,
    edit: ({ name, score }) =>
      addition("zset", [["ZSCORE", key, name], null], ["ZADD", key, score.trim(), name], [
        "ZREM",
        key,
        name,
      ]),
  };
  return (
    <Elements
      {...props}
      columns={[["Rank", "number"], ["Score", "number"], ["Member", "value"]]}
      length={["ZCARD", key]}
      pages={pages}
      order={order}
      position="rank"
      searchLabel="Find a member"
      add={add}
      controls={
        <Choice
          label="Order"
          options={[["Highest first", "highest"], ["Lowest first", "lowest"]] as const}
          value={order}
          onChange={setOrder}
        />
      }
    >
      <label>
        <input
          type="checkbox"
          checked={onMap}
          onChange={({ currentTarget }) => setOnMap(currentTarget.checked)}
        />{" "}
        Show as geographic positions
      </label>
      {onMap && <Positions name={key} db={db} />}
    </Elements>
  );
}

function scoredItem(key: Bytes, member: Bytes, old: Bytes, rank: number): Item {
  const seen = is(["ZSCORE", key, member], old);
  const common = { key, conditions: [seen] };
  const guards = [seen.read];
  const back = ["ZADD", key, old, member];
  const edit = ({ score }: Values): Edit | undefined =>
    score.trim() === old ? undefined : {
      ...common,
      done: "Changed",
      writes: [["ZADD", key, score.trim(), member]],
      undo: { guards, writes: () => [back] },
    };
  const fields = [nameField("Member", member), { name: "score", label: "Score", value: old }];
  return {
    id: member,
    cells: [`${rank}`, old, member],
    change: () => ({ fields, check: checkScore, edit }),
    remove: () => ({
      ...common,
      done: "Removed from",
      writes: [["ZREM", key, member]],
      undo: { guards, writes: ({ lostExpiry }) => [back, ...lostExpiry] },
    }),
  };
}
