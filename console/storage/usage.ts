import { type Bytes, encode } from "../bytes.ts";
import { plainText } from "../escapes.ts";
import { patternOf } from "../restore_command.ts";

const DEPTH_MAX = 4;
/** Limits for the children of a group, and for all groups. Further keys are counted as others. */
const PREFIXES_MAX = 1000;
const NAMES_MAX = 100;
const GROUPS_MAX = 50_000;
const LARGEST = 20;
const UUID = /[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}/gi;

export interface SizedKey {
  readonly db: number;
  readonly name: Bytes;
  readonly type: string;
  readonly bytes: number;
}

/** Keys whose names share a prefix or pattern. */
export interface Group {
  /** The names' common parts, with `*` for an ID. A prefix ends with ":". */
  readonly pattern: Bytes;
  /** The database of its first key. */
  readonly db: number;
  keys: number;
  bytes: number;
  readonly bytesByType: Map<string, number>;
  readonly prefixes: Map<Bytes, Group>;
  readonly names: Map<Bytes, Group>;
}

function newGroup(pattern: Bytes, db = 0): Group {
  return {
    pattern,
    db,
    keys: 0,
    bytes: 0,
    bytesByType: new Map(),
    prefixes: new Map(),
    names: new Map(),
  };
}

/** Replaces numbers, UUIDs and hashes by `*`. */
function withoutIds(part: Bytes): Bytes {
  return part.replace(UUID, "*").replace(
    /[a-z0-9]+/gi,
    (word) => /^\d+$/.test(word) || (word.length >= 8 && /\d/.test(word)) ? "*" : word,
  );
}

/** Sums the sizes of keys by prefix and type, in bounded memory. */
export class Usage {
  readonly root = newGroup("");
  largest: readonly SizedKey[] = [];
  #groups = 0;

  /** `weight`: the number of keys that a sampled key represents. */
  add(key: SizedKey, weight = 1): void {
    const parts = key.name.split(":", DEPTH_MAX + 1);
    let group: Group | undefined = this.root;
    for (let depth = 0; group !== undefined; depth++) {
      group.keys += weight;
      group.bytes += weight * key.bytes;
      group.bytesByType.set(key.type, (group.bytesByType.get(key.type) ?? 0) + weight * key.bytes);
      if (depth === Math.min(parts.length, DEPTH_MAX)) break;
      group = this.#child(group, withoutIds(parts[depth]), depth < parts.length - 1, key.db);
    }
    if (this.largest.length === LARGEST && key.bytes <= this.largest[LARGEST - 1].bytes) return;
    const others = this.largest.filter(({ db, name }) => db !== key.db || name !== key.name);
    this.largest = [...others, key].sort((a, b) => b.bytes - a.bytes).slice(0, LARGEST);
  }

  #child(parent: Group, part: Bytes, isPrefix: boolean, db: number): Group | undefined {
    const children = isPrefix ? parent.prefixes : parent.names;
    let child = children.get(part);
    const hasSpace = children.size < (isPrefix ? PREFIXES_MAX : NAMES_MAX) &&
      (parent === this.root || this.#groups < GROUPS_MAX);
    if (child === undefined && hasSpace) {
      this.#groups++;
      children.set(part, child = newGroup(parent.pattern + part + (isPrefix ? ":" : ""), db));
    }
    return child;
  }
}

/** The text for the key search that finds the keys of a group. */
export function searchTextOf({ pattern }: Group): string {
  const glob = pattern.split("*").map(patternOf).join("*") + (pattern.endsWith(":") ? "*" : "");
  // A search field takes no binary bytes, and ignores the spaces around its text.
  const text = plainText(glob, /* isMultiline */ false) ?? glob.replace(/[^\x20-\x7e]/g, "?");
  return text.replace(/^\s|\s$/g, (space) => "?".repeat(encode(space).length));
}

/** The largest groups within one, and a group with the pattern "" for the rest. */
export function partsOf(group: Group, limit: number): Group[] {
  const parts = [...group.prefixes.values(), ...group.names.values()]
    .sort((a, b) => b.bytes - a.bytes).slice(0, limit);
  const rest = { ...newGroup(""), keys: group.keys, bytes: group.bytes };
  for (const [type, bytes] of group.bytesByType) {
    const shown = parts.reduce((sum, part) => sum + (part.bytesByType.get(type) ?? 0), 0);
    rest.bytesByType.set(type, bytes - shown);
  }
  for (const { keys, bytes } of parts) {
    rest.keys -= keys;
    rest.bytes -= bytes;
  }
  return rest.keys >= 0.5 ? [...parts, rest] : parts;
}
