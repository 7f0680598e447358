import { useEffect, useRef, useState } from "preact/hooks";
import type { Bytes } from "../bytes.ts";
import { messageOf } from "../hooks.ts";
import { Status } from "../reply.ts";
import { patternOf } from "../restore_command.ts";
import { pipeline, run, runAll } from "../server.ts";

/** A search pauses at this many keys; "More" continues from there. */
const KEYS_AT_ONCE = 500;
/** The page keeps no more keys of one search. */
const KEYS_MAX = 20_000;
/** This many names are looked at by a request, which takes the node some milliseconds. */
const COUNT = 20_000;
/** The page shows what was found some times a second. */
const SHOW_MS = 150;
const SAMPLE = 200;
/** Few enough for other clients not to wait. */
const SAMPLE_AT_ONCE = 20;
/** The keys of a smaller database are all read at once. */
export const WHOLE_MAX = 5000;

export interface SearchRequest {
  readonly db: number;
  /** Globs as MATCH takes them, one after the other: the quick ones first. */
  readonly patterns: readonly Bytes[];
  /** A key to look up first: any user who may read it may do so. */
  readonly exact?: Bytes;
  /** As TYPE returns it; "": all types. */
  readonly type: string;
  /** Grows when keys have changed. */
  readonly version: number;
}

interface Found {
  readonly keys: readonly Bytes[];
  /** The pattern that is looked for, and where. */
  readonly step: number;
  readonly cursor: Bytes;
  /** How many names were looked at for the present pattern. */
  readonly looked: number;
  readonly isLooking: boolean;
  readonly error: string;
}

export interface Search extends Found {
  /** Whether these are all keys that match. */
  readonly isWhole: boolean;
  /** Looks for more; undefined if there are none, or too many. */
  readonly more: (() => void) | undefined;
  readonly stop: () => void;
}

const NOTHING: Found = {
  keys: [],
  step: 0,
  cursor: "0",
  looked: 0,
  isLooking: true,
  error: "",
};

/** Searches while the request is defined. What was found stays until newer keys are there. */
export function useSearch(request: SearchRequest | undefined, delayMs = 0): Search {
  const [found, setFound] = useState<Found>(NOTHING);
  const look = useRef(0);
  const search = async (asked: SearchRequest, from: Found) => {
    const own = ++look.current;
    const isOver = () => look.current !== own;
    setFound((old) => ({ ...old, isLooking: true, error: "" }));
    let last = from;
    const show = (next: Found) => {
      last = next;
      if (!isOver()) setFound(next);
    };
    try {
      const end = await lookFor(asked, from, isOver, show);
      show({ ...end, isLooking: false });
    } catch (error) {
      show({ ...last, isLooking: false, error: messageOf(error) });
    }
  };
  const { db, patterns = [], type, version } = request ?? {};
  const wanted = patterns.join("\n");
  useEffect(() => setFound(NOTHING), [db, wanted, type]);
  useEffect(() => {
    if (request === undefined) return;
    const timer = setTimeout(() => void search(request, NOTHING), delayMs);
    return () => {
      clearTimeout(timer);
      look.current++;
    };
  }, [db, wanted, type, version]);
  const isEnd = found.step === patterns.length;
  const canGoOn = request !== undefined && !found.isLooking && !isEnd;
  return {
    ...found,
    isWhole: !found.isLooking && found.error === "" && isEnd,
    more: canGoOn && found.keys.length < KEYS_MAX ? () => void search(request, found) : undefined,
    stop: () => {
      look.current++;
      setFound((old) => ({ ...old, isLooking: false }));
    },
  };
}

