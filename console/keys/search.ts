import { useEffect, useRef, useState } from "preact/hooks";
import { type Bytes, encode } from "../bytes.ts";
import { unescaped } from "../escapes.ts";
import { messageOf } from "../hooks.ts";
import { Status } from "../reply.ts";
import { patternOf } from "../restore_command.ts";
import { pipeline, run, runAll } from "../server.ts";

/** A search pauses at this many keys; "More" continues from there. */
const KEYS_AT_ONCE = 500;
/** The most keys of one search that the page keeps. */
const KEYS_MAX = 20_000;
/** The number of names that one request scans, which takes the node a few milliseconds. */
const COUNT = 20_000;
/** The interval at which the page renders the keys found so far. */
const SHOW_MS = 150;
const SAMPLE = 200;
/** The keys sampled per request: few, so that other clients do not have to wait. */
const SAMPLE_AT_ONCE = 20;
/** A database with at most this many keys is listed completely. */
export const WHOLE_MAX = 5000;

export interface SearchRequest {
  readonly db: number;
  /** Glob patterns for MATCH, which are searched in order. The fast ones come first. */
  readonly patterns: readonly Bytes[];
  /** Keys to look up first. That needs only the permission to read them, and not to scan. */
  readonly exact: readonly Bytes[];
  /** As TYPE returns it; "": all types. */
  readonly type: string;
  /** Incremented when keys have changed. */
  readonly version: number;
}

/**
 * What a search text stands for. It may be a name, a part of one, or a pattern, and `\`, `[` and `?`
 * occur in all of these. Names that begin with the text come first.
 */
export function wantedBy(text: string): Pick<SearchRequest, "patterns" | "exact"> {
  const words = encode(text.trim());
  if (words === "") return { patterns: ["*"], exact: [] };
  const literal = patternOf(words);
  const patterns = [`${literal}*`];
  if (words.includes("*")) patterns.push(words.split("*").map(patternOf).join("*"));
  if (/[*?[\\]/.test(words)) patterns.push(words);
  if (!words.includes("*")) patterns.push(`*${literal}*`);
  // The page shows a binary name with escapes.
  const exact = [encode(text), words, unescaped(text) ?? words];
  return { patterns: [...new Set(patterns)], exact: [...new Set(exact)] };
}

interface Found {
  readonly keys: readonly Bytes[];
  /** The index of the current pattern, and the scan's cursor. */
  readonly step: number;
  readonly cursor: Bytes;
  /** How many names were scanned for the current pattern. */
  readonly looked: number;
  readonly isLooking: boolean;
  readonly error: string;
}

export interface Search extends Found {
  /** Whether these are all keys that match. */
  readonly isWhole: boolean;
  /** Continues the search; undefined if there are no more keys, or already too many. */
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

/** Searches while `request` is defined. Old results stay visible until new ones arrive. */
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
  const { db, patterns = [], exact, type, version } = request ?? {};
  const wanted = JSON.stringify([patterns, exact]);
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

/** Scans for the patterns until enough keys are found. */
async function lookFor(
  { db, patterns, exact, type }: SearchRequest,
  from: Found,
  isOver: () => boolean,
  show: (found: Found) => void,
): Promise<Found> {
  const types = type === "" ? [] : ["TYPE", type];
  const known = new Set(from.keys);
  let found = from;
  if (from.step === 0 && from.cursor === "0") {
    for (const [key, itsType] of await typesOf(exact, db)) {
      if (type === "" || type === itsType) known.add(key);
    }
    if (known.size > 0) show(found = { ...found, keys: [...known] });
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

/** Reads the first `count` folders and keys directly below a prefix, without folder contents. */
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

/** Rewords a search error so that it says what to do. */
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

/** The number of keys, and a random sample from which the page estimates the sizes of folders. */
export interface Contents {
  /** Undefined if the user lacks the permission. */
  readonly total: number | undefined;
  readonly sample: readonly Bytes[];
  /** The number of keys of each database that has any. */
  readonly databases: ReadonlyMap<number, number>;
}

/** Reads a database's `Contents`. Omits what the user has no permission for. */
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