/** Looks for the patterns until there are enough keys. */
async function lookFor(
  { db, patterns, exact, type }: SearchRequest,
  from: Found,
  isOver: () => boolean,
  show: (found: Found) => void,
): Promise<Found> {
  const types = type === "" ? [] : ["TYPE", type];
  const known = new Set(from.keys);
  let found = from;
  if (exact !== undefined && from.step === 0 && from.cursor === "0") {
    if (await run(["EXISTS", exact], db) === 1) {
      known.add(exact);
      show(found = { ...found, keys: [exact] });
    }
  }
  let shownMs = performance.now();
  while (found.step < patterns.length && known.size - from.keys.length < KEYS_AT_ONCE) {
    const words = ["SCANNAMES", found.cursor, "MATCH", patterns[found.step], "COUNT", `${COUNT}`];
    const [cursor, keys] = await run([...words, ...types], db) as [Bytes, Bytes[]];
    if (isOver()) break;
    for (const key of keys) known.add(key);
    const isNext = cursor === "0";
    found = {
      ...found,
      keys: keys.length === 0 ? found.keys : [...known],
      cursor,
      step: isNext ? found.step + 1 : found.step,
      looked: isNext ? 0 : found.looked + COUNT,
    };
    const nowMs = performance.now();
    if (nowMs - shownMs < SHOW_MS) continue;
    shownMs = nowMs;
    show(found);
  }
  return found;
}

/** The folders and keys of one level of the tree. */
export interface Level {
  readonly entries: readonly Bytes[];
  readonly isWhole: boolean;
}

/** Reads the first `count` folders and keys after a prefix, and nothing that is in the folders. */
export async function levelBelow(db: number, prefix: Bytes, count: number): Promise<Level> {
  const words = ["MATCH", `${patternOf(prefix)}*`, "DELIMITER", ":", "COUNT", `${count}`];
  const entries: Bytes[] = [];
  let cursor = "0";
  do {
    const reply = await run(["SCANNAMES", cursor, ...words], db);
    const [next, found] = reply as [Bytes, Bytes[]];
    entries.push(...found);
    cursor = next;
  } while (cursor !== "0" && entries.length < count);
  return { entries, isWhole: cursor === "0" };
}

/** Folders with more keys are not counted. */
export const COUNTED_MAX = 1000;

/** The number of keys in each folder; undefined for one with more than COUNTED_MAX. */
export async function countsOf(
  db: number,
  paths: readonly Bytes[],
): Promise<(number | undefined)[]> {
  const scans = paths.map((
    path,
  ) => ["SCANNAMES", "0", "MATCH", `${patternOf(path)}*`, "COUNT", `${COUNTED_MAX + 1}`]);
  const replies = await runAll(scans, db) as [Bytes, Bytes[]][];
  return replies.map(([cursor, names]) => cursor === "0" ? names.length : undefined);
}

/** An error of a search in words that say what to do. */
export function explained(error: string): string {
  return error.startsWith("This user may not run")
    ? "This user may not list keys. Type the whole name of one."
    : error;
}

/** The types of keys that exist. */
export async function typesOf(
  keys: readonly Bytes[],
  db: number,
): Promise<ReadonlyMap<Bytes, string>> {
  const replies = await pipeline(keys.map((key) => ["TYPE", key]), db);
  return new Map(keys.flatMap((key, i) => {
    const reply = replies[i];
    return reply instanceof Status && reply.text !== "none" ? [[key, reply.text]] : [];
  }));
}

/** How many keys there are, and some at random, by which the page estimates the size of folders. */
export interface Contents {
  /** Undefined if the user may not ask. */
  readonly total: number | undefined;
  readonly sample: readonly Bytes[];
  /** The number of keys of each database that has any. */
  readonly databases: ReadonlyMap<number, number>;
}

/** Looks at a database. What the user may not ask for is left out. */
export async function contentsOf(db: number): Promise<Contents> {
  const [size, info] = await pipeline([["DBSIZE"], ["INFO", "keyspace"]], db);
  const total = typeof size === "number" ? size : undefined;
  const lines = typeof info === "string" ? info.matchAll(/^db(\d+):keys=(\d+)/gm) : [];
  const databases = new Map([...lines].map(([, each, keys]) => [Number(each), Number(keys)]));
  if (total === undefined || total <= WHOLE_MAX) return { total, sample: [], databases };
  const sample: Bytes[] = [];
  for (let asked = 0; asked < SAMPLE; asked += SAMPLE_AT_ONCE) {
    const commands = Array.from({ length: SAMPLE_AT_ONCE }, () => ["RANDOMKEY"]);
    const keys = await pipeline(commands, db);
    sample.push(...keys.filter((key) => typeof key === "string"));
  }
  return { total, sample, databases };
}
